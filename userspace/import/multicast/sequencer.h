/*
 * sequencer.h - puts the datagrams of MoldUDP64 and IEX-TP in order, from any number of lines, and
 * gives each message once to the decoder of its session.
 *
 * Sessions run side by side, so that neither a late line nor a stray datagram ends the current one.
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

struct sequencer_datagram {
    char session[MOLD_SESSION_BYTES]; /* of IEX: the protocol, the channel and the session */
    bool is_iex, is_end;
    uint64_t first;
    uint32_t messages, cut; /* whole ones, and those that should follow them */
    const uint8_t *at;
    size_t bytes;
    uint64_t time_ns, sent_ns; /* of its first message, and of IEX's header; or 0 */
    uint64_t arrival_ns;
};

struct sequencer_session {
    char id[MOLD_SESSION_BYTES], name[SEQUENCER_NAME_BYTES];
    struct decoder decoder;
    bool has_ended;
    uint64_t heard_ns;
    uint64_t newest, newest_ns; /* the highest number and time of a decoded message */
    uint64_t begun_ns;          /* earlier datagrams are from before its numbers began again */
    uint64_t patient_ns;        /* until then it gives up no hole, because a server is filling it */
    uint64_t first_lost;        /* 0: none */
    uint64_t asked, asked_ns, unmade_ns, unmade_gaps, accounted, first_ns; /* the caller's */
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
    struct sequencer_session *session[SEQUENCER_SESSIONS]; /* any may be NULL */
};

/* Returns false if the datagram is of another protocol. */
bool sequencer_parse(struct sequencer_datagram *ret, const uint8_t *at, size_t bytes);
/* Returns the datagram's session, or NULL if it cannot begin one. */
struct sequencer_session *sequencer_put(struct sequencer *q, const struct sequencer_datagram *g);
/* Gives up the holes that have waited long enough: all of them, if now_ns is UINT64_MAX. */
void sequencer_expire(struct sequencer *q);
/* How many messages are missing after s->decoder.number. */
uint64_t sequencer_hole(const struct sequencer_session *s);
/* Forgets all sessions. */
void sequencer_fini(struct sequencer *q);

#endif
