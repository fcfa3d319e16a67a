/*
 * operate_withdraw.c - answers `sluice withdraw`: checks a withdrawal against the log, commits or
 * undoes it, and lists all. Each check stops at the first event that it finds, so a large load
 * takes no longer than a small one.
 *
 * Thread:  each request has one of its own.
 */
#include <inttypes.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/text.h"
#include "base/utf8.h"
#include "daemon/state/operate.h"
#include "net/trades/known_trades.h"
#include "net/trades/trade_exchanges.h"
#include "query/answer/answer.h"
#include "store/gaps/gaps.h"
#include "store/gaps/reopen.h"
#include "store/gaps/stream_name.h"
#include "store/withdrawal_message.h"

#define SEARCH_NS (60 * NS_PER_S) /* for all checks together */
#define RECENT_NS (5 * NS_PER_S)  /* a source with such young events may still be sending */
#define WATCH_NS  (2 * NS_PER_S)  /* it has finished if it is silent for so long */
#define REPORT_NS (60 * NS_PER_S) /* a sender closes gaps so soon after its last event */
#define REOPEN_NS (10 * NS_PER_S)
#define REGION_NS (5 * NS_PER_S)
#define LOOK_NS   (5 * NS_PER_MS) /* between two looks at the other region */

static_assert((WITHDRAWN_MAX + 1) * (sluice_v1_Withdrawal_size + 3) <=
                  pb_membersize(struct admin_rule_answer, data),
              "the list is one response");
static_assert(WITHDRAWN_TYPES_MAX <= QUERY_NAMES_MAX &&
                  WITHDRAWN_SYMBOL_BYTES == INDEX_SYMBOL_BYTES,
              "a scope is a query");

/* A response that is being written. The head is encoded last, after the withdrawals. */
struct response {
    sluice_v1_WithdrawResponse head;
    pb_ostream_t out;
};

/* A withdrawal that is being checked. */
struct check {
    struct pipeline *p;
    const struct withdrawal *w;
    struct query all; /* for the scope's events in the whole log */
    char *error;
};

static int refuse_unread(const struct check *c, int e)
{
    return refuse(c->error, e, "the range cannot be checked: %s", query_sentence(e));
}

static int stop_at_first(void *arg, const struct event_out *event) { return 1; }

/* Does the query find an event in these records, even one that does not stand? Returns 1, 0 or an
 * error. */
static int has_event(const struct check *c, struct query q, uint64_t first, uint64_t last)
{
    struct query_result result = { 0 };
    int e;

    q.first = first;
    q.last = last;
    if (first > last || q.from_ns >= q.to_ns)
        return 0;
    /* The few records behind a load are read directly, because a search by time would walk through
     * all events of the load's last segment. */
    if (first > c->w->last)
        e = query_log_order(c->p->parts, &q, 1, (struct query_place){ 0 }, stop_at_first, NULL,
                            &result);
    else
        e = query_events(c->p->parts, &q, false, 1, (struct query_place){ 0 }, stop_at_first, NULL,
                         &result);
    if (e < 0 || result.late)
        return refuse_unread(c, e < 0 ? e : -ETIME);
    return result.events > 0;
}

/* Checks that one end of the range is a record of this log. A removed record cannot be checked. */
static int check_end(const struct check *c, uint64_t epoch, uint64_t index)
{
    uint64_t found = epoch;
    int e = 0;

    if (index > c->all.last)
        return refuse(c->error, -ERANGE,
                      "%" PRIu64 "-%" PRIu64
                      " is not a record of this log, which ends at index %" PRIu64,
                      epoch, index, c->all.last);
    if (index >= c->all.expiry->first)
        e = query_epoch_at(c->p->parts, &c->all, index, &found);
    if (e < 0)
        return refuse_unread(c, e);
    if (found != epoch)
        return refuse(c->error, -ERANGE,
                      "%" PRIu64 "-%" PRIu64
                      " belongs to another log or history: this log has epoch %" PRIu64
                      " at that index",
                      epoch, index, found);
    return 0;
}

