/*
 * view_request.c - finds the view that a path names, and reads its name and its parameters.
 */
#include "serve/health/view_request.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "net/http/http_query.h"

#define LIMIT_DEFAULT 100u

enum { TAKES_LIMIT = 1, TAKES_RULE = 2, TAKES_CURSOR = 4 };

static const struct view_route {
    const char *path;
    const char *after; /* NULL: the path is whole. Otherwise a name follows it, and then this */
    unsigned takes;
} routes[VIEW_NONE] = {
    [VIEW_PROBLEMS] = { "/problems", NULL, 0 },
    [VIEW_HISTORY] = { "/history", NULL, 0 },
    [VIEW_SUBSCRIPTIONS] = { "/subscriptions", NULL, 0 },
    [VIEW_ARCHIVE] = { "/archive", NULL, 0 },
    [VIEW_RULES] = { "/rules", NULL, 0 },
    [VIEW_ALARMS] = { "/alarms", NULL, 0 },
    [VIEW_RULE] = { "/rules/", "", 0 },
    [VIEW_EXECUTIONS] = { "/rules/", "/executions", TAKES_LIMIT },
    [VIEW_TRACE] = { "/trace/", "", 0 },
    [VIEW_DEAD_LETTERS] = { "/deadletters", NULL, TAKES_LIMIT | TAKES_RULE | TAKES_CURSOR },
};

/* The part of the path after the route's beginning, up to the next slash. */
static struct http_text name_in(const struct view_route *route, struct http_text path)
{
    struct http_text name = { .at = path.at + strlen(route->path) };

    while (name.at + name.bytes < path.at + path.bytes && name.at[name.bytes] != '/')
        name.bytes++;
    return name;
}

static bool matches(const struct view_route *route, struct http_text path)
{
    const size_t n = strlen(route->path);
    struct http_text name, rest;

    if (route->after == NULL)
        return http_text_is(path, route->path);
    if (path.bytes < n || memcmp(path.at, route->path, n) != 0)
        return false;
    name = name_in(route, path);
    rest = (struct http_text){ .at = name.at + name.bytes, .bytes = path.bytes - n - name.bytes };
    return name.bytes > 0 && http_text_is(rest, route->after);
}

enum view view_find(struct http_text path)
{
    enum view view = 0;

    while (view < VIEW_NONE && !matches(&routes[view], path))
        view++;
    return view;
}

static_assert(sizeof((sluice_v1_RuleRequest *)0)->name == 48 + 1 &&
                  sizeof((sluice_v1_RuleRequest *)0)->event == 40 + 1,
              "the refusals name these limits");

static bool read_cursor(const char *text, sluice_v1_RuleCursor *ret)
{
    const char *dash = strchr(text, '-');

    return dash != NULL && text_uint64(text, (size_t)(dash - text), &ret->index) == 0 &&
           text_uint64(dash + 1, strlen(dash + 1), &ret->number) == 0;
}

static const char *read_query(sluice_v1_RuleRequest *r, unsigned takes, struct http_text query)
{
    uint64_t limit = takes & TAKES_LIMIT ? LIMIT_DEFAULT : 0;
    struct http_text name, value;
    char text[sizeof r->name];

    while (http_query_next(&query, &name, &value)) {
        if (http_unescape(value, true, text, sizeof text) < 0)
            return "a parameter is longer than 48 bytes, or has a wrong escape";
        if (takes & TAKES_LIMIT && http_text_is(name, "limit")) {
            if (text_uint64(text, strlen(text), &limit) < 0 || limit == 0 || limit > VIEW_LIMIT_MAX)
                return "limit is a number from 1 to 500";
        } else if (takes & TAKES_CURSOR && http_text_is(name, "cursor")) {
            r->has_after = read_cursor(text, &r->after);
            if (!r->has_after)
                return "cursor is the `next` of an earlier answer";
        } else if (takes & TAKES_RULE && http_text_is(name, "rule")) {
            memcpy(r->name, text, strlen(text) + 1);
        } else {
            return "this path has no such parameter: see /openapi.json";
        }
    }
    r->limit = (uint32_t)limit;
    return NULL;
}

const char *view_request_read(sluice_v1_RuleRequest *ret, enum view view, struct http_text path,
                              struct http_text query)
{
    struct http_text name;

    assert(view < VIEW_NONE);
    name = name_in(&routes[view], path);
    if (view == VIEW_TRACE && http_unescape(name, false, ret->event, sizeof ret->event) < 0)
        return "the event is longer than 40 bytes, or has a wrong escape";
    if (view != VIEW_TRACE && http_unescape(name, false, ret->name, sizeof ret->name) < 0)
        return "the name is longer than 48 bytes, or has a wrong escape";
    return read_query(ret, routes[view].takes, query);
}
