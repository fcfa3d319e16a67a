/*
 * scanner.c - see scanner.h.
 */
#include "deliver/scanner.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/thread/thread.h"
#include "pattern/pattern_set.h"
#include "query/follow/committed.h"
#include "query/follow/follower.h"

#define SLICE_RECORDS 32u
#define AGAIN_NS      NS_PER_S           /* after the log could not be read */
#define BACKFILL_NS   (7 * RULES_DAY_NS) /* a younger event is none, however low skew.past_ms is */
#define WORDS         (BLOCK_EVENTS_MAX / 64)

/* Reads on at one place of the log. */
struct cursor {
    struct committed *committed; /* NULL: not needed yet */
    struct record_source log;
    struct follower follower;
    uint64_t used;
};

struct reader {
    struct runner *runner;
    uint64_t next;       /* the record that it needs */
    uint64_t place;      /* it has got its events before this one; see scan_record() */
    uint64_t again_ns;   /* it is not served before; 0: it has no trouble */
    uint64_t live_from;  /* backfills from this record on are passed over */
    uint32_t backfilled; /* so many of the record at hand */
    bool wants_risk;
    bool is_served, has_matches, has_expired, has_misfits; /* by the record at hand */
};

struct scanner {
    const struct bus_config *config;
    struct wake *wake;
    struct thread thread;
    struct reader *reader;
    uint64_t (*matches)[WORDS]; /* for each reader, a bit for each slot */
    uint32_t *found;            /* numbers of patterns */
    uint32_t n, patterns;       /* the readers with patterns come first, then the alarms */
    uint32_t turn;              /* of the readers that are behind */
    uint64_t slices;
    _Atomic uint64_t served_index; /* all readers have had the records up to this one */
    _Atomic bool is_told;          /* scanner_tell() */
    uint64_t backfill_ns; /* the age of a backfill, for the record at hand; 0: not read yet */
    struct pattern_set *set;
    bool needs_enrichment; /* a pattern does */
    struct cursor cursor[SCANNER_CURSORS];
    const char *(*type_name)(unsigned type);
    struct event_view view;
    struct rule_event alarm;
    struct event_out out[BLOCK_EVENTS_MAX];
};

/* --- one record ------------------------------------------------------------------------------- */

static void put_off(struct reader *r, const char *what, int e)
{
    runner_complain(r->runner, true, "the leader cannot go on, because %s: %s", what,
                    e == -EILSEQ || e == -EBADMSG ? "it is damaged on the leader's disk"
                    : e == -EAGAIN                ? "the leader is still making its indexes"
                                                  : tiers_strerror(e));
    r->again_ns = clock_monotonic_ns() + AGAIN_NS;
    r->is_served = false;
}

/* Gives one event, unless the reader has had it. Returns false if it has to come again. */
static bool give(struct reader *r, const struct event_out *out, struct key128 key, uint32_t symbol)
{
    const uint64_t place = place_make(out->index, out->slot);

    if (place < r->place)
        return true;
    r->place = place;
    return runner_give(r->runner, out, key, symbol);
}

static void give_matches(struct scanner *s, const struct cursor *c, uint32_t i,
                         const struct block_view *view)
{
    struct reader *r = &s->reader[i];
    bool ok = true;

    runner_give_begin(r->runner);
    for (uint32_t word = 0; word * 64 < view->header->events; word++) {
        for (uint64_t bits = s->matches[i][word]; bits != 0 && ok; bits &= bits - 1) {
            const uint32_t slot = word * 64 + (uint32_t)__builtin_ctzll(bits);

            struct event_out *out = &s->out[slot], scored;

            if (r->wants_risk) { /* other rules get no score, whichever rules run beside them */
                scored = *out;
                out = &scored;
                follower_add_risk(&c->follower, out);
            }
            ok = give(r, out, view->desc[slot].key, view->desc[slot].symbol_hash);
        }
        s->matches[i][word] = 0;
    }
    runner_give_end(r->runner);
    r->has_matches = false;
    if (!ok)
        put_off(r, "an event cannot be queued", -ENOMEM);
}

