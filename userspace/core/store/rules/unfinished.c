/*
 * unfinished.c - see unfinished.h.
 *
 * A rule saves its list every second. A restart repeats the oldest 300 to 1,000 unfinished
 * executions, then all later events of the symbols that had one, and beyond about 150 such symbols
 * all later events. The lists of all rules share 128 KiB. A rule that finds no room lists 63
 * executions, and `sluice rule set` gives no warning for it.
 */
#include "store/rules/unfinished.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/protobuf/wire.h"

#define MARK_BYTES_MAX 14u

static_assert(CLUSTER_UNFINISHED_BYTES == sizeof((sluice_v1_RuleProgress *)0)->unfinished.bytes,
              "rule.options");

struct mark {
    uint64_t place;
    bool has_symbol;
    uint32_t symbol;
};

/* Replaces a mark with the next one. Returns false after the last. */
static bool mark_next(struct wire *list, struct mark *m)
{
    uint64_t value;

    if (wire_left(list) == 0 || !wire_varint(list, &value))
        return false;
    m->place += value >> 1;
    m->has_symbol = (value & 1) != 0;
    if (!m->has_symbol)
        return true;
    if (wire_left(list) < sizeof m->symbol)
        return false;
    memcpy(&m->symbol, list->at, sizeof m->symbol);
    return wire_skip(list, WIRE_FIXED32);
}

static void mark_put(struct unfinished_writer *w, struct mark m)
{
    uint8_t *at = w->to + w->bytes;

    if (w->has_ended)
        return;
    for (uint32_t i = 0; m.has_symbol && i < w->symbols; i++) {
        if (w->symbol[i] == m.symbol)
            return;
    }
    assert(m.place >= w->place && w->bytes + MARK_BYTES_MAX <= CLUSTER_UNFINISHED_BYTES);
    at = wire_put_varint(at, (m.place - w->place) << 1 | m.has_symbol);
    if (m.has_symbol) {
        at = mempcpy(at, &m.symbol, sizeof m.symbol);
        w->symbol[w->symbols++] = m.symbol;
    }
    w->place = m.place;
    w->bytes = (pb_size_t)(at - w->to);
    w->has_ended = w->bytes + MARK_BYTES_MAX > CLUSTER_UNFINISHED_BYTES;
}

void unfinished_add(struct unfinished_writer *w, uint64_t place, uint32_t symbol_hash)
{
    mark_put(w, (struct mark){ place, w->bytes >= CLUSTER_UNFINISHED_BYTES / 2, symbol_hash });
}

void unfinished_close(struct unfinished_writer *w, uint64_t place, const sluice_v1_RuleState *was)
{
    struct wire list = wire_init(was->unfinished.bytes, was->unfinished.size);
    const uint64_t end = MAX(place, unfinished_end(was));
    struct mark m = { 0 };

    while (end > place && mark_next(&list, &m) && m.place < end) {
        if (m.has_symbol || m.place >= place)
            mark_put(w, (struct mark){ MAX(m.place, place), m.has_symbol, m.symbol });
    }
    mark_put(w, (struct mark){ .place = end });
    if (w->is_inexact || (end > place && unfinished_is_inexact(was)))
        mark_put(w, (struct mark){ .place = end });
    w->has_ended = true;
}

void unfinished_take_lanes(sluice_v1_RuleState *rule)
{
    struct unfinished_writer w = { .to = rule->unfinished.bytes };

    if (!rule->lists_unfinished || rule->unfinished.size > 0)
        return;
    for (pb_size_t i = 0; i < rule->lanes_count && rule->lanes[i] >= w.place; i++)
        mark_put(&w, (struct mark){ .place = rule->lanes[i] });
    rule->unfinished.size = w.bytes;
}

uint64_t unfinished_end(const sluice_v1_RuleState *rule)
{
    struct wire list = wire_init(rule->unfinished.bytes, rule->unfinished.size);
    struct mark m = { 0 };
    uint64_t end = 0;

    while (mark_next(&list, &m))
        end = m.place;
    return end;
}

bool unfinished_is_inexact(const sluice_v1_RuleState *rule)
{
    struct wire list = wire_init(rule->unfinished.bytes, rule->unfinished.size);
    struct mark m = { 0 };
    bool ends_twice = false;

    for (uint64_t before = 0; mark_next(&list, &m); before = m.place)
        ends_twice = m.place == before;
    return ends_twice || rule->unfinished.size + MARK_BYTES_MAX > CLUSTER_UNFINISHED_BYTES;
}

bool unfinished_shows_done(const sluice_v1_RuleState *rule, uint64_t place,
                           const uint32_t *symbol_hash)
{
    struct wire list = wire_init(rule->unfinished.bytes, rule->unfinished.size);
    struct mark m = { 0 };

    while (mark_next(&list, &m)) {
        if (m.place > place)
            return true;
        if (m.has_symbol ? symbol_hash == NULL || *symbol_hash == m.symbol : m.place == place)
            return false;
    }
    return false;
}
