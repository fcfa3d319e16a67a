/*
 * apply.c - see apply.h.
 */
#include "store/state/apply_private.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/pause.h"
#include "base/report.h"
#include "cluster/disk/tiers.h"
#include "proto/wire.pb.h"
#include "store/dedupe/fingerprints.h"
#include "store/gaps/gaps.h"
#include "store/state/loads.h"
#include "store/state/marks.h"
#include "store/state/saved.h"

static_assert((int)DEDUPE_NEW == (int)VERDICT_COMMITTED, "verdicts are stored as they come");
static_assert((int)DEDUPE_DUPLICATE == (int)VERDICT_DUPLICATE, "verdicts are stored as they come");
static_assert((int)DEDUPE_UNKNOWN == (int)VERDICT_REFUSED, "verdicts are stored as they come");
static_assert((int)DEDUPE_CONFLICT == (int)VERDICT_CONFLICT, "verdicts are stored as they come");
static_assert(BLOCK_EVENTS_MAX <= DEDUPE_EVENTS_MAX, "a block is admitted by one call");
static_assert(CLUSTER_LOOKUPS_MAX <= DEDUPE_LOOKUPS_MAX, "as many can wait as are given");
static_assert(sizeof((sluice_v1_Setting *)0)->key == SETTINGS_KEY_BYTES &&
                  sizeof((sluice_v1_Setting *)0)->value >= SETTINGS_VALUE_BYTES,
              "entry.options");
static_assert(SETTINGS_LINES_MAX + WITHDRAWN_MAX <= CLUSTER_SETTINGS_MAX,
              "a checkpoint holds every setting");

#define HASH_AHEAD_BYTES 2048u

/* --- settings --------------------------------------------------------------------------------- */

static void tell_settings(struct store *s)
{
    s->settings_told = true;
    expiry_set_days(&s->expiry, &s->settings);
    s->config.on_settings(s->config.arg, &s->settings);
}

/* Takes the list, and shows it to readers. They use lists without a lock, so all stay in memory. */
static void publish_withdrawn(struct store *s, struct withdrawn *list)
{
    if (list != NULL) {
        list->older = s->lists;
        s->lists = list;
    }
    s->expiry.withdrawn = withdrawn_count(list) > 0 ? list : NULL;
}

static int apply_withdrawal(struct store *s, const sluice_v1_Setting *change, uint64_t index)
{
    struct withdrawn *list;
    const int e = withdrawn_change(s->expiry.withdrawn, change, index, &list);

    if (e == 0)
        publish_withdrawn(s, list);
    return e;
}

static int apply_setting(struct store *s, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;
    int e;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    /* Each change was checked before it was proposed. Two changes that were checked at the same
     * time may exclude each other. Then the later one changes nothing, on every node alike. */
    e = withdrawn_is_key(change.key) ? apply_withdrawal(s, &change, r->index)
                                     : settings_apply(&s->settings, change.key, change.value);
    if (e < 0)
        return e == -ENOMEM ? e : 0;
    change.index = r->index;
    saved_add_history(s->history, &s->history_n, &change);
    expiry_note_change(&s->expiry, &s->settings, r->time_ns);
    tell_settings(s);
    return 0;
}

static int apply_genesis(struct store *s, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Genesis g = sluice_v1_Genesis_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Genesis_fields, &g, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    memcpy(s->hash_key, g.hash_key, sizeof s->hash_key);
    s->have_hash_key = true;
    if (r->index > s->loaded_index && g.retention_days <= SETTINGS_DAYS_MAX) {
        s->settings.retention_days = g.retention_days;
        tell_settings(s);
    }
    return 0;
}

static void tell_rules(struct store *s)
{
    if (s->config.on_rules != NULL)
        s->config.on_rules(s->config.arg);
}

