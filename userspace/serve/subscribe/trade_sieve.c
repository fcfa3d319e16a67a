/*
 * trade_sieve.c - finds the trades that a failover has set aside, and that an exchange's file or
 * stream has brought since (cluster/sieve.h). Its lease is a rival of all others. It also answers
 * the workers' questions about HTTP bodies.
 *
 * Memory:  64 bytes for each spot trade of Bybit in a file.
 */
#include "serve/subscribe/trade_search.h"

#include <search.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/report.h"

#define CONTENT_ID_BYTES    24u
#define POLL_US_MAX         20000u
#define FILE_PATIENCE_NS    (20 * NS_PER_S) /* for a leader, and for the lease */
#define BODY_PATIENCE_NS    (5 * NS_PER_S)
#define SEVERAL_PATIENCE_NS (100 * NS_PER_MS) /* then each source is asked for by itself */

/* The ready formats give each trade a digest as its id. */
static bool candidate_read(struct trade_fields *f, const struct block *b, uint32_t i)
{
    const struct trade_field *id = &f->event[sluice_v1_Event_id_tag];
    bool is = (b->desc[i].session_flags & DESC_ARRIVAL) != DESC_HTTP &&
              trade_fields_read(f, block_payload(b) + b->desc[i].offset, b->desc[i].bytes) &&
              id->n == CONTENT_ID_BYTES;

    for (size_t k = 0; is && k < id->n; k++)
        is = memchr("0123456789abcdef", id->at[k], 16) != NULL;
    return is;
}

static void source_add(sluice_v1_QueryRequest *r, const char *source)
{
    for (size_t i = 0; source != NULL && i < r->sources_count; i++)
        source = strcmp(r->sources[i], source) != 0 ? source : NULL;
    if (source != NULL)
        strcpy(r->sources[r->sources_count++], source);
}

/* Adds the sources that the sender of the first one looks in. An unknown source may be that of a
 * program, which may have several events for one trade. */
static void sources_find(struct trade_search *s)
{
    sluice_v1_QueryRequest *r = &s->query.request;
    const char *own = r->sources[0];
    bool is_known = false;

    for (const struct trade_kin *k = trade_kins; k->format != NULL; k++) {
        for (size_t i = 0; i < 4; i++) {
            const char *other = i < 3 ? k->source[i] : k->spot_columns > 0 ? KNOWN_FUTURES : NULL;

            is_known |= other != NULL && strcmp(own, other) == 0;
            source_add(r, strcmp(own, k->format) == 0 ? other : NULL);
        }
    }
    s->needs_precision = !is_known && !trade_search_has_collector(s);
    source_add(r, r->sources_count == 1 && !s->needs_precision ? trade_files_source(own) : NULL);
}

static int by_kind(const void *a, const void *b) { return memcmp(a, b, 2 * sizeof(uint64_t)); }

/* Counts one more stored trade of this kind as taken, unless `max` are. */
static bool alike_take(struct sifting *file, const struct trade_digest *d, unsigned numbering,
                       uint64_t max)
{
    const uint64_t kind[3] = { d->ms, (uint64_t)d->value << 16 | d->side * 256u | numbering };
    uint64_t *fresh = malloc(sizeof kind), **found = NULL;

    if (fresh != NULL)
        found = tsearch(memcpy(fresh, kind, sizeof kind), &file->taken, by_kind);
    const bool takes = found != NULL && (*found)[2] < max && ++(*found)[2] > 0;

    if (found == NULL || *found != fresh)
        free(fresh);
    file->has_failed |= found == NULL;
    return takes;
}

/* The file's trades differ from each other, so each takes a stored one: an alike one, or itself.
 * Other exchanges have short numbers, too, but no long ones that could ask for them. */
static enum verdict decide(struct sifting *file, const struct trade_digest *d,
                           const struct trade_verdict *v, bool is_bybit)
{
    if (file->has_failed)
        return VERDICT_CONFLICT;
    if (v->alike > 0 &&
        alike_take(file, d, NUMBERING_ROW + NUMBERING_LONG - d->numbering, v->alike))
        return VERDICT_DUPLICATE;
    if (d->numbering == NUMBERING_LONG || (d->numbering == NUMBERING_ROW && is_bybit))
        (void)alike_take(file, d, d->numbering, UINT64_MAX);
    return v->likeness == TRADE_SAME ? VERDICT_DUPLICATE : VERDICT_COMMITTED;
}