static int check_source(const struct check *c)
{
    const int found = has_event(c, c->all, MAX(c->w->first, c->all.expiry->first), c->w->last);

    if (found == 0)
        return refuse(c->error, -ENOENT,
                      "the log has no events of the source \"%s\" in these records%s", c->w->source,
                      withdrawal_is_narrow(c->w) ? " with that symbol, type and time" : "");
    return MIN(found, 0);
}

/* Refuses a load that goes on behind the range, since only a part of it would be hidden. */
static int check_finished(const struct check *c)
{
    const struct timespec watch = clock_timespec(WATCH_NS);
    uint64_t old = 0;
    int e = parts_find_time(c->p->parts, c->all.last, clock_unix_ns() - RECENT_NS, &old);

    if (e < 0)
        return refuse_unread(c, e);
    e = has_event(c, c->all, MAX(old, c->w->last) + 1, c->all.last);
    if (e <= 0)
        return e;
    nanosleep(&watch, NULL);
    e = has_event(c, c->all, c->all.last + 1, cluster_commit_index(c->p->cluster));
    if (e <= 0)
        return e;
    return refuse(c->error, -EBUSY,
                  "the source \"%s\" is still sending: let the load end and use its whole range, "
                  "or add --while-running if those events are not of this load",
                  c->w->source);
}

/* --- closed gaps ------------------------------------------------------------------------------ */

struct closed_gaps {
    const struct store *store;
    uint32_t n;
    sluice_v1_GapEntry at[CLUSTER_CLOSED_GAPS_MAX];
};

/* Runs on the cluster thread. */
static void copy_closed(void *arg)
{
    struct closed_gaps *to = arg;
    const struct cluster_gaps *g = store_gaps(to->store);

    to->n = g->closed_n;
    memcpy(to->at, g->closed, to->n * sizeof *to->at);
}

static bool concerns_stream(const struct withdrawal *w, const char *stream)
{
    sluice_v1_QueryRequest q = { .sources_count = 1,
                                 .symbols_count = w->scope.by_symbol ? 2 : 0,
                                 .types_count = w->scope.types };

    /* An exchange's daily files close the gaps of its collector, whose source is another one. */
    snprintf(q.sources[0], sizeof q.sources[0], "%.*s", (int)strcspn(stream, "/"), stream);
    if (strcmp(trade_files_source(q.sources[0]) ?: "", w->source) != 0)
        strcpy(q.sources[0], w->source);
    strcpy(q.symbols[0], w->scope.symbol);
    /* A daily file may name a perpetual future without the ending that its stream has. */
    snprintf(q.symbols[1], sizeof q.symbols[1], "%.70s" KNOWN_PERPETUAL, w->scope.symbol);
    for (unsigned i = 0; i < w->scope.types; i++)
        q.types[i] = w->scope.type[i];
    return stream_name_concerns(stream, &q, NULL);
}

/* The log does not say who has closed a gap. The load may have done so if it was running then, and
 * has an event of the gap's time. Returns 1, 0 or an error. */
static int may_have_closed(const struct check *c, const sluice_v1_GapEntry *g)
{
    const struct withdrawal *w = c->w;
    struct query q = c->all;
    uint64_t until = 0, since = 0;
    int e;

    if (gaps_is_accepted(g) || (g->gap.unit != GAPS_BATCHES && !concerns_stream(w, g->producer)))
        return 0;
    e = parts_find_time(c->p->parts, q.last, g->closed_ns, &until)
            ?: parts_find_time(c->p->parts, q.last, g->closed_ns - REPORT_NS, &since);
    /* An old gap's records may be frozen, and that must not keep a newer load from being hidden. */
    if (e == 0 && (until < w->first || since > w->last))
        return 0;
    q.from_ns = MAX(q.from_ns, g->gap.from_ns);
    if (g->gap.to_ns != 0 && g->gap.to_ns < q.to_ns)
        q.to_ns = g->gap.to_ns + 1;
    return has_event(c, q, w->first, w->last);
}