/* On the cluster thread. */
static void read_backfill_age(void *arg)
{
    struct scanner *s = arg;

    s->backfill_ns = MAX(BACKFILL_NS, store_settings(s->config->store)->skew_past_ms * NS_PER_MS);
}

/* The log does not say which events an operator has loaded as history. But only such a load can
 * store an event that is older than skew.past_ms on its arrival. */
static bool is_backfill(struct scanner *s, const struct block_view *view, uint32_t slot)
{
    const uint64_t received_ns = view->header->receive_time_ns;
    const uint64_t age_ns = received_ns - MIN(view->desc[slot].timestamp_ns, received_ns);

    /* A rule's event keeps the timestamp of its original, and a reconciled one comes late. */
    if (age_ns <= BACKFILL_NS || view->header->node == 0)
        return false;
    if (s->backfill_ns == 0) {
        s->backfill_ns = UINT64_MAX;
        (void)cluster_call(s->config->cluster, read_backfill_age, s);
    }
    return age_ns > s->backfill_ns;
}

static void tell_backfill(struct reader *r)
{
    static struct report_limit limit;

    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rule_passes_backfill",
                 "the rule %s passes over events that were loaded as history; its key `history: "
                 "true` delivers them",
                 runner_rule(r->runner)->name);
    runner_passed_backfill(r->runner, r->backfilled);
    r->backfilled = 0;
}

/* The set does not say which of its patterns has read a field that does not fit. */
static void find_misfits(struct scanner *s)
{
    for (uint32_t i = 0; i < s->patterns; i++) {
        struct reader *r = &s->reader[i];
        const struct pattern *p = runner_definition(r->runner)->pattern;

        s->view.has_misfit = false;
        if (r->is_served && !r->has_misfits && p != NULL)
            r->has_misfits = pattern_match_event(p, &s->view) == 0 && s->view.has_misfit;
    }
}

static void tell_misfits(struct reader *r, uint64_t index)
{
    static struct report_limit limit;

    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rule_passes_misfits",
                 "the rule %s passes over events of record %" PRIu64
                 ", because its pattern reads a field that does not fit the schema",
                 runner_rule(r->runner)->name, index);
    runner_complain(
        r->runner, false,
        "events up to record %" PRIu64
        " were passed over, because the pattern reads a field that does not fit the schema",
        index);
    r->has_misfits = false;
}

static void match_event(struct scanner *s, const struct cursor *c, const struct log_record *record,
                        const struct block_view *view, uint32_t slot)
{
    const struct block_desc *d = &view->desc[slot];
    struct event_out seen;
    const bool expired = follower_has_expired(&c->follower, slot);
    bool has_out = false;
    int n;

    if (follower_is_withdrawn(&c->follower, c->follower.expiry.withdrawn, slot))
        return;
    seen.enrichment_bytes = 0;
    if (s->needs_enrichment) {
        event_out_init(&seen, record, view, slot);
        follower_add_risk(&c->follower, &seen);
    }
    n = event_view_init(&s->view, view->payload + d->offset, d->bytes,
                        s->needs_enrichment ? seen.enrichment : NULL, seen.enrichment_bytes,
                        s->type_name);
    if (n == 0) /* no log has anything else */
        n = pattern_set_match(s->set, &s->view, s->found);
    if (n >= 0 && s->view.has_misfit && !expired)
        find_misfits(s);
    for (int k = 0; k < n; k++) {
        struct reader *r = &s->reader[s->found[k]];

        r->has_expired |= r->is_served && expired;
        if (!r->is_served || expired)
            continue;
        if (record->index >= r->live_from && is_backfill(s, view, slot)) {
            r->backfilled++;
            continue;
        }
        if (!has_out)
            event_out_init(&s->out[slot], record, view, slot);
        has_out = true;
        s->matches[s->found[k]][slot / 64] |= 1ull << slot % 64;
        r->has_matches = true;
    }
}

