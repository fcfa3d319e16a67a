/*
 * position.h - checks a reader's position against a log, and says why the reader cannot go on.
 *
 * A position is <epoch>-<index>-<slot>: the reader has all that it wants up to there. Epochs only
 * grow with the index, and two logs that have a record of the same epoch at the same index are
 * taken to be equal up to it. design/subscriptions.md has the cases, and the one exception.
 *
 * Thread:  the source's.
 * Errors:  a struct follow_fault. All sentences about positions are made in position.c.
 */
#ifndef SLUICE_STORE_FOLLOW_POSITION_H
#define SLUICE_STORE_FOLLOW_POSITION_H

#include "cluster/log/block.h"
#include "proto/entry.pb.h"
#include "query/follow/source.h"

/* The slot of a position after all events of its record, however many it has. */
#define POSITION_RECORD_END (BLOCK_EVENTS_MAX - 1)
#define POSITION_TEXT_BYTES 41u

enum follow_code {
    FOLLOW_OK,
    FOLLOW_NOT_READY,  /* this node cannot serve the reader now; `error` says why */
    FOLLOW_AHEAD,      /* this node does not have the position yet, but another one may */
    FOLLOW_INVALID,    /* the position is not one of this log */
    FOLLOW_TAKEN_BACK, /* the reader's events after `resume` are not in the log any more */
    FOLLOW_PRUNED,     /* the log has forgotten the next events, and begins after `resume` */
    FOLLOW_EXPIRED,    /* wanted events have expired; the reader has the others up to `resume` */
};

/* The event that has parted a reader's history from that of the log. */
enum follow_cause { FOLLOW_CAUSE_NONE, FOLLOW_CAUSE_FAILOVER, FOLLOW_CAUSE_RESTORE };

/* Returns the words for a cause other than FOLLOW_CAUSE_NONE, such as "a forced failover". */
const char *position_cause_text(enum follow_cause cause);

struct follow_fault {
    enum follow_code code;
    int error;                  /* the nearest negative errno */
    struct ingestion_id resume; /* index 0: none */
    enum follow_cause cause;
    char message[201];
};

/* Is a further on in the log than b? */
static inline bool position_is_after(const struct ingestion_id *a, const struct ingestion_id *b)
{
    return a->index > b->index || (a->index == b->index && a->slot > b->slot);
}

static inline bool position_is_same(const struct ingestion_id *a, const struct ingestion_id *b)
{
    return a->epoch == b->epoch && a->index == b->index && a->slot == b->slot;
}

const char *position_text(char ret[POSITION_TEXT_BYTES], const struct ingestion_id *at);

/* Parses a position that may end with the epoch of the log that has given it: 1-42-7@2. Without
 * one, *ret_log_epoch is 0. Returns 0 or -EINVAL. */
int position_parse(struct ingestion_id *ret, uint64_t *ret_log_epoch, const char *text);

/* Finds the last position in a record: its last event, or slot 0 if it has none. Returns as
 * record_source.get(). */
int position_of_record(const struct record_source *log, uint64_t index, struct ingestion_id *ret);

/* Finds the position in front of a record of the log, or of the next one that is committed. Its
 * index is 0 in front of record 1. */
int position_before(const struct record_source *log, uint64_t index, struct ingestion_id *ret);

/* The epoch of the last committed record; 0: it is not known. */
uint64_t position_last_epoch(const struct record_source *log);

/* Gives a position that has no epoch the one of the log at its index, or of the nearest record. */
void position_guess_epoch(const struct record_source *log, struct ingestion_id *at);

/* Can a reader continue after this position, without missing an event and without keeping one that
 * the log has lost? Index 0 stands for the place in front of record 1. */
enum follow_code position_check(const struct record_source *log, const struct ingestion_id *at,
                                struct follow_fault *ret_fault);

struct reader_name {
    char text[sizeof((sluice_v1_NamedPosition *)0)->name]; /* "": it has none */
    uint32_t share;
    uint64_t epoch; /* of the log that has given it its position; 0: that is not known */
};