/* Without trades, it asks for the lease. */
static int search_run(struct trade_search *s, uint64_t patience_ns)
{
    const uint64_t until_ns = clock_monotonic_ns() + patience_ns;
    struct live_query *q = &s->query;

    while (s->lease.holder == 0 && getrandom(&s->lease.holder, sizeof s->lease.holder, 0) < 0)
        s->lease.holder = clock_unix_ns();
    for (unsigned us = 1000;; us = MIN(2 * us, POLL_US_MAX)) {
        s->lease.serial++;
        trade_search_run(&s->task);
        if (q->result == 0 && s->n == 0 && s->known.index == 0) {
            strcpy(q->error, "a sender of trades awaits receipts");
            q->result = -EBUSY;
        }
        if (q->result == 0 || *s->stop || clock_monotonic_ns() >= until_ns ||
            (q->result != -EBUSY && q->result != -EAGAIN && !strstr(q->error, KNOWN_BEHIND)))
            return q->result;
        usleep(us);
    }
}

/* It takes the lease anew each second, which lets a waiting rival in. */
static int lease_take(struct trade_search *s, struct sifting *file, const struct block *b)
{
    const uint32_t until_s = trade_until_s(b->receive_time_ns / NS_PER_MS + KNOWN_FRESH_MS);
    const size_t n = s->n;

    if (file->taken_ns != 0 && clock_monotonic_ns() - file->taken_ns < NS_PER_S &&
        until_s <= s->lease.until_s)
        return 0;
    s->lease.until_s = until_s;
    s->lease.last_day = UINT16_MAX;
    s->lease.takes = MAX(s->lease.takes, 1);
    s->n = 0;
    (void)search_run(s, FILE_PATIENCE_NS);
    s->n = n;
    file->barrier = s->known.index;
    file->fence = s->known.fence;
    file->taken_ns = clock_monotonic_ns();
    return s->query.result;
}

static void search(struct trade_search *s, struct sifting *file, struct block *b)
{
    qsort(s->trade, s->n, sizeof *s->trade, trade_digest_compare);
    s->alike_first = file->first; /* the sender has paired the earlier ones */
    if (b->fence != 0 || lease_take(s, file, b) == 0) {
        b->fence = file->fence;
        s->known.index = MAX(
            file->barrier, (file->barrier >> KNOWN_EPOCH_SHIFT << KNOWN_EPOCH_SHIFT) + file->last);
        (void)search_run(s, FILE_PATIENCE_NS);
        /* The next lease, or that of the next attempt, lasts for twice such a search. */
        const uint64_t times = 1 + 2 * (clock_monotonic_ns() - file->taken_ns) / LEASE_NS;

        s->lease.takes = (uint8_t)MIN(MAX(s->lease.takes, times), LEASE_TIMES_MAX);
    }
    file->has_failed = s->query.result < 0 || s->known.next_ms == 0 || *s->stop;
    if (file->has_failed)
        report_warn("reconcile", "trades stay set aside, because the search has failed: %s",
                    s->query.error);
}

void trade_sieve_sift(struct sieve *sieve, struct sifting *file, struct block *b)
{
    struct trade_search *s = &((struct trade_sieve *)sieve)->search;
    char *const own = s->query.request.sources[0];
    struct trade_fields f;
    const struct trade_field *source = &f.event[sluice_v1_Event_source_tag];

    for (uint32_t i = 0; i < b->events;) {
        s->query.request = (sluice_v1_QueryRequest){ .sources_count = 1,
                                                     .types_count = 1,
                                                     .types = { sluice_v1_EventType_TRADE } };
        for (s->n = 0; i < b->events && s->n < KNOWN_TRADES_MAX; i++) {
            if (!candidate_read(&f, b, i) || source->n - 1 >= sizeof *s->query.request.sources - 1)
                continue;
            if (s->n > 0 && (strlen(own) != source->n || memcmp(own, source->at, source->n) != 0))
                break;
            memcpy(own, source->at, source->n);
            struct trade_digest *d = &s->trade[s->n++];

            *d = trade_digest_make(&f);
            d->place = (uint16_t)i;
        }
        if (s->n == 0)
            continue;
        sources_find(s);
        if (!file->has_failed)
            search(s, file, b);
        for (size_t k = 0; k < s->n; k++)
            if (!s->needs_precision ||
                (candidate_read(&f, b, s->trade[k].place) && trade_search_is_plain(&f)))
                b->verdict[s->trade[k].place] = (uint8_t)decide(
                    file, &s->trade[k], &s->known.verdict[k], strncmp(own, "bybit", 5) == 0);
    }
}

