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
