/*
 * selection.h - selects the events of one part that a query wants, by time. Only the files of the
 * functions in query.h and query/bars/ include it.
 */
#ifndef SLUICE_STORE_QUERY_SELECTION_H
#define SLUICE_STORE_QUERY_SELECTION_H

#include <string.h>

#include "query/engine/fetch.h"
#include "query/engine/symbols.h"

/* One run of a query over the parts as they are now. */
struct run {
    struct parts *parts;
    const struct query *query;
    struct part_list list;
    struct fetch_buffer buffer;
    struct frame_reader frames;
    struct scans *scans; /* the memory of scans_visit(), or NULL */
    struct query_result *result;
    bool takes_lists; /* of frames, in place of indexes: see run_take_lists() */
    bool aggregates;  /* run_aggregate() is at work, which keeps to the query's symbols and times */
    struct part *rotten;   /* the part whose index is damaged */
    uint64_t first, stubs; /* of the list: its first record, and a checksum of its stubs */
};

int run_begin(struct run *r, struct parts *p, const struct query *q, struct query_result *result);
void run_end(struct run *r);
/* From now on, an opened frame may have no index. Only a selection and run_event_at() can read such
 * a frame, and the selection gives the query's symbol, whatever its row. */
void run_take_lists(struct run *r);
/* Is it worth another try after run_end()? Repairs the damaged index. If memory is short for that,
 * the run's error *e becomes BUDGET_SHORT. */
bool run_again(struct run *r, int *e);

/* The return value of a query. Ending late or full is no error, because its result says so. */
int run_result(const struct run *r, int e);

/* Counts events that were looked at, unless they are more than the query allows. Returns 0, 1 when
 * the query has to end, or -ECANCELED. */
int run_count_many(struct run *r, uint32_t events);
static inline int run_count(struct run *r) { return run_count_many(r, 1); }
/* Before a long step. -ETIME: the query is late. */
int run_look_at_clock(struct run *r);

/* Could the part have events that the query wants? */
bool run_wants(const struct run *r, const struct part *part);

/* Does the summary of this packed segment show that it has none of the wanted symbols or kinds, or
 * that those kinds have expired? */
bool run_excludes(struct run *r, struct part *part);
/* Is this wanted part left out? See query.hole and query.skips. */
bool run_leaves_out(struct run *r, struct part *part);

/* The events of one kind that a withdrawal hides in a part, if it may leave others. */
struct division {
    const struct withdrawal *by;
    uint32_t row;  /* of its symbol, or INDEX_ALL */
    uint32_t next; /* the number + 1 of the kind's next division, or 0 */
};

struct opened {
    struct part *part;
    struct part_index of;
    struct index *index; /* of.index */
    uint8_t *kinds;      /* for each kind's number: is it wanted? NULL: all are */
    bool *watched;       /* for each row: is it on the watch list? NULL until that is needed */
    /* For each kind's number: the first record whose events have not expired. NULL: there are no
     * wanted kinds of which only some have. */
    uint32_t *since;
    /* For each kind's number: the number + 1 of its first division, or 0. The array is NULL if no
     * wanted kind has one. */
    uint32_t *divided;
    struct division *division;
    uint32_t divisions, divisions_room;
};

/* For a packed segment, this opens its summary. -ETIME: the query is late. */
int opened_init(struct opened *o, struct run *r, struct part *part);
void opened_fini(struct opened *o);
/* Remembers that this index is damaged if e says so. Returns e. */
int opened_error(const struct opened *o, struct run *r, int e);

static inline bool opened_wants(const struct opened *o, uint32_t kind)
{
    return o->kinds == NULL || o->kinds[kind] != 0;
}

static inline bool opened_wants_any(const struct opened *o)
{
    return o->kinds == NULL || memchr(o->kinds, 1, o->index->header.kinds) != NULL;
}

/* Does a division hide this event of the part's index? o->divided must not be NULL. */
bool opened_hides(const struct opened *o, const struct index_event *event);

/* Work that adds up events: counts or bars. */
struct aggregate {
    /* Adds the events in [from_ns, to_ns). Of a summary, those are whole minutes. */
    int (*add)(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns);
    /* Says whether the index's totals by minute answer the query. NULL: they do. */
    int (*totals_suffice)(void *arg, const struct opened *o, bool *ret);
    void *arg;
    /* As add(), for the stripes of a packed segment. NULL: add() gets their frames. */
    int (*add_stripes)(void *arg, const struct part_list *stripes, uint64_t from_ns,
                       uint64_t to_ns);
};

/* May the index's totals by minute be used, as far as pattern, expiry and last index go? If the
 * part has divisions, the caller must also correct the totals: see visible.h. */
bool opened_is_whole(const struct opened *o, const struct query *q);
/* Adds up all parts, in the order of the log. Frames are read only where no summary will do. */
int run_aggregate(struct run *r, const struct aggregate *a);
/* The same for one part of r->list. */
int run_aggregate_part(struct run *r, const struct aggregate *a, struct part *part);

/* The part with that record, or its frame. parts_put_one() must follow. -ENOENT: there is none. */
int run_part_at(struct run *r, uint64_t index, struct part **ret);

/* As query_find_event(). */
int run_event_at(struct run *r, struct query_place place,
                 int (*each)(void *arg, const struct event_out *event), void *arg);

struct selection {
    struct opened own, *in;
    struct fetch fetch;
    uint64_t from_ns, to_ns;
    bool has_none;       /* of the wanted kinds, so its list is not read */
    const bool *watched; /* the part's, if the list of all is read for a watch list */
    struct index_cursor cursor;
    struct index_event at;
    uint8_t score; /* its score, in a frame with a list */
};

/* Selects the row's events in [from_ns, to_ns). With a watch list, INDEX_ALL has only those of its
 * symbols. in: the part if it is open already, else NULL; borrowed, unless it is s->own.
 * selection_close() must follow, also after an error. */
int selection_open(struct selection *s, struct run *r, struct part *part, struct opened *in,
                   uint32_t row, uint64_t from_ns, uint64_t to_ns, bool newest_first);
void selection_close(struct selection *s);
/* Makes the next wanted event s->at. Returns 1, 0 at the end, 2 when the query has to end, or an
 * error. The query's match() is not asked. */
int selection_next(struct selection *s, struct run *r);
/* Lets the next event be the first one of the last timestamp up to until_ns, as far as the list is
 * in memory. False: that is the current timestamp, and nothing has changed. */
bool selection_skip(struct selection *s, const struct run *r, uint64_t until_ns);
/* Reads the current event. */
int selection_fetch(struct selection *s, struct run *r, struct event_out *ret);
/* The same, and it asks match(). Returns 1, 0 if it does not match, or an error. */
int selection_read(struct selection *s, struct run *r, struct event_out *ret);

#endif
