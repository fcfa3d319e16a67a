/*
 * send_hidden.c - finds rows of several instruments that have one symbol and time.
 *
 * A query takes only the last of the bars with one source, symbol, venue and time, so two such bars
 * with different values are a doubt, unless the second one only revises the first. Trades and
 * quotes often share a time. They are a doubt only if they also differ in a column such as Strike.
 *
 * It also finds different rows with one id, of which the node would refuse the second.
 *
 * Memory:  16 MiB, of which a short file touches little, and up to 40 MiB for ids.
 * Limits:  each bucket of the table keeps its newest rows, and the one with the lowest key. So it
 *          has nearly all of the last 50,000 rows, and an even sample of 131,072 older ones.
 */
#include "cli/send/send.h"

#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/protobuf/event_meaning.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "cli/common/cli.h"
#include "import/file/column_names.h"
#include "net/trades/known_rows.h"

#define BUCKETS      131072u
#define NEWEST       3u
#define IDS_KEPT     (3u << 18) /* at least; so many fill a digest_map of 16 MiB */
#define SUSPECTS_MAX TABLE_SYMBOL_PARTS_MAX

struct row {
    uint64_t key; /* a digest of what rows that hide each other have in common; 0: none */
    uint64_t line;
    uint32_t values; /* a digest of what must differ for a doubt */
    uint16_t open;   /* a digest of a bar's open, which a revision keeps */
    uint16_t member;
    uint8_t cell[SUSPECTS_MAX]; /* a digest of each suspect's value */
};

struct bucket {
    struct row lowest, newest[NEWEST];
};

struct send_hidden {
    /* The member's columns that may tell instruments apart. The first `named` say so by their
     * names, and the others have texts. */
    unsigned suspect[SUSPECTS_MAX], suspects, named;
    bool compares_ids;
    struct bucket bucket[BUCKETS];
};

/* --- columns -------------------------------------------------------------------------------- */

static void suspects_add(const struct send_events *e, bool are_named)
{
    struct send_hidden *h = e->hidden;
    const struct plan *p = e->plan;

    for (unsigned i = 0; i < p->survey.columns && h->suspects < SUSPECTS_MAX; i++) {
        const struct survey_column *c = &p->survey.column[i];
        bool is_free = strncasecmp(p->field[i], "attributes.", 11) == 0 ||
                       strcmp(p->field[i], PLAN_LEFT_OUT) == 0;
        const bool has_texts = c->longest > 0 && c->looks == NUMBER_NONE &&
                               (c->kinds & (SURVEY_CLOCK | SURVEY_LOCAL | SURVEY_ZONED)) == 0;
        const bool is_named = column_name_is_instrument(c->name) ||
                              (has_texts && survey_is_among(c->first, " call put "));

        is_free &= !plan_is_said(p, &e->options->table, c);
        if (is_free && c->name[0] != '\0' && strchr(c->name, ',') == NULL &&
            is_named == are_named && (is_named || has_texts))
            h->suspect[h->suspects++] = i;
    }
}

void send_hidden_begin(struct send_events *e)
{
    if (e->hidden == NULL)
        e->hidden = cli_alloc(sizeof *e->hidden);
    struct send_hidden *h = e->hidden;

    h->suspects = h->named = 0;
    /* Computed ids differ. A feed's recording may repeat an event with other details. */
    h->compares_ids =
        !e->is_checked && e->unpack.is_file && e->capture == NULL && !e->options->skip_bad &&
        !e->options->now &&
        (e->is_planned ? plan_column(e->plan, "id") != NULL : !e->is_json || e->mapped == NULL);
    if (e->is_planned) {
        suspects_add(e, true);
        h->named = h->suspects;
        suspects_add(e, false);
    }
    e->compares_all = h->named > 0;
}

int send_id_check(struct send_events *e, const void *event, size_t bytes)
{
    struct row_fields f;

    if (!e->hidden->compares_ids || !row_fields_read(&f, event, bytes) || f.id.n == 0)
        return 0;
    if (e->own_ids.n == IDS_KEPT) {
        digest_map_fini(&e->older_ids);
        e->older_ids = e->own_ids;
        e->own_ids = (struct digest_map){ 0 };
    }
    const uint64_t name =
        XXH3_64bits_withSeed(f.id.at, f.id.n, XXH3_64bits(f.source.at, f.source.n));

    digest_map_expect(&e->own_ids, name);
    digest_map_expect(&e->older_ids, name);
    /* 31.550 is 31.55. Readers write no price before the symbol, so one hash covers that part. */
    const size_t head = f.symbol.n > 0 ? (size_t)(f.symbol.at - f.event.at) + f.symbol.n : 0;
    const uint64_t values =
        XXH3_64bits(event, head) + event_meaning_digest(f.event.at + head, bytes - head);
    const uint64_t *older = digest_map_find(&e->older_ids, name);
    uint64_t *contents = digest_map_add(&e->own_ids, name);

    *contents = *contents ?: older != NULL ? *older : values;
    return *contents == values
               ? 0
               : text_refuse(e->error, sizeof e->error,
                             "line %ju: has the id of an earlier row, but other values",
                             (uintmax_t)e->place);
}

