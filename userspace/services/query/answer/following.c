/*
 * following.c - see following.h. Events go from the follower straight to the sink. For bars, the
 * follower only tells revisions.h what has changed, and a slice then runs the round.
 */
#include "query/answer/following.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text_fault.h"
#include "net/heartbeat.h"
#include "pattern/pattern_set.h"
#include "query/answer/revisions.h"
#include "query/bars/warnings.h"
#include "query/engine/filter.h"
#include "query/follow/recall.h"
#include "query/index/format/fields.h"
#include "store/gaps/list.h"

#define REASON(name)     sluice_v1_QueryMark_Reason_##name
#define RECORDS_PER_TURN 16u
#define IDLE_TURN_NS     (200 * NS_PER_MS)
#define PAUSE_NS_MIN     (10 * NS_PER_MS) /* after a round */
#define CLOSE_AFTER_NS   NS_PER_S         /* a bar stays open for trades that are on their way */
#define GAPS_EVERY_NS    NS_PER_S
#define TRADED_SYMBOLS   1024u
#define POSITION_BYTES   sizeof((sluice_v1_QueryMark *)0)->position
#define POSITION_NUMBERS                                                                           \
    "_%" PRIx64 "_%" PRIx64 "_%" PRIx32 "_%" PRIx64 "_%" PRIx64 "_%" PRIx64 "_%" PRIx32

/* Each is told once, or once for each gap. They continue the numbers of enum bar_warning. */
enum { WARNS_OF_MISFITS = BAR_WARNINGS, WARNS_OF_COPIES, WARNS_OF_REGION, WARNS_OF_GAP };

/* The rows that a reader has received. Each mark sends this struct to the reader as text. */
struct place {
    struct ingestion_id at;
    uint64_t log_epoch;
    uint64_t handover; /* the last record of the history */
    uint64_t from_ns;  /* these two as in the first request */
    uint32_t from_date;
    uint64_t clock_ns, withdrawn_digest; /* of the view of bars */
    /* The last row of an unfinished history: an event's index and slot, or a bar's time and the
     * hash of its symbol. Zeros: the history is complete. */
    struct row {
        uint64_t major;
        uint32_t minor;
    } row;
};

struct following {
    struct live_query *query;
    const struct answer_sink *sink; /* of the current call */
    struct place place;
    bool is_bars, is_resumed;
    bool has_sliced;  /* since the last turn */
    bool has_started; /* the follower */
    bool is_live;
    uint64_t turn_ns, mark_ns;    /* monotonic: when the next turn and the next mark are due */
    uint64_t gaps_ns, gaps_index; /* when gaps may be counted again; the last record they cover */
    uint32_t warnings, told_warnings;
    struct query wanted;
    struct filter filter;
    struct matcher matcher;
    struct follower follower;
    struct follow_fault fault; /* it is told after the rows in front of it */
    /* For events: */
    struct recall recall;
    bool has_rows, is_full; /* in this turn */
    struct traded {
        uint32_t symbol, source; /* hashes */
    } traded[TRADED_SYMBOLS];
    /* For bars: */
    struct revisions revisions;
    struct bars_view view, next;        /* the reader's, and that of the next round */
    struct withdrawn *withdrawn_prefix; /* the list of a resumed view, if the node's is longer */
    bool skips, pauses;                 /* the history's bars up to place.row; after a round */
    uint64_t round_ns;                  /* its duration */
};

static bool has_row(const struct place *p) { return p->row.major != 0 || p->row.minor != 0; }

static void place_write(char ret[POSITION_BYTES], const struct place *p)
{
    char at[POSITION_TEXT_BYTES];

    snprintf(ret, POSITION_BYTES, "%s@%" PRIu64 POSITION_NUMBERS, position_text(at, &p->at),
             p->log_epoch, p->handover, p->from_ns, p->from_date, p->clock_ns, p->withdrawn_digest,
             p->row.major, p->row.minor);
}

