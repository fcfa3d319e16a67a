/*
 * watch_list.c - see watch_list.h.
 */
#include "net/watch_list.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text_fault.h"
#include "base/utf8.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define NO_BREAK_SPACE  "\xc2\xa0"

static_assert((EVENT_SYMBOL_BYTES_MAX + 4u) * WATCH_LIST_MAX < WATCH_LIST_BYTES_MAX,
              "the longest list fits, with quotes and line ends");
static_assert(sizeof(struct query_name) == pb_membersize(sluice_v1_QueryRequest, symbols[0]),
              "a short list is copied into a request");

struct span {
    const char *at;
    size_t bytes;
};

void watch_list_fini(struct watch_list *w)
{
    free(w->at);
    *w = (struct watch_list){ 0 };
}

/* Returns false if no symbol of a query can have this name. */
static bool name_of(struct query_name *ret, const void *text, size_t bytes)
{
    *ret = (struct query_name){ 0 };
    if (bytes > 0 && bytes < sizeof ret->text)
        memcpy(ret->text, text, bytes);
    return strlen(ret->text) == bytes;
}

int watch_list_add(struct watch_list *w, const char *text, size_t bytes)
{
    struct query_name name;

    if (!name_of(&name, text, bytes))
        return -EINVAL;
    if (w->n == WATCH_LIST_MAX)
        return -E2BIG;
    if (!ALLOC_GROW(w->at, w->room, w->n + 1))
        return -ENOMEM;
    w->at[w->n++] = name;
    return 0;
}

/* --- as users write it ------------------------------------------------------------------------ */

static bool drop_prefix(struct span *s, const char *text)
{
    const size_t n = strlen(text);
    const bool has = s->bytes >= n && memcmp(s->at, text, n) == 0;

    if (has)
        *s = (struct span){ s->at + n, s->bytes - n };
    return has;
}

static bool drop_suffix(struct span *s, const char *text)
{
    const size_t n = strlen(text);
    const bool has = s->bytes >= n && memcmp(s->at + s->bytes - n, text, n) == 0;

    s->bytes -= has ? n : 0;
    return has;
}

static struct span without_blanks(struct span s)
{
    while (drop_prefix(&s, " ") || drop_prefix(&s, "\t") || drop_prefix(&s, NO_BREAK_SPACE)) {
    }
    while (drop_suffix(&s, " ") || drop_suffix(&s, "\t") || drop_suffix(&s, NO_BREAK_SPACE)) {
    }
    return s;
}

/* Removes a pair of brackets or quotes around the text. Returns false if it has none. */
static bool unwrap(struct span *s, const char *opening, const char *closing)
{
    struct span inner = *s;
    const bool has = drop_prefix(&inner, opening) && drop_suffix(&inner, closing);

    *s = has ? inner : *s;
    return has;
}

/* Returns the text up to the first of these characters, and leaves that one in `rest`. */
static struct span take_until(struct span *rest, const char *characters)
{
    struct span taken = { rest->at, 0 };

    while (taken.bytes < rest->bytes &&
           memchr(characters, rest->at[taken.bytes], strlen(characters)) == NULL)
        taken.bytes++;
    *rest = (struct span){ rest->at + taken.bytes, rest->bytes - taken.bytes };
    return taken;
}

static bool has_any(struct span s, const char *characters)
{
    (void)take_until(&s, characters);
    return s.bytes > 0;
}

int watch_list_take_one(void *list, const char *name, const char *symbol)
{
    return watch_list_add(list, symbol, strlen(symbol)) == 0 ? 0 : -EINVAL;
}

int watch_list_take(void *list, const char *name, const char *symbols)
{
    struct span rest = { symbols, strlen(symbols) };

    (void)unwrap(&rest, "{", "}");
    do {
        const struct span symbol = without_blanks(take_until(&rest, ","));

        if (symbol.bytes == 0 || watch_list_add(list, symbol.at, symbol.bytes) < 0)
            return -EINVAL;
    } while (drop_prefix(&rest, ","));
    return 0;
}

/* Adds the symbol of a line that is not empty. Returns 0, or an error and its reason. A name that
 * matches nothing gives no rows, so a line that seems to have more than a symbol is refused. */
static int add_line(struct watch_list *w, struct span line, bool is_only_line, const char **why)
{
    const bool is_quoted = unwrap(&line, "\"", "\"") || unwrap(&line, "'", "'");
    const bool has_more = has_any(line, is_only_line ? ",;\t " : ",;\t") ||
                          memmem(line.at, line.bytes, " #", 2) != NULL;

    *why = "has more than a symbol: write one on each line, in quotes if it has a comma or a blank";
    if (has_any(line, "\"") || (has_more && !is_quoted))
        return -EINVAL;
    const int e = watch_list_add(w, line.at, line.bytes);

    *why = e == -EINVAL  ? "has more than the 80 bytes of a symbol"
           : e == -E2BIG ? "is beyond the 20000 symbols that a query may name"
                         : "finds no memory";
    return e;
}

int watch_list_read(struct watch_list *w, const char *text, size_t bytes,
                    char error[WATCH_LIST_ERROR_BYTES])
{
    struct span rest = { text, bytes };
    const unsigned before = w->n;

    if (memchr(text, '\0', bytes) != NULL || !utf8_valid(text, bytes))
        return text_refuse(error, WATCH_LIST_ERROR_BYTES, "the list of symbols is not UTF-8");
    (void)drop_prefix(&rest, BYTE_ORDER_MARK);
    while (drop_suffix(&rest, "\n") || drop_suffix(&rest, "\r") || drop_suffix(&rest, " ")) {
    }
    for (unsigned number = 1; rest.bytes > 0; number++) {
        const struct span line = without_blanks(take_until(&rest, "\r\n"));
        const char *why;
        const int e =
            line.bytes > 0 ? add_line(w, line, w->n == before && rest.bytes == 0, &why) : 0;

        if (e < 0)
            return text_fail(error, WATCH_LIST_ERROR_BYTES, e, "line %u of the symbols %s", number,
                             why);
        (void)drop_prefix(&rest, "\r");
        (void)drop_prefix(&rest, "\n");
    }
    return w->n > before /* a query would take no symbols for all */
               ? 0
               : text_refuse(error, WATCH_LIST_ERROR_BYTES, "the list of symbols is empty");
}

/* --- sorted ----------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b) { return memcmp(a, b, sizeof(struct query_name)); }

void watch_list_sort(struct watch_list *w)
{
    const unsigned all = w->n;

    if (all == 0)
        return;
    qsort(w->at, all, sizeof *w->at, by_name);
    w->n = 1;
    for (unsigned i = 1; i < all; i++)
        if (by_name(&w->at[i], &w->at[w->n - 1]) != 0)
            w->at[w->n++] = w->at[i];
}

void watch_list_end(struct watch_list *w, sluice_v1_QueryRequest *request)
{
    assert(request->symbols_count == 0 || w->n == 0);
    watch_list_sort(w);
    if (w->n == 0 || w->n > WATCH_LIST_SHORT_MAX)
        return;
    memcpy(request->symbols, w->at, w->n * sizeof *w->at);
    request->symbols_count = (pb_size_t)w->n;
    watch_list_fini(w);
}

bool watch_list_has(const struct watch_list *w, const void *text, size_t bytes)
{
    struct query_name name;

    assert(w->n > 0);
    return name_of(&name, text, bytes) && bsearch(&name, w->at, w->n, sizeof name, by_name) != NULL;
}