/* Every node forgets the events below the beginning at this entry. */
static int apply_begins(struct store *s, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED) ||
        b.index > r->index)
        return -EBADMSG;
    dedupe_commit(s->dedupe, r->index);
    dedupe_forget(s->dedupe, b.index);
    dedupe_lose(s->dedupe, b.lost, s->event_ns_max ?: UINT64_MAX);
    if (b.pauses_rules && r->index > s->loaded_index) {
        rules_pause_restored(s->rules);
        tell_rules(s);
    }
    expiry_set_beginning(&s->expiry, &b);
    if (b.keeps_all && r->index > s->loaded_index) {
        settings_keep_all(&s->settings);
        tell_settings(s);
    }
    return 0;
}

/* --- struct cluster_app ----------------------------------------------------------------------- */

static void tell_late(struct store *s)
{
    atomic_store_explicit(&s->late_before_ns, dedupe_late_before_ns(s->dedupe),
                          memory_order_relaxed);
    if (dedupe_is_due(s->dedupe))
        wake_up(&s->wake);
}

static struct dedupe_events events_of(const struct block_desc *desc, const uint64_t *content,
                                      size_t n)
{
    static_assert(DESC_RETRY == DEDUPE_RETRY, "the flags are given as they are");
    return (struct dedupe_events){ &desc->key, &desc->timestamp_ns, sizeof *desc, content,
                                   n,          &desc->session_flags };
}

/* On the store thread. The first event had left the index's table when the second one came. */
static void on_repeated(void *arg, struct dedupe_place first, struct dedupe_place again)
{
    static struct report_limit limit;

    (void)arg;
    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "repeated_id",
                 "the events at %ju-%u and %ju-%u have the same source and id, with different "
                 "timestamps: both are kept",
                 (uintmax_t)first.index, first.slot, (uintmax_t)again.index, again.slot);
}

static bool has_archive(const struct store *s)
{
    return s->config.log_dir != NULL || s->config.find_archived != NULL;
}

static int open_archived(struct store *s)
{
    const int e = archived_open(&s->archived, s->config.log_dir, s->hash_key, false);

    if (e == 0)
        archived_allow(s->archived, dedupe_lendable(s->dedupe));
    return e;
}

/* Called by the look-up thread. */
static int find_archived(void *arg, const struct dedupe_question *q, struct entry *ret)
{
    static struct report_limit limit;
    struct store *s = arg;
    int e;

    if (s->config.find_archived != NULL)
        return s->config.find_archived(s->config.arg, q, ret);
    e = s->archived == NULL ? open_archived(s) : 0;
    if (e == 0) {
        e = archived_find(s->archived, q, ret);
        dedupe_lend(s->dedupe, archived_joint_bytes(s->archived));
        dedupe_archive_ends(s->dedupe, archived_latest_ns(s->archived));
    }
    if (e == -ENOMEDIUM && entry_index(ret) > s->base_index && s->config.damaged != NULL)
        s->config.damaged(s->config.arg, entry_index(ret));
    if (e < 0 && e != -EINPROGRESS)
        report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "archive_not_asked",
                     "events that may be duplicates of packed or archived ones are refused, and "
                     "have to be sent again: %s",
                     tiers_strerror(e == -ENOMEDIUM ? -EREMOTEIO : e));
    return e;
}

/* Called by the store thread. */
static uint64_t filtered_to(void *arg, uint64_t after, uint64_t to)
{
    const struct store *s = arg;

    return fingerprints_reach(s->config.log_dir, after, to);
}

static void store_packed(void *arg, uint64_t index)
{
    struct store *s = arg;

    if (index == s->packed_index)
        return;
    s->packed_index = index;
    if (s->dedupe != NULL)
        dedupe_packed(s->dedupe, index);
    wake_up(&s->wake);
}

static void store_based(void *arg, uint64_t index)
{
    struct store *s = arg;

    s->base_index = index;
    if (s->dedupe != NULL)
        dedupe_archive(s->dedupe, index);
    wake_up(&s->wake);
    wake_up(&s->look_up_wake);
}

