/*
 * trade_sieve.c - see trade_sieve.h.
 */
#include "trades/trade_sieve.h"

#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/report.h"
#include "cluster/log/block_join.h"
#include "net/trades/trade_exchanges.h"
#include "trades/trade_ask.h"
#include "trades/trade_pairs.h"

#define CONTENT_ID_BYTES 24u
#define PATIENCE_NS      (20 * NS_PER_S) /* how long the sieve waits for a leader or a lease */

/* The pairs for one group of equal stored trades. A set-aside file is not ordered by time, so no
 * pair may be forgotten, and the file has a tree of these groups. */
struct group {
    struct group_key {
        uint64_t ms;
        uint32_t value;
        uint16_t side, numbering;
    } key;
    struct trade_pairs pairs;
    struct trade_digest paired[];
};

/* Reads an event of a block. Returns true if it is a trade that a ready format may have made,
 * which shows in its id of 24 hexadecimal digits, which a generation such as ~2 may follow. */
static bool candidate_read(struct trade_fields *f, const uint8_t *payload,
                           const struct block_desc *d)
{
    const struct trade_field *id = &f->event[sluice_v1_Event_id_tag];
    bool is = (d->session_flags & DESC_ARRIVAL) != DESC_HTTP &&
              trade_fields_read(f, payload + d->offset, d->bytes) &&
              (id->n == CONTENT_ID_BYTES ||
               (id->n > CONTENT_ID_BYTES + 1 && id->at[CONTENT_ID_BYTES] == '~'));

    for (size_t k = 0; is && k < id->n; k++)
        is = k == CONTENT_ID_BYTES || memchr("0123456789abcdef", id->at[k], 16) != NULL;
    return is;
}

static void source_add(sluice_v1_QueryRequest *r, const char *source)
{
    if (source == NULL)
        return;
    for (size_t i = 0; i < r->sources_count; i++)
        if (strcmp(r->sources[i], source) == 0)
            return;
    assert(r->sources_count < sizeof r->sources / sizeof *r->sources);
    strcpy(r->sources[r->sources_count++], source);
}

/* Widens the search from the trades' own source to the sources that their sender would look in. An
 * unknown source gets a strict search, because a user's program may have written several events for
 * one trade there. */
static void sources_find(struct trade_search *s)
{
    sluice_v1_QueryRequest *r = &s->query.request;
    const char *own = r->sources[0];
    const struct trade_format *format = trade_format_find(own);

    if (format != NULL) {
        for (size_t i = 0; i < TRADE_FORMAT_SOURCES; i++)
            source_add(r, format->looks_in[i]);
        if (format->spot_columns > 0)
            source_add(r, trade_exchange_of_format(format->number)->futures_source);
    }
    s->is_strict = !trade_source_is_listed(own) && !trade_search_has_collector(s);
    if (r->sources_count == 1 && !s->is_strict)
        source_add(r, trade_files_source(own));
}

static int group_compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct group_key));
}

/* Returns the pairs of the stored trades that equal d and have this numbering, with room for one
 * more pair. Returns NULL without memory. */
static struct trade_pairs *pairs_get(struct sifting *file, const struct trade_digest *d,
                                     enum trade_numbering numbering)
{
    const struct group_key key = { d->ms, d->value, d->side, (uint16_t)numbering };
    struct group **found = tfind(&key, &file->taken, group_compare);
    struct group *old = found != NULL ? *found : NULL;
    const size_t n = old != NULL ? old->pairs.n : 0, room = 2 * n + 1;

    if (old != NULL && n < old->pairs.room)
        return &old->pairs;
    struct group *g = realloc(old, sizeof *g + room * sizeof *g->paired);

    if (g == NULL)
        return NULL;
    g->key = key;
    g->pairs = (struct trade_pairs){ .paired = g->paired, .room = room, .n = n };
    if (found == NULL)
        found = tsearch(g, &file->taken, group_compare);
    if (found == NULL) {
        free(g);
        return NULL;
    }
    *found = g;
    return &g->pairs;
}

