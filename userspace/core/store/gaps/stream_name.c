/*
 * stream_name.c - see stream_name.h.
 */
#include "store/gaps/stream_name.h"

#include <string.h>

#include "proto/event.pb.h"

#define TYPE(name) sluice_v1_EventType_##name

/* The channels of collect/exchange/. One that is not listed here counts for every symbol. */
static const struct channel {
    const char *ending;
    uint32_t type;
    const char *other_type; /* the name that its events have with the type OTHER */
} channels[] = {
    { "/trades", TYPE(TRADE), NULL },
    { "/quotes", TYPE(QUOTE), NULL },
    { "/books", TYPE(ORDERBOOK), NULL },
    { "/funding", TYPE(OTHER), "funding" },
    { "/open_interest", TYPE(OTHER), "open_interest" },
    { "/liquidations", TYPE(OTHER), "liquidation" },
    { "/mark_prices", TYPE(OTHER), "mark_price" },
};

static const struct channel *channel_of(const char *stream)
{
    const char *ending = strrchr(stream, '/') ?: "";

    for (size_t i = 0; i < sizeof channels / sizeof *channels; i++)
        if (strcmp(ending, channels[i].ending) == 0)
            return &channels[i];
    return NULL;
}

bool stream_name_is_channel(const char *stream) { return channel_of(stream) != NULL; }

/* After a slash, a session has only "sessions" or a digest of that length, and a topic has its
 * partition. See broker_name() for the two signs. */
bool stream_name_is_topic(const char *rest)
{
    return strpbrk(rest, "@~") != NULL ||
           strlen(strrchr(rest, '/') ?: "/sessions") != strlen("/sessions");
}

bool stream_name_has_any_source(const char *stream)
{
    const char *slash = strchr(stream, '/');

    return slash != NULL && stream_name_is_topic(slash + 1) && !stream_name_is_channel(stream);
}

bool stream_name_read(const char *stream, const char *source, sluice_v1_Span *ret)
{
    const size_t n = strlen(source);

    if (strncmp(stream, source, n) != 0 || stream[n] != '/')
        return false;
    const char *rest = stream + n + 1, *last = strrchr(rest, '/');
    const struct channel *c = last != NULL ? channel_of(stream) : NULL;

    ret->type = c != NULL ? c->type : 0;
    *(char *)mempcpy(ret->symbol, rest, c != NULL ? (size_t)(last - rest) : 0) = '\0';
    return c != NULL || !stream_name_is_channel(stream);
}

static bool is_named(const char *name, const char *from, const char *end)
{
    return strlen(name) == (size_t)(end - from) && memcmp(name, from, strlen(name)) == 0;
}

static bool reads_source(const sluice_v1_QueryRequest *q, const char *from, const char *end)
{
    for (pb_size_t i = 0; i < q->sources_count; i++)
        if (is_named(q->sources[i], from, end))
            return true;
    return q->sources_count == 0;
}

static bool reads_symbol(const sluice_v1_QueryRequest *q, const struct watch_list *watch,
                         const char *from, const char *end)
{
    if (watch != NULL && watch->n > 0)
        return watch_list_has(watch, from, (size_t)(end - from));
    for (pb_size_t i = 0; i < q->symbols_count; i++)
        if (is_named(q->symbols[i], from, end))
            return true;
    return q->symbols_count == 0;
}

static bool reads_other_type(const sluice_v1_QueryRequest *q, const char *name)
{
    for (pb_size_t i = 0; i < q->other_types_count; i++)
        if (strcmp(q->other_types[i], name) == 0)
            return true;
    return q->other_types_count == 0;
}

/* Bars and the state of a market read certain types, also if the query names none. */
static bool reads_type(const sluice_v1_QueryRequest *q, uint32_t type)
{
    if (q->market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME)
        return type == TYPE(ORDERBOOK);
    if (q->book_quotes && (type == TYPE(ORDERBOOK) || type == TYPE(QUOTE)))
        return type == TYPE(ORDERBOOK);
    const bool is_tick = type == TYPE(TRADE) || type == TYPE(QUOTE);

    if (q->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
        (type == TYPE(QUOTE) || q->types_count == 0))
        return type == TYPE(QUOTE) || (is_tick && !q->has_times);
    for (pb_size_t i = 0; i < q->types_count; i++)
        if (q->types[i] == type)
            return true;
    if (q->types_count > 0)
        return false;
    if (q->what == sluice_v1_QueryRequest_What_BARS ||
        q->what == sluice_v1_QueryRequest_What_BARS_WITH_OPTIONS)
        return type ==
               (q->bar_price == sluice_v1_QueryRequest_Price_TRADED ? TYPE(TRADE) : TYPE(QUOTE));
    return is_tick || q->market != sluice_v1_QueryRequest_Market_LATEST;
}

bool stream_name_concerns(const char *stream, const sluice_v1_QueryRequest *query,
                          const struct watch_list *watch)
{
    const char *first = strchr(stream, '/'), *last = strrchr(stream, '/');
    const struct channel *c = first != last ? channel_of(stream) : NULL;

    if (first == NULL || stream_name_has_any_source(stream))
        return true;
    if (c != NULL && !reads_type(query, c->type))
        return false;
    if (c != NULL && c->other_type != NULL && !reads_other_type(query, c->other_type))
        return false;
    for (const char *slash = first; slash != NULL; slash = strchr(slash + 1, '/')) {
        if (!reads_source(query, stream, slash))
            continue;
        if (c == NULL || (slash < last && reads_symbol(query, watch, slash + 1, last)))
            return true;
    }
    return false;
}