/* Retention hides events by their type, also while their records are still there. */
static void tell_expired(struct reader *r, uint64_t index)
{
    static struct report_limit limit;

    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "rule_skips",
                 "the rule %s misses events of record %" PRIu64 ", which have expired",
                 runner_rule(r->runner)->name, index);
    runner_complain(r->runner, false,
                    "events up to record %" PRIu64 " expired before the rule came to them", index);
    runner_skipped(r->runner);
    r->has_expired = false;
}

static void scan_events(struct scanner *s, const struct cursor *c)
{
    const struct log_record *record = &c->follower.record;
    const struct block_view *view = &c->follower.view;

    s->backfill_ns = 0;
    for (uint32_t slot = 0; slot < view->header->events && s->patterns > 0; slot++) {
        const struct block_desc *d = &view->desc[slot];

        if (pattern_set_may_match(s->set, d->type, d->symbol_hash))
            match_event(s, c, record, view, slot);
    }
    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];

        if (r->has_expired)
            tell_expired(r, record->index);
        if (r->has_misfits)
            tell_misfits(r, record->index);
        if (r->backfilled > 0)
            tell_backfill(r);
        if (r->has_matches)
            give_matches(s, c, i, view);
        if (r->is_served)
            r->place = place_make(record->index + 1, 0);
    }
}

static void give_alarm(struct scanner *s, struct reader *r, const struct log_record *record,
                       const void *payload, uint32_t slot)
{
    bool ok = rule_event_find(&s->alarm, record, payload, slot, runner_rule(r->runner)->name) == 0;

    assert(ok);
    runner_give_begin(r->runner);
    ok = give(r, &s->alarm.out, s->alarm.key, s->alarm.symbol_hash);
    runner_give_end(r->runner);
    if (ok && r->place == place_make(record->index, slot))
        r->place++;
    if (!ok)
        put_off(r, "an alarm cannot be queued", -ENOMEM);
}

static void scan_alarms(struct scanner *s, const struct log_record *record, const void *payload)
{
    struct wire w = wire_init(payload, record->payload_bytes);
    struct rule_part part;

    for (uint32_t slot = 0; s->patterns < s->n && rule_entry_next(&w, &part);
         slot += part.kind == PART_ALARM) {
        for (uint32_t i = s->patterns; i < s->n && part.kind == PART_ALARM && part.alarm.tells;
             i++) {
            if (s->reader[i].is_served && runner_rule(s->reader[i].runner)->id == part.alarm.rule)
                give_alarm(s, &s->reader[i], record, payload, slot);
        }
    }
}

struct checking {
    const struct store *store;
    const sluice_v1_RuleState *was;
    bool has_changed;
};

/* On the cluster thread. */
static void check_run(void *arg)
{
    struct checking *c = arg;
    const sluice_v1_RuleState *is = rules_find_id(store_rules(c->store), c->was->id);

    c->has_changed = is == NULL || is->changed != c->was->changed;
}

/* Only the replicated state knows whether an operator's entry has had an effect. */
static void stop_changed(struct scanner *s, const struct log_record *record, const void *payload)
{
    struct wire w = wire_init(payload, record->payload_bytes);
    struct rule_part part;

    if (!rule_entry_next(&w, &part) || !rule_entry_next(&w, &part) || part.kind != PART_CHANGE)
        return;
    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];
        struct checking c = { s->config->store, runner_rule(r->runner), true };

        if (!r->is_served || record->index <= c.was->changed ||
            strcmp(c.was->name, part.change.name) != 0)
            continue;
        (void)cluster_call(s->config->cluster, check_run, &c);
        if (c.has_changed) {
            runner_stop(r->runner);
            r->is_served = false;
        }
    }
}

static bool is_ready(const struct reader *r, uint64_t now_ns)
{
    return now_ns >= r->again_ns && runner_has_room(r->runner);
}