static int store_open(void *arg, const uint8_t cluster_id[16], uint64_t last_index,
                      uint64_t *ret_covered)
{
    struct store *s = arg;
    struct dedupe_config config = {
        .dir = s->config.dir,
        .memory_bytes_max = s->config.dedupe_memory_bytes_max,
        .log_last_index = last_index,
        .log_first_index = s->log_first,
        .table_keys_max = s->config.dedupe_table_keys_max,
        .run_keys_max = s->config.dedupe_run_keys_max,
        .filter_bytes_max = s->config.dedupe_filter_bytes_max,
        .merges_at_once = s->config.dedupe_merges_at_once,
        .repeated = on_repeated,
        .find_archived = has_archive(s) ? find_archived : NULL,
        .filtered_to = s->config.log_dir != NULL ? filtered_to : NULL,
        .archived_index = s->base_index,
        .lost_index = s->lost,
        .latest_ns = s->event_ns_max != 0 ? s->event_ns_max : UINT64_MAX,
        .latest_index = s->loaded_index,
        .arg = s,
    };
    int e;

    s->log_end = last_index;
    memcpy(&config.log_id, cluster_id, sizeof config.log_id);
    pthread_rwlock_wrlock(&s->lock);
    e = dedupe_open(&s->dedupe, &config, ret_covered);
    pthread_rwlock_unlock(&s->lock);
    if (e < 0)
        return e;
    dedupe_packed(s->dedupe, s->packed_index);
    tell_late(s);
    return 0;
}

/* Forgets all open questions, and the cluster gets its blocks back. The workers keep the last
 * settings until the log has been applied again. */
static void store_close(void *arg)
{
    struct store *s = arg;

    pthread_rwlock_wrlock(&s->lock);
    atomic_store(&s->opened, false);
    dedupe_close(s->dedupe);
    s->dedupe = NULL;
    s->closes++;
    archived_close(s->archived);
    s->archived = NULL;
    archived_close(atomic_exchange(&s->spare, NULL));
    pthread_rwlock_unlock(&s->lock);
    settings_init(&s->settings);
    s->expiry.first = s->expiry.clock_ns = s->expiry.record_ns = s->expiry.begun_ns = 0;
    publish_withdrawn(s, NULL);
    s->history_n = s->positions.n = s->loads->n = 0;
    s->has_had_schemas |= s->rules->schemas_bytes > 0;
    cluster_rules_clear(s->rules);
    cluster_gaps_clear(s->gaps);
    tell_rules(s);
    s->loaded_index = s->content_index = s->log_first = s->lost = s->event_ns_max = 0;
    s->applied_index = 0;
    s->have_hash_key = s->settings_told = s->ahead.is_read = false;
}

/* Gives admission the settings at the log's end, unless it still has those from before a close.
 * Schemas are published only from now on. */
static void look_ahead(struct store *s)
{
    const bool was_ahead = settings_ahead_get(s) != NULL;

    settings_ahead_read(s);
    s->has_had_schemas |= s->rules->schemas_bytes > 0;
    if (s->settings_told && (was_ahead || settings_ahead_get(s) != NULL || s->has_had_schemas))
        tell_settings(s);
}

static void store_opened(void *arg)
{
    struct store *s = arg;

    if (!atomic_load(&s->opened)) /* a store that is kept through a failover has lost nothing */
        look_ahead(s);
    atomic_store(&s->opened, true);
    wake_up(&s->wake);
    wake_up(&s->look_up_wake);
}

static int store_ready(void *arg, size_t n)
{
    struct store *s = arg;
    int e = dedupe_ready(s->dedupe, n);

    if (e == -EAGAIN)
        wake_up(&s->wake);
    return e;
}

/* The worker left room for one exception for each event that it has to answer. */
static void admit_exception(struct block *b, uint32_t i, const struct dedupe_place *first)
{
    static const uint16_t reason[] = { [DEDUPE_DUPLICATE] = sluice_v1_Reason_DUPLICATE,
                                       [DEDUPE_CONFLICT] = sluice_v1_Reason_ID_CONFLICT,
                                       [DEDUPE_UNKNOWN] = sluice_v1_Reason_ARCHIVE_UNREADABLE,
                                       [VERDICT_WITHDRAWN] = sluice_v1_Reason_WITHDRAWN };

    if (b->request_of[i] == REQUEST_NONE)
        return;
    assert(b->exceptions < BLOCK_EXCEPTIONS_MAX);
    b->exception[b->exceptions++] = (struct block_exception){
        .request = b->request_of[i],
        .position = b->position[i],
        .reason = reason[b->verdict[i]],
        .first_index = first->index,
        .first_slot = first->slot,
    };
}

