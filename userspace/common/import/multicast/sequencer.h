/*
 * sequencer.h - puts the datagrams of MoldUDP64 and IEX-TP in order, from any number of lines, and
 * gives each message once to the decoder of its session.
 *
 * Sessions run side by side, so that neither a late line nor a stray datagram ends the current one.
 * A session is of one day: if its name comes again on another day, that is another session.
 *
 * Thread:  one sequencer, one thread. The caller sets its clocks.
 * Memory:  SEQUENCER_HELD_BYTES_MAX for each session, and its decoder's.
 */
#ifndef SLUICE_IMPORT_MULTICAST_SEQUENCER_H
#define SLUICE_IMPORT_MULTICAST_SEQUENCER_H

#include "import/multicast/decoder.h"

#define SEQUENCER_SESSIONS       8u
#define SEQUENCER_HELD_MAX       131072u
#define SEQUENCER_HELD_BYTES_MAX (64u << 20)
#define SEQUENCER_NAME_BYTES     24u
#define IEX_HEADER_BYTES         40u
#define MOLD_SESSION_BYTES       10u
#define MOLD_HEADER_BYTES        20u

enum sequencer_protocol { SEQUENCER_ITCH, SEQUENCER_TOPS, SEQUENCER_DEEP, SEQUENCER_PROTOCOLS };

struct sequencer_datagram {
    char session[MOLD_SESSION_BYTES]; /* of IEX: the protocol, the channel and the session */
    bool is_iex, is_end;
    uint64_t first;
    uint32_t messages, cut; /* whole ones, and those that should follow them */
    const uint8_t *at;
    size_t bytes;
    uint64_t time_ns, sent_ns; /* of its first message, and of IEX's header; or 0 */
    uint64_t arrival_ns;
    unsigned group; /* the caller's number for where it came from, up to 64; or 0 */
};

struct sequencer_session {
    char id[MOLD_SESSION_BYTES], name[SEQUENCER_NAME_BYTES];
    struct decoder decoder;
    bool has_ended;
    uint64_t serial, turn;   /* sequencer.turns when it was opened, and at its last datagram */
    uint64_t opened_ns;      /* Unix time */
    uint64_t origin_ns;      /* the least sequencer_origin_ns() of its datagrams; 0: none had one */
    uint64_t decoded_groups; /* bit n - 1: a message of group n has reached the decoder */
    uint64_t heard_ns;
    uint64_t newest, newest_ns; /* the highest number and time of a decoded message */
    uint64_t begun_ns;          /* earlier datagrams are from before its numbers began again */
    uint64_t patient_ns;        /* until then it gives up no hole, because a server is filling it */
    uint64_t first_lost;        /* 0: none */
    uint64_t asked, asked_ns, unmade_ns, unmade_gaps, accounted, first_ns; /* the caller's */
    char stream[SEQUENCER_NAME_BYTES];                                     /* the caller's, too */
    bool has_stream;
    size_t held_first, held_n, held_bytes;
    struct sequencer_datagram *held[SEQUENCER_HELD_MAX]; /* a ring, sorted by `first` */
};

enum sequencer_fate { SEQUENCER_MADE, SEQUENCER_UNMADE, SEQUENCER_LOST };

struct sequencer {
    struct decoder_output out;
    /* Follows the events of the messages from `first` to s->decoder.number. */
    void (*on_messages)(void *arg, struct sequencer_session *s, uint64_t first,
                        enum sequencer_fate fate);
    uint64_t wait_ns; /* for the messages of a hole */
    uint64_t now_ns, unix_ns;
    uint64_t turns;                                        /* counts the datagrams */
    struct sequencer_session *session[SEQUENCER_SESSIONS]; /* any may be NULL */
};

/* Returns false if the datagram is of another protocol. */
bool sequencer_parse(struct sequencer_datagram *ret, const uint8_t *at, size_t bytes);
enum sequencer_protocol sequencer_protocol_of(const struct sequencer_datagram *g);
/* Has a message of MoldUDP64, which follows its length, a type of ITCH and that type's length? */
bool sequencer_is_itch(const uint8_t *block);
/* Spells the id of a session. */
void sequencer_name(char ret[SEQUENCER_NAME_BYTES], const char id[MOLD_SESSION_BYTES],
                    enum sequencer_protocol protocol);
/* Returns a Unix time that tells a datagram's day, or 0 without one. Of IEX, that is its time.
 * Of ITCH, it is its arrival less its time of day: midnight, unless it was delayed. */
uint64_t sequencer_origin_ns(const struct sequencer *q, const struct sequencer_datagram *g);
/* Are two such times of ITCH known to be of different days? */
bool sequencer_days_differ(uint64_t a_ns, uint64_t b_ns);
/* Returns the open session to which a datagram belongs, or NULL. */
struct sequencer_session *sequencer_find(const struct sequencer *q,
                                         const struct sequencer_datagram *g);
/* Drops the datagrams of a group that wait behind a hole. Returns true if a message of the group
 * was decoded since the last such call. */
bool sequencer_withdraw(struct sequencer_session *s, unsigned group);
/* Returns the datagram's session, or NULL if it cannot begin one. */
struct sequencer_session *sequencer_put(struct sequencer *q, const struct sequencer_datagram *g);
/* Gives up the holes that have waited long enough: all of them, if now_ns is UINT64_MAX. */
void sequencer_expire(struct sequencer *q);
/* How many messages are missing after s->decoder.number. */
uint64_t sequencer_hole(const struct sequencer_session *s);
/* Forgets all sessions. */
void sequencer_fini(struct sequencer *q);

#endif
