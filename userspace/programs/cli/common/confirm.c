/*
 * confirm.c - see confirm.h.
 */
#include "cli/common/confirm.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/common/times.h"

#define CLOCKS_APART_NS (600 * NS_PER_S) /* more than nodes of one cluster may be */

int confirm(bool yes, const char *what)
{
    const bool asks = !yes && isatty(STDIN_FILENO);
    char line[16];

    if (!yes && !asks)
        return cli_error(
            CLI_USAGE, "%s\nThere is no terminal to ask for confirmation: --yes confirms it", what);
    fprintf(stderr, "%s\n%s", what, asks ? "Go on? [y/N] " : "");
    if (!asks || (fgets(line, sizeof line, stdin) != NULL && (line[0] == 'y' || line[0] == 'Y')))
        return CLI_OK;
    return cli_error(CLI_REFUSED, "nothing was changed");
}

const char *confirm_amount(char ret[CONFIRM_TEXT_BYTES], uint64_t n, const char *noun,
                           const char *verb, uint64_t from_ns, uint64_t to_ns)
{
    char from[TIMES_TEXT_BYTES], to[TIMES_TEXT_BYTES];
    const int at =
        snprintf(ret, CONFIRM_TEXT_BYTES, "%" PRIu64 " %s%s", n, noun, n == 1 ? "" : "s");

    if (n > 0 && from_ns != 0)
        snprintf(ret + at, CONFIRM_TEXT_BYTES - (size_t)at, ", %s from %s %s%s", verb,
                 times_text(from, from_ns), to_ns != 0 ? "to " : "on",
                 to_ns != 0 ? times_text(to, to_ns) : "");
    return ret;
}

/* --- events that expire ----------------------------------------------------------------------- */

/* Leaves a refusal in ret_response, for the caller. */
static int ask_node(const struct cli_options *o, const sluice_v1_PruneRequest *request,
                    struct admin_response *ret_response, sluice_v1_PruneResponse *ret)
{
    struct admin_request r = { .which = ADMIN_PRUNE, .prune = *request };
    struct admin_client c;
    int rc;

    r.prune.dry_run = true;
    rc = cli_ask(&c, o, &r);
    if (rc == CLI_OK)
        rc = cli_any_response_to(&c, &r, ret_response);
    if (rc == CLI_OK && ret_response->code == 0)
        rc = cli_decode(ret_response, ADMIN_BODY_PRUNE, sluice_v1_PruneResponse_fields, ret);
    admin_client_close(&c);
    return rc;
}

static int print_dry_run(const struct cli_options *o, const sluice_v1_PruneResponse *r,
                         const char *what)
{
    json_t *j;

    if (!o->json) {
        puts(what);
        return cli_finish(CLI_OK);
    }
    j = JSON_MAKE(MEMBER("removed", json_false()), FIELDS(r, events, at_most),
                  MEMBER("clockTimeNs", r->clock_ns), FIELDS(r, doubt));
    if (r->events > 0)
        JSON_ADD(j, MEMBER("fromTimeNs", r->from_ns), MEMBER("toTimeNs", r->to_ns));
    return cli_print_json(j, CLI_OK);
}

/* This machine's clock is one more witness. Returns whether a script must not go on. */
static bool add_doubt(sluice_v1_PruneResponse *r)
{
    const bool differs = r->clock_ns > clock_unix_ns() + CLOCKS_APART_NS;
    const bool has_doubt = r->doubt[0] != '\0';
    char time[CLI_TIME_BYTES];

    if (differs)
        snprintf(r->doubt, sizeof r->doubt, "the node counts ages up to %s, which is in the future",
                 cli_time(time, r->clock_ns));
    return r->events > 0 ? differs || has_doubt : differs && has_doubt;
}

int confirm_expiry(const struct cli_options *o, const sluice_v1_PruneRequest *r, bool dry_run,
                   bool yes, bool *ret_agreed)
{
    char amount[CONFIRM_TEXT_BYTES], what[2 * CONFIRM_TEXT_BYTES];
    sluice_v1_PruneResponse goes = sluice_v1_PruneResponse_init_zero;
    struct admin_response response;
    int rc = ask_node(o, r, &response, &goes);
    bool is_doubtful;

    if (rc != CLI_OK)
        return rc;
    if (response.code == EINVAL && !dry_run) /* the change is refused, too */
        return -1;
    if (response.code != 0 && dry_run)
        return cli_error(CLI_REFUSED, "%s", response.error);
    is_doubtful = add_doubt(&goes);
    times_from_node(o);
    if (response.code != 0)
        snprintf(what, sizeof what, "It is not known which events this removes: %s.",
                 response.error);
    else
        snprintf(what, sizeof what, "This %s %s%s.%s%s%s", dry_run ? "would remove" : "removes",
                 goes.at_most ? "at most " : "",
                 confirm_amount(amount, goes.events, "event", "taken", goes.from_ns, goes.to_ns),
                 is_doubtful ? " A clock may be wrong: " : "", is_doubtful ? goes.doubt : "",
                 is_doubtful ? "." : "");
    if (dry_run)
        return print_dry_run(o, &goes, what);
    if (response.code == 0 && goes.events == 0 && !is_doubtful)
        return -1;
    *ret_agreed = yes || isatty(STDIN_FILENO);
    return confirm(yes, what) ?: -1;
}
