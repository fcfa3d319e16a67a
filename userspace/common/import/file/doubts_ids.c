/*
 * doubts_ids.c - finds one trade in two rows that differ in a column without a field, such as the
 * buyer's and the seller's row, or a trade and its cancellation. Both would count as trades.
 *
 * Limits:  a table of PLAN_TRADE_SLOTS rows, in which a later trade replaces an earlier one.
 */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/clock.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

#define SOON_NS (60 * NS_PER_S)

void plan_rows_begin(struct plan *p, const struct table_options *given)
{
    struct plan_trades *t = &p->trades;

    t->plans++;
    t->columns = 0;
    if (plan_column(p, "trade_id") == NULL)
        return;
    for (unsigned i = 0; i < p->survey.columns; i++) {
        if (strncasecmp(p->field[i], "attributes.", 11) != 0 &&
            strcmp(p->field[i], PLAN_LEFT_OUT) != 0)
            continue;
        t->is_said[t->columns] = plan_is_said(p, given, &p->survey.column[i]);
        t->column[t->columns++] = (uint16_t)i;
    }
}

static uint64_t cell_digest(const struct plan *p, const struct plan_row *row, unsigned column)
{
    const struct csv_row *cells = row->cells;
    unsigned place = 0;

    if (cells != NULL)
        return column < cells->cells && cells->cell[column].bytes > 0
                   ? XXH3_64bits(cells->text + cells->cell[column].at, cells->cell[column].bytes)
                   : 0;
    JSON_EACH (n, row->tree, &row->tree->node[1]) {
        const bool is_wanted = p->survey.is_by_place
                                   ? place == column
                                   : strcmp(n->name, p->survey.column[column].name) == 0;

        place++;
        if (is_wanted && n->value.kind >= VALUE_NUMBER && n->value.kind < VALUE_LIST)
            return n->value.bytes > 0 ? XXH3_64bits(n->value.text, n->value.bytes) : 0;
        if (is_wanted)
            return n->value.kind == VALUE_TRUE;
    }
    return 0;
}

/* The digits of a price or a size, whatever its scale is. */
static uint16_t digits_of(uint64_t number)
{
    while (number != 0 && number % 10 == 0)
        number /= 10;
    return (uint16_t)number;
}

/* Returns the trade's slot, or NULL if it has no id of its own. Consecutive ids get neighbouring
 * slots, so they neither replace each other nor wait for the memory. */
static struct plan_trade *trade_read(struct plan *p, const struct plan_row *row,
                                     struct plan_trade *ret)
{
    struct wire w = row->detail, id = wire_init(NULL, 0);
    uint64_t seed = row->series + p->trades.plans, number;
    const uint8_t *text;
    uint32_t field, bytes;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        if (field == sluice_v1_Trade_cancels_tag || field == sluice_v1_Trade_corrects_tag)
            return NULL;
        if (field == sluice_v1_Trade_price_tag && wire_varint(&w, &number))
            ret->price = number;
        else if (field == sluice_v1_Trade_size_tag && wire_varint(&w, &number))
            ret->size = number;
        else if (field == sluice_v1_Trade_venue_tag && wire_bytes(&w, &text, &bytes))
            seed = XXH3_64bits_withSeed(text, bytes, seed);
        else if (field == sluice_v1_Trade_trade_id_tag && wire_bytes(&w, &text, &bytes))
            id = wire_init(text, bytes);
        else if (!wire_skip(&w, type))
            break;
    }
    const size_t n = wire_left(&id), stem = n - MIN(n, 2);

    if (n == 0 || (n == 1 && (*id.at == '0' || *id.at == '-')))
        return NULL;
    const uint64_t digest = XXH3_64bits_withSeed(id.at, stem, seed);
    const unsigned tens = n > 1 ? id.at[n - 2] : 0, ones = id.at[n - 1];

    ret->key = digest + (tens << 8 | ones);
    return &p->trades.slot[(digest + 10 * tens + ones) % PLAN_TRADE_SLOTS];
}

