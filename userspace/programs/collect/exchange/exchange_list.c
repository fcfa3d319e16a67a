/*
 * exchange_list.c - see exchange_list.h.
 *
 * A named symbol is looked up if no message mentions it within 10 s, or within a shorter `silence`.
 * If the exchange lacks it, its streams fail until their first event. Hyperliquid's perpetuals are
 * looked up first, because an unknown symbol closes the connection.
 */
#include "collect/exchange/exchange_list.h"

#include <assert.h>
#include <ctype.h>
#include <search.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/decimal.h"
#include "base/json/json_scan.h"
#include "base/json/json_span.h"
#include "base/json/json_tree.h"

#define PAGES_MAX       100u
#define PAGE_VALUES_MAX 8000000u
#define NAMES_MAX       200000u
#define SHOWN_BYTES_MAX 120u
#define CURSOR          "{cursor}"

#define REFUSE(why, ...) text_refuse(why, FEED_ERROR_BYTES, __VA_ARGS__)

/* Checks the whole page first, because json_scan.h trusts its text. */
static int page_check(struct json_slice page, char why[FEED_ERROR_BYTES])
{
    const size_t bytes = (size_t)(page.end - page.at);
    struct json_tree tree = { .bytes_max = LIST_PAGE_BYTES_MAX };
    struct text_fault fault = { .sentence = "there is no memory" };
    struct json_span span = { 0 };
    size_t end = 0;

    if (bytes == 0 || (*page.at != '{' && *page.at != '['))
        return REFUSE(why, "it is no JSON: %.*s", (int)MIN(bytes, SHOWN_BYTES_MAX), page.at);
    const enum json_span_end ending = json_span(&span, page.at, bytes, &end);

    if (ending != JSON_SPAN_DONE || json_blanks_skip(page.at + end, page.end) != page.end)
        return REFUSE(why, "its JSON is cut or broken after %zu bytes", end);
    if (span.commas > PAGE_VALUES_MAX)
        return REFUSE(why, "it has more than %u values", PAGE_VALUES_MAX);
    const int e = json_tree_read_first(&tree, page.at, bytes, &fault);

    json_tree_fini(&tree);
    return e < 0 ? REFUSE(why, "its JSON is unreadable: %s", fault.sentence) : 0;
}

static struct json_slice member_at(struct json_slice s, const char *path)
{
    return path != NULL ? json_at_path(s, path, strlen(path)) : s;
}

/* Writes a text without its quotes, a number, true or false. A missing member and null are "".
 * Returns false, and writes "", for any other value and for one that is too long. */
static bool scalar_read(char ret[LIST_TEXT_BYTES], struct json_slice s)
{
    char room[LIST_TEXT_BYTES];

    *ret = '\0';
    if (s.at == NULL || *s.at == 'n')
        return true;
    if (*s.at == '{' || *s.at == '[' || (size_t)(s.end - s.at) >= sizeof room)
        return false;
    const struct value v = *s.at == '"'
                               ? json_value(s, room)
                               : (struct value){ VALUE_TEXT, (uint32_t)(s.end - s.at), s.at };

    if (memchr(v.text, '\0', v.bytes) != NULL)
        return false;
    *(char *)mempcpy(ret, v.text, v.bytes) = '\0';
    return true;
}

static const char *word_next(const char *at)
{
    at += strcspn(at, " ");
    return at + strspn(at, " ");
}

/* Tests one word of list_when: PATH=A|B or PATH!=A|B. */
static bool condition_holds(struct json_slice entry, const char *word)
{
    const size_t path_bytes = strcspn(word, "!= ");
    const bool is_negated = word[path_bytes] == '!';
    const char *at = word + path_bytes + is_negated;
    char value[LIST_TEXT_BYTES];

    (void)scalar_read(value, json_at_path(entry, word, path_bytes));
    while (*at == '=' || *at == '|') {
        const size_t bytes = strcspn(at + 1, "| ");

        if (bytes == strlen(value) && memcmp(at + 1, value, bytes) == 0)
            return !is_negated;
        at += 1 + bytes;
    }
    return is_negated;
}

static bool entry_is_traded(struct json_slice entry, const struct exchange_keys *k)
{
    for (const char *word = k->list_when ?: ""; *word != '\0'; word = word_next(word))
        if (!condition_holds(entry, word))
            return false;
    return true;
}