/* Only a text that place_write() could have written is valid. */
static bool place_read(struct place *p, const char *text)
{
    const char *numbers = strchrnul(text, '_');
    char copy[POSITION_BYTES];

    snprintf(copy, sizeof copy, "%.*s", (int)(numbers - text), text);
    if (position_parse(&p->at, &p->log_epoch, copy) < 0 ||
        sscanf(numbers, POSITION_NUMBERS, &p->handover, &p->from_ns, &p->from_date, &p->clock_ns,
               &p->withdrawn_digest, &p->row.major, &p->row.minor) != 7)
        return false;
    place_write(copy, p);
    return strcmp(copy, text) == 0 && p->handover > 0 && p->handover <= p->at.index;
}

/* --- opening ---------------------------------------------------------------------------------- */

const char *following_check(const sluice_v1_QueryRequest *r)
{
    const bool is_bars = r->what == sluice_v1_QueryRequest_What_BARS;
    struct place p;

    if (!r->follow)
        return NULL;
    if ((r->what != sluice_v1_QueryRequest_What_EVENTS && !is_bars) || r->withdrawal != 0 ||
        r->market != sluice_v1_QueryRequest_Market_NO_MARKET)
        return "only plain events and bars can follow: no counts, joins, latest prices, books or "
               "withdrawn events";
    if (r->newest_first || r->log_order)
        return "follow gives its history with the oldest first, so it takes no other order";
    if (r->to_ns != 0 || r->limit != 0 || r->scan_max != 0 || r->as_of_index != 0 ||
        r->as_of_ns != 0)
        return "follow has no end, so it takes none of to, limit, scan-max and as-of";
    if (r->allows_stale)
        return "follow leaves a node that falls behind, so it takes neither allow-stale nor "
               "max-lag-s";
    if (r->bar_fill)
        return "follow sends nothing for an empty period, so it takes no fill";
    if (r->book_quotes)
        return "follow takes no book-quotes, because a gap can change a book without any event";
    if (r->after_index != 0 || (r->follow_after[0] != '\0' &&
                                (!place_read(&p, r->follow_after) || (p.clock_ns != 0) != is_bars)))
        return "with follow, after takes a position that the same query has given";
    return NULL;
}

int following_open(struct following **ret, struct live_query *q)
{
    sluice_v1_QueryRequest *r = &q->request;
    const char *wrong = following_check(r);
    struct following *f = wrong == NULL ? calloc(1, sizeof *f) : NULL;

    if (f == NULL)
        return text_fail(q->error, sizeof q->error, wrong != NULL ? -EINVAL : -ENOMEM, "%s",
                         wrong ?: "no memory for the query");
    f->query = q;
    f->is_bars = r->what == sluice_v1_QueryRequest_What_BARS;
    f->is_resumed = r->follow_after[0] != '\0';
    /* The follower selects a stored daily bar by its timestamp, so the history has to do so. */
    f->place = (struct place){ .from_ns = r->from_ns, .from_date = f->is_bars ? r->from_date : 0 };
    if (f->is_resumed)
        (void)place_read(&f->place, r->follow_after);
    r->from_ns = f->place.from_ns;
    r->from_date = f->place.from_date;
    if (f->is_bars && revisions_init(&f->revisions, q, &f->wanted) < 0) {
        following_close(f);
        return -EINVAL;
    }
    *ret = f;
    return 0;
}

void following_close(struct following *f)
{
    if (f == NULL)
        return;
    revisions_fini(&f->revisions);
    recall_fini(&f->recall);
    follower_fini(&f->follower);
    matcher_fini(&f->matcher);
    free(f->withdrawn_prefix);
    free(f);
}

/* --- slices ----------------------------------------------------------------------------------- */

/* The time up to which the node has the trades. It never goes back. */
static uint64_t clock_of(const struct following *f, const struct record_source *log)
{
    const uint64_t lag_ms = record_source_freshness(log, clock_monotonic_ns()).lag_ms;
    const uint64_t lag_ns = MIN(lag_ms, HEARTBEAT_STALE_MS) * NS_PER_MS;

    return MAX(f->view.clock_ns, clock_unix_ns() - lag_ns - CLOSE_AFTER_NS);
}

