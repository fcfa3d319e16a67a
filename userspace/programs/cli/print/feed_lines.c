/*
 * feed_lines.c - shows what each line of a feed has delivered first and has missed, and its lag.
 */
#include "cli/print/feed_lines.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "cli/common/cli.h"
#include "cli/print/columns.h"

static void add_state(struct columns *t, const sluice_v1_FeedLine *l)
{
    if (l->problem[0] != '\0')
        columns_text(t, "DOWN: %s", l->problem);
    else if (l->silent_ns == UINT64_MAX)
        columns_text(t, "joined, no datagram yet");
    else if (l->silent_ns >= 2 * NS_PER_S)
        columns_text(t, "silent for %ju s", (uintmax_t)(l->silent_ns / NS_PER_S));
    else
        columns_text(t, "receiving");
}

void feed_lines_print(const sluice_v1_StatusResponse *s, FILE *out)
{
    struct columns *t;

    if (s->lines_count == 0)
        return;
    t = columns_open("llrrrrl", isatty(STDOUT_FILENO),
                     "line|group|datagrams|first|missed|lag|state");
    for (const sluice_v1_FeedLine *l = s->lines; l < s->lines + s->lines_count; l++) {
        columns_text(t, "%s/%s", l->feed, l->line);
        columns_text(t, "%s on %s", l->group, l->interface);
        columns_number(t, l->datagrams);
        columns_number(t, l->first);
        columns_number(t, l->missed);
        columns_text(t, "%.3f ms", (double)l->lag_ns / (double)NS_PER_MS);
        add_state(t, l);
    }
    putc('\n', out);
    columns_print(t, out, 0);
    free(t);
}

json_t *feed_lines_json(const sluice_v1_StatusResponse *s)
{
    return JSON_LIST(l, s->lines,
                     JSON_MAKE(FIELDS(l, feed, line, group, interface, problem, join_failures,
                                      datagrams, first, missed, lag_ns),
                               MEMBER_IF(l->silent_ns != UINT64_MAX, "silentNs", l->silent_ns)));
}
