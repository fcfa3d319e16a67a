/*
 * query_progress.c - the thread that draws the progress of `sluice query --dir`.
 */
#include "cli/query/query_progress.h"

#include "cli/common/ask.h"

#define LOOK_NS (250 * NS_PER_MS)

static void draw(void *arg)
{
    struct query_line *line = arg;

    while (thread_sleep_until(&line->thread, clock_monotonic_ns() + LOOK_NS)) {
        line->await.progress.events = line->progress.events;
        line->await.progress.indexes = line->progress.indexes;
        await_draw(&line->await, "reading the log");
    }
}

void query_line_start(struct query_line *line, const sluice_v1_QueryRequest *request)
{
    const struct admin_request asked = { .which = ADMIN_QUERY, .query = *request };

    await_init(&line->await, &asked, ASK_MS_MAX);
    if (line->await.shows_progress)
        (void)thread_start(&line->thread, "sluice-progress", draw, line);
}

void query_line_stop(struct query_line *line)
{
    thread_stop(&line->thread, NULL);
    await_fini(&line->await);
}
