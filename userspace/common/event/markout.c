/*
 * markout.c - reads a list of offsets: see markout.h.
 */
#include "event/markout.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"

#define DAY_NS        (86400 * NS_PER_S)
#define OFFSET_NS_MAX (366 * DAY_NS)

static const char *skip_blanks(const char *text) { return text + strspn(text, " "); }

/* Returns 0 for an unknown unit. */
static uint64_t unit_ns(const char *text, size_t bytes)
{
    static const struct {
        const char *name;
        uint64_t ns;
    } units[] = { { "ns", 1 },       { "us", 1000 },         { "ms", NS_PER_MS },
                  { "s", NS_PER_S }, { "m", 60 * NS_PER_S }, { "h", 3600 * NS_PER_S },
                  { "d", DAY_NS } };

    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (strlen(units[i].name) == bytes && memcmp(units[i].name, text, bytes) == 0)
            return units[i].ns;
    return 0;
}

/* Adds the offset at the beginning of the text. Returns the text behind it, or NULL. */
static const char *add_offset(struct offsets *to, const char *text)
{
    const bool is_negative = *text == '-';
    uint64_t number;
    const char *unit = text_number(text + (is_negative || *text == '+'), &number);

    if (unit == NULL || to->n == OFFSETS_MAX)
        return NULL;
    const size_t bytes = strcspn(unit, ", ");
    const uint64_t ns = number == 0 && bytes == 0 ? 1 : unit_ns(unit, bytes);

    if (ns == 0 || number > OFFSET_NS_MAX / ns)
        return NULL;
    to->ns[to->n] = (is_negative ? -1 : 1) * (int64_t)(number * ns);
    for (unsigned i = 0; i < to->n; i++)
        if (to->ns[i] == to->ns[to->n])
            return NULL;
    const int length =
        snprintf(to->suffix[to->n++], OFFSET_SUFFIX_BYTES, "_%s%" PRIu64 "%.*s",
                 is_negative && number > 0 ? "minus_" : "", number, (int)bytes, unit);

    return length < (int)OFFSET_SUFFIX_BYTES ? skip_blanks(unit + bytes) : NULL;
}

int markout_read_offsets(struct offsets *ret, const char *text)
{
    *ret = (struct offsets){ .n = *text == '\0' };
    if (*text == '\0')
        return 0;
    text = add_offset(ret, skip_blanks(text));
    while (text != NULL && *text == ',')
        text = add_offset(ret, skip_blanks(text + 1));
    return text != NULL && *text == '\0' ? 0 : -EINVAL;
}

int markout_take_offsets(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;
    const size_t used = strlen(r->offsets), room = sizeof r->offsets - used;

    r->market = r->market ?: sluice_v1_QueryRequest_Market_WITH_QUOTE;
    if (*value == '\0' ||
        (size_t)snprintf(r->offsets + used, room, "%s%s", used > 0 ? "," : "", value) >= room)
        return -EINVAL;
    return markout_read_offsets(&(struct offsets){ 0 }, r->offsets);
}

void markout_widen(const sluice_v1_QueryRequest *r, uint64_t *from_ns, uint64_t *to_ns)
{
    int64_t least = 0, most = 0;
    struct offsets offsets;

    if (r->offsets[0] == '\0' || markout_read_offsets(&offsets, r->offsets) < 0)
        return;
    for (unsigned i = 0; i < offsets.n; i++) {
        least = MIN(least, offsets.ns[i]);
        most = MAX(most, offsets.ns[i]);
    }
    *from_ns = markout_shift(*from_ns, least);
    *to_ns = *to_ns != 0 ? MAX(*to_ns, markout_shift(*to_ns, most)) : 0;
}
