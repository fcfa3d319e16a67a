/*
 * query_progress.h - the progress line of cli/common/await.h, for a query that this process runs.
 *
 * Thread:  one of its own draws the line, but only if stderr is a terminal.
 */
#ifndef SLUICE_CLI_QUERY_QUERY_PROGRESS_H
#define SLUICE_CLI_QUERY_QUERY_PROGRESS_H

#include "base/thread/thread.h"
#include "cli/common/await.h"
#include "query/engine/query.h"

struct query_line {
    struct query_progress progress; /* for the query */
    struct await await;
    struct thread thread;
};

/* `line` begins as zeros. Without a thread, there is no line. */
void query_line_start(struct query_line *line, const sluice_v1_QueryRequest *request);
/* Erases the line for good. It may be called again. */
void query_line_stop(struct query_line *line);

/* Before each row. Unless the rows go to a file, they may reach the same terminal. */
static inline void query_line_yield(struct query_line *line)
{
    if (line->thread.started && !line->await.writes_file)
        query_line_stop(line);
}

#endif