static int on_history_bars(void *arg, const struct bar_out *bar, uint32_t n)
{
    struct following *f = arg;
    int e = 0, is_full = 0;

    for (uint32_t i = 0; e >= 0 && i < n; i++) {
        struct bar_out b = bar[i];
        const struct row row = { b.time_ns, hash_symbol(b.symbol, b.symbol_bytes) | 1 };

        b.state = revisions_take_state(&f->revisions, &b, 0, f->view.clock_ns);
        if (f->skips) {
            f->skips = row.major != f->place.row.major || row.minor != f->place.row.minor;
            continue;
        }
        f->place.row = row;
        e = f->sink->bar(f->sink->arg, &b, 1);
        is_full |= e > 0;
    }
    return e < 0 ? e : is_full;
}

static void on_cold(void *arg)
{
    const struct answer_sink *sink = ((const struct following *)arg)->sink;

    sink->on_cold(sink->arg);
}

void following_slice(struct following *f, const struct record_source *log, struct parts *parts,
                     const _Atomic bool *stop, const struct answer_sink *sink)
{
    const struct answer_sink of_bars = { .arg = f, .bar = on_history_bars, .on_cold = on_cold };
    const uint64_t begun_ns = clock_monotonic_ns();

    f->sink = sink;
    f->has_sliced = true;
    f->query->more = false;
    if (f->is_bars && !f->is_resumed && !f->has_started)
        f->view.clock_ns = clock_of(f, log);
    if (f->is_live)
        revisions_give(&f->revisions, &f->view, &f->next, log, parts, stop, sink);
    else if (f->has_started || !f->is_resumed) /* a position is checked first */
        live_query_slice(f->query, log, parts, stop, f->is_bars ? &of_bars : sink);
    f->round_ns = clock_monotonic_ns() - begun_ns;
}

/* --- the follower's receiver ------------------------------------------------------------------ */

/* An event counts for bars even if it is hidden now, because its withdrawal may be undone. */
static int selects(void *arg, uint64_t index, const struct block_view *view, uint32_t slot)
{
    struct following *f = arg;

    if (!filter_wants(&f->filter, view, slot))
        return 0;
    return f->is_bars ? revisions_note_event(&f->revisions, view, slot) ?: 1 : 1;
}

static bool is_other_text(void *name, const char *text, size_t bytes)
{
    return !fields_texts_equal(*(const struct wire *)name, wire_init(text, bytes));
}

static bool excludes(const struct pattern *p, const char *member, const void *name, size_t bytes)
{
    struct wire text = wire_init(name, bytes);

    return pattern_texts_of(p, member, is_other_text, &text);
}

/* A cancel or correction passes if the pattern may have matched its trade. */
static int matches(void *arg, const struct event_out *event)
{
    struct following *f = arg;
    const struct pattern *p = f->matcher.pattern;
    const int e = matcher_matches(&f->matcher, event);
    struct index_fields fields;

    if (e != 0 || p == NULL || f->query->request.as_sent)
        return e;
    index_fields_of(&fields, event);
    return fields.amends && pattern_may_match_type(p, "trade") &&
           !excludes(p, "symbol", fields.symbol, fields.symbol_bytes) &&
           !excludes(p, "source", fields.source, fields.source_bytes);
}

/* Unlike the history, new trades are not compared with those of other sources. */
static void look_for_copies(struct following *f, const struct event_out *event)
{
    struct index_fields fields;

    index_fields_of(&fields, event);
    if (!fields.has_trade)
        return;
    const struct traded now = { hash_symbol(fields.symbol, fields.symbol_bytes) | 1,
                                hash_symbol(fields.source, fields.source_bytes) };
    struct traded *last = &f->traded[now.symbol / 2 % TRADED_SYMBOLS];

    if (last->symbol == now.symbol && last->source != now.source)
        f->warnings |= 1u << WARNS_OF_COPIES;
    *last = now;
}

