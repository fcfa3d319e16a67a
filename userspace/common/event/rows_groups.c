/*
 * rows_groups.c - what counts are grouped by, and the names of their groups: see rows.h.
 */
#include <errno.h>

#include "base/options/command_line.h"
#include "base/protobuf/event_extra.h"
#include "base/text_fault.h"
#include "event/rows.h"
#include "proto/event.pb.h"

#define MINUTE_NS (60 * NS_PER_S)

int rows_take_group(void *request, const char *name, const char *value)
{
    const int choice = command_line_choice("type|symbol|source|minute", value);
    sluice_v1_QueryRequest *r = request;

    if (choice < 0 && (strchr(value, '.') == NULL || strlen(value) >= sizeof r->group_field))
        return -EINVAL;
    r->what = choice >= 0 ? sluice_v1_QueryRequest_What_BY_TYPE + (unsigned)choice
                          : sluice_v1_QueryRequest_What_BY_FIELD;
    strcpy(r->group_field, choice < 0 ? value : "");
    return 0;
}

int rows_group_field(const sluice_v1_QueryRequest *r, const struct schema_field **ret,
                     char error[SCHEMA_ERROR_BYTES])
{
    const char *path = r->group_field;
    const int e = path[strspn(path, ROWS_NAME_LETTERS)] == '\0'
                      ? schemas_find(schemas_now(), path, strlen(path), SCHEMAS_LOOSELY, ret, error)
                      : -ENOENT;

    if (e == -ENOENT)
        return text_refuse(error, SCHEMA_ERROR_BYTES,
                           "group-by takes " ROWS_GROUPS ", whose type has a schema");
    if (e == 0 && !schema_is_scalar(*ret))
        return text_refuse(error, SCHEMA_ERROR_BYTES,
                           "%s has several values, so events cannot be grouped by it", path);
    return e;
}

const char *rows_group_name(const sluice_v1_QueryRequest *r)
{
    switch (r->what) {
    case sluice_v1_QueryRequest_What_BY_FIELD:
        return r->group_field;
    case sluice_v1_QueryRequest_What_BY_TYPE:
        return "type";
    case sluice_v1_QueryRequest_What_BY_SYMBOL:
        return "symbol";
    case sluice_v1_QueryRequest_What_BY_SOURCE:
        return "source";
    case sluice_v1_QueryRequest_What_BY_MINUTE:
        return "minute";
    default:
        return NULL;
    }
}

/* Returns the type's name as in events as JSON. */
static void put_type(char ret[32], unsigned type, const char *(*type_name)(unsigned type))
{
    static const char *const own[] = { "0", "trade", "quote", "orderbook", "bar" };
    const char *name = type <= sluice_v1_EventType_BAR     ? own[type]
                       : type == sluice_v1_EventType_OTHER ? EXTRA_OTHER_NAME
                       : type_name != NULL                 ? type_name(type)
                                                           : NULL;

    if (name != NULL)
        snprintf(ret, 32, "%s", name);
    else
        snprintf(ret, 32, "%u", type);
}

const char *rows_group(char ret[ROWS_GROUP_BYTES], sluice_v1_QueryRequest_What what,
                       const sluice_v1_QueryCount *count, enum time_form times,
                       const char *(*type_name)(unsigned type))
{
    static_assert(ROWS_GROUP_BYTES >= TEXT_TIME_BYTES_MAX, "a time fits");
    if (what == sluice_v1_QueryRequest_What_BY_TYPE) {
        put_type(ret, count->type, type_name);
    } else if (what == sluice_v1_QueryRequest_What_BY_MINUTE) {
        time_form_put_period(ret, times, count->minute * MINUTE_NS, false);
    } else {
        return count->name;
    }
    return ret;
}

/* --- coverage --------------------------------------------------------------------------------- */