/* Marks the readers that the cursor's next record serves. Returns false if there are none. */
static bool choose_readers(struct scanner *s, struct cursor *c)
{
    const uint64_t now_ns = clock_monotonic_ns();
    bool any = false;
    int e = 0;

    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];

        r->is_served = r->next == c->follower.next && is_ready(r, now_ns);
        if (r->is_served && r->wants_risk &&
            (e < 0 || (e = follower_open_risk(&c->follower, &c->log)) < 0))
            put_off(r, "the risk scores are not known", e);
        any |= r->is_served;
    }
    return any;
}

static void pass_hole(struct scanner *s, const struct tiers_hole *hole)
{
    for (struct reader *r = s->reader; r < s->reader + s->n; r++) {
        if (!r->is_served)
            continue;
        report_warn("rule_skips",
                    "the rule %s misses records %" PRIu64 " to %" PRIu64 ", which are lost",
                    runner_rule(r->runner)->name, r->next, hole->last);
        runner_complain(r->runner, false,
                        "records %" PRIu64 " to %" PRIu64 " were lost before the rule came to them",
                        r->next, hole->last);
        runner_skipped(r->runner);
        r->again_ns = 0;
        r->next = hole->last + 1;
        r->place = place_make(r->next, 0);
        runner_scanned(r->runner, r->place, 0);
    }
}

/* Returns 0, or 1 while the record is fetched from the archive. Places do not move past entries of
 * the rules, or else each report would be the reason for the next one. */
static int scan_record(struct scanner *s, struct cursor *c, uint64_t last)
{
    struct follower *f = &c->follower;
    int e = follower_read(f, &c->log);

    if (e == FOLLOWER_WAITS)
        return 1;
    if (e == -EREMOTEIO && tiers_hole_at(f->next) != NULL) {
        pass_hole(s, tiers_hole_at(f->next));
        return 1;
    }
    e = e == FOLLOWER_READ ? 0 : e == 0 ? -EAGAIN : e;
    if (e == 0 && f->record.type == LOG_EVENTS) {
        scan_events(s, c);
    } else if (e == 0 && f->record.type == LOG_RULES) {
        stop_changed(s, &f->record, f->payload);
        scan_alarms(s, &f->record, f->payload);
    }
    if (e == 0)
        follower_pass(f);
    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];

        if (r->is_served && e < 0)
            put_off(r, "the log cannot be read", e);
        if (!r->is_served)
            continue;
        if (r->again_ns != 0)
            runner_complain(r->runner, false, "%s", "");
        r->again_ns = 0;
        r->next = f->next;
        if (f->record.type == LOG_BEGINS) /* a place before the log's beginning would mean a gap */
            r->place = place_make(r->next, 0);
        runner_scanned(r->runner, r->place, f->next > last ? 0 : f->record.time_ns);
    }
    return e;
}

/* --- slices ----------------------------------------------------------------------------------- */

/* Finds the cursor that is at this record, or else the one that was used longest ago. */
static struct cursor *cursor_at(struct scanner *s, uint64_t index)
{
    struct cursor *c = &s->cursor[0];

    for (unsigned i = 1; i < SCANNER_CURSORS && c->follower.next != index; i++) {
        if (s->cursor[i].follower.next == index || s->cursor[i].used < c->used)
            c = &s->cursor[i];
    }
    c->used = ++s->slices;
    return c;
}

static void scan_slice(struct scanner *s, struct reader *from, uint64_t last)
{
    const struct bus_config *config = s->config;
    struct cursor *c = cursor_at(s, from->next);
    int e = c->committed != NULL ? 0
                                 : committed_open_shared(&c->committed, config->cluster,
                                                         config->store, config->log_dir);

    if (e < 0) {
        put_off(from, "the log cannot be read", e);
        return;
    }
    c->log = committed_source(c->committed, config->type_names, config->arg);
    follower_seek(&c->follower, &c->log, from->next);
    for (unsigned n = 0;
         e == 0 && n < SLICE_RECORDS && c->follower.next <= last && choose_readers(s, c); n++)
        e = scan_record(s, c, last);
}