static int take(void *arg, const struct event_out *event)
{
    struct following *f = arg;

    if (f->is_bars)
        return 0;
    if (f->is_full)
        return RECEIVER_PAUSE;
    if (f->wanted.sources == 0 && !f->query->request.as_sent)
        look_for_copies(f, event);
    const int e = f->sink->event(f->sink->arg, event);

    f->has_rows = true;
    f->is_full = e > 0;
    f->query->result = MIN(e, 0);
    return f->query->result;
}

/* --- the handover ----------------------------------------------------------------------------- */

static int open_filter(struct following *f)
{
    struct live_query *q = f->query;
    const sluice_v1_QueryRequest *r = &q->request;
    struct query *wanted = &f->wanted;
    const int e = query_take_names(wanted, r, &q->watch, q->error);

    wanted->from_ns = r->from_ns;
    wanted->to_ns = UINT64_MAX;
    if (f->is_bars) {
        const bool of_quotes = r->bar_price != sluice_v1_QueryRequest_Price_TRADED;

        /* An earlier quote may give a later one its other side. */
        wanted->from_ns -= MIN(r->from_ns, f->revisions.reach_ns + AMENDMENTS_WINDOW_NS);
        wanted->type[0] = of_quotes ? sluice_v1_EventType_QUOTE : sluice_v1_EventType_TRADE;
        wanted->type[1] = sluice_v1_EventType_BAR;
        wanted->types = of_quotes ? 1 : 2;
    }
    filter_init(&f->filter, wanted);
    for (pb_size_t i = 0; !f->is_bars && i < r->other_types_count; i++)
        matcher_add_other_type(&f->matcher, r->other_types[i]);
    return e ?: matcher_init(&f->matcher, f->is_bars ? "" : r->pattern, q->error);
}

/* Finds the withdrawals that a resumed reader's bars have. The rest of a history must have the
 * present ones, or a position would give any reader the bars of withdrawn events. */
static int resume_view(struct following *f, const struct withdrawn *now)
{
    const uint64_t digest = f->place.withdrawn_digest;
    uint32_t n = withdrawn_count(now);

    while (n > 0 && now->at[n - 1].digest != digest)
        n--;
    if ((n == 0 && digest != 0) || (has_row(&f->place) && n < withdrawn_count(now)))
        return text_refuse(f->query->error, ANSWER_ERROR_BYTES,
                           "the withdrawals have changed since this position: drop your bars, and "
                           "follow again from the beginning");
    if (n > 0 && (f->withdrawn_prefix = malloc(sizeof *now)) == NULL)
        return -ENOMEM;
    if (n > 0) {
        *f->withdrawn_prefix = *now;
        f->withdrawn_prefix->n = n;
    }
    f->view = (struct bars_view){ f->place.at.index, f->withdrawn_prefix, f->place.clock_ns };
    f->revisions.closes_ns = f->view.clock_ns; /* the first round finds the open bars */
    f->skips = has_row(&f->place);
    return 0;
}

static int resume(struct following *f, const struct record_source *log)
{
    struct live_query *q = f->query;

    f->follower.name.epoch = f->place.log_epoch;
    if (follower_start_after(&f->follower, log, &f->place.at, &f->fault) != FOLLOW_OK)
        return 0;
    q->history = f->follower.history;
    q->end.last_index = log->last(log->arg);
    q->request.as_of_index = f->place.handover;
    q->more = has_row(&f->place);
    f->is_live = !q->more;
    if (f->is_bars) {
        q->withdrawn = &f->view.withdrawn;
        return resume_view(f, f->follower.expiry.withdrawn);
    }
    q->request.after_index = f->place.row.major;
    q->request.after_slot = f->place.row.minor;
    return 0;
}

