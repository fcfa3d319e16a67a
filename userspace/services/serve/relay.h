/*
 * relay.h - the two buffers of an answer: a task fills one, while the server sends the other.
 *
 * A slice (query/answer/live.h) could end whenever its buffer is full, but the query would have to
 * find its place again each time. So a task hands a full buffer over and goes on, if the server has
 * sent the other one in time. The slice ends if its reader is slow, if other tasks need its place,
 * and after a quarter of a second. The server then takes the last buffer itself.
 *
 * Thread:  `rows` is the running task's. `ready` is the server's while the relay is busy.
 * Memory:  both buffers are kept until relay_fini().
 */
#ifndef SLUICE_SERVE_RELAY_H
#define SLUICE_SERVE_RELAY_H

#include "base/output/buffer.h"
#include "serve/task.h"

/* It begins as zeros and the first two members. */
struct relay {
    struct task *task;
    size_t full_bytes; /* a buffer is full with the row that reaches this */
    struct buffer rows, ready;
    size_t at; /* the server has taken `ready` up to here */
    _Atomic bool is_busy;
    pthread_mutex_t lock;
    pthread_cond_t released;
    /* Of the running slice. */
    bool may_pass;
    uint64_t begun_ns, waited_ns;
};

void relay_fini(struct relay *r);

/* --- the task's thread ------------------------------------------------------------------------ */

/* Without may_pass, the slice ends when its buffer is full. */
void relay_begin_slice(struct relay *r, bool may_pass);
bool relay_pass_full(struct relay *r);

/* Call it after each row. Returns 1 if the slice has to end, as struct answer_sink wants it. */
static inline int relay_pass(struct relay *r)
{
    return r->rows.bytes >= r->full_bytes && !relay_pass_full(r);
}

/* --- the server's thread ---------------------------------------------------------------------- */

static inline bool relay_is_busy(const struct relay *r) { return atomic_load(&r->is_busy); }
/* Does no task run, and is `ready` released? In this order, since a task can make it busy. */
static inline bool relay_is_idle(const struct relay *r)
{
    return !task_runs(r->task) && !relay_is_busy(r);
}
/* The bytes that relay_take() has not given yet. */
static inline size_t relay_left(const struct relay *r)
{
    return relay_is_busy(r) ? r->ready.bytes - r->at : 0;
}

/* While it is idle: makes the rest of the slice that has ended ready. */
void relay_turn_over(struct relay *r);
/* Returns the size of the next piece, which may be 0. The piece is valid until relay_release(). */
size_t relay_take(struct relay *r, size_t bytes_max, const uint8_t **ret);
/* Says that no piece is in use. If all were taken, the task gets the buffer back. */
void relay_release(struct relay *r);

#endif