struct body_round {
    struct trade_search search;
    struct trade_pairs pairs;
    struct trade_digest trade[BODY_EVENTS_MAX];
};

/* A body can be sent again when the bucket is back. But a frozen or lost pack may never come, and
 * release 0.3 needed none, so only a collector's trades make that one necessary. */
static void body_search(struct body_round *r, struct body_question *q)
{
    struct trade_search *s = &r->search;
    const size_t n = q->to - q->from;
    const uint64_t patience_ns = s->looks != NULL ? SEVERAL_PATIENCE_NS : BODY_PATIENCE_NS;
    size_t unreadable = 0;

    memcpy(r->trade, q->trade + q->from, n * sizeof *r->trade);
    qsort(r->trade, n, sizeof *r->trade, trade_digest_compare);
    if (q->index == 0 && search_run(s, patience_ns) == 0) {
        q->fence = s->known.fence;
        q->index = s->known.index;
    }
    s->known.index = q->index;
    for (size_t at = 0; s->query.result == 0 && at < n; at += s->n) {
        s->n = MIN(n - at, KNOWN_TRADES_MAX);
        memcpy(s->trade, r->trade + at, s->n * sizeof *s->trade);
        s->trade[0].durability = q->durability;
        (void)search_run(s, patience_ns);
        for (size_t i = 0; s->query.result == 0 && i < s->n; i++) {
            struct trade_verdict v = s->known.verdict[i];

            /* These verdicts need the trade's own sources, so its body asks again for those. */
            if (s->looks != NULL &&
                (v.likeness == TRADE_AWAY || v.likeness == TRADE_UNREADABLE || v.alike > 0)) {
                s->query.result = -EAGAIN;
                break;
            }
            if (v.likeness == TRADE_AWAY ||
                (v.likeness == TRADE_UNREADABLE && s->known.is_collected)) {
                q->known[s->trade[i].place].likeness = TRADE_AWAY;
                continue;
            }
            if (v.likeness == TRADE_UNREADABLE && unreadable++ == 0)
                report_warn("trades_unchecked",
                            "the trades of an HTTP body may count twice: a pack "
                            "of their time is frozen, missing or damaged");
            if (v.likeness != TRADE_SAME && !trade_pair_take(&r->pairs, &s->trade[i], v.alike))
                continue;
            v.likeness = TRADE_SAME;
            q->known[s->trade[i].place] = v;
        }
    }
    if (s->query.result < 0 || *s->stop)
        snprintf(q->error, sizeof q->error, "%.255s",
                 *s->stop                 ? "the node stops"
                 : s->query.error[0] != 0 ? s->query.error
                                          : strerror(-s->query.result));
}

void trade_sieve_ask(struct trade_sieve *sieve, struct body_question *q)
{
    const struct trade_search *own = &sieve->search;
    struct body_round *r = sieve->is_ready && !sieve->stop ? calloc(1, sizeof *r) : NULL;

    if (r == NULL) {
        strcpy(q->error, "the node starts, stops or has no memory");
        return;
    }
    r->search = (struct trade_search){ .log = own->log,
                                       own->parts,
                                       own->cluster,
                                       own->store,
                                       own->stop,
                                       sieve->is_durable,
                                       own->arg,
                                       q->lease };
    trade_search_aim(&r->search, &q->where);
    r->search.looks = q->where.sources_count == 0 ? q->looks : NULL;
    if (q->to > q->from) {
        body_search(r, q);
    } else if (q->lease.holder != 0) {
        r->search.lease.takes = 0;
        (void)search_run(&r->search, 0);
    }
    q->lease.holder = r->search.lease.holder; /* the worker reads the rest meanwhile */
    q->lease.serial = r->search.lease.serial;
    free(r);
}