/* After the first slice, which has chosen the last record of a new history. */
static int start(struct following *f, const struct record_source *log)
{
    struct live_query *q = f->query;
    struct follower *follower = &f->follower;
    const uint64_t epoch = position_last_epoch(log);
    int e = open_filter(f);

    follower->last = UINT64_MAX;
    follower->wants_risk = matcher_asks_for_risk(&f->matcher);
    follower->stops_at_withdrawals = !f->is_bars;
    if (e == 0 && f->is_resumed) {
        e = resume(f, log);
    } else if (e == 0) {
        f->view.index = f->place.handover = q->end.last_index;
        f->view.withdrawn = q->expiry.withdrawn;
        f->told_warnings = q->end.bar_warnings; /* the server tells those of the first slice */
        if (follower_start_at(follower, log, f->place.handover + 1, &f->fault) == FOLLOW_OK &&
            follower->history != q->history)
            (void)fault_log_cut(&f->fault, log, epoch);
        f->place.at = follower->at;
    }
    follower->name.epoch = epoch;
    f->recall.shares = 1;
    f->recall.past[0] = (struct recall_past){ .is_assigned = true, .start = follower->at };
    f->has_started = true;
    return e;
}

/* --- marks ------------------------------------------------------------------------------------ */

static bool tell(sluice_v1_QueryMark *ret, sluice_v1_QueryMark_Reason reason, const char *sentence)
{
    ret->reason = reason;
    snprintf(ret->message, sizeof ret->message, "%s", sentence);
    return true;
}

static bool tell_result(const struct live_query *q, sluice_v1_QueryMark *ret)
{
    const bool may_pass =
        q->result == -EAGAIN || q->result == -ESTALE || budget_is_shortage(q->result);

    return tell(ret, may_pass ? REASON(RETRY) : REASON(REFUSED),
                q->error[0] != '\0' ? q->error : query_sentence(q->result));
}

static bool tell_fault(const struct following *f, const struct record_source *log,
                       sluice_v1_QueryMark *ret)
{
    const struct follow_fault *fault = &f->fault;
    const bool is_rollback = fault->code == FOLLOW_TAKEN_BACK;
    struct place next = f->place;
    char text[POSITION_TEXT_BYTES];

    if (fault->code == FOLLOW_INVALID)
        return tell(ret, REASON(REFUSED), fault->message);
    /* The follower of bars may be ahead of its reader. */
    if (fault->code == FOLLOW_NOT_READY || fault->code == FOLLOW_AHEAD ||
        (is_rollback && f->is_bars && fault->resume.index >= next.at.index))
        return tell(ret, REASON(RETRY), fault->message);
    ret->reason = is_rollback ? REASON(ROLLBACK) : REASON(RETENTION);
    next.at = fault->resume;
    next.log_epoch = MAX(position_last_epoch(log), next.at.epoch);
    if (!f->is_bars && f->is_live && next.at.index >= next.handover)
        place_write(ret->position, &next);
    snprintf(ret->message, sizeof ret->message, "%s has removed %s%s",
             is_rollback ? position_cause_text(fault->cause) : "retention",
             ret->position[0] == '\0'
                 ? "events: drop your rows, and follow again from the beginning"
             : is_rollback ? "events: drop those that you have got after "
                           : "events before they were read, up to ",
             ret->position[0] != '\0' ? position_text(text, &next.at) : "");
    return true;
}

static void tell_warning(sluice_v1_QueryMark *ret, unsigned warning)
{
    static const struct bar_warning_text own[] = {
        [WARNS_OF_MISFITS] = { "misfits", "events or values may be missing, because some stored "
                                          "bodies do not fit the schema of their type" },
        [WARNS_OF_COPIES] = { "several-sources",
                              "a symbol has new trades of several sources, which are not compared "
                              "for second copies: name the sources that you want" },
        [WARNS_OF_REGION] = { "stale", "the other region is unreachable, so this node may have "
                                       "missed a failover" },
        [WARNS_OF_GAP] = { "gap", "events may be missing: a feed has a gap (see sluice gaps)" },
    };
    const struct bar_warning_text *text =
        &(warning < BAR_WARNINGS ? bar_warning_texts : own)[warning];

    snprintf(ret->code, sizeof ret->code, "%s", text->code);
    tell(ret, REASON(WARNING), text->sentence);
}

