/*
 * event.h - an event on its way through the stages, and the state that the stages share.
 *
 * decode -> validate -> enrich -> batch; each is `size_t x_run(struct stages *, struct event *ev,
 * size_t n)` over at most EVENTS_RUN_MAX events, and looks only at events whose reason is still
 * REASON_NONE. The slices point into the receive buffer, which the caller keeps until batch has
 * copied the event's bytes into the open block: the only copy that is made of them.
 */
#ifndef SLUICE_INGEST_STAGES_EVENT_H
#define SLUICE_INGEST_STAGES_EVENT_H

#include <stddef.h>
#include <stdint.h>

#include "cluster/log/block.h"
#include "config/settings/settings.h"
#include "proto/event.pb.h"
#include "proto/wire.pb.h"
#include "schema/body.h"
#include "telemetry/ledger.h"

#define EVENTS_RUN_MAX       32u
#define EVENT_BYTES_MAX      60000u /* so that it fits block_desc.bytes with an assigned id */
#define EVENT_ATTRIBUTES_MAX 16u
#define EVENT_ZEROED_BYTES   16u /* a detail's shorter text is filled up to so many with zeros */

#define REASON(name) sluice_v1_Reason_##name

struct slice {
    const uint8_t *data;
    uint32_t bytes;
};

struct event {
    /* Set by receive. */
    struct slice raw;
    uint64_t receive_time_ns; /* Unix */
    uint16_t request;         /* index into the open block's request[], or REQUEST_NONE */
    uint16_t position;        /* in its request */
    bool decided;             /* the policy was already applied to its type */
    bool too_fast;            /* its sender's rate is used up */
    uint32_t sender;          /* its entry in auth.identities_file, or IDENTITY_NONE */

    /* Set by enrich. They come here so that a usual event fills few cache lines. */
    uint8_t session;
    bool id_assigned;
    uint8_t assigned_id[ASSIGNED_ID_BYTES];
    struct key128 key;
    uint64_t content;

    /* Set by decode. */
    uint8_t type;   /* 0: not known */
    uint8_t reason; /* enum Reason; REASON_NONE: not refused */
    uint8_t attributes;
    bool enriched;    /* field 15 was present */
    pb_size_t detail; /* tag of the detail, 0 if none */
    uint64_t timestamp_ns;
    struct slice source, id, symbol, traceparent, extra;
    struct slice attribute_key[EVENT_ATTRIBUTES_MAX], attribute_value[EVENT_ATTRIBUTES_MAX];
    /* Only the levels and the characters that the event has are written. */
    union {
        sluice_v1_Trade trade;
        sluice_v1_Quote quote;
        sluice_v1_OrderBook orderbook;
        sluice_v1_Bar bar;
        struct {
            struct slice schema, body;
            struct body_check check; /* set by validate, if the type has a schema */
        } custom;
    };
};

struct admission; /* admission.h */
struct calendars; /* enrich.h */
struct cluster_common;
struct identities; /* net/auth/identities.h */
struct in6_addr;
struct limits; /* limits.h */

/* How the rates of types apply to the events of a request. */
enum rates { RATES_DECIDE_EACH, RATES_TAKE_ALL, RATES_REFUSE_ALL };