/* Refuses the events that repeat a hidden one. The stored event need not be read: a duplicate has
 * the same bytes, and a conflict counts as a duplicate later only if it has the same meaning. */
static void refuse_repeats_of_withdrawn(const struct store *s, struct block *b)
{
    const struct withdrawn *list = s->expiry.withdrawn;

    for (uint32_t i = 0; list != NULL && i < b->events; i++) {
        const uint8_t *event = block_payload(b) + b->desc[i].offset;

        if ((b->verdict[i] == VERDICT_DUPLICATE &&
             withdrawn_has(list, s->first[i].index, event, b->desc[i].bytes)) ||
            (b->verdict[i] == VERDICT_CONFLICT &&
             withdrawn_has_equivalent(list, s->first[i].index, event, b->desc[i].bytes)))
            b->verdict[i] = VERDICT_WITHDRAWN;
    }
}

static int store_admit(void *arg, struct block *b, uint64_t index)
{
    struct store *s = arg;
    struct dedupe_events events = events_of(b->desc, b->content, b->events);
    int left;

    if (b->events == 0)
        return 0;
    left = dedupe_admit(s->dedupe, &events, index, b, b->verdict, s->first);
    tell_late(s);
    if (left == -EINPROGRESS)
        wake_up(&s->look_up_wake);
    if (left < 0 || (uint32_t)left == b->events)
        return left;
    refuse_repeats_of_withdrawn(s, b);
    for (uint32_t i = 0; i < b->events; i++) {
        if (b->verdict[i] == VERDICT_COMMITTED)
            continue;
        admit_exception(b, i, &s->first[i]);
        if (b->verdict[i] == VERDICT_REFUSED) /* or the log would say that its batch has arrived */
            b->ranges = gaps_keep_clients(b->range, b->ranges);
        if (b->verdict[i] == VERDICT_CONFLICT)
            block_set_first(b, i, s->first[i].index, s->first[i].slot);
        if (b->wait_index < s->first[i].index)
            b->wait_index = s->first[i].index;
    }
    return left;
}

static struct block *store_looked_up(void *arg)
{
    struct store *s = arg;

    return dedupe_looked_up(s->dedupe);
}

static uint64_t store_late_before_ns(void *arg)
{
    struct store *s = arg;

    return atomic_load_explicit(&s->late_before_ns, memory_order_relaxed);
}

static void store_withdraw(void *arg, const struct block *b)
{
    struct store *s = arg;
    struct dedupe_events events = events_of(b->desc, b->content, b->events);

    static_assert(sizeof b->verdict[0] == 1, "verdicts are given as they are");
    assert(b->index > 0 && b->accepted > 0);
    dedupe_withdraw(s->dedupe, &events, b->verdict, b->index);
}

static void store_cut(void *arg, uint64_t from)
{
    struct store *s = arg;

    s->content_index = 0; /* another entry may come to that place */
    dedupe_cut(s->dedupe, from);
}

/* There is no thread yet at a start, so this call makes the room itself. */
static int enter_at_start(struct store *s, const struct dedupe_events *events, uint64_t index)
{
    int e;

    while ((e = dedupe_enter(s->dedupe, events, index)) == -EAGAIN || e == -ENOSPC) {
        e = dedupe_do_work(s->dedupe);
        if (e < 0)
            return e;
        assert(e > 0); /* there is no other thread that it could wait for */
    }
    return e;
}

/* The block has left the processor's caches while it waited for its commit. */
static void hash_contents(struct store *s, const struct block_view *v)
{
    uint32_t fetched = 0;

    for (uint32_t i = 0; i < v->header->events; i++) {
        const struct block_desc *d = &v->desc[i];

        for (; fetched < d->offset + HASH_AHEAD_BYTES && fetched < v->payload_bytes; fetched += 64)
            __builtin_prefetch(v->payload + fetched);
        s->content[i] = hash_content(s->hash_key, v->payload + d->offset, d->bytes);
    }
}

