/*
 * exchange_group.c - keeps the symbols of a feed, and deals them out to groups that share their
 * connections. A symbol never changes its group, so adding or removing one disturbs no other.
 */
#include "collect/exchange/exchange.h"

#include <ctype.h>

#include "collect/exchange/exchange_suffix.h"

#define POINTER_BYTES sizeof(struct exchange_symbol *)

/* Returns true if the feed has the symbol. *ret is its index, or the one that it would get. */
static bool symbol_search(const struct exchange *x, const char *name, size_t bytes, size_t *ret)
{
    size_t low = 0, high = x->symbols;

    while (low < high) {
        const size_t middle = (low + high) / 2;
        const char *other = x->symbol[middle]->name;
        const size_t other_bytes = strlen(other);
        const int order =
            memcmp(name, other, MIN(bytes, other_bytes)) ?: (int)bytes - (int)other_bytes;

        if (order == 0) {
            *ret = middle;
            return true;
        }
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    *ret = low;
    return false;
}

struct exchange_symbol *exchange_symbol_find(const struct exchange *x, const char *name,
                                             size_t bytes)
{
    size_t index;
    const bool is_there = symbol_search(x, name, bytes, &index);

    return is_there ? x->symbol[index] : NULL;
}

struct exchange_stream *exchange_stream_of(const struct exchange_symbol *symbol,
                                           enum channel_kind kind)
{
    const struct exchange_line *l = symbol->group->link[kind].line;

    return l != NULL ? &l->stream[symbol->slot] : NULL;
}

struct exchange_stream *exchange_stream_twin(const struct exchange_stream *s)
{
    const struct exchange_link *k = s->line->link;
    const struct exchange_line *other = s->line == k->old ? k->line : k->old;

    return other != NULL ? &other->stream[s->symbol->slot] : NULL;
}

/* Lists the group's connections, each old one before its successor. Returns their number. */
static size_t group_lines(const struct exchange_group *g, struct exchange_line *ret[2 * CHANNELS])
{
    size_t n = 0;

    for (const struct exchange_link *k = g->link; k < g->link + CHANNELS; k++) {
        if (k->old != NULL)
            ret[n++] = k->old;
        if (k->line != NULL)
            ret[n++] = k->line;
    }
    return n;
}

/* Returns the first group that takes a further symbol, or NULL. */
static struct exchange_group *group_with_room(struct exchange *x)
{
    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++)
        if (g->symbols < x->keys.symbols_max)
            return g;
    if (x->groups == EXCHANGE_GROUPS_MAX)
        return NULL;
    struct exchange_group *g = &x->group[x->groups++];

    for (size_t i = 0; i < CHANNELS; i++)
        g->link[i] = (struct exchange_link){ .channel = &x->channel[i], .group = g };
    return g;
}

/* Sets the name and the suffix of a zeroed symbol, and checks them. */
static int symbol_name(const struct exchange *x, struct exchange_symbol *symbol, const char *name)
{
    char stream[FEED_NAME_BYTES];

    for (size_t i = 0; name[i] != '\0' && i < sizeof symbol->name - 1; i++)
        symbol->name[i] = x->keys.upper ? (char)toupper((uint8_t)name[i]) : name[i];
    symbol->suffix =
        exchange_suffix_applies(x->keys.suffix_for, symbol->name) ? x->keys.suffix : "";
    if (*name == '\0' || strpbrk(name, "\"\\\t\r\n ,") != NULL)
        return -EINVAL;
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
        if (c->mapping != NULL && exchange_stream_name(stream, c, symbol) >= (int)sizeof stream)
            return -ENAMETOOLONG;
    return 0;
}

int exchange_symbol_add(struct exchange *x, const char *name)
{
    struct exchange_line *line[2 * CHANNELS];
    struct exchange_symbol draft = { 0 };
    const int e = symbol_name(x, &draft, name);
    size_t index;

    if (e < 0)
        return e;
    if (symbol_search(x, draft.name, strlen(draft.name), &index))
        return -EEXIST;
    struct exchange_group *g = group_with_room(x);

    if (g == NULL)
        return -E2BIG;
    const bool has_quota = exchange_quota_reserve(x, g);

    if (!has_quota)
        return -EDQUOT;
    const size_t lines = group_lines(g, line);
    bool has_room = ALLOC_GROW(x->symbol, x->symbol_room, x->symbols + 1);

    has_room &= ALLOC_GROW(g->symbol, g->symbol_room, g->symbols + 1);
    for (size_t i = 0; i < lines; i++)
        has_room &= ALLOC_GROW(line[i]->stream, line[i]->stream_room, g->symbols + 1);
    struct exchange_symbol *symbol = has_room ? malloc(sizeof *symbol) : NULL;

    if (symbol == NULL)
        return -ENOMEM;
    *symbol = draft;
    symbol->group = g;
    symbol->slot = g->symbols;
    g->symbol[g->symbols++] = symbol;
    memmove(&x->symbol[index + 1], &x->symbol[index], (x->symbols - index) * POINTER_BYTES);
    x->symbol[index] = symbol;
    x->symbols++;
    for (size_t i = 0; i < lines; i++)
        exchange_stream_init(line[i], symbol);
    return 0;
}

/* Ends the stream of a removed symbol, and has its subscription ended. */
static void stream_dismiss(struct exchange_stream *s)
{
    struct exchange_line *l = s->line;
    const struct exchange_keys *k = &l->channel->keys;
    const bool is_subscribed = s->state != STREAM_WAITING && s->state != STREAM_DRAINING;

    exchange_stream_fini(s);
    l->has_strangers = true;
    if (!is_subscribed || l->socket == NULL || k->whole_market)
        return;
    if (k->unsubscribe == NULL) {
        l->renew_ns = 0;
        return;
    }
    buffer_put(&l->farewells, s->symbol->name, FEED_NAME_BYTES);
    l->due_ns = 0;
}

void exchange_symbol_remove(struct exchange *x, struct exchange_symbol *symbol)
{
    struct exchange_group *g = symbol->group;
    struct exchange_line *line[2 * CHANNELS];
    const size_t lines = group_lines(g, line), slot = symbol->slot;
    char stream[FEED_NAME_BYTES];
    size_t index;
    const bool is_there = symbol_search(x, symbol->name, strlen(symbol->name), &index);

    assert(is_there && g->symbol[slot] == symbol);
    /* A book that ends looks at its twin, so no stream moves before all have ended. */
    for (size_t i = 0; i < lines; i++)
        stream_dismiss(&line[i]->stream[slot]);
    g->symbols--;
    g->symbol[slot] = g->symbol[g->symbols];
    g->symbol[slot]->slot = slot;
    for (size_t i = 0; i < lines; i++) {
        line[i]->streams--;
        assert(line[i]->streams == g->symbols);
        line[i]->stream[slot] = line[i]->stream[g->symbols];
    }
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++) {
        (void)exchange_stream_name(stream, c, symbol);
        if (c->mapping != NULL)
            feed_stream_recover(x->feed, stream);
        exchange_link_shrink(&g->link[c->kind]);
    }
    x->debts.has_changed = true;
    x->symbols--;
    memmove(&x->symbol[index], &x->symbol[index + 1], (x->symbols - index) * POINTER_BYTES);
    free(symbol);
}

void exchange_groups_fini(struct exchange *x)
{
    for (size_t i = 0; i < x->symbols; i++)
        free(x->symbol[i]);
    for (size_t i = 0; i < x->groups; i++)
        free(x->group[i].symbol);
    free(x->symbol);
}