/* Leaves the gaps in `closed` that the load may have closed. */
static int find_closed_gaps(const struct check *c, struct closed_gaps *closed)
{
    uint32_t found = 0;
    int e;

    closed->store = c->p->store;
    e = cluster_call(c->p->cluster, copy_closed, closed);
    for (uint32_t i = 0; e >= 0 && i < closed->n; i++) {
        e = may_have_closed(c, &closed->at[i]);
        if (e > 0)
            closed->at[found++] = closed->at[i];
    }
    closed->n = found;
    return MIN(e, 0);
}

/* Lists these gaps as missing, and opens them without the usual wait for their events. A range
 * names a gap by its neighbours, so the lowest and the highest number stay closed. */
static int reopen_gaps(struct pipeline *p, uint64_t epoch, const sluice_v1_GapEntry *at, uint32_t n,
                       char error[ADMIN_ERROR_BYTES])
{
    struct gaps_entry missing = { .head = { .kind = GAPS_RECEIVED, .epoch = epoch } };
    struct gaps_entry open = { .head = { .kind = GAPS_OPEN, .epoch = epoch } };
    uint32_t ranges = 0;

    assert(n <= GAPS_ENTRY_RANGES);
    for (const sluice_v1_GapEntry *g = at; g < at + n; g++) {
        sluice_v1_Gap gap = g->gap;

        gap.first = MAX(gap.first, 1);
        gap.last = MIN(gap.last, UINT64_MAX - 1);
        if (gap.first > gap.last)
            continue;
        missing.range[ranges] = open.range[ranges] = reopen_range(g->producer, &gap);
        open.range[ranges].first = gap.first;
        open.range[ranges].last = gap.last;
        open.range[ranges++].flags &= RANGE_STREAM;
    }
    return pipeline_gaps_commit(p, &missing, gaps_entry_bytes(ranges), REOPEN_NS, error)
               ?: pipeline_gaps_commit(p, &open, gaps_entry_bytes(ranges), REOPEN_NS, error);
}

/* The gaps open before the events are hidden, so that a failure in between hides no loss. */
static int settle_gaps(const struct check *c, const sluice_v1_WithdrawRequest *r, uint64_t epoch,
                       sluice_v1_WithdrawResponse *ret)
{
    struct closed_gaps *closed = calloc(1, sizeof *closed);
    int e;

    if (closed == NULL)
        return refuse(c->error, -ENOMEM, "no memory");
    e = find_closed_gaps(c, closed);
    ret->reopened_gaps = closed->n;
    for (uint32_t i = 0; e == 0 && !r->dry_run && i < closed->n; i += GAPS_ENTRY_RANGES)
        e = reopen_gaps(c->p, epoch, &closed->at[i], MIN(closed->n - i, GAPS_ENTRY_RANGES),
                        c->error);
    free(closed);
    return e;
}

/* --- numbers ---------------------------------------------------------------------------------- */

struct history {
    const struct store *store;
    size_t n;
    sluice_v1_Setting at[STORE_HISTORY_MAX];
};

/* Runs on the cluster thread. */
static void copy_history(void *arg)
{
    struct history *to = arg;
    const sluice_v1_Setting *at = store_history(to->store, &to->n);

    memcpy(to->at, at, to->n * sizeof *at);
}

/* Raises *number to that of the withdrawal that is changed. Returns whether the change adds one. */
static bool note_number(const sluice_v1_Setting *change, uint64_t *number)
{
    uint64_t own = 0;

    if (!withdrawn_is_key(change->key))
        return false;
    (void)text_number(change->key + strlen(WITHDRAWN_KEY), &own);
    *number = MAX(*number, own);
    return withdrawal_is_added_by(change);
}

