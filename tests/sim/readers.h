/*
 * readers.h - a program that reads events, for readers.c and reader_checks.c.
 */
#ifndef SLUICE_TESTS_SIM_READERS_H
#define SLUICE_TESTS_SIM_READERS_H

#include <inttypes.h>

#include "query/follow/position.h"
#include "serve/subscribe/subscription.h"
#include "tests/sim/sim.h"

#define ID        "%" PRIu64 "-%" PRIu64 "-%" PRIu32
#define ID_OF(at) (at)->epoch, (at)->index, (at)->slot

/* The slots of an entry up to a position, a bit for each. */
static inline uint32_t slots_to(const struct ingestion_id *at, uint64_t index)
{
    if (index != at->index)
        return index < at->index ? UINT32_MAX : 0;
    return at->slot < EVENTS_MAX ? (2u << at->slot) - 1 : UINT32_MAX;
}

/* A lost region has granted a name, at this entry or before it. */
struct lost_grant {
    uint64_t index, time_ns;
};

struct program {
    unsigned number;
    char name[16]; /* empty: it has none */
    bool trades_only;
    uint64_t session, wakes_ns;
    struct ingestion_id after; /* index 0: this run has no position yet */
    uint64_t epoch;            /* of its last frame, or of the node that told it of missed events */

    /* Its connection. */
    struct sim_node *node; /* NULL: it has none */
    struct history *log;   /* of that node, in this turn; NULL: the node has none */
    struct subscription *subscription;
    bool reads; /* it does not wait for its name */
    char holder[32];
    uint64_t lost_grant_ns; /* of its name, when it got that */
    uint64_t welcome_epoch, history, asked_ns, clock_ns;
    struct ingestion_id opened; /* where its request would begin */
    struct ingestion_id acked, given, taken_back_to;

    /* The checks' knowledge. */
    struct history *read_from;  /* the log of its last position */
    struct ingestion_id floor;  /* it is not owed any event up to there */
    struct expiry not_expected; /* nor those that had expired by this one */
    struct expiry node_expiry;  /* the node's retention when it last had a log */
    bool has_undone, was_told;
    bool awaits_rollback;             /* by its name's state when this connection got it */
    uint64_t named_index, named_term; /* an entry after which its name existed */
    uint64_t untold; /* an earlier run has events of this entry, which are lost in untold_in */
    const struct history *untold_in;
    const struct history *granted_in; /* the log of its last grant */
    bool has_returned;                /* from the log of a failover to the one before it */
    struct lost_grant lost_grant;     /* its last grant there */
    struct lost_grant owed;           /* the one with events for which it awaits a rollback, */
    const struct history *owed_in;    /* in this log */
    uint64_t checked;                 /* it has all of the entries in front of this one */
    uint32_t has[INDEX_MAX]; /* a bit for each event that it has got, or was told to have missed */
    uint32_t was_hidden[INDEX_MAX]; /* and for each that was withdrawn while this connection read */
};

/* A node's log for one turn, which ends with readers_source_close(). */
struct record_source readers_source(struct sim_node *n);
void readers_source_close(void);
struct ingestion_id readers_event_id(const uint8_t *event, uint32_t bytes);
/* Gives changes to a leader of the node's epoch. They may be lost. */
void readers_send(const struct sim_node *from, const sluice_v1_PositionChange *c, size_t n);

/* In these runs, the first failover is the only one, and the lost region does not hear of it until
 * the faults heal. Named programs never sleep, and lose their position when they change region. */
static inline bool returns_are_in(uint64_t seed) { return seed < 1000000 && seed % 100 == 17; }
/* returns.c. Lets a node report the grants that it has set aside. Returns true if it has none left,
 * or cannot report now. */
bool returns_report(struct sim_node *n);
void returns_part_regions(void);
void returns_note_grant(struct program *p, const sluice_v1_NamedPosition *held);
void returns_check_end(const struct program *p);

/* The last event of the log up to an entry; index 0: there is none. */
struct ingestion_id reader_checks_last_event(const struct history *h, uint64_t index);
/* The node has accepted the program's position. */
void reader_checks_same_term(const struct program *p);
void reader_checks_opened(struct program *p, const struct record_source *log);
/* The subscription has begun. name: NULL if it has none. */
void reader_checks_begun(struct program *p, const struct record_source *log,
                         const struct subscription_name *name);
/* The node is about to read for the program, which is not owed what is withdrawn now. */
void reader_checks_reading(struct program *p);
void reader_checks_event(struct program *p, const struct ingestion_id *id, uint32_t number);
void reader_checks_position(struct program *p); /* before it takes a frame's position */
/* The first entry up to the program's position of which it lacks an event; 0: there is none. */
uint64_t reader_checks_gap(struct program *p);
void reader_checks_complete(struct program *p);
/* Is it at the last event of the newest log? */
bool reader_checks_has_all(const struct program *p);

/* These four are the errors that a program is told. */
void reader_checks_taken_back(struct program *p, const struct record_source *log,
                              const struct ingestion_id *resume);
void reader_checks_rolled_back(struct program *p, const struct record_source *log,
                               const struct ingestion_id *resume);
void reader_checks_missed(struct program *p, const struct record_source *log,
                          const struct ingestion_id *resume);
void reader_checks_refused(struct program *p, const struct record_source *log);
/* The node has ended the connection for a reason of its own. */
void reader_checks_broken(struct program *p, const struct record_source *log);
/* The name moves past missed events. */
void reader_checks_skips(const struct program *p, const struct record_source *log,
                         const struct ingestion_id *to);

void reader_checks_lag(const struct program *p, const struct record_source *log);
/* The program undoes its last events, and returns its position. */
struct ingestion_id reader_checks_roll_back(struct program *p);

#endif
