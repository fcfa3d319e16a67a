/*
 * log_prune.c - `sluice log prune`: lets the log of a cluster forget its oldest events, or confirms
 * its time after a leap.
 */
#include "cli/log/log_prune.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/common/confirm.h"
#include "cli/common/times.h"
#include "cli/print/columns.h"

#define DAY_NS (86400 * NS_PER_S)

#define FLAG_STRUCT struct prune_options
const struct flag prune_flags[] = {
    { "before", "POINT", FLAG_TEXT(before),
      "delete the events stored before this time, or before the record\n"
      "with this index" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "dry-run", NULL, FLAG_BOOL(dry_run), "only show what would be deleted" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation" },
    { "confirm-clock", NULL, FLAG_BOOL(confirm_clock),
      "confirm that the clocks are right after a jump in time, so that\n"
      "retention deletes events again" },
    { .name = NULL },
};

static int read_point(const struct prune_options *o, sluice_v1_PruneRequest *ret)
{
    const uint64_t now_ns = clock_unix_ns();
    struct as_of point, earlier; /* as it would have been read a day ago */
    int rc = times_read_point("before", o->before, now_ns, &point);

    if (rc != CLI_OK)
        return rc;
    if (point.event.index != 0 || (point.index == 0 && point.ns == 0))
        return cli_usage("--before takes a time, or the index of a record");
    rc = times_read_point("before", o->before, now_ns - DAY_NS, &earlier);
    if (rc != CLI_OK)
        return rc;
    ret->now_ns = earlier.ns != point.ns ? now_ns : 0;
    ret->before_index = point.index;
    ret->before_ns = point.index == 0 ? point.ns : 0;
    return CLI_OK;
}

static int print_json(const sluice_v1_PruneResponse *r, bool done)
{
    json_t *o = JSON_MAKE(MEMBER("removed", done), FIELDS(r, first_index, events, bytes),
                          MEMBER_IF(r->from_ns != 0, "fromTimeNs", r->from_ns),
                          MEMBER_IF(r->to_ns != 0, "toTimeNs", r->to_ns),
                          MEMBER_IF(r->waits_for_region, "waitsForRegion", json_true()),
                          MEMBER_IF(r->overtakes[0] != '\0', "overtakes", r->overtakes));

    return cli_print_json(o, CLI_OK);
}

static int print_text(const sluice_v1_PruneResponse *r, bool done)
{
    char events[COLUMNS_NUMBER_BYTES], bytes[CLI_BYTES_BYTES];
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];

    printf("%s %s events, %s of the log, ", done ? "forgotten:" : "would go:",
           columns_number_text(events, r->events, isatty(STDOUT_FILENO)),
           cli_bytes(bytes, r->bytes));
    if (r->from_ns != 0)
        printf("taken from %s on, ", cli_time(from, r->from_ns));
    printf("%s\n", r->to_ns != 0 ? "until" : "up to the last one");
    if (r->to_ns != 0)
        printf("%s, where the log %s at index %" PRIu64 "\n", cli_time(to, r->to_ns),
               done ? "now begins" : "would begin", (uint64_t)r->first_index);
    if (r->overtakes[0] != '\0')
        printf("This %s what has not yet read all of it: %s\n",
               done ? "has overtaken" : "would overtake", r->overtakes);
    if (r->waits_for_region)
        puts("No disk is freed yet: the segments stay until the other region knows of this.\n"
             "Bring that region back, or remove each of its nodes: sluice cluster remove N --dead");
    return cli_finish(CLI_OK);
}

static int confirm_clock(const struct cli_options *common, const struct prune_options *o)
{
    struct admin_request r = { .which = ADMIN_PRUNE, .prune = { .confirm_clock = true } };
    const sluice_v1_PruneRequest change = { .if_confirmed = true };
    char time[CLI_TIME_BYTES];
    sluice_v1_PruneResponse answer;
    int rc = confirm_expiry(common, &change, o->dry_run, o->yes, &r.prune.despite_doubt);

    if (rc >= 0)
        return rc;
    rc = cli_call(common, &r, ADMIN_BODY_PRUNE, sluice_v1_PruneResponse_fields, &answer);
    if (rc != CLI_OK)
        return rc;
    if (common->json)
        return cli_print_json(JSON_MAKE(MEMBER("clockTimeNs", answer.clock_ns)), CLI_OK);
    printf("events expire again: the time is right at %s\n", cli_time(time, answer.clock_ns));
    return cli_finish(CLI_OK);
}

/* Afterwards, r removes exactly the events that were shown. */
static int ask(const struct cli_options *common, struct admin_request *r)
{
    char amount[CONFIRM_TEXT_BYTES], what[2 * CONFIRM_TEXT_BYTES + 320];
    char time[TIMES_TEXT_BYTES], before[TIMES_TEXT_BYTES + 16] = "";
    sluice_v1_PruneResponse goes;
    int rc;

    r->prune.dry_run = true;
    rc = cli_call(common, r, ADMIN_BODY_PRUNE, sluice_v1_PruneResponse_fields, &goes);
    if (rc != CLI_OK) /* a script learns that it lacks --yes before the day on which it counts */
        return isatty(STDIN_FILENO) ? rc : confirm(false, "nothing was changed");
    if (r->prune.before_ns != 0)
        snprintf(before, sizeof before, "--before is %s.\n", times_text(time, r->prune.before_ns));
    r->prune = (sluice_v1_PruneRequest){ .before_index = goes.first_index };
    snprintf(what, sizeof what, "%sThis removes %s. Only a backup can bring them back.%s%s%s",
             before,
             confirm_amount(amount, goes.events, "event", "taken", goes.from_ns, goes.to_ns),
             goes.overtakes[0] != '\0' ? " It overtakes what has not yet read them: " : "",
             goes.overtakes, goes.overtakes[0] != '\0' ? "." : "");
    return confirm(false, what);
}

int prune_run(const struct cli_options *common, const struct prune_options *o)
{
    struct admin_request r = { .which = ADMIN_PRUNE, .prune = { .dry_run = o->dry_run } };
    sluice_v1_PruneResponse answer;
    int rc;

    if (o->confirm_clock && o->before != NULL)
        return cli_usage("--confirm-clock takes no --before");
    if (o->confirm_clock)
        return confirm_clock(common, o);
    if (o->before == NULL)
        return cli_usage("--before says what to remove");
    rc = times_from(&(struct times_source){ .zone = o->zone, .common = common })
             ?: read_point(o, &r.prune);
    if (rc == CLI_OK && !o->dry_run && !o->yes)
        rc = ask(common, &r);
    if (rc == CLI_OK)
        rc = cli_call(common, &r, ADMIN_BODY_PRUNE, sluice_v1_PruneResponse_fields, &answer);
    if (rc != CLI_OK)
        return rc;
    return common->json ? print_json(&answer, !o->dry_run) : print_text(&answer, !o->dry_run);
}
