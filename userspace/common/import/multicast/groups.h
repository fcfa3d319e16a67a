/*
 * groups.h - decides which multicast groups are lines of one feed, and gives only their datagrams
 * to the sequencer. No datagram names its market, so the first group with a message of a protocol
 * is a line, and each other group has to agree with the lines. See docs/design/gap-tables.md.
 *
 * Thread:  that of its sequencer.
 * Limits:  GROUPS_MAX groups that carry ITCH or IEX.
 */
#ifndef SLUICE_IMPORT_MULTICAST_GROUPS_H
#define SLUICE_IMPORT_MULTICAST_GROUPS_H

#include "config/config.h"
#include "import/multicast/sequencer.h"

#define GROUPS_MAX     64u
#define GROUPS_SAMPLES 4096u

enum group_state {
    GROUP_UNKNOWN,        /* it has not shown that it carries its protocol */
    GROUP_ON_TRIAL,       /* it shares a session with a line: it is taken, and compared */
    GROUP_LINE,           /* it is taken until another group takes over */
    GROUP_OTHER_SESSION,  /* it has a session that no line has */
    GROUP_OTHER_MARKET,   /* and a line has gone on beside that session */
    GROUP_OTHER_MESSAGES, /* its session has the name of a line's, but other messages */
};

enum group_role {
    GROUP_FOUND,   /* in a capture: if it is new, it may bring another day */
    GROUP_NAMED,   /* by the user: it may bring a new session while the lines are silent */
    GROUP_ANSWERS, /* an address that may get retransmissions: it never begins a feed */
};

/* One message of ITCH, by which two groups are compared. */
struct group_sample {
    uint64_t session; /* its serial; 0: there is no sample */
    uint64_t number, time_ns;
    uint32_t digest;
};

struct group {
    struct config_endpoint address;
    enum sequencer_protocol protocol;
    enum group_role role;
    enum group_state state;
    unsigned agreements;              /* with the lines, since its state has changed */
    struct group_sample ahead;        /* a message of it that no line has had yet */
    uint64_t left_out;                /* datagrams with messages */
    char session[MOLD_SESSION_BYTES]; /* of the first of those, or else its first one */
};

/* The caller sets the first three members. All else begins as zero. */
struct groups {
    struct sequencer *sequencer;
    bool has_one_source;  /* so ITCH and IEX exclude each other */
    uint64_t takeover_ns; /* how long the lines have to be silent before another group leads */
    struct group group[GROUPS_MAX];
    unsigned n;
    uint64_t beyond_limit; /* datagrams of further groups */
    uint64_t takeovers;    /* how often a group has replaced the lines */
    bool has_line[SEQUENCER_PROTOCOLS];
    uint64_t heard_ns[SEQUENCER_PROTOCOLS];
    struct group_sample last, sample[GROUPS_SAMPLES]; /* of the lines; by their numbers */
};

enum groups_verdict { GROUPS_TAKEN, GROUPS_OTHER_FEED, GROUPS_STRAY };

/* Gives the datagram to the sequencer, if its group is taken. */
enum groups_verdict groups_put(struct groups *all, const struct config_endpoint *to,
                               enum group_role role, struct sequencer_datagram *g);
/* Gives the sequencer a datagram that the caller knows to be of the feed, such as an answer of its
 * request server. Returns as sequencer_put(). */
struct sequencer_session *groups_put_trusted(struct groups *all,
                                             const struct sequencer_datagram *g);
/* Has a feed been left out, which the user may want? */
bool groups_have_other(const struct groups *all);
/* Lists the feeds, each with its protocol, a session and the option that chooses it. */
void groups_list(const struct groups *all, char *ret, size_t bytes);

#endif