/* Decides whether a set-aside trade is a duplicate, is to be stored, or has to stay in its file. */
static enum verdict decide(struct sifting *file, const struct trade_digest *d,
                           const struct trade_verdict *v, bool has_row_numbers)
{
    if (file->has_failed)
        return VERDICT_CONFLICT;
    if (v->alike > 0) {
        struct trade_pairs *others =
            pairs_get(file, d, d->numbering == NUMBERING_ROW ? NUMBERING_LONG : NUMBERING_ROW);

        if (others == NULL) {
            file->has_failed = true;
            return VERDICT_CONFLICT;
        }
        const bool is_paired = trade_pairs_take(others, d, v->alike);

        if (is_paired)
            return VERDICT_DUPLICATE;
    }
    /* Pairs the trade with its own copy in the log. All trades of the file are different ones, so
     * that copy must not make a later trade of the file a duplicate. */
    if (d->numbering == NUMBERING_LONG || (d->numbering == NUMBERING_ROW && has_row_numbers)) {
        struct trade_pairs *own = pairs_get(file, d, d->numbering);

        if (own != NULL)
            trade_pairs_add(own, d);
        else
            file->has_failed = true;
    }
    return v->likeness == TRADE_SAME ? VERDICT_DUPLICATE : VERDICT_COMMITTED;
}

/* Searches for the gathered trades, and gives the block its fence. A block has only one fence, so
 * all its searches use the lease of the first one. */
static void search(struct trade_sieve *sieve, struct sifting *file, struct block *b)
{
    const uint64_t latest_ms = block_latest_receive_ns(b) / NS_PER_MS; /* T5 */
    const struct trade_span span = { .last_day = UINT16_MAX,
                                     .until_s = trade_until_s(latest_ms + KNOWN_FRESH_MS) };
    struct trade_search *s = &sieve->search;
    struct trade_holder *h = &sieve->holder;
    int e = 0;

    qsort(s->trade, s->n, sizeof *s->trade, trade_digest_compare);
    /* Counts only equal trades from after the failover. The original sender saw the older ones. */
    s->alike_first = file->first;
    if (b->fence == 0)
        e = trade_ask_lease(s, h, span, PATIENCE_NS);
    if (e == 0) {
        const struct trade_grant grant = trade_holder_grant(h);
        const uint64_t epoch = grant.barrier >> KNOWN_EPOCH_SHIFT;

        assert(b->fence == 0 || b->fence == grant.fence); /* T4: one grant for the whole block */
        b->fence = grant.fence;
        /* The search must also see the blocks of this file that were stored since the grant. */
        s->barrier = MAX(grant.barrier, (epoch << KNOWN_EPOCH_SHIFT) + file->last);
        e = trade_ask_search(s, PATIENCE_NS);
        /* Makes later leases last twice as long as this search, so that no rival cuts in. */
        trade_holder_lengthen(h, 1 + 2 * (clock_monotonic_ns() - h->granted_ns) / LEASE_NS);
    }
    file->has_failed = e < 0 || s->known.next_ms == 0 || *s->node.stop;
    if (file->has_failed)
        report_warn("reconcile", "trades stay set aside, because the search has failed: %s",
                    s->query.error);
}

/* Fills the search with trades of one source from the whole block, and marks them as done. The
 * sources of a joined block alternate, and a search for each run could outlast the lease. */