/* The state of one worker's stages. One thread. */
struct stages {
    const struct admission *admission;                     /* swapped between runs */
    const struct admission *_Atomic const *admission_next; /* the one that the next turn takes */
    const struct cluster_common *common;                   /* NULL: there is no cluster */
    struct limits *limits;
    struct identities *identities; /* NULL: every sender may write every source */
    uint32_t sender;               /* of the events that come now: sender.c ... */
    bool too_fast;                 /* ... which come too fast */
    struct ledger *ledger;
    uint64_t stage_ns_max[4];
    uint64_t stage_start_ns;             /* monotonic: when the running stage began */
    uint64_t over_start_ns, over_cpu_ns; /* stages.c: the stage that is over its limit */
    uint8_t over_stage;
    bool is_traced;       /* every run is timed ... */
    uint32_t lone_runs;   /* ... or else only a sample of those with one event */
    uint64_t now_unix_ns; /* of this run */
    uint8_t hash_key[HASH_KEY_BYTES];
    uint16_t node;
    uint8_t region;
    uint8_t id_prefix[8]; /* of assigned ids: random at start, different in every worker */
    uint64_t id_counter;
    const struct key128 *feed_hash; /* not NULL: assigned ids follow from this hash instead */
    const struct call_row *call;    /* not NULL: the request's rows, which may have ids for it */
    struct calendars *calendars;
    bool region_stops;       /* refuses all: the other region is out of reach for too long */
    bool region_fails;       /* events that need both regions are refused now ... */
    bool region_wanted;      /* ... and all these events need them, whatever their types */
    bool is_cut_off;         /* a pause or a stop may have ended without the node's knowledge */
    bool is_held;            /* the open block has events that were taken during a pause */
    uint8_t book_refusal;    /* for the request's further books, lest they overtake one */
    uint8_t rates;           /* enum rates, for these events */
    bool extra_is_checked;   /* a mapper has written the events, and has checked their JSON */
    bool history;            /* an operator loads past events: skew.past_ms does not count */
    bool copies;             /* an operator replays stored events: a body need not fit its schema */
    bool is_retry;           /* these events get DESC_RETRY */
    uint8_t arrival;         /* their DESC_ARRIVAL */
    uint64_t late_before_ns; /* an event up to this timestamp is late: see late.c ... */
    bool late;               /* ... and there was one since this was last set to false */
    struct block *open;      /* batch fills it; the caller makes sure that a run's events fit */
    /* A datagram that arrived before the worker's start has waited in its socket. */
    struct {
        uint64_t until_ns;  /* Unix time of that start */
        uint64_t offset_ns; /* Unix time less monotonic time */
        uint32_t worker;
    } backlog;
};

enum stage { STAGE_DECODE, STAGE_VALIDATE, STAGE_ENRICH, STAGE_BATCH, STAGE_N };

/* Refuses ev for good: counts it as invalid or, for TYPE_NOT_ADMITTED, OVERLOADED, DISK_FULL,
 * STOPPING, REGION_UNREACHABLE and STAGE_TIMEOUT, as refused. decode has counted it as decoded
 * before. */
void event_refuse(struct stages *s, struct event *ev, unsigned reason);

/* May a refusal that follows from a schema or from the types' names be final? To be asked after
 * they were read. See docs/design/schemas.md#a-node-that-lags. */
bool event_types_are_current(const struct stages *s);

/* If ev is a book whose sender may try again, the request's further books are refused with it. */
static inline void event_hold_books(struct stages *s, const struct event *ev, unsigned reason)
{
    if (ev->type == sluice_v1_EventType_ORDERBOOK && ev->request != REQUEST_NONE)
        s->book_refusal = (uint8_t)reason;
}

/* Returns the reason for which a pause or an unreachable region refuses a valid event, or none. */
unsigned event_check_cluster(struct stages *s, const struct event *ev);

static inline bool backlog_has(const struct stages *s, uint64_t arrival_ns)
{
    return arrival_ns < s->backlog.until_ns;
}

/* Applies a rate of the policy `which` at the time of arrival. Each worker has its own buckets for
 * that, because the workers are at different times of their backlogs. Batches have their own, too,
 * because their events are judged only after later single events. */
bool backlog_source_takes(const struct stages *s, unsigned which, const struct in6_addr *source,
                          uint64_t arrival_ns);
bool backlog_type_takes(const struct stages *s, unsigned which, unsigned type, bool is_batch,
                        uint64_t arrival_ns);

/* For an event with DECODE_BOUNDS. A higher event.bytes_max would not help it. */
static inline bool event_has_long_body(const struct event *ev)
{
    return ev->detail == sluice_v1_Event_custom_tag && ev->custom.body.bytes > BODY_BYTES_LIMIT;
}
#define EVENT_LONG_BODY "the body has more than the limit of %u bytes"

/* The most bytes that a decoded event may have with these settings. */
uint32_t event_bytes_allowed(const struct settings *c, const struct event *ev);

/* True while the stage that began at start_ns (monotonic) may continue: until its limit by that
 * clock, and then for the same time again in its thread's processor time. With a limit of 0 it
 * never may, so only the first event of a run is handled. */
bool stage_in_time(struct stages *s, enum stage stage, uint64_t start_ns);

/* To be asked before event i of a run: must the event be refused? Events take microseconds and
 * limits are milliseconds, so the clock is read before the second event, and then before every
 * sixteenth one. *late begins as false, and stays true for the rest of the run. */
static inline bool stage_is_late(struct stages *s, enum stage stage, bool *late, size_t i)
{
    if (i % 16 == 1 && !*late)
        *late = !stage_in_time(s, stage, s->stage_start_ns);
    return *late;
}

#endif