int rows_take_coverage_groups(void *request, const char *name, const char *value)
{
    uint32_t sums = (1u << ROWS_COUNT_EVENTS) - (1u << ROWS_COVERAGE_SOURCE);
    char words[64], *rest = strcmp(value, "none") != 0 ? words : NULL;

    if (snprintf(words, sizeof words, "%s", value) >= (int)sizeof words)
        return -EINVAL;
    while (rest != NULL) {
        const int choice = command_line_choice("source|type|symbol|day", strsep(&rest, ","));

        if (choice < 0)
            return -EINVAL;
        sums &= ~(1u << (ROWS_COVERAGE_SOURCE + choice));
    }
    ((sluice_v1_QueryRequest *)request)->coverage_sums = sums;
    return 0;
}

const char *rows_coverage_name(const sluice_v1_QueryRequest *r, unsigned column)
{
    static const char *const name[ROWS_COVERAGE_COLUMNS] = { NULL,    "source", "type",   "symbol",
                                                             "day",   "events", "first",  "last",
                                                             "state", "reason", "begins", "ends" };
    const uint32_t summed = r->coverage_sums & ((1u << ROWS_COUNT_EVENTS) - 1);

    return (summed >> column & 1) != 0 ? NULL : name[column];
}

uint64_t rows_coverage_ns(const sluice_v1_QueryCount *row, unsigned column)
{
    if (column <= ROWS_COVERAGE_LAST && row->events > 0)
        return (column == ROWS_COVERAGE_FIRST ? row->minute : row->last_minute) * MINUTE_NS;
    if (column >= ROWS_COVERAGE_BEGINS && row->reason > sluice_v1_QueryCount_Reason_FROM_FILES)
        return column == ROWS_COVERAGE_BEGINS ? row->begins_ns : row->ends_ns;
    return UINT64_MAX;
}

const char *rows_coverage_text(char ret[ROWS_GROUP_BYTES], const sluice_v1_QueryCount *row,
                               unsigned column, enum time_form times,
                               const char *(*type_name)(unsigned type))
{
    static const char *const verdict[_sluice_v1_QueryCount_Reason_ARRAYSIZE][2] = {
        { "closed", "" },
        { "complete", "" },
        { "loaded", "" },
        { "unknown", "not-watched" },
        { "unknown", "unfinished-load" },
        { "gaps", "accepted-gap" },
        { "gaps", "open-gap" },
        { "removed", "retention" },
        { "removed", "withdrawn" },
        { "removed", "lost-pack" },
    };
    const uint64_t ns = rows_coverage_is_time(column) ? rows_coverage_ns(row, column) : UINT64_MAX;
    const unsigned reason = (unsigned)row->reason <= _sluice_v1_QueryCount_Reason_MAX
                                ? row->reason
                                : sluice_v1_QueryCount_Reason_UNWATCHED;

    if (column == ROWS_COVERAGE_SOURCE || column == ROWS_COVERAGE_SYMBOL)
        return column == ROWS_COVERAGE_SOURCE ? row->source : row->name;
    if (column == ROWS_COVERAGE_STATE || column == ROWS_COVERAGE_REASON)
        return verdict[reason][column == ROWS_COVERAGE_REASON];
    ret[0] = '\0';
    if (column == ROWS_COVERAGE_TYPE && row->type != 0) {
        put_type(ret, row->type, type_name);
    } else if (column == ROWS_COVERAGE_DAY) {
        text_time_put(ret, row->date * 1440ull * MINUTE_NS);
        ret[strlen("2026-12-21")] = '\0';
    } else if (column == ROWS_COUNT_EVENTS) {
        *text_uint64_put(ret, row->events) = '\0';
    } else if (ns != UINT64_MAX && column >= ROWS_COVERAGE_BEGINS) { /* out to whole seconds */
        const uint64_t s = ns / NS_PER_S + (column == ROWS_COVERAGE_ENDS && ns % NS_PER_S != 0);

        time_form_put_period(ret, times, s * NS_PER_S, true);
    } else if (ns != UINT64_MAX) {
        time_form_put_period(ret, times, ns, false);
    }
    return ret;
}
