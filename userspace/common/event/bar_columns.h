/*
 * bar_columns.h - the columns of an answer with bars, for all formats, and a bar as a message.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_EVENT_BAR_COLUMNS_H
#define SLUICE_EVENT_BAR_COLUMNS_H

#include "event/bar_out.h"
#include "event/time_form.h"
#include "proto/admin.pb.h"

#define BAR_COLUMNS_MAX 10u
#define BAR_CELL_BYTES  (BAR_SYMBOL_BYTES_MAX + 1)

struct bar_column {
    const char *name;
    enum { BAR_TIME, BAR_TEXT, BAR_PRICE, BAR_VOLUME, BAR_COUNT, BAR_STATE } kind;
    size_t value_at, flag_at; /* of a price, in struct bar_out */
    bool is_quotient;         /* it has been rounded, so it may be rounded further */
};

/* Returns the number of columns. */
unsigned bar_columns(const sluice_v1_QueryRequest *r,
                     const struct bar_column *ret[BAR_COLUMNS_MAX]);

/* The value of a column of the kind BAR_PRICE, or NULL if the bar has none. */
static inline const __int128 *bar_column_price(const struct bar_column *c,
                                               const struct bar_out *bar)
{
    const char *base = (const char *)bar;

    return *(const bool *)(base + c->flag_at) ? (const void *)(base + c->value_at) : NULL;
}

const char *bar_state_name(enum bar_state state);

/* Writes the cell as text, which is empty for a decimal without a value. Returns its length. */
size_t bar_column_text(char ret[BAR_CELL_BYTES], const struct bar_column *c,
                       const sluice_v1_QueryRequest *r, const struct bar_out *bar,
                       enum time_form times);

void bar_to_message(sluice_v1_QueryBar *ret, const struct bar_out *bar); /* without its state */
/* The bar borrows the message's symbol. Returns 0 or -EBADMSG. */
int bar_from_message(struct bar_out *ret, const sluice_v1_QueryBar *message);

#endif
