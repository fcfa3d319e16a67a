/*
 * exchange_list.h - reads an exchange's own list of symbols, page by page, as the `list` keys of
 * its description say.
 *
 * Thread:  any.
 * Memory:  while a page is checked, its size again and 48 bytes for each of its values.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_LIST_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_LIST_H

#include "base/text.h"
#include "client/feed_report.h"
#include "collect/exchange/exchange_file.h"

#define LIST_PAGE_BYTES_MAX (64u << 20)
#define LIST_TEXT_BYTES     512u /* of a cursor, or of another member that is read */

/* It begins zeroed. */
struct exchange_list {
    char (*name)[FEED_NAME_BYTES]; /* of the symbols that are traded; sorted after the last page */
    size_t names, room;
    bool is_partial; /* a page was empty or an entry had no name, so it may lack symbols */
    unsigned pages;
    size_t
        path_at; /* where the next page's path begins in the key `list`, which may have several */
    char cursor[LIST_TEXT_BYTES]; /* of the next page */
};

enum list_step { LIST_FAILED, LIST_HAS_MORE, LIST_COMPLETE };

/* Adds a page. A complete list has at least one name. */
enum list_step exchange_list_read(struct exchange_list *l, const struct exchange_keys *k,
                                  const char *text, size_t bytes, char why[FEED_ERROR_BYTES]);
/* Appends the path of the next page. */
void exchange_list_path(struct buffer *to, const struct exchange_list *l,
                        const struct exchange_keys *k);
/* Searches a complete list. */
bool exchange_list_has(const struct exchange_list *l, const char *name);
/* Leaves it zeroed. */
void exchange_list_fini(struct exchange_list *l);

/* --- contracts -------------------------------------------------------------------------------- */

struct exchange_contract {
    char name[FEED_NAME_BYTES];
    struct text_decimal size;
    bool is_inverse; /* the size is in the quote currency, not in the base currency */
};

/* The contracts of all lists so far, so an incomplete list removes none. It begins zeroed. */
struct exchange_contracts {
    void *tree;
    size_t count;
};

/* Adds or updates the contracts of a page that exchange_list_read() has accepted. */
void exchange_contracts_read(struct exchange_contracts *c, const struct exchange_keys *k,
                             const char *text, size_t bytes);
/* Returns NULL if no list has given the symbol a size. */
const struct exchange_contract *exchange_contracts_find(const struct exchange_contracts *c,
                                                        const char *name);
void exchange_contracts_fini(struct exchange_contracts *c);
/* Multiplies *size, and truncates decimals that do not fit. Returns false if it is too large. */
bool exchange_size_multiply(struct text_decimal *size, struct text_decimal factor);

#endif
