/*
 * core.c - functions for every part of a worker: notes for the operator, and waking the cluster.
 *
 * Thread:  the worker's; worker_note() also that of worker_open().
 */
#include <stdio.h>
#include <string.h>

#include "base/format_rest.h"
#include "ingest/core/core.h"

void worker_note(struct worker *w, const char *format, ...)
{
    size_t used = strlen(w->fallback);
    char text[sizeof w->fallback - sizeof "; "];

    FORMAT_REST(text, sizeof text, format);
    /* Several sockets may have the same note. */
    if (strstr(w->fallback, text) == NULL)
        snprintf(w->fallback + used, sizeof w->fallback - used, "%s%s", used > 0 ? "; " : "", text);
}

/* At the end of a turn, the submission that follows may take the write along. */
void worker_wake_cluster(struct worker *w)
{
    struct wake *wake = cluster_common(w->link)->wake;

    if (w->ends_turn)
        netio_wake(w->io, wake);
    else
        wake_up(wake);
}