/* Returns false if there is nothing to say. */
static bool tell_place(struct following *f, bool has_rows, sluice_v1_QueryMark *ret)
{
    const sluice_v1_QueryEnd *end = &f->query->end;
    const uint64_t now_ns = clock_monotonic_ns();

    f->warnings |= end->bar_warnings | (uint32_t)(end->has_misfits || f->matcher.has_misfits)
                                           << WARNS_OF_MISFITS;
    const uint32_t untold = f->warnings & ~f->told_warnings;

    if (f->recall.has_notice) {
        ret->withdrawal = f->recall.notice.number;
        tell(ret, REASON(WITHDRAWAL), f->recall.notice.message);
    } else if (untold != 0) {
        f->told_warnings |= untold & -untold;
        tell_warning(ret, (unsigned)__builtin_ctz(untold));
    } else if (!has_rows && now_ns < f->mark_ns) {
        return false;
    }
    f->place.log_epoch = MAX(f->follower.name.epoch, f->place.at.epoch);
    f->place.clock_ns = f->view.clock_ns;
    f->place.withdrawn_digest = f->is_bars ? withdrawn_digest(f->view.withdrawn) : 0;
    place_write(ret->position, &f->place);
    ret->is_live = f->is_live;
    f->mark_ns = now_ns + HEARTBEAT_MS * NS_PER_MS;
    return true;
}

/* --- turns ------------------------------------------------------------------------------------ */

static void take_next_view(struct following *f)
{
    f->view = f->next;
    f->place.at = f->follower.at;
    f->next = (struct bars_view){ 0 };
}

/* The history is complete only if it has lacked nothing. */
static int end_history_slice(struct following *f)
{
    struct live_query *q = f->query;

    if (q->is_unconfirmed)
        return text_fail(q->error, sizeof q->error, -EAGAIN, LIVE_UNCONFIRMED);
    if (q->end.late)
        return text_refuse(q->error, sizeof q->error, "the history was ended by its timeout");
    if (f->skips)
        return text_refuse(q->error, sizeof q->error,
                           "the history has changed since this position: drop your bars, and "
                           "follow again from the beginning");
    if (!f->is_bars)
        f->place.row = (struct row){ q->request.after_index, q->request.after_slot };
    f->is_live = !q->more;
    if (f->is_live) {
        f->place.row = (struct row){ 0 };
        live_query_rest(q);
    }
    return 0;
}

/* Lets the follower reach the record that was the last one when it began, and then asks for a
 * round if any bar may have changed. Returns whether the reader has all bars so far. */
static bool plan_round(struct following *f, const struct record_source *log)
{
    struct live_query *q = f->query;
    const bool is_behind = f->follower.next <= f->next.index;
    struct expiry expiry;

    if (is_behind && !revisions_are_full(&f->revisions))
        return false;
    if (is_behind) /* the trades that it has yet to read must not find their bars closed */
        f->next.clock_ns = MAX(f->view.clock_ns,
                               MIN(f->next.clock_ns, f->follower.record.time_ns - CLOSE_AFTER_NS));
    log->expiry(log->arg, &expiry);
    f->next.index = f->follower.at.index;
    f->next.withdrawn = expiry.withdrawn;
    q->history = f->follower.history;
    q->result = revisions_note_view(&f->revisions, &f->view, &f->next);
    q->more = q->result == 0 && revisions_are_due(&f->revisions);
    return q->result == 0 && !q->more;
}

/* The server has told the gaps of the history, but one may have begun while a resumed reader was
 * away. Only a new record can add one. */
