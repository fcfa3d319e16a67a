/*
 * core.c - functions for every part of a worker: its ring, and the notes for the operator.
 *
 * Thread:  the worker's; worker_note() also that of worker_open().
 * Errors:  io_uring_enter() may have temporary errors. Any other error of it ends the program,
 *          because the node cannot take events any more.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/format_rest.h"
#include "base/report.h"
#include "ingest/core/core.h"

void worker_note(struct worker *w, const char *format, ...)
{
    size_t used = strlen(w->fallback);
    char text[sizeof w->fallback];

    FORMAT_REST(text, sizeof text, format);
    /* Several sockets may have the same note. */
    if (strstr(w->fallback, text) == NULL)
        snprintf(w->fallback + used, sizeof w->fallback - used, "%s%s", used > 0 ? "; " : "", text);
}

/* After a temporary error (EAGAIN, EBUSY, EINTR and the like), the next call tries again. */
void worker_entered(int rc)
{
    if (rc >= 0 || rc == -ETIME || rc == -EINTR || rc == -EAGAIN || rc == -EBUSY || rc == -ENOMEM)
        return;
    report_error("worker_ring", "io_uring_enter: %s", strerror(-rc));
    abort();
}

/* A full submission queue is submitted at once. */
struct io_uring_sqe *worker_sqe(struct worker *w)
{
    struct io_uring_sqe *sqe;

    while (!(sqe = io_uring_get_sqe(&w->ring)))
        worker_entered(io_uring_submit(&w->ring));
    return sqe;
}

/* At the end of a turn, the ring's system call takes the write along. That is not worth a wait
 * behind more than one operation, which is mostly the next receive. */
void worker_wake_cluster(struct worker *w)
{
    static const uint64_t one = 1;
    struct wake *wake = cluster_common(w->link)->wake;
    struct io_uring_sqe *sqe;

    if (!w->ends_turn || io_uring_sq_ready(&w->ring) > 1) {
        wake_up(wake);
    } else if (wake_claim(wake)) {
        sqe = worker_sqe(w);
        io_uring_prep_write(sqe, wake->fd, &one, sizeof one, 0);
        sqe->flags |= IOSQE_CQE_SKIP_SUCCESS;
        io_uring_sqe_set_data64(sqe, op_data(OP_CLUSTER, 0));
    }
}

int worker_register_buffers(struct worker *w, struct io_uring_buf_ring *ring, uint32_t entries,
                            uint16_t group, char error[256])
{
    struct io_uring_buf_reg reg = { .ring_addr = (uintptr_t)ring,
                                    .ring_entries = entries,
                                    .bgid = group };
    int rc = io_uring_register_buf_ring(&w->ring, &reg, 0);

    if (rc < 0)
        snprintf(error, 256, "io_uring buffer ring: %s (Linux 6.1 or newer is needed)",
                 strerror(-rc));
    else
        io_uring_buf_ring_init(ring);
    return rc;
}
