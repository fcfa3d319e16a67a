/*
 * repeats.c - see repeats.h.
 */
#include "cli/load/repeats.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "cli/common/cli.h"
#include "client/sluice.h"
#include "import/csv/row_id.h"

#define MAPPED_ID_BYTES 24u

struct repeated_bar {
    uint64_t key;
    struct row_digest original; /* as ROWS_FIND_REVISED takes it; without a name, the bar is new */
    char source[KNOWN_SOURCE_BYTES], symbol[KNOWN_SYMBOL_BYTES];
};

static bool is_computed(const struct repeats *r, struct trade_field id)
{
    const uint8_t *suffix = memchr(id.at, '~', id.n);
    const size_t bytes = suffix != NULL ? (size_t)(suffix - id.at) : id.n;

    return bytes == ROW_ID_BYTES ? memcmp(id.at + 13, "-8", 2) == 0 /* a UUID of version 8 */
                                 : bytes == MAPPED_ID_BYTES && r->has_mapping;
}

static void bar_add(struct repeats *r, const struct row_fields *f, const struct sluice_outcome *o)
{
    const uint64_t key[] = { cover_series_key(f), row_variant(f), f->ns };

    if (!ALLOC_GROW(r->bar, r->bar_room, r->bars + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    struct repeated_bar *b = &r->bar[r->bars++];

    *b = (struct repeated_bar){ .key = XXH3_64bits(key, sizeof key),
                                .original = { f->ns, o->reason != 0 ? o->index : 0, o->slot } };
    memcpy(b->source, f->source.at, f->source.n);
    memcpy(b->symbol, f->symbol.at, f->symbol.n);
    r->has_duplicate_bar = true;
}

static void duplicate_add(struct repeats *r, struct call_repeats *to, const void *event,
                          size_t bytes, const struct row_fields *f)
{
    struct call_row row = call_row_read(event, bytes);

    row.has_id = !is_computed(r, f->id);
    call_repeats_add(to, &row);
}

/* is_resent: the load itself may have stored the row. */
static void row_add(struct repeats *r, const void *event, size_t bytes,
                    const struct sluice_outcome *o, bool is_resent)
{
    const bool is_judged = o->reason != 0 && !r->file.is_repeat && !is_resent;
    struct row_fields f;

    if (o->reason == 0)
        call_repeats_add_new(&r->file,
                             r->file.trade_ns != 0 ? call_row_read(event, bytes).type : 0);
    if ((o->reason == 0 && !r->has_duplicate_bar) || !row_fields_read(&f, event, bytes))
        return;
    if (f.type == sluice_v1_EventType_BAR) {
        pthread_mutex_lock(&r->mutex);
        bar_add(r, &f, o);
        pthread_mutex_unlock(&r->mutex);
    } else if (is_judged) {
        duplicate_add(r, &r->file, event, bytes, &f);
    }
}

/* A first try has stored a batch's new rows in one record, after all other originals. */
static void first_try_add(struct repeats *r, const uint8_t *events, const uint32_t *bytes,
                          const struct sluice_receipt *receipt)
{
    uint64_t own = 0;
    struct row_fields f;

    for (size_t i = 0; i < receipt->outcomes; i++)
        own = MAX(own, receipt->outcome[i].index);
    for (size_t i = 0; i < receipt->outcomes; events += bytes[i++]) {
        const struct sluice_outcome *o = &receipt->outcome[i];

        if (o->reason != sluice_v1_Reason_DUPLICATE || !row_fields_read(&f, events, bytes[i]))
            continue;
        if (o->index < own && f.type != sluice_v1_EventType_BAR)
            duplicate_add(r, &r->first_try, events, bytes[i], &f);
        else
            call_repeats_add_new(&r->first_try, f.type);
    }
}

void repeats_add(struct repeats *r, const uint8_t *events, const uint32_t *bytes,
                 const struct sluice_receipt *receipt)
{
    if (!r->file.has_new && !r->first_try.is_repeat)
        first_try_add(r, events, bytes, receipt);
    for (size_t i = 0; i < receipt->outcomes; events += bytes[i++]) {
        const struct sluice_outcome *o = &receipt->outcome[i];

        if (o->reason == 0 || o->reason == sluice_v1_Reason_DUPLICATE)
            row_add(r, events, bytes[i], o, receipt->attempts > 1);
    }
}

void repeats_file_end(struct repeats *r, const char *path, bool overlaps)
{
    const bool is_retry = r->file.is_repeat && !r->file.has_new && r->first_try.trades > 0;
    const struct call_repeats file = is_retry ? r->first_try : r->file;
    const bool is_doubt = r->file.has_new && file.trades > 0;

    r->file = r->first_try = (struct call_repeats){ 0 };
    if (overlaps || !call_repeats_are_doubtful(&file))
        return;
    r->has_doubt |= is_doubt;
    fprintf(stderr,
            "sluice send: %s: %s%ju of its rows %s not stored: without an id, a row that equals a "
            "stored one counts as a duplicate. If the input is a part of a longer one, they may be "
            "events of their own: join all parts into one file or pipe, and send that, which adds "
            "only what is missing. --overlap says that they are duplicates\n",
            path, is_doubt ? "" : "warning: ", (uintmax_t)file.rows,
            file.rows == 1 ? "was" : "were");
}

/* A later row of the load decides in place of an earlier one of the same bar. */
static int bars_ask(struct repeats *r, struct row_check *check, const struct repeated_bar *bar,
                    size_t n)
{
    struct row_verdict verdict[KNOWN_ROWS_MAX] = { 0 };
    struct asked_row asked[KNOWN_ROWS_MAX];
    size_t duplicates = 0;

    for (const struct repeated_bar *b = bar; b < bar + n; b++) {
        if (b->original.name != 0)
            asked[duplicates++] =
                (struct asked_row){ .digest = b->original,
                                    .source = { (const uint8_t *)b->source, strlen(b->source) },
                                    .symbol = { (const uint8_t *)b->symbol, strlen(b->symbol) },
                                    .verdict = &verdict[b - bar] };
    }
    const int e = row_check_find_revised(check, asked, duplicates);

    for (size_t i = 0; e == 0 && i < n; i++) {
        const bool is_revised = verdict[i].state == ROW_DIFFERS;
        uint64_t *known = is_revised ? digest_map_add(&r->revised, bar[i].key)
                                     : digest_map_find(&r->revised, bar[i].key);

        if (known != NULL) {
            r->revised_bars += is_revised - *known;
            *known = is_revised;
        }
    }
    return e;
}

void repeats_ask(struct repeats *r, struct trade_check *via, size_t bars_min)
{
    pthread_mutex_lock(&r->mutex);
    struct repeated_bar *bar = r->bars >= bars_min ? r->bar : NULL;
    const size_t n = r->bars;

    if (bar != NULL) {
        r->bar = NULL;
        r->bars = r->bar_room = 0;
    }
    pthread_mutex_unlock(&r->mutex);
    if (bar == NULL)
        return;
    struct row_check check = { .via = via };

    for (size_t at = 0; !r->has_failed && at < n; at += KNOWN_ROWS_MAX) {
        r->has_failed = bars_ask(r, &check, bar + at, MIN(n - at, KNOWN_ROWS_MAX)) < 0;
        if (r->has_failed)
            fprintf(stderr, "sluice send: warning: cannot check for revisions of these bars: %s\n",
                    via->error);
    }
    row_check_reset(&check);
    free(bar);
}

void repeats_fini(struct repeats *r)
{
    pthread_mutex_destroy(&r->mutex);
    free(r->bar);
    digest_map_fini(&r->revised);
}