/* Returns a number that no undone withdrawal has had. The latest addition has the highest one, so
 * the history of settings is read back to there, or as far as the log can be read. */
static uint32_t next_number(struct pipeline *p, const struct withdrawn *list)
{
    struct history history = { .store = p->store };
    struct committed *log = NULL;
    sluice_v1_Setting change;
    uint64_t highest = 0;
    bool is_found = false;

    for (uint32_t i = 0; i < withdrawn_count(list); i++)
        highest = MAX(highest, list->at[i].number);
    (void)cluster_call(p->cluster, copy_history, &history);
    for (size_t i = 0; i < history.n; i++)
        is_found |= note_number(&history.at[i], &highest);
    change.previous = history.at[0].previous;
    if (!is_found && committed_open_shared(&log, p->cluster, p->store, p->log_dir) == 0) {
        while (!is_found && change.previous != 0 &&
               pipeline_read_setting(log, change.previous, &change) == 0)
            is_found = note_number(&change, &highest);
        committed_close(log);
    }
    return (uint32_t)highest + 1;
}

/* --- the requests ----------------------------------------------------------------------------- */

/* Prepares the query for the scope's events, without those that are withdrawn already. */
static void check_begin(struct check *c, struct expiry *expiry)
{
    const struct withdrawal *w = c->w;
    struct pipeline *p = c->p;

    c->all = (struct query){ .sources = 1,
                             .symbols = w->scope.by_symbol,
                             .types = w->scope.types,
                             .from_ns = w->scope.from_ns,
                             .to_ns = w->scope.to_ns ?: UINT64_MAX,
                             .last = cluster_commit_index(p->cluster),
                             .history = cluster_history(p->cluster),
                             .expiry = expiry,
                             .deadline_ns = clock_monotonic_ns() + SEARCH_NS };
    strcpy(c->all.source[0].text, w->source);
    strcpy(c->all.symbol[0].text, w->scope.symbol);
    memcpy(c->all.type, w->scope.type, w->scope.types);
    store_expiry(p->store, expiry);
    parts_follow(p->parts, c->all.history);
    parts_begin(p->parts, expiry->first);
}

/* Finds the first or the last record with an event of the scope, by bisection. There is one. */
static int find_end(const struct check *c, bool is_last, uint64_t *ret_epoch, uint64_t *ret_index)
{
    uint64_t low = MAX(c->all.expiry->first, 1), high = c->all.last;

    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;
        const int found =
            is_last ? has_event(c, c->all, middle + 1, high) : has_event(c, c->all, low, middle);

        if (found < 0)
            return found;
        if ((found == 1) == is_last)
            low = middle + 1;
        else
            high = middle;
    }
    const int e = query_epoch_at(c->p->parts, &c->all, low, ret_epoch);

    *ret_index = low;
    return e < 0 ? refuse_unread(c, e) : 0;
}

/* Gives a withdrawal that has only a scope the records of that scope's visible events. */
static int find_records(struct pipeline *p, struct withdrawal *w, char error[ADMIN_ERROR_BYTES])
{
    struct withdrawal everywhere = *w;
    struct check c = { .p = p, .w = &everywhere, .error = error };
    struct expiry expiry;

    everywhere.last = UINT64_MAX;
    check_begin(&c, &expiry);
    const int found = has_event(&c, c.all, MAX(expiry.first, 1), c.all.last);

    if (found == 0)
        return refuse(error, -ENOENT,
                      "the source \"%s\" has no such events, or they are withdrawn already",
                      w->source);
    return MIN(found, 0) ?: find_end(&c, false, &w->first_epoch, &w->first)
               ?: find_end(&c, true, &w->last_epoch, &w->last);
}