/* Returns the differing column with the fewest values, which is the likeliest to explain the rows.
 * If no cell's digest differs, it is one of the later columns. */
static const struct survey_column *column_find(const struct plan *p, const struct plan_trade *a,
                                               const struct plan_trade *b)
{
    const struct plan_trades *t = &p->trades;
    const struct survey_column *found = NULL, *last = NULL;

    for (unsigned i = 0; i < t->columns; i++) {
        const struct survey_column *c = &p->survey.column[t->column[i]];

        if (t->is_said[i])
            continue;
        last = c;
        if (a->cell[i % PLAN_TRADE_CELLS] != b->cell[i % PLAN_TRADE_CELLS] &&
            (found == NULL || c->words < found->words))
            found = c;
    }
    return found ?: last;
}

static void repeat_say(const struct doubts *d, const struct plan_repeat *r)
{
    char only[PLAN_OPTION_BYTES];

    doubts_say(d,
               "line %ju: the trade id \"%s\" is also in line %ju, and the two rows differ in %s, "
               "so one trade may count twice: %s sends only some rows, and %s says that each row "
               "is a trade of its own",
               (uintmax_t)r->line, r->id, (uintmax_t)r->earlier_line, SHOW(r->column),
               plan_only_put(only, r->column->name, "VALUES"), CONFIRM(d, r->column));
}

void doubts_ids_add(struct plan *p, const struct plan_row *row, plan_doubt_fn on_doubt, void *arg)
{
    struct plan_trades *t = &p->trades;
    struct plan_trade trade = { .ns = row->fields->ns, .line = row->line };
    struct plan_trade *slot = trade_read(p, row, &trade);

    if (slot == NULL)
        return;
    for (unsigned i = 0; i < t->columns; i++) {
        const uint32_t digest = (uint32_t)cell_digest(p, row, t->column[i]);
        uint32_t *sum = t->is_said[i] ? &trade.said : &trade.unsaid;

        *sum = 31 * *sum + digest;
        trade.cell[i % PLAN_TRADE_CELLS] += t->is_said[i] ? 0 : (uint8_t)digest;
    }
    const struct plan_trade earlier = *slot;
    const uint64_t apart_ns = MAX(earlier.ns, trade.ns) - MIN(earlier.ns, trade.ns);

    *slot = trade;
    if (earlier.key != trade.key || earlier.said != trade.said || apart_ns >= FORM_DAY_NS / 2)
        return;
    const bool has_price = digits_of(earlier.price >> 1) == digits_of(trade.price >> 1),
               has_size = apart_ns <= SOON_NS && digits_of(earlier.size) == digits_of(trade.size),
               is_plain = apart_ns == 0 || (has_price && has_size),
               is_alike = is_plain || has_price || has_size;

    t->reused += !is_alike;
    if (!is_alike || earlier.unsaid == trade.unsaid)
        return;
    const struct wire id = wire_find(row->detail, sluice_v1_Trade_trade_id_tag);
    struct plan_repeat repeat = { .line = row->line,
                                  .earlier_line = earlier.line,
                                  .column = column_find(p, &earlier, &trade) };

    snprintf(repeat.id, sizeof repeat.id, "%.*s", (int)wire_left(&id), (const char *)id.at);
    if (is_plain)
        repeat_say(&(struct doubts){ .plan = p, .on_doubt = on_doubt, .arg = arg }, &repeat);
    else if (t->alike++ == 0)
        t->first_alike = repeat;
}

/* Where each session or venue numbers its trades from 1, a few of them are alike by chance. */
void doubts_ids_check(const struct doubts *d)
{
    const struct plan_trades *t = &d->plan->trades;

    if (t->alike > 0 && t->reused <= 2 * t->alike)
        repeat_say(d, &t->first_alike);
}
