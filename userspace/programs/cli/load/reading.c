/*
 * reading.c - see reading.h.
 */
#include "cli/load/reading.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/alloc.h"
#include "cli/common/cli.h"
#include "store/gaps/loaded.h"

#define PRICED_ROWS 1024u /* only the prices of so many first rows count, which saves time */

static_assert(READING_FIRST_SAMPLES + READING_SPREAD_SAMPLES + 1 <=
                  pb_arraysize(sluice_v1_LoadQuestion, samples),
              "wire.options");

static unsigned log2_of(uint64_t n) { return 63 - (unsigned)__builtin_clzll(n); }

static void sample_set(sluice_v1_LoadQuestion_samples_t *sample, const struct row_fields *f)
{
    sample->size = (pb_size_t)f->event.n;
    memcpy(sample->bytes, f->event.at, f->event.n);
}

static void first_sample_add(struct reading *r, const struct row_fields *f, uint64_t prices)
{
    for (unsigned i = 0; i < r->firsts; i++) {
        if (r->first_prices[i] == prices)
            return;
    }
    r->first_prices[r->firsts] = prices;
    sample_set(&r->first[r->firsts++], f);
}

/* When the array is full, every second sample goes, and the distance doubles. */
static void spread_add(struct spread *s, const struct row_fields *f)
{
    if ((++s->rows & ((UINT64_C(1) << s->distance_log2) - 1)) != 0)
        return;
    sample_set(&s->sample[s->n++], f);
    if (s->n < READING_SPREAD_SAMPLES)
        return;
    s->n /= 2;
    s->distance_log2++;
    for (unsigned i = 0; i < s->n; i++)
        s->sample[i] = s->sample[2 * i + 1];
}

/* The lowest byte of a series is its type. */
static uint64_t series_hash(uint64_t source, const void *symbol, size_t bytes, uint8_t type)
{
    return XXH3_64bits_withSeed(symbol, bytes, source) << 8 | type;
}

/* The entry of a source in `names` has the number of its span, from 1. */
static size_t span_find(struct reading *r, const struct row_fields *f, uint64_t source)
{
    uint64_t *number = digest_map_add(&r->names, source);

    if (*number == 0) {
        if (!ALLOC_GROW(r->span, r->span_room, r->spans + 1))
            exit(cli_error(CLI_NEGATIVE, "no memory"));
        r->span[r->spans] = (sluice_v1_LoadSpan){ .from_ns = f->ns };
        memcpy(r->span[r->spans].source, f->source.at, f->source.n);
        *number = ++r->spans;
    }
    return *number - 1;
}

static void series_add(struct reading *r, const struct row_fields *f)
{
    const uint64_t source = XXH3_64bits(f->source.at, f->source.n);
    const uint64_t series = series_hash(source, f->symbol.at, f->symbol.n, (uint8_t)f->type);

    if (r->load.rows == 0) {
        r->load.series = series;
        r->load.from_ns = f->ns;
        memcpy(r->load.source, f->source.at, f->source.n);
        memcpy(r->symbol, f->symbol.at, f->symbol.n);
    }
    if (series != r->last_series) {
        const bool is_new = (*digest_map_add(&r->names, series))++ == 0;

        r->last_span = span_find(r, f, source);
        if (is_new) {
            const struct loaded_key key = loaded_key_of(f->type, f->symbol.at, f->symbol.n);

            loaded_add_series(&r->span[r->last_span], &key);
        }
    }
    r->span[r->last_span].from_ns = MIN(r->span[r->last_span].from_ns, f->ns);
    r->span[r->last_span].to_ns = MAX(r->span[r->last_span].to_ns, f->ns);
    r->last_series = series;
    r->has_own_types |= f->type > sluice_v1_EventType_OTHER;
}

/* Continues a digest with the event, but for the suffix of its id and the id's length. */
static uint64_t event_hash(const struct row_fields *f, size_t suffix_bytes, uint64_t digest)
{
    if (f->id.n == 0)
        return XXH3_64bits_withSeed(f->event.at, f->event.n, digest);
    const uint8_t *rest = f->id.at + f->id.n;

    assert(suffix_bytes < f->id.n);
    digest = XXH3_64bits_withSeed(f->id.at, f->id.n - suffix_bytes, digest);
    digest = XXH3_64bits_withSeed(f->event.at, (size_t)(f->id.at - 1 - f->event.at), digest);
    return XXH3_64bits_withSeed(rest, (size_t)(f->event.at + f->event.n - rest), digest);
}