static void look_for_gaps(struct following *f, uint64_t last)
{
    struct live_query *q = f->query;
    const uint64_t now_ns = clock_monotonic_ns();

    if (q->gaps.count == NULL || last == f->gaps_index || now_ns < f->gaps_ns)
        return;
    const struct gaps_question question = gaps_question_of(&q->request, &q->watch);
    const uint32_t gaps = q->gaps.count(q->gaps.arg, &question);

    if (gaps > (f->is_resumed && f->gaps_index == 0 ? 0 : q->end.gaps)) {
        f->warnings |= 1u << WARNS_OF_GAP;
        f->told_warnings &= ~(1u << WARNS_OF_GAP);
    }
    q->end.gaps = gaps;
    f->gaps_index = last;
    f->gaps_ns = now_ns + GAPS_EVERY_NS;
}

static void run_follower(struct following *f, const struct record_source *log)
{
    const sluice_v1_Freshness node = record_source_freshness(log, clock_monotonic_ns());
    const struct receiver receiver = { f, selects, f->matcher.view != NULL ? matches : NULL, take };
    struct live_query *q = f->query;

    if (heartbeat_is_stale(&node)) {
        q->result = text_fail(q->error, sizeof q->error, -EAGAIN,
                              "this node is behind its cluster: ask another node");
        return;
    }
    f->warnings |= (uint32_t)heartbeat_is_suspect(&node) << WARNS_OF_REGION;
    look_for_gaps(f, log->last(log->arg));
    f->matcher.type_name = log->type_names(log->arg);
    if (f->is_bars && f->next.index == 0) {
        f->next.clock_ns = clock_of(f, log);
        f->next.index = log->last(log->arg);
    }
    (void)recall_run(&f->recall, &f->follower, log, &receiver, RECORDS_PER_TURN, &f->fault);
    if (!f->is_bars)
        f->place.at = f->follower.at;
    else if (f->fault.code == FOLLOW_OK && plan_round(f, log))
        take_next_view(f);
}

bool following_turn(struct following *f, const struct record_source *log,
                    const struct answer_sink *sink, sluice_v1_QueryMark *ret)
{
    struct live_query *q = f->query;
    const uint64_t now_ns = clock_monotonic_ns();
    const bool is_check = f->is_resumed && !f->has_started; /* its slice has given nothing */
    const bool has_sliced = f->has_sliced && !is_check;

    *ret = (sluice_v1_QueryMark){ 0 };
    if (q->result == 0 && !f->has_sliced && (q->more || !following_is_due(f, log, now_ns)))
        return false;
    f->sink = sink;
    f->has_sliced = f->has_rows = f->is_full = f->pauses = false;
    f->turn_ns = now_ns + (has_sliced ? 0 : IDLE_TURN_NS);
    if (q->result == 0 && !f->has_started) {
        f->is_live = is_check && !has_row(&f->place);
        q->result = start(f, log);
    }
    if (q->result < 0 || f->fault.code != FOLLOW_OK)
        return q->result < 0 ? tell_result(q, ret) : tell_fault(f, log, ret);
    if (has_sliced && f->is_live) {
        take_next_view(f);
        f->pauses = true;
        f->turn_ns = now_ns + MAX(2 * f->round_ns, PAUSE_NS_MIN);
    } else if (has_sliced) {
        q->result = end_history_slice(f);
    } else if (f->is_live) {
        run_follower(f, log);
    }
    if (q->result < 0)
        return tell_result(q, ret);
    if (f->fault.code != FOLLOW_OK && !f->has_rows)
        return tell_fault(f, log, ret);
    return (has_sliced || !q->more) && tell_place(f, has_sliced || f->has_rows, ret);
}

bool following_is_due(const struct following *f, const struct record_source *log, uint64_t now_ns)
{
    return f->has_sliced || f->query->result < 0 || f->fault.code != FOLLOW_OK ||
           now_ns >= f->turn_ns || (!f->pauses && follower_is_due(&f->follower, log));
}

uint64_t following_turn_ns(const struct following *f) { return f->turn_ns; }