/* Applies a block that another node admitted, or that was in the log at the start. The cluster
 * gives it again until there is room. */
static int apply_block(struct store *s, const struct log_record *r, const void *payload,
                       enum cluster_apply how)
{
    struct dedupe_events events;
    struct block_view v;
    int e;

    if (!s->have_hash_key || block_view(&v, payload, r->payload_bytes) < 0)
        return -EBADMSG;
    if (s->content_index != r->index)
        hash_contents(s, &v);
    s->content_index = r->index;
    events = events_of(v.desc, s->content, v.header->events);
    if (how == APPLY_START)
        return enter_at_start(s, &events, r->index);
    e = dedupe_enter(s->dedupe, &events, r->index);
    if (e == -EAGAIN)
        wake_up(&s->wake);
    return e;
}

static void apply_rules(struct store *s, const struct log_record *r, const void *payload)
{
    if (rules_apply(s->rules, r, payload))
        tell_settings(s); /* the workers get the mappings and schemas with them */
    tell_rules(s);
}

static int apply_positions(struct store *s, const struct log_record *r, const void *payload)
{
    loads_apply(s->loads, r, payload);
    return positions_apply(&s->positions, r, payload);
}

static int store_apply(void *arg, const struct log_record *r, const void *payload,
                       enum cluster_apply how)
{
    struct store *s = arg;
    int e = 0;

    if (r->type == LOG_EVENTS && how != APPLY_OURS)
        e = apply_block(s, r, payload, how);
    else if (r->type == LOG_SETTING && r->index > s->loaded_index)
        e = apply_setting(s, r, payload);
    else if (r->type == LOG_POSITIONS && r->index > s->loaded_index)
        e = apply_positions(s, r, payload);
    else if (r->type == LOG_RULES && r->index > s->loaded_index)
        apply_rules(s, r, payload);
    else if (r->type == LOG_GENESIS)
        e = apply_genesis(s, r, payload);
    else if (r->type == LOG_BEGINS)
        e = apply_begins(s, r, payload);
    else if (r->type == LOG_SEAL)
        dedupe_sealed(s->dedupe);
    if (e == 0 && !s->settings_told && r->index >= s->log_end)
        tell_settings(s); /* what was in force has been rolled back, and there was no other */
    if (e == 0) {
        const bool has_caught_up = settings_ahead_expire(s, r->index, r->term);

        if (has_caught_up)
            tell_settings(s);
        s->applied_index = r->index;
        atomic_store_explicit(&s->expiry.record_ns, r->time_ns, memory_order_relaxed);
        if (r->index > s->loaded_index) {
            s->event_ns_max = saved_event_ns_max(s->event_ns_max, r, payload);
            gaps_apply(s->gaps, s->config.feed_producers, r, payload);
        }
        dedupe_commit(s->dedupe, r->index);
        marks_applied(r);
        if (r->type == LOG_EVENTS && how != APPLY_START)
            jobs_give(r->payload_bytes);
        else if (r->type == LOG_SIGNED)
            jobs_give_signed(r->index);
        tell_late(s);
    }
    return e;
}

static void store_save(void *arg, struct cluster_checkpoint *c)
{
    sluice_v1_Checkpoint *m = &c->message;
    struct store *s = arg;

    static_assert(STORE_HISTORY_MAX == sizeof m->history / sizeof m->history[0], "entry.options");
    saved_put_settings(c, &s->settings, s->expiry.withdrawn);
    m->event_ns_max = s->event_ns_max;
    gaps_copy(&c->gaps, s->gaps);
    loads_copy(&c->loads, s->loads);
    m->history_count = (pb_size_t)s->history_n;
    memcpy(m->history, s->history, s->history_n * sizeof s->history[0]);
    c->positions = s->positions.n;
    memcpy(c->position, s->positions.at, s->positions.n * sizeof s->positions.at[0]);
    rules_copy(&c->rules, s->rules);
}