void reading_add(struct reading *r, const struct row_fields *f, size_t suffix_bytes)
{
    sluice_v1_Load *load = &r->load;
    const bool is_priced = load->rows < PRICED_ROWS;
    const uint64_t prices = is_priced ? row_values_read(f).prices : 0;

    series_add(r, f);
    load->from_ns = MIN(load->from_ns, f->ns);
    load->to_ns = MAX(load->to_ns, f->ns);
    load->reading = event_hash(f, suffix_bytes, load->reading);
    if (is_priced)
        r->price_digest = XXH3_64bits_withSeed(&prices, sizeof prices, r->price_digest);
    load->rows++;
    if ((load->rows & (load->rows - 1)) == 0) {
        load->head = r->head[log2_of(load->rows)] = load->reading;
        load->prices = r->prices[log2_of(load->rows)] = r->price_digest;
    }
    if (f->event.n > sizeof r->last.bytes)
        return;
    if (is_priced && r->firsts < READING_FIRST_SAMPLES)
        first_sample_add(r, f, prices);
    else
        spread_add(&r->later, f);
    if (f->type == sluice_v1_EventType_TRADE)
        spread_add(&r->trades, f);
    sample_set(&r->last, f);
}

void reading_samples(const struct reading *r, sluice_v1_LoadQuestion *q)
{
    q->samples_count = 0;
    for (unsigned i = 0; i < r->firsts; i++)
        q->samples[q->samples_count++] = r->first[i];
    for (unsigned i = 0; i < r->later.n; i++)
        q->samples[q->samples_count++] = r->later.sample[i];
    if (r->last.size > 0)
        q->samples[q->samples_count++] = r->last;
}

void reading_trade_samples(const struct reading *r, sluice_v1_LoadQuestion *q)
{
    q->samples_count = (pb_size_t)r->trades.n;
    memcpy(q->samples, r->trades.sample, sizeof r->trades.sample);
}

bool reading_begins_like(const struct reading *r, const sluice_v1_Load *load)
{
    return load->rows > 0 && load->head != 0 && r->head[log2_of(load->rows)] == load->head;
}

static bool has_first_prices_of(const struct reading *r, const sluice_v1_Load *load)
{
    return load->rows > 0 && r->prices[log2_of(MIN(load->rows, PRICED_ROWS))] == load->prices;
}

bool reading_has_prices_of(const struct reading *r, const sluice_v1_Load *load)
{
    return load->rows == r->load.rows && has_first_prices_of(r, load);
}

static uint64_t source_hash(const sluice_v1_Load *load)
{
    return XXH3_64bits(load->source, strlen(load->source));
}

/* Returns the series that the first event would have in the load's source. */
static uint64_t first_series_in(const struct reading *r, const sluice_v1_Load *load)
{
    return series_hash(source_hash(load), r->symbol, strlen(r->symbol), (uint8_t)r->load.series);
}

/* Has the load a type or symbol that this reading lacks? */
static bool has_other_series(const struct reading *r, const sluice_v1_Load *load)
{
    return load->series != 0 && digest_map_find(&r->names, load->series) == NULL &&
           load->series != first_series_in(r, load);
}

static bool labels_differ(const struct reading *r, const sluice_v1_Load *load, uint64_t part)
{
    const uint64_t own = r->load.label & part, other = load->label & part;

    return own != 0 && other != 0 && own != other;
}

bool reading_has_other_columns(const struct reading *r, const sluice_v1_Load *load)
{
    return has_other_series(r, load) && labels_differ(r, load, LABEL_COLUMNS);
}

enum kinship reading_kinship(const struct reading *r, const sluice_v1_Load *load)
{
    const sluice_v1_Load *own = &r->load;
    const bool are_known = own->reading != 0 && load->reading != 0;
    const bool lacks_series = has_other_series(r, load);

    if (are_known ? own->reading == load->reading : own->options == load->options)
        return KIN_SAME_READING;
    /* Each load has taken its own columns or rows. */
    if (lacks_series && (!has_first_prices_of(r, load) || labels_differ(r, load, LABEL_COLUMNS) ||
                         labels_differ(r, load, LABEL_ROWS)))
        return KIN_OTHER_DATA;
    if (lacks_series && own->has_given_type && load->has_given_type &&
        first_series_in(r, load) >> 8 == load->series >> 8)
        return KIN_OTHER_DATA;
    /* Two files with equal contents, such as the prices of two funds. */
    if (own->path != load->path && labels_differ(r, load, LABEL_GIVEN))
        return KIN_OTHER_DATA;
    if (digest_map_find(&r->names, source_hash(load)) != NULL)
        return KIN_OTHER_READING;
    return own->name == load->name ? KIN_OTHER_SOURCE : KIN_OTHER_DATA;
}

void reading_fini(struct reading *r)
{
    digest_map_fini(&r->names);
    free(r->span);
    memset(r, 0, sizeof *r);
}