/* The same for a reader that knows no term of its position. If events were taken back, it also goes
 * back in front of the entries that the failover has kept without knowing them as committed,
 * but not past its name's stored position: the name would not give it those events again. A
 * position among those entries is taken back if it is from a log before that failover. */
enum follow_code position_check_reader(const struct record_source *log,
                                       const struct ingestion_id *at,
                                       const struct reader_name *name,
                                       struct follow_fault *ret_fault);

/* A name's stored position proves a reader's events only if it was stored before the failover.
 * Later, a spare consumer or an operator may have moved the name past the uncertain entries.
 * Returns whether a reader that keeps its events up to `at` may therefore keep replaced events.
 * Those events follow ret_certain. */
bool position_name_hides_doubt(const struct record_source *log, const struct ingestion_id *at,
                               const struct reader_name *name, struct ingestion_id *ret_certain);

/* For a valid position of which nobody knows which log has given it: would it be refused if that
 * was a log before a failover? If so, ret_warning has that fault, worded as a warning. */
bool position_is_in_doubt(const struct record_source *log, const struct ingestion_id *at,
                          const struct reader_name *name, struct follow_fault *ret_warning);
/* The index from which the positions of this one's epoch are in doubt. UINT64_MAX: none is. */
uint64_t position_first_in_doubt(const struct record_source *log, const struct ingestion_id *at);

/* Finds the first entry that a failover has kept without knowing it as committed, from an epoch's
 * last index. It is 0 if there are none, or if the failover's record is gone.
 * Returns 0 or a negative errno. */
int position_first_uncertain(const struct record_source *log, uint64_t epoch_end, uint64_t *ret);

/* Finds the position up to which this log surely has all that was read in an epoch that has ended.
 * If the log has forgotten where that epoch ended, it is the position in front of the log. */
enum follow_code position_of_parting(const struct record_source *log, uint64_t epoch,
                                     struct ingestion_id *ret, struct follow_fault *ret_fault);

/* The result of a search for the last event, with which a later search can go on. */
struct last_event {
    struct ingestion_id at; /* no event follows it up to `searched`; index 0: none is known */
    uint64_t searched, history;
};

/* Finds the last event in the records up to `last`. If that is very far back, `at` is only a record
 * after which there is none. Returns 0 or a negative errno. *memo starts out zeroed. */
int position_find_last_event(const struct record_source *log, uint64_t last,
                             struct last_event *memo);

/* Completes an entry that moves the log's beginning with the last event in front of it. If the log
 * cannot be read, the entry stays as it is. */
void position_note_last_event(const struct record_source *log, sluice_v1_Begins *b);

/* The number of entries from a position to the log's last event; 0 if the reader has that event.
 * Entries in front of `first` do not count. */
uint64_t position_lag_entries(const struct ingestion_id *at, const struct ingestion_id *last_event,
                              uint64_t first);

/* These fill in a fault, and return its code. */
enum follow_code fault_no_log(struct follow_fault *ret);
/* The log's history has changed. epoch: the latest one that the reader knows, or 0. */
enum follow_code fault_log_cut(struct follow_fault *ret, const struct record_source *log,
                               uint64_t epoch);
enum follow_code fault_unreadable(struct follow_fault *ret, uint64_t index, int error);
enum follow_code fault_no_risk(struct follow_fault *ret, int error);
enum follow_code fault_pruned(struct follow_fault *ret, const struct record_source *log,
                              uint64_t first);
/* As fault_unreadable(), but a reader can go on after a lost pack, as after expired events. */
enum follow_code fault_not_read(struct follow_fault *ret, uint64_t index, int error);
/* record_end: of the record up to which so many wanted events have expired. */
enum follow_code fault_expired(struct follow_fault *ret, const struct ingestion_id *record_end,
                               uint64_t events);

/* After this error of get(): is the record in a pack that is missing, frozen or damaged, but not
 * given up, and does the node know its outline? */
bool position_is_in_bad_pack(const struct record_source *log, uint64_t index, int error,
                             struct record_outline *ret);
/* The same, and the record surely has no events. */
bool position_may_pass(const struct record_source *log, uint64_t index, int error);

#endif
