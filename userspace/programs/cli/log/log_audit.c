/*
 * log_audit.c - `sluice log audit DIR`: shows from the log of a node what operators have done:
 * their commands with the results, settings, moves of named subscriptions, and what retention has
 * removed. The node may be running.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "audit/trail/entries.h"
#include "base/json/json_make.h"
#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cluster/log/log.h"
#include "cluster/disk/tiers.h"

#define TRIES    10u
#define AGAIN_NS 50000000l

static void print_line(void *arg, const struct audit_entry *l)
{
    const bool json = *(const bool *)arg;
    char time[CLI_TIME_BYTES];
    json_t *o;

    if (!json) {
        printf("%s  index %" PRIu64 "  %s: %s%s%s\n", cli_time(time, l->time_ns), l->index,
               l->actor, l->what,
               l->result == NULL      ? ""
               : l->result[0] == '\0' ? ": begins"
                                      : ": ",
               l->result != NULL ? l->result : "");
        return;
    }
    o = JSON_MAKE(FIELDS(l, index, time_ns, actor, what));
    if (l->result != NULL && l->result[0] != '\0')
        JSON_ADD(o, MEMBER("result", l->result), MEMBER("error", l->error));
    json_times_add(o);
    (void)json_dumpf(o, stdout, JSON_COMPACT);
    json_decref(o);
    putchar('\n');
}

/* A record that a running node is just writing will be there a moment later. */
static int read_record(struct log_reader *reader, uint64_t index, void *buf, struct log_record *r,
                       const void **payload)
{
    const struct timespec pause = { .tv_nsec = AGAIN_NS };
    int e;

    for (unsigned i = 0; i < TRIES; i++) {
        e = log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, r, payload);
        if (e != -EILSEQ)
            break;
        nanosleep(&pause, NULL);
    }
    return e;
}

int log_audit(const char *dir, bool json)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    const struct audit_sink to = { print_line, &json };
    struct log_reader *reader = NULL;
    struct log_record r;
    const void *payload;
    uint64_t first = 1, index;
    int e = buf != NULL ? log_reader_open(&reader, dir) : -ENOMEM;

    if (e == 0)
        e = log_reader_first(reader, &first);
    index = first;

    while (e == 0) {
        e = read_record(reader, index, buf, &r, &payload) ?: audit_entries(&r, payload, &to);
        if (e == 0) {
            index++;
        } else if (e == -EREMOTEIO && tiers_hole_at(index) != NULL) {
            index = incomplete_pass(tiers_hole_at(index));
            e = 0;
        }
    }
    if (reader != NULL)
        log_reader_close(reader);
    free(buf);
    if (e == -ENOENT && index > first) /* the end */
        return cli_finish(CLI_OK);
    if (e == -EILSEQ || e == -EBADMSG)
        return cli_error(CLI_NEGATIVE,
                         "%s: record %" PRIu64 " cannot be read: the log ends there, or is damaged "
                         "(sluice log verify)",
                         dir, index);
    return cli_error(CLI_REFUSED, "%s: %s", dir,
                     e == -ENOENT ? "there is no log" : tiers_strerror(e));
}
