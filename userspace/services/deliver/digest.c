/*
 * digest.c - turns a storm of failures into few mails, if the rule's on_failure is a mail.
 *
 * A lane mails the first failure itself, so that mail is sent at least once. The failures of the
 * next `wait` are collected here, and a thread of their own sends them as one mail. They do not
 * hold the rule's place back: otherwise a new leader would repeat all deliveries of that time. So a
 * runner that stops loses the mail that it has not sent, but no dead letter.
 *
 * Thread:  the lanes add events, and the digest's lane sends them.
 * Memory:  the events of two mails, each with at most DIGEST_BYTES_MAX and one event.
 */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "deliver/lane.h"

#define DIGEST_BYTES_MAX (RUNNER_QUEUE_BYTES / 2)

static const struct target_spec *spec_of(const struct runner *r)
{
    return &r->definition.target[ROLE_ON_FAILURE].spec;
}

/* Lists the event, or only counts it. With the lock. */
static void add(struct runner *r, const struct item *it)
{
    struct lane *l = &r->digest.lane;
    const bool has_room = l->waiting < spec_of(r)->batch && r->digest.bytes < DIGEST_BYTES_MAX;
    struct item *copy = has_room ? malloc(sizeof *it + it->bytes) : NULL;

    if (copy == NULL) {
        l->more++;
        return;
    }
    memcpy(copy, it, sizeof *it + it->bytes);
    copy->execution = NULL;
    lane_append(l, copy);
    r->digest.bytes += it->bytes;
}

bool digest_take(struct runner *r, struct item *const *item, size_t n, const struct cause *cause)
{
    struct lane *l = &r->digest.lane;
    uint64_t now_ns;
    bool takes;

    pthread_mutex_lock(&r->lock);
    now_ns = clock_monotonic_ns();
    takes = l->first != NULL || now_ns < r->digest.due_ns;
    if (!takes) {
        r->digest.due_ns = now_ns + spec_of(r)->wait_ms * NS_PER_MS;
    } else {
        if (l->first == NULL)
            r->digest.cause = *cause;
        for (size_t i = 0; i < n; i++)
            add(r, item[i]);
        lane_start(l, digest_main);
    }
    pthread_mutex_unlock(&r->lock);
    return takes;
}

/* With the lock, which is free meanwhile. */
static int send_collected(struct lane *l, struct item **item)
{
    struct runner *r = l->runner;
    const struct cause cause = r->digest.cause;
    const uint64_t more = l->more;
    size_t n = 0;
    int e;

    for (; l->first != NULL; l->first = l->first->next)
        item[n++] = l->first;
    l->waiting = 0;
    l->more = r->digest.bytes = 0;
    r->digest.due_ns = clock_monotonic_ns() + spec_of(r)->wait_ms * NS_PER_MS;
    pthread_mutex_unlock(&r->lock);
    e = lane_mail(l, item, n, more, &cause);
    while (n > 0)
        free(item[--n]);
    pthread_mutex_lock(&r->lock);
    lane_settle(l);
    return e;
}

void digest_main(void *lane)
{
    struct lane *l = lane;
    struct runner *r = l->runner;
    struct item **item = calloc(spec_of(r)->batch, sizeof(struct item *));
    bool goes_on = lane_begin(l) == 0 && item != NULL;

    pthread_mutex_lock(&r->lock);
    while (goes_on && l->first != NULL && lane_rest_until(l, r->digest.due_ns))
        goes_on = send_collected(l, item) == 0;
    pthread_mutex_unlock(&r->lock);
    free(item);
    lane_end(l); /* for events that come meanwhile, runner_tend() starts another thread */
}
