/*
 * append.c - see append.h.
 */
#include "deliver/append.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "cluster/log/block_lean.h"
#include "deliver/target/attempt.h"
#include "proto/wire.pb.h"
#include "telemetry/ledger.h"

#define LOOK_MS 50 /* at the caller's deadline and wish to stop */

static bool is_over(const struct delivery *d)
{
    return attempt_step_ms(d->deadline_ns, d->stop) == 0;
}

void appender_init(struct appender *a, const struct bus_config *config)
{
    *a = (struct appender){ .config = config };
    pthread_mutex_init(&a->lock, NULL);
}

void appender_fini(struct appender *a)
{
    if (a->block != NULL)
        block_fini(a->block);
    free(a->block);
    pthread_mutex_destroy(&a->lock);
}

static int make_block(struct appender *a)
{
    struct block *b = aligned_alloc(alignof(struct block), sizeof *b);

    if (b == NULL || block_init(b, a->config->link_number) < 0) {
        free(b);
        return -ENOMEM;
    }
    b->of_rules = true;
    a->block = b;
    return 0;
}

/* A caller that gives up leaves the block with the cluster, and the next one waits for it. */
static int wait_for_block(struct appender *a, const struct delivery *d)
{
    struct cluster_link *link = a->config->link;
    struct pollfd fd = { .fd = link->wake.fd, .events = POLLIN };

    while (a->is_away) {
        if (is_over(d))
            return -ETIMEDOUT;
        wake_prepare(&link->wake);
        if (ring_empty(&link->answer))
            (void)poll(&fd, 1, LOOK_MS);
        wake_done(&link->wake);
        wake_drain(&link->wake);
        a->is_away = ring_pop(&link->answer) == NULL;
    }
    return 0;
}

/* Puts as many events into the block as fit. Returns 0 or -EBADMSG. */
static int fill(struct appender *a, const struct delivery_event *event, size_t n)
{
    const uint8_t *key = cluster_hash_key(a->config->cluster);
    struct block *b = a->block;

    block_reset(b);
    b->opened_ns = clock_monotonic_ns();
    b->receive_time_ns = clock_unix_ns();
    for (uint32_t i = 0; i < n && i < BLOCK_EVENTS_MAX; i++) {
        const uint32_t bytes = event[i].bytes;

        if (b->bytes + i * sizeof b->desc[0] + block_event_cost(bytes) + 8 > BLOCK_PAYLOAD_MAX)
            break;
        b->desc[i] = (struct block_desc){ .offset = b->bytes, .bytes = (uint16_t)bytes };
        if (bytes > UINT16_MAX || !block_describe(key, event[i].data, bytes, &b->desc[i]))
            return -EBADMSG;
        memcpy(block_payload(b) + b->bytes, event[i].data, bytes);
        b->bytes += bytes;
        b->content[i] = hash_content(key, event[i].data, bytes);
        b->position[i] = (uint16_t)i;
        b->request_of[i] = REQUEST_NONE;
        b->type[i] = b->desc[i].type;
        b->verdict[i] = VERDICT_COMMITTED;
        b->events++;
    }
    if (b->events == 0)
        return -EBADMSG;
    block_seal(b, 0, (uint8_t)a->config->config->node.region);
    return 0;
}

/* An id is secret and the rule's own. So a conflict with an event from after the rule was last
 * moved is the same step, which an earlier attempt has written with other details. */
static void mark(const struct block *b, struct delivery_event *event, uint64_t placed)
{
    for (uint32_t i = 0; i < b->events; i++)
        event[i].delivered = b->verdict[i] == VERDICT_CONFLICT ? block_first_index(b, i) >= placed
                                                               : b->verdict[i] != VERDICT_WITHDRAWN;
}

static int commit(struct appender *a, struct delivery *d, char error[TARGET_ERROR_BYTES])
{
    int e = a->block != NULL ? wait_for_block(a, d) : make_block(a);

    for (size_t at = 0; e == 0 && at < d->n; at += a->block->events) {
        bool pushed;

        e = fill(a, d->event + at, d->n - at);
        if (e < 0)
            break;
        pushed = cluster_link_submit(a->config->link, a->block);
        assert(pushed);
        a->is_away = true;
        cluster_wake(a->config->cluster);
        e = wait_for_block(a, d);
        if (e < 0)
            break;
        if (memchr(a->block->verdict, VERDICT_REFUSED, a->block->events) != NULL)
            return text_fail(
                error, TARGET_ERROR_BYTES, -EAGAIN, "the log takes no events now: %s",
                reason_name(a->block->refuse_reason ?: sluice_v1_Reason_ARCHIVE_UNREADABLE));
        mark(a->block, d->event + at, d->placed);
        attempt_renew(d);
    }
    if (e < 0)
        snprintf(error, TARGET_ERROR_BYTES, "the events were not committed: %s", strerror(-e));
    return e;
}

int appender_commit(struct appender *a, struct delivery *d, char error[TARGET_ERROR_BYTES])
{
    int e;

    do {
        const struct timespec until = clock_timespec(clock_unix_ns() + LOOK_MS * NS_PER_MS);

        if (is_over(d))
            return text_fail(error, TARGET_ERROR_BYTES, -ETIMEDOUT,
                             "the log did not take the events in time");
        e = pthread_mutex_timedlock(&a->lock, &until);
    } while (e != 0);
    e = commit(a, d, error);
    pthread_mutex_unlock(&a->lock);
    return e;
}
