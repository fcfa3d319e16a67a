/*
 * request_check.c - see request_check.h.
 */
#include "serve/subscribe/request_check.h"

#include "store/state/positions.h"

static_assert(SUBSCRIPTION_SHARES_MAX == 1024 && POSITIONS_SHARES_MAX == 64, "the sentences");

static const char *check_group(const sluice_v1_Subscribe *r)
{
    if (r->name[0] == '\0')
        return "a group needs a name";
    if (r->after[0] != '\0')
        return "a group takes no `after`: move it with `sluice subscription seek`";
    if (r->share != 0)
        return "a group takes no `share`, because the nodes divide the shares";
    if (r->to_now || r->to_time_ns != 0)
        return "a group takes no end";
    return r->shares > POSITIONS_SHARES_MAX ? "a group has at most 64 shares" : NULL;
}

static const char *check_range(const sluice_v1_Subscribe *r)
{
    if ((r->after[0] != '\0') + (r->from_time_ns != 0) + r->from_first > 1)
        return "only one of after, from_time_ns and from_first can be the beginning";
    if (r->to_time_ns != 0 && r->to_now)
        return "only one of to_time_ns and to_now can be the end";
    if (r->to_time_ns != 0 && r->from_time_ns >= r->to_time_ns)
        return "from_time_ns is not before to_time_ns";
    if (r->shares > SUBSCRIPTION_SHARES_MAX || (r->share != 0 && r->share >= r->shares))
        return "share must be below shares, which is 1024 at most";
    return NULL;
}

static const char *check_name(const sluice_v1_Subscribe *r)
{
    if (!positions_name_is_good(r->name))
        return "a name has 1 to 64 letters, digits, '.', '_' and '-'";
    if (r->session == 0)
        return "a subscription with a name needs a session: a random number, made once by each "
               "run of the program";
    if (r->shares > POSITIONS_SHARES_MAX)
        return "a subscription with a name is divided among 64 programs at most";
    return NULL;
}

const char *request_check(const sluice_v1_Subscribe *r)
{
    const char *wrong = (r->has_group ? check_group(r) : NULL) ?: check_range(r);

    return wrong == NULL && r->name[0] != '\0' ? check_name(r) : wrong;
}