/* --- rows ----------------------------------------------------------------------------------- */

/* A table's value is in its row. That of JSON is known only if it has become an attribute. */
static struct wire cell_find(const struct send_events *e, struct wire event, unsigned column)
{
    const struct csv_row *row = &e->csv.row;
    const char *dot = strchr(e->plan->field[column], '.');
    const uint8_t *at;
    uint32_t field, bytes;

    if (!e->is_json && column < row->cells)
        return wire_init(row->text + row->cell[column].at, row->cell[column].bytes);
    while (dot != NULL && wire_next_bytes(&event, &field, &at, &bytes)) {
        if (field != sluice_v1_Event_attributes_tag)
            continue;
        const struct wire key =
            wire_find(wire_init(at, bytes), sluice_v1_Event_AttributesEntry_key_tag);

        if (wire_left(&key) == strlen(dot + 1) && memcmp(key.at, dot + 1, wire_left(&key)) == 0)
            return wire_find(wire_init(at, bytes), sluice_v1_Event_AttributesEntry_value_tag);
    }
    return wire_init(NULL, 0);
}

static uint64_t digest_add(uint64_t before, struct wire text)
{
    return XXH3_64bits_withSeed(text.at, wire_left(&text), before);
}

/* Returns a digest of the fields whose numbers are bits of `wanted`. */
static uint64_t fields_digest(uint64_t digest, struct wire message, uint32_t wanted)
{
    uint32_t field;
    unsigned type;

    for (const uint8_t *from = message.at; wanted != 0 && wire_left(&message) > 0;
         from = message.at) {
        if (!wire_tag(&message, &field, &type) || !wire_skip(&message, type))
            break;
        if (field < 32 && (wanted >> field & 1) != 0) {
            digest = digest_add(digest, (struct wire){ from, message.at });
            wanted &= ~(1u << field);
        }
    }
    return digest;
}

/* The digits of a bar's open, whatever its scale is. */
static uint32_t open_digits(struct wire bar)
{
    uint32_t field;
    uint64_t value;

    if (!wire_next_varint(&bar, &field, &value) || field != sluice_v1_Bar_open_tag)
        return 0;
    int64_t digits = wire_unzigzag(value);

    while (digits != 0 && digits % 10 == 0)
        digits /= 10;
    return (uint32_t)digits;
}

static struct row row_make(const struct send_events *e, struct wire event, struct wire bar)
{
    const struct send_hidden *h = e->hidden;
    /* A recording of a feed repeats a bar while its period lasts, always with the same open. */
    const bool may_be_feed = e->is_json ? !e->is_planned : !e->mapped && e->csv.header.is_export;
    struct row row = { .line = e->place, .member = (uint16_t)e->members };

    row.key = fields_digest(may_be_feed, event,
                            1u << sluice_v1_Event_type_tag | 1u << sluice_v1_Event_source_tag |
                                1u << sluice_v1_Event_timestamp_ns_tag |
                                1u << sluice_v1_Event_symbol_tag);
    row.key = fields_digest(row.key, bar,
                            1u << sluice_v1_Bar_length_ns_tag | 1u << sluice_v1_Bar_venue_tag)
                  ?: 1;
    for (unsigned i = 0; i < h->suspects; i++) {
        const uint64_t cell = digest_add(0, cell_find(e, event, h->suspect[i]));

        row.cell[i] = (uint8_t)cell;
        row.values += i < h->named ? (uint32_t)cell : 0;
    }
    row.open = (uint16_t)open_digits(bar);
    if (wire_left(&bar) > 0)
        row.values = may_be_feed ? open_digits(bar)
                                 : (uint32_t)event_meaning_detail_digest(sluice_v1_Event_bar_tag,
                                                                         bar.at, wire_left(&bar));
    return row;
}