static int store_load(void *arg, const struct cluster_checkpoint *c)
{
    const sluice_v1_Checkpoint *m = &c->message;
    struct store *s = arg;
    struct withdrawn *withdrawn;
    int e;

    memcpy(s->hash_key, m->genesis.hash_key, sizeof s->hash_key);
    s->have_hash_key = true;
    s->loaded_index = m->index;
    s->event_ns_max = m->event_ns_max;
    s->log_first = m->has_begins ? m->begins.index : 0;
    s->lost = m->begins.lost;
    e = saved_get_settings(c, &s->settings) ?: saved_get_withdrawn(c, &withdrawn);
    if (e != 0)
        return e;
    publish_withdrawn(s, withdrawn);
    s->history_n = m->history_count;
    memcpy(s->history, m->history, m->history_count * sizeof s->history[0]);
    s->positions.n = c->positions;
    memcpy(s->positions.at, c->position, c->positions * sizeof c->position[0]);
    loads_copy(s->loads, &c->loads);
    gaps_copy(s->gaps, &c->gaps);
    gaps_tell_feeds(s->gaps, s->config.feed_producers);
    rules_copy(s->rules, &c->rules);
    tell_rules(s);
    s->expiry.record_ns = m->record_time_ns;
    expiry_set_beginning(&s->expiry, &m->begins);
    tell_settings(s);
    return 0;
}

static bool store_has_all(void *arg, const struct block *b, uint64_t index)
{
    const struct dedupe_events events = events_of(b->desc, b->content, b->events);
    struct store *s = arg;
    const struct withdrawn *list = s->expiry.withdrawn;

    /* Only store_admit() learns where the first event is, and so whether that is withdrawn. */
    for (uint32_t i = 0; list != NULL && i < b->events; i++) {
        if (withdrawn_find_event(list, 1, index, block_payload(b) + b->desc[i].offset,
                                 b->desc[i].bytes) != NULL)
            return false;
    }
    return dedupe_has_all(s->dedupe, &events, index);
}

void store_app(struct store *s, struct cluster_app *ret)
{
    *ret = (struct cluster_app){
        .arg = s,
        .ready = store_ready,
        .admit = store_admit,
        .has_all = s->config.expects_copies ? store_has_all : NULL,
        .looked_up = store_looked_up,
        .late_before_ns = store_late_before_ns,
        .time_ns = &s->expiry.time_ns,
        .withdraw = store_withdraw,
        .cut = store_cut,
        .apply = store_apply,
        .based = store_based,
        .packed = store_packed,
        .open = store_open,
        .opened = store_opened,
        .close = store_close,
        .save = store_save,
        .load = store_load,
        .fold = saved_fold,
    };
}

/* --- the store itself ------------------------------------------------------------------------- */

int store_init(struct store **ret, const struct store_config *config)
{
    struct store *s = ALLOC_ALIGNED(struct store);
    pthread_rwlockattr_t attributes;
    int e;

    if (s == NULL)
        return -ENOMEM;
    s->config = *config;
    settings_init(&s->settings);
    s->settings_told = true;
    /* The cluster thread does not wait until the others have nothing to do. */
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&s->lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    *ret = s;
    s->wake.fd = s->look_up_wake.fd = -1;
    s->rules = malloc(sizeof *s->rules); /* most of it is never touched */
    s->ahead.rules = malloc(sizeof *s->rules);
    s->gaps = malloc(sizeof *s->gaps);
    s->loads = calloc(1, sizeof *s->loads);
    if (s->rules == NULL || s->ahead.rules == NULL || s->gaps == NULL || s->loads == NULL)
        return -ENOMEM;
    cluster_rules_clear(s->rules);
    cluster_gaps_clear(s->gaps);
    e = wake_open(&s->wake);
    return e < 0 ? e : wake_open(&s->look_up_wake);
}

void store_fini(struct store *s)
{
    if (s == NULL)
        return;
    store_stop(s);
    dedupe_close(s->dedupe);
    archived_close(s->archived);
    archived_close(s->spare);
    wake_close(&s->wake);
    wake_close(&s->look_up_wake);
    pthread_rwlock_destroy(&s->lock);
    while (s->lists != NULL) {
        struct withdrawn *list = s->lists;

        s->lists = list->older;
        free(list);
    }
    free(s->rules);
    free(s->ahead.rules);
    free(s->gaps);
    free(s->loads);
    free(s);
}