static void tell_forgotten(struct reader *r, uint64_t first)
{
    report_warn("rule_skips",
                "the rule %s misses records %" PRIu64 " to %" PRIu64
                ", which the log has forgotten",
                runner_rule(r->runner)->name, r->next, first - 1);
    runner_complain(r->runner, false,
                    "the log forgot records %" PRIu64 " to %" PRIu64
                    " before the rule came to them",
                    r->next, first - 1);
    runner_skipped(r->runner);
}

/* Moves the rules on whose next records retention has removed. Alarms are in records without
 * events, so an alarm's rule may have missed some in any of them. */
static void skip_forgotten(struct scanner *s)
{
    struct expiry x;

    store_expiry(s->config->store, &x);
    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];

        if (r->next >= x.first)
            continue;
        if (i >= s->patterns ||
            !expiry_has_pruned_none(&x, place_index(r->place), place_slot(r->place)))
            tell_forgotten(r, x.first);
        r->next = x.first;
        r->place = place_make(x.first, 0);
        runner_scanned(r->runner, r->place, 0);
    }
}

/* Finds the reader that is furthest on, and the next one in turn that is elsewhere; each only if it
 * can be served now. */
static bool find_work(struct scanner *s, uint64_t last, struct reader *ret[2])
{
    const uint64_t now_ns = clock_monotonic_ns();

    ret[0] = ret[1] = NULL;
    for (uint32_t i = 0; i < s->n; i++) {
        struct reader *r = &s->reader[i];

        if (r->next <= last && (ret[0] == NULL || r->next > ret[0]->next) && is_ready(r, now_ns))
            ret[0] = r;
    }
    for (uint32_t k = 1; k <= s->n && ret[0] != NULL && ret[1] == NULL; k++) {
        struct reader *r = &s->reader[(s->turn + k) % s->n];

        if (r->next < ret[0]->next && is_ready(r, now_ns))
            ret[1] = r;
    }
    return ret[0] != NULL;
}

static bool has_served_all(const struct scanner *s, uint64_t last)
{
    for (uint32_t i = 0; i < s->n; i++) {
        if (s->reader[i].next <= last)
            return false;
    }
    return true;
}

/* Sleeps until there may be work. An idle scanner wakes twice more after the log's last change,
 * so that committed_rest() closes the files that are gone, and later frees the risk scores. */
static void rest(struct scanner *s, uint64_t last, unsigned *idle_looks)
{
    static const int idle_ms[] = { 1000, 30000, -1 };
    struct pollfd fd = { .fd = s->wake->fd, .events = POLLIN };
    const bool is_idle = has_served_all(s, last);
    struct reader *work[2];
    int woken = 1;

    assert(*idle_looks < sizeof idle_ms / sizeof *idle_ms);
    if (is_idle)
        s->served_index = last;
    wake_prepare(s->wake);
    if (!thread_stops(&s->thread) && !s->is_told &&
        cluster_commit_index(s->config->cluster) == last && !find_work(s, last, work))
        woken = poll(&fd, 1, is_idle ? idle_ms[*idle_looks] : (int)(AGAIN_NS / NS_PER_MS));
    wake_done(s->wake);
    wake_drain(s->wake);
    *idle_looks = is_idle && woken == 0 ? *idle_looks + 1 : 0;
}

bool scanner_is_idle(const struct scanner *s)
{
    return s->served_index >= cluster_commit_index(s->config->cluster);
}

void scanner_tell(struct scanner *s)
{
    s->is_told = true;
    wake_up(s->wake);
}