static int check_log(struct pipeline *p, const sluice_v1_WithdrawRequest *r, uint64_t epoch,
                     const struct withdrawal *w, sluice_v1_WithdrawResponse *ret,
                     char error[ADMIN_ERROR_BYTES])
{
    struct expiry expiry;
    struct check c = { .p = p, .w = w, .error = error };
    int e;

    check_begin(&c, &expiry);
    expiry.withdrawn = NULL;
    e = check_end(&c, w->first_epoch, w->first) ?: check_end(&c, w->last_epoch, w->last);
    e = e ?: check_source(&c);
    if (e == 0 && !r->while_running)
        e = check_finished(&c);
    if (e == 0 && r->reopens_gaps)
        e = settle_gaps(&c, r, epoch, ret);
    return e;
}

/* Makes the withdrawal that is asked for, without its number, if the list can take it. */
static int make_next(struct pipeline *p, const struct withdrawn *list,
                     const sluice_v1_WithdrawRequest *r, struct withdrawal *w,
                     char error[ADMIN_ERROR_BYTES])
{
    if (!withdrawal_from_message(w, &r->withdrawal))
        return refuse(error, -EINVAL,
                      "a scope has types up to %u, times that do not end before they begin, and a "
                      "symbol only with by_symbol",
                      WITHDRAWN_TYPE_LAST);
    const bool lacks_records =
        r->dry_run && withdrawal_is_narrow(w) && w->first == 0 && w->last == 0;
    const int e = lacks_records ? find_records(p, w, error) : 0;

    if (e < 0)
        return e;
    w->is_extra = withdrawn_count(list) >= WITHDRAWN_OLD_MAX;
    if (w->first == 0 || w->first > w->last)
        return refuse(error, -EINVAL,
                      "the range must begin at index 1 or later, and not end before it begins");
    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        if (withdrawal_covers(&list->at[i], w))
            return refuse(error, -EEXIST, "withdrawal %" PRIu32 " hides these events already",
                          list->at[i].number);
    }
    if (withdrawn_count(list) == WITHDRAWN_MAX)
        return refuse(
            error, -E2BIG,
            "there are %u withdrawals, which is the limit: undo those whose records `sluice "
            "withdraw list` shows as removed, or replace neighbours by one with a wider range",
            WITHDRAWN_MAX);
    return 0;
}

static void put_withdrawal(struct response *to, const struct withdrawal *w, bool is_settled)
{
    sluice_v1_Withdrawal m = withdrawal_to_message(w);

    m.is_settled = is_settled;
    (void)pb_encode_tag(&to->out, PB_WT_STRING, sluice_v1_WithdrawResponse_withdrawals_tag);
    (void)pb_encode_submessage(&to->out, sluice_v1_Withdrawal_fields, &m);
}

/* Checks an addition or an undo, and writes its setting and the answer. */
/* Makes the setting that undoes or settles a withdrawal. */
static int prepare_change(struct pipeline *p, const struct withdrawn *list,
                          const sluice_v1_WithdrawRequest *r, sluice_v1_Setting *change,
                          struct response *answer, char error[ADMIN_ERROR_BYTES])
{
    const struct withdrawal *w = withdrawn_by_number(list, r->withdrawal.number);
    const bool settles = r->kind == sluice_v1_WithdrawRequest_Kind_SETTLE;

    if (w == NULL)
        return refuse(error, -ENOENT, "there is no withdrawal %" PRIu32, r->withdrawal.number);
    snprintf(change->key, sizeof change->key, WITHDRAWN_KEY "%" PRIu32, w->number);
    strcpy(change->value, settles ? WITHDRAWN_SETTLED : "");
    put_withdrawal(answer, w, settles || withdrawn_is_settled(list, w));
    return 0;
}