/* Writes the name as the stream has it. The words OLD=NEW of list_rename replace its parts between
 * slashes. Returns false if it is too long. */
static bool name_make(char ret[FEED_NAME_BYTES], const char *listed, const struct exchange_keys *k)
{
    size_t n = 0;

    while (*listed != '\0') {
        const size_t old_bytes = strcspn(listed, "/") ?: 1;
        const char *part = listed;
        size_t bytes = old_bytes;

        for (const char *word = k->list_rename ?: ""; *word != '\0'; word = word_next(word)) {
            if (strncmp(word, listed, old_bytes) == 0 && word[old_bytes] == '=') {
                part = word + old_bytes + 1;
                bytes = strcspn(part, " ");
            }
        }
        if (n + bytes >= FEED_NAME_BYTES)
            return false;
        for (size_t i = 0; i < bytes; i++)
            ret[n++] = k->upper ? (char)toupper((uint8_t)part[i]) : part[i];
        listed += old_bytes;
    }
    ret[n] = '\0';
    return true;
}

static int entries_read(struct exchange_list *l, const struct exchange_keys *k,
                        struct json_slice page, char why[FEED_ERROR_BYTES])
{
    struct json_slice entries = member_at(page, k->list_each), key, entry;
    char listed[LIST_TEXT_BYTES];

    if (entries.at == NULL || (*entries.at != '[' && *entries.at != '{'))
        return REFUSE(why, "it has no list %s: %.*s", k->list_each,
                      (int)MIN((size_t)(page.end - page.at), SHOWN_BYTES_MAX), page.at);
    const bool has_keys = *entries.at == '{';
    bool is_empty = true;

    while (json_next(&entries, has_keys ? &key : NULL, &entry)) {
        is_empty = false;
        if (!entry_is_traded(entry, k))
            continue;
        if (l->names == NAMES_MAX || !ALLOC_GROW(l->name, l->room, l->names + 1))
            return REFUSE(why, "it has more than %zu symbols", l->names);
        (void)scalar_read(listed, member_at(entry, k->list_symbol));
        if (*listed == '\0')
            l->is_partial = true;
        else
            l->names += name_make(l->name[l->names], listed, k);
    }
    l->is_partial |= is_empty;
    return 0;
}

/* Finds the next page: by the cursor, or else by the next path. */
static int cursor_read(struct exchange_list *l, const struct exchange_keys *k,
                       struct json_slice page, char why[FEED_ERROR_BYTES])
{
    char next[LIST_TEXT_BYTES] = "";

    l->pages++;
    if (k->list_next != NULL && !scalar_read(next, member_at(page, k->list_next)))
        return REFUSE(why, "its %s is no cursor", k->list_next);
    if (*next != '\0' && (l->pages >= PAGES_MAX || strcmp(next, l->cursor) == 0))
        return REFUSE(why, "it has no end after %u pages", l->pages);
    if (*next == '\0')
        l->path_at = (size_t)(word_next(k->list + l->path_at) - k->list);
    if (k->list[l->path_at] == '\0' && l->names == 0)
        return REFUSE(why, "it has no symbol that is traded: %.*s",
                      (int)MIN((size_t)(page.end - page.at), SHOWN_BYTES_MAX), page.at);
    strcpy(l->cursor, next);
    return 0;
}

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

enum list_step exchange_list_read(struct exchange_list *l, const struct exchange_keys *k,
                                  const char *text, size_t bytes, char why[FEED_ERROR_BYTES])
{
    const struct json_slice page = { json_blanks_skip(text, text + bytes), text + bytes };

    assert(l->path_at < strlen(k->list));
    if (page_check(page, why) < 0 || entries_read(l, k, page, why) < 0 ||
        cursor_read(l, k, page, why) < 0)
        return LIST_FAILED;
    if (k->list[l->path_at] != '\0')
        return LIST_HAS_MORE;
    qsort(l->name, l->names, sizeof *l->name, by_name);
    return LIST_COMPLETE;
}