/* Returns the earlier row with this key. If there is none, it keeps this one, and returns NULL. */
static const struct row *row_find_or_add(struct send_hidden *h, struct row row)
{
    struct bucket *b = &h->bucket[row.key % BUCKETS];

    if (b->lowest.key == row.key)
        return &b->lowest;
    for (unsigned i = 0; i < NEWEST; i++) {
        if (b->newest[i].key == row.key)
            return &b->newest[i];
    }
    const bool is_lowest = b->lowest.key == 0 || row.key < b->lowest.key;

    memmove(b->newest + 1, b->newest, (NEWEST - 1) * sizeof row);
    b->newest[0] = is_lowest ? b->lowest : row;
    if (is_lowest)
        b->lowest = row;
    return NULL;
}

/* --- the doubt ------------------------------------------------------------------------------ */

/* Such a number makes a symbol hard to read, so it is the last choice among the named suspects. */
static bool is_security_number(const struct send_events *e, unsigned suspect)
{
    const char *name = e->plan->survey.column[e->hidden->suspect[suspect]].name;

    return csv_name_is(name, "isin") || csv_name_is(name, "cusip");
}

/* Returns the first suspect in which the rows differ, or NULL, and writes its name. If that is an
 * instrument's name, it writes all such columns, since later rows may differ in the expiry where
 * these differ in the strike. */
static const struct survey_column *columns_put(const struct send_events *e, const struct row *a,
                                               const struct row *b, char *names)
{
    const struct send_hidden *h = e->hidden;
    char *at = names;
    unsigned first = h->suspects;

    for (unsigned i = 0; i < h->suspects; i++) {
        if (a->cell[i] != b->cell[i] &&
            (first == h->suspects || (i < h->named && is_security_number(e, first))))
            first = i;
    }
    for (unsigned i = 0; i < h->suspects; i++) {
        const char *name = e->plan->survey.column[h->suspect[i]].name;

        if (i == first || (first < h->named && i < h->named && !is_security_number(e, i)))
            at = stpcpy(stpcpy(at, at > names ? "," : ""), name);
    }
    return first < h->suspects ? &e->plan->survey.column[h->suspect[first]] : NULL;
}

static int rows_judge(struct send_events *e, const struct row *earlier, const struct row *row,
                      struct wire symbol)
{
    char fact[256], names[SUSPECTS_MAX * SURVEY_NAME_BYTES + 1] = "", option[PLAN_OPTION_BYTES];
    const struct survey_column *c = columns_put(e, earlier, row, names);
    const struct survey_column *open = e->is_planned ? plan_column(e->plan, "open") : NULL;
    const char *quote = strchr(names, ' ') != NULL ? "'" : "";

    snprintf(fact, sizeof fact,
             "this row and one in line %ju%s have the same time and the symbol \"%.*s\", but they "
             "differ",
             (uintmax_t)earlier->line, earlier->member != row->member ? " of an earlier file" : "",
             (int)wire_left(&symbol), (const char *)symbol.at);
    utf8_make_plain(fact);
    if (c != NULL)
        return send_doubt(
            e,
            "line %ju: %s: if they are different instruments, --add-to-symbol %s%s%s "
            "gives each its own symbol, and %s says that they are not",
            (uintmax_t)row->line, fact, quote, names, quote,
            plan_map_put(option, c->name, e->plan->field[c - e->plan->survey.column]));
    if (open != NULL && earlier->open != row->open && earlier->member == row->member &&
        !plan_is_said(e->plan, &e->options->table, open))
        return send_doubt(e,
                          "line %ju: %s: if they are different instruments, --add-to-symbol COLUMN "
                          "gives each its own symbol, and %s says that the later row revises the "
                          "bar",
                          (uintmax_t)row->line, fact, plan_map_put(option, open->name, "open"));
    if ((e->notices_said & CSV_NOTICE_SHARED_SYMBOL) == 0)
        send_error(0, "%s: line %ju: warning: %s, and queries take only the last one", e->name,
                   (uintmax_t)row->line, fact);
    e->notices_said |= CSV_NOTICE_SHARED_SYMBOL;
    return 0;
}

int send_hidden_check(struct send_events *e, const void *data, size_t bytes)
{
    struct send_hidden *h = e->hidden;

    /* The vendors' streams revise their bars, even the open, and their symbols are complete. */
    if (e->is_json && e->mapping_name != NULL)
        return 0;
    const struct wire event = wire_init(data, bytes),
                      bar = wire_find(event, sluice_v1_Event_bar_tag);
    const struct row row = row_make(e, event, bar), *earlier = row_find_or_add(h, row);

    return earlier == NULL || earlier->values == row.values
               ? 0
               : rows_judge(e, earlier, &row, wire_find(event, sluice_v1_Event_symbol_tag));
}