static void trades_gather(struct trade_search *s, const struct block *b,
                          bool is_done[BLOCK_EVENTS_MAX])
{
    char *const own = s->query.request.sources[0];
    struct trade_fields f;
    const struct trade_field *source = &f.event[sluice_v1_Event_source_tag];

    s->query.request = (sluice_v1_QueryRequest){ .as_sent = true,
                                                 .sources_count = 1,
                                                 .types_count = 1,
                                                 .types = { sluice_v1_EventType_TRADE } };
    s->n = 0;
    for (uint32_t i = 0; i < b->events && s->n < KNOWN_TRADES_MAX; i++) {
        is_done[i] = is_done[i] || !candidate_read(&f, block_payload(b), &b->desc[i]);
        if (is_done[i] || source->n == 0 || source->n >= sizeof *s->query.request.sources)
            continue;
        if (s->n > 0 && (strlen(own) != source->n || memcmp(own, source->at, source->n) != 0))
            continue;
        is_done[i] = true;
        memcpy(own, source->at, source->n);
        s->trade[s->n] = trade_digest_make(&f);
        s->trade[s->n].place = (uint16_t)i;
        s->n++;
    }
}

static void verdicts_give(const struct trade_search *s, struct sifting *file, struct block *b)
{
    const struct trade_exchange *x = trade_exchange_of_source(s->query.request.sources[0]);
    const bool has_row_numbers = x != NULL && x->has_row_numbers;
    struct trade_fields f;

    for (size_t i = 0; i < s->n; i++) {
        const struct trade_digest *d = &s->trade[i];

        if (!s->is_strict ||
            (candidate_read(&f, block_payload(b), &b->desc[d->place]) && trade_search_is_plain(&f)))
            b->verdict[d->place] = (uint8_t)decide(file, d, &s->known.verdict[i], has_row_numbers);
    }
}

static void sift(struct sieve *base, struct sifting *file, struct block *b)
{
    struct trade_sieve *sieve = (struct trade_sieve *)base;
    struct trade_search *s = &sieve->search;
    bool is_done[BLOCK_EVENTS_MAX] = { false };

    /* Each file begins with a new lease, because the leader may have refused the last one. */
    if (!file->has_begun) {
        file->has_begun = true;
        trade_holder_spend(&sieve->holder);
        sieve->holder.lease.until_s = 0;
    }
    for (;;) {
        trades_gather(s, b, is_done);
        if (s->n == 0)
            break;
        sources_find(s);
        if (!file->has_failed)
            search(sieve, file, b);
        verdicts_give(s, file, b);
    }
}

/* Returns a source's bit in a mix. An exchange's sources share a bit, because they are searched
 * together. They need none if its files have real trade ids. */
static uint64_t mix_bit(const struct trade_field *source)
{
    char name[pb_membersize(sluice_v1_QueryRequest, sources[0])] = "";

    if (source->n == 0 || source->n >= sizeof name)
        return 0;
    memcpy(name, source->at, source->n);
    const struct trade_exchange *x = trade_exchange_of_source(name);

    if (x != NULL)
        return x->has_row_numbers ? 1 : 0;
    return 2ull << trade_source_hash(name, source->n) % 63;
}

static void mix_add(struct sieve_mix *mix, const struct block_view *record)
{
    for (uint32_t i = 0; i < record->header->events; i++) {
        struct trade_fields f;
        const bool is_candidate = record->desc[i].type == sluice_v1_EventType_TRADE &&
                                  candidate_read(&f, record->payload, &record->desc[i]);
        const unsigned numbering = is_candidate ? trade_digest_make(&f).numbering : NUMBERING_OTHER;

        if (numbering == NUMBERING_ROW)
            mix->rows |= mix_bit(&f.event[sluice_v1_Event_source_tag]);
        if (numbering == NUMBERING_LONG)
            mix->longs |= mix_bit(&f.event[sluice_v1_Event_source_tag]);
    }
}

void trade_sieve_init(struct trade_sieve *sieve, const struct trade_node *node)
{
    uint64_t random;

    *sieve =
        (struct trade_sieve){ .sieve = { .sift = sift, .mix = mix_add }, .search.node = *node };
    sieve->search.node.is_durable = NULL; /* the reconcile itself waits for the other region */
    arc4random_buf(&random, sizeof random);
    trade_holder_init(&sieve->holder, random);
    sieve->holder.lease.writes = RECONCILED_SOURCES;
}