static int prepare(struct pipeline *p, const sluice_v1_WithdrawRequest *r, uint64_t epoch,
                   sluice_v1_Setting *change, struct response *answer,
                   char error[ADMIN_ERROR_BYTES])
{
    struct withdrawal added;
    struct expiry x;
    int e;

    store_expiry(p->store, &x);
    answer->head.first_index = x.first;
    if (r->kind == sluice_v1_WithdrawRequest_Kind_UNDO ||
        r->kind == sluice_v1_WithdrawRequest_Kind_SETTLE)
        return prepare_change(p, x.withdrawn, r, change, answer, error);
    e = make_next(p, x.withdrawn, r, &added, error);
    e = e ?: check_log(p, r, epoch, &added, &answer->head, error);
    if (e < 0)
        return e;
    added.number = next_number(p, x.withdrawn);
    put_withdrawal(answer, &added, false);
    return withdrawal_to_setting(&added, change)
               ? 0
               : refuse(error, -EINVAL, "the range and the source are too long");
}

/* Waits until a failover would keep the record. Returns false if the other region does not confirm
 * it. A cluster with one region has neither a region's index nor a lost region. */
static bool await_region(struct pipeline *p, uint64_t index)
{
    const struct cluster_common *c = &p->link[0].common;
    const struct timespec pause = clock_timespec(LOOK_NS);
    const uint64_t until_ns = clock_monotonic_ns() + REGION_NS;

    while (c->region_index != 0 && c->region_index < index && c->region_lost_ns == 0 &&
           clock_monotonic_ns() < until_ns)
        nanosleep(&pause, NULL);
    return c->region_index >= index || (c->region_index == 0 && c->region_lost_ns == 0);
}

static int change_list(struct pipeline *p, const sluice_v1_WithdrawRequest *r,
                       const struct admin_asker *asker, struct response *answer,
                       char error[ADMIN_ERROR_BYTES])
{
    const uint64_t epoch = cluster_epoch(p->cluster, UINT64_MAX);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;
    char sentence[LOG_ERROR_BYTES] = "";
    const int e = pipeline_barrier(p, error) ?: prepare(p, r, epoch, &change, answer, error);
    int64_t index;

    if (e < 0 || r->dry_run)
        return e;
    index = pipeline_commit_setting(p, epoch, &change, asker, sentence);
    if (index < 0)
        return refuse(error, (int)index, "%s",
                      sentence[0] != '\0' ? sentence : strerror((int)-index));
    answer->head.index = (uint64_t)index;
    answer->head.lacks_region = !await_region(p, (uint64_t)index);
    return 0;
}

static int put_list(struct pipeline *p, struct response *answer, char error[ADMIN_ERROR_BYTES])
{
    struct expiry x;

    if (cluster_commit_index(p->cluster) == 0)
        return refuse(error, -EAGAIN,
                      "this node has no log open that is known as committed (see sluice status)");
    store_expiry(p->store, &x);
    answer->head.first_index = x.first;
    for (uint32_t i = 0; i < withdrawn_count(x.withdrawn); i++)
        put_withdrawal(answer, &x.withdrawn->at[i],
                       withdrawn_is_settled(x.withdrawn, &x.withdrawn->at[i]));
    return 0;
}

int pipeline_withdraw(struct pipeline *p, const sluice_v1_WithdrawRequest *r,
                      const struct admin_asker *asker, struct admin_rule_answer *ret,
                      char error[ADMIN_ERROR_BYTES])
{
    struct response answer = { .out = pb_ostream_from_buffer(ret->data, sizeof ret->data) };
    int e;

    if ((unsigned)r->kind > _sluice_v1_WithdrawRequest_Kind_MAX)
        return refuse(error, -EOPNOTSUPP, "this release does not know that request");
    if (r->withdrawal.has_scope != (r->kind == sluice_v1_WithdrawRequest_Kind_ADD_NARROW))
        return refuse(error, -EINVAL, "ADD_NARROW needs a scope, and no other request takes one");
    e = r->kind == sluice_v1_WithdrawRequest_Kind_LIST ? put_list(p, &answer, error)
                                                       : change_list(p, r, asker, &answer, error);
    (void)pb_encode(&answer.out, sluice_v1_WithdrawResponse_fields, &answer.head);
    ret->bytes = answer.out.bytes_written;
    return e;
}
