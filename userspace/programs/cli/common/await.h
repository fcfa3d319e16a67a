/*
 * await.h - waits for the responses to a request for as long as the node works.
 *
 * A short request, such as one for the status, must be answered within silence_ms_max. A long
 * request, such as a query, may take any time. While a long request makes no visible progress, the
 * command asks the same node for its status on a second connection, and gives up if that probe gets
 * no response. Unlike a heartbeat, the probe works with nodes of all releases, and its response
 * needs the node's cluster thread and workers. A query also ends shortly after its own timeout,
 * even if the node is stuck in a read and cannot end it.
 *
 * If stderr is a terminal, one line there shows the progress of a long request.
 *
 * Thread:  one for each struct await.
 */
#ifndef SLUICE_CLI_COMMON_AWAIT_H
#define SLUICE_CLI_COMMON_AWAIT_H

#include "cli/common/admin_client.h"

struct await {
    bool is_long;
    int silence_ms_max;
    int probe_after_ms; /* a quarter of silence_ms_max; the probe may take the rest */
    uint64_t limit_ms;  /* the longest wait for one response of a working node; 0: no limit */
    uint64_t begun_ns;
    uint64_t next_line_ms; /* after begun_ns */
    bool shows_progress, has_line, writes_file;
    off_t file_bytes;                 /* the size of that file at the beginning */
    sluice_v1_QueryProgress progress; /* the last one received */
};

/* A command that sends many long requests may describe its overall progress here. Or NULL. */
extern const char *await_activity;

void await_init(struct await *w, const struct admin_request *r, int silence_ms_max);
/* Draws the progress line if it is due. await_next() does that itself. */
void await_draw(struct await *w, const char *activity);
/* Erases the progress line. */
void await_fini(struct await *w);

/* As admin_client_next(), but it never returns a QueryProgress. -ETIMEDOUT: the node does not
 * answer. -ETIME: the node answers, but limit_ms has passed. */
int await_next(struct await *w, struct admin_client *c, struct admin_response *ret);

#endif