/* A percent sign stays as it is, because an exchange may give its cursor already encoded. */
void exchange_list_path(struct buffer *to, const struct exchange_list *l,
                        const struct exchange_keys *k)
{
    const char *path = k->list + l->path_at, *end = path + strcspn(path, " ");
    const char *place = memmem(path, (size_t)(end - path), CURSOR, strlen(CURSOR));

    buffer_put(to, path, (size_t)((place ?: end) - path));
    if (place == NULL)
        return;
    for (const char *at = l->cursor; *at != '\0'; at++) {
        if (isalnum((uint8_t)*at) || strchr("-._~%", *at) != NULL)
            buffer_put(to, at, 1);
        else
            buffer_print(to, "%%%02X", (uint8_t)*at);
    }
    place += strlen(CURSOR);
    buffer_put(to, place, (size_t)(end - place));
}

bool exchange_list_has(const struct exchange_list *l, const char *name)
{
    assert(l->names > 0 && *l->cursor == '\0');
    return bsearch(name, l->name, l->names, sizeof *l->name, by_name) != NULL;
}

void exchange_list_fini(struct exchange_list *l)
{
    free(l->name);
    *l = (struct exchange_list){ 0 };
}

/* --- contracts -------------------------------------------------------------------------------- */

bool exchange_size_multiply(struct text_decimal *size, struct text_decimal factor)
{
    __uint128_t digits = (__uint128_t)size->digits * factor.digits;
    int scale = size->scale + factor.scale;

    for (; scale > 0 && (digits > UINT64_MAX || scale > (int)DECIMAL_SCALE_MAX); scale--)
        digits /= 10;
    if (digits > UINT64_MAX)
        return false;
    *size = (struct text_decimal){ .digits = (uint64_t)digits, .scale = scale };
    return true;
}

/* Returns false if the entry has no valid size, like a symbol of a spot market. */
static bool contract_read(struct exchange_contract *c, const struct exchange_keys *k,
                          struct json_slice entry)
{
    char text[LIST_TEXT_BYTES];

    c->size = (struct text_decimal){ .digits = 1 };
    c->is_inverse = k->contract_inverse != NULL && condition_holds(entry, k->contract_inverse);
    for (const char *word = k->contract_size; *word != '\0'; word = word_next(word)) {
        const bool is_scalar = scalar_read(text, json_at_path(entry, word, strcspn(word, " ")));
        struct text_decimal factor;

        if (is_scalar && *text == '\0' && word != k->contract_size)
            continue;
        const bool is_valid = text_decimal_round(text, strlen(text), TEXT_EXACT, &factor) == 0 &&
                              !factor.negative && exchange_size_multiply(&c->size, factor);

        if (!is_valid)
            return false;
    }
    (void)scalar_read(text, member_at(entry, k->list_symbol));
    return c->size.digits != 0 && name_make(c->name, text, k);
}

static void contract_keep(struct exchange_contracts *c, const struct exchange_contract *contract)
{
    struct exchange_contract **node = tfind(contract->name, &c->tree, by_name);

    if (node != NULL) {
        **node = *contract;
        return;
    }
    struct exchange_contract *copy = c->count < NAMES_MAX ? malloc(sizeof *copy) : NULL;

    if (copy == NULL)
        return;
    *copy = *contract;
    node = tsearch(copy, &c->tree, by_name);
    if (node != NULL)
        c->count++;
    else
        free(copy);
}

void exchange_contracts_read(struct exchange_contracts *c, const struct exchange_keys *k,
                             const char *text, size_t bytes)
{
    const struct json_slice page = { json_blanks_skip(text, text + bytes), text + bytes };

    if (k->contract_size == NULL)
        return;
    struct json_slice entries = member_at(page, k->list_each), key, entry;

    assert(entries.at != NULL);
    const bool has_keys = *entries.at == '{';

    while (json_next(&entries, has_keys ? &key : NULL, &entry)) {
        struct exchange_contract contract = { 0 };
        const bool is_contract = contract_read(&contract, k, entry);

        if (is_contract)
            contract_keep(c, &contract);
    }
}

const struct exchange_contract *exchange_contracts_find(const struct exchange_contracts *c,
                                                        const char *name)
{
    struct exchange_contract *const *node = tfind(name, &c->tree, by_name);

    return node != NULL ? *node : NULL;
}

void exchange_contracts_fini(struct exchange_contracts *c)
{
    tdestroy(c->tree, free);
    *c = (struct exchange_contracts){ 0 };
}