void store_expiry(const struct store *s, struct expiry *ret) { expiry_look(ret, &s->expiry); }

const struct settings *store_settings(const struct store *s) { return &s->settings; }

const sluice_v1_Setting *store_history(const struct store *s, size_t *ret_n)
{
    *ret_n = s->history_n;
    return s->history;
}

const struct positions *store_positions(const struct store *s) { return &s->positions; }

const struct cluster_rules *store_rules(const struct store *s) { return s->rules; }

const struct cluster_gaps *store_gaps(const struct store *s) { return s->gaps; }

const struct cluster_loads *store_loads(const struct store *s) { return s->loads; }

void store_find_recent(struct store *s, const void *source, size_t source_bytes, const void *id,
                       size_t id_bytes, struct store_find *f)
{
    *f = (struct store_find){ .key =
                                  hash_event_key(s->hash_key, source, source_bytes, id, id_bytes) };
    if (s->dedupe != NULL) /* it waits for its cluster */
        f->found = dedupe_find_recent(s->dedupe, f->key, &f->place, &f->timestamp_ns) > 0;
}

int store_find(struct store *s, struct store_find *f)
{
    struct store_find stored = { .found = false };
    int r;

    pthread_rwlock_rdlock(&s->lock);
    r = atomic_load(&s->opened)
            ? dedupe_find(s->dedupe, f->key, &stored.place, &stored.timestamp_ns)
            : 0;
    if (atomic_load(&s->opened) && has_archive(s))
        f->archive = dedupe_archive_question(s->dedupe, f->key);
    pthread_rwlock_unlock(&s->lock);
    if (r < 0)
        return r;
    if (r > 0 && (!f->found || stored.timestamp_ns <= f->timestamp_ns)) {
        f->place = stored.place;
        f->timestamp_ns = stored.timestamp_ns;
        f->found = true;
    }
    if (f->found) { /* only an earlier event in a local pack would take its place */
        f->archive.first = MAX(f->archive.first, s->base_index + 1);
        f->archive.max_ns = f->timestamp_ns - (f->timestamp_ns > 0);
    }
    return f->archive.last > 0 && f->archive.first <= f->archive.last ? -EINPROGRESS : f->found;
}

uint64_t store_base_index(const struct store *s) { return s->base_index; }

/* A search that was open while the index closed may describe records that were cut. */
int store_find_archived(struct store *s, struct store_find *f)
{
    const uint64_t base = s->base_index;
    struct dedupe_question local = f->archive, cold = f->archive;
    struct archived *a;
    struct entry found;
    uint64_t closes;
    int r;

    pthread_rwlock_rdlock(&s->lock);
    closes = s->closes;
    a = atomic_exchange(&s->spare, NULL);
    r = a == NULL ? archived_open(&a, s->config.log_dir, s->hash_key, true) : 0;
    pthread_rwlock_unlock(&s->lock);
    if (r < 0)
        return r;
    local.first = MAX(local.first, base + 1);
    cold.last = MIN(cold.last, base);
    r = archived_find_earliest(a, local, &found);
    if (r == 0 && !f->found && cold.first <= cold.last)
        r = archived_find(a, &cold, &found);
    archived_rest(a);
    pthread_rwlock_rdlock(&s->lock);
    if (closes == s->closes)
        a = atomic_exchange(&s->spare, a);
    pthread_rwlock_unlock(&s->lock);
    archived_close(a);
    if (r > 0)
        f->place = (struct dedupe_place){ entry_index(&found), entry_slot(&found) };
    return r != 0 ? r : f->found;
}

void store_stats(struct store *s, struct dedupe_stats *ret)
{
    *ret = (struct dedupe_stats){ 0 };
    pthread_rwlock_rdlock(&s->lock);
    if (atomic_load(&s->opened))
        dedupe_stats(s->dedupe, ret);
    pthread_rwlock_unlock(&s->lock);
}