static void scanner_main(void *arg)
{
    struct scanner *s = arg;
    struct cluster *cluster = s->config->cluster;
    struct reader *work[2];
    unsigned idle_looks = 0;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), BUS_NICE);
    while (!thread_stops(&s->thread)) {
        const uint64_t last = cluster_commit_index(cluster);
        const bool is_told = atomic_exchange(&s->is_told, false);

        if (is_told)
            idle_looks = 0;
        for (unsigned i = 0; i < SCANNER_CURSORS; i++) {
            if (s->cursor[i].committed != NULL)
                committed_rest(s->cursor[i].committed);
        }
        skip_forgotten(s);
        if (find_work(s, last, work)) {
            s->type_name = s->config->type_names(s->config->arg);
            scan_slice(s, work[0], last);
            if (work[1] != NULL) {
                const uint64_t next = work[1]->next;

                scan_slice(s, work[1], last);
                /* It keeps its turn while its cursor is on the way to the risk scores. The turns of
                 * others would take that cursor away each time. */
                s->turn = (uint32_t)(work[1] - s->reader) + (work[1]->next == next ? s->n - 1 : 0);
            }
            continue;
        }
        rest(s, last, &idle_looks);
    }
}

/* --- start and stop --------------------------------------------------------------------------- */

int scanner_open(struct scanner **ret, const struct bus_config *config, struct wake *wake)
{
    struct scanner *s = calloc(1, sizeof *s);

    if (s == NULL)
        return -ENOMEM;
    s->config = config;
    s->wake = wake;
    *ret = s;
    return 0;
}

static int add_readers(struct scanner *s, struct runner *const *runner, uint32_t n)
{
    const struct pattern **pattern = calloc(n + 1, sizeof(struct pattern *));
    bool wants_risk = false;
    int e;

    if (pattern == NULL)
        return -ENOMEM;
    for (unsigned alarms = 0; alarms <= 1; alarms++) {
        s->patterns = s->n;
        for (uint32_t i = 0; i < n; i++) {
            const struct rule_definition *d = runner_definition(runner[i]);
            const uint64_t place = runner_next(runner[i]);

            if (d == NULL || d->is_alarm != alarms)
                continue;
            pattern[s->n] = d->pattern;
            s->reader[s->n] = (struct reader){
                .runner = runner[i],
                .next = place_index(place),
                .place = place,
                /* An operator who rewinds a rule asks for the past. */
                .live_from = d->history ? UINT64_MAX : runner_rule(runner[i])->placed,
                .again_ns = 1, /* a complaint of the last start ends with the next record */
                .wants_risk = rule_wants_risk(d),
            };
            wants_risk |= s->reader[s->n++].wants_risk;
        }
    }
    for (unsigned i = 0; i < SCANNER_CURSORS && !wants_risk; i++)
        follower_fini(&s->cursor[i].follower);
    e = pattern_set_make(&s->set, pattern, s->patterns);
    s->needs_enrichment = e == 0 && pattern_set_needs_enrichment(s->set);
    free(pattern);
    return e;
}

int scanner_start(struct scanner *s, struct runner *const *runner, uint32_t n)
{
    int e = -ENOMEM;

    s->reader = calloc(n + 1, sizeof *s->reader);
    s->matches = calloc(n + 1, sizeof *s->matches);
    s->found = calloc(n + 1, sizeof *s->found);
    if (s->reader != NULL && s->matches != NULL && s->found != NULL)
        e = add_readers(s, runner, n);
    if (e == 0)
        e = cluster_watch(s->config->cluster, s->wake);
    if (e == 0)
        e = thread_start(&s->thread, "sluice-match", scanner_main, s);
    if (e < 0)
        scanner_stop(s);
    return e;
}

void scanner_stop(struct scanner *s)
{
    thread_stop(&s->thread, s->wake);
    cluster_unwatch(s->config->cluster, s->wake);
    pattern_set_free(s->set);
    free(s->reader);
    free(s->matches);
    free(s->found);
    s->set = NULL;
    s->reader = NULL;
    s->matches = NULL;
    s->found = NULL;
    s->n = s->patterns = s->turn = 0;
    s->served_index = 0;
}

void scanner_close(struct scanner *s)
{
    if (s == NULL)
        return;
    scanner_stop(s);
    for (unsigned i = 0; i < SCANNER_CURSORS; i++) {
        committed_close(s->cursor[i].committed);
        follower_fini(&s->cursor[i].follower);
    }
    free(s);
}
