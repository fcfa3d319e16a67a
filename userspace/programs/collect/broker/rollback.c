/*
 * rollback.c - see rollback.h.
 *
 * The notice is given for a message that is newer than all those read up to the same or a higher
 * number, or that is dated over 2 s after the end of an open gap that contains or follows its
 * number. Kafka gets a further minute, because its producers set the times.
 *
 * A collector that starts after the rollback knows at most 64 gaps of its source, and none if the
 * cluster does not answer within 3 s. It closes a gap whose numbers now hold only undelivered
 * messages, such as transaction markers.
 */
#include "collect/broker/rollback.h"

#include <assert.h>
#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"

#define ANSWER_NS (3 * NS_PER_S)
#define STEP_NS   (10 * NS_PER_MS)
#define CLOCKS_NS (2 * NS_PER_S) /* a gap may end by a clock that is behind the broker's */

/* The numbers before `end` were in use by this time. */
struct use {
    uint64_t end, time_ns;
};

struct rollback_stream {
    char name[FEED_NAME_BYTES];
    struct use read;   /* by this reader */
    struct use broken; /* the last one that a message has contradicted */
    uint64_t gaps_end; /* no known gap has this number or a higher one */
};

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

/* Finds or adds a stream. Returns NULL without memory. */
static struct rollback_stream *stream_of(struct rollback *k, const char *name)
{
    if (k->recent != NULL && strcmp(k->recent->name, name) == 0)
        return k->recent;
    struct rollback_stream **known = tfind(name, &k->streams, by_name);

    k->recent = known != NULL ? *known : calloc(1, sizeof *k->recent);
    if (known != NULL || k->recent == NULL)
        return k->recent;
    strcpy(k->recent->name, name);
    if (tsearch(k->recent, &k->streams, by_name) == NULL) {
        free(k->recent);
        k->recent = NULL;
    }
    return k->recent;
}

bool rollback_tend(struct rollback *k)
{
    const bool has_answer = feed_gaps_take(k->feed, &k->gaps);

    for (uint32_t i = 0; has_answer && i < k->gaps.n; i++) {
        struct rollback_stream *s = stream_of(k, k->gaps.gap[i].stream);

        if (s != NULL)
            s->gaps_end = MAX(s->gaps_end, k->gaps.gap[i].last + 1);
    }
    return has_answer;
}

void rollback_begin(struct rollback *k, struct feed *f, uint64_t disorder_ns)
{
    const uint64_t end_ns = clock_monotonic_ns() + ANSWER_NS;
    bool is_over = false;

    k->feed = f;
    k->disorder_ns = disorder_ns;
    while (!is_over && clock_monotonic_ns() < end_ns)
        is_over = rollback_tend(k) || feed_wait(f, NULL, 0, clock_monotonic_ns() + STEP_NS) < 0;
    if (!is_over)
        report_warn("gaps_unknown",
                    "%s: the cluster has not named its gaps, so a broker that was restored from a "
                    "copy could close them with other messages",
                    feed_name(f));
}

void rollback_fini(struct rollback *k) { tdestroy(k->streams, free); }

static bool contradicts(const struct rollback *k, const struct feed_range *r, struct use use)
{
    return r->first < use.end && r->to_ns > use.time_ns + k->disorder_ns;
}

/* Returns the use that the gap around a message shows, or else the next gap, whose numbers the
 * reader may pass without a message. If there is no such gap, the use has no numbers. */
static struct use use_of_gap(const struct rollback *k, const struct feed_range *r)
{
    struct use next = { 0 };

    for (const struct feed_range *g = k->gaps.gap; g < k->gaps.gap + k->gaps.n; g++) {
        const bool is_nearer = r->first <= g->last && (next.end == 0 || g->last < next.end);

        if (is_nearer && strcmp(g->stream, r->stream) == 0)
            next = (struct use){ g->last + 1, g->to_ns + CLOCKS_NS };
    }
    return next;
}

void rollback_check(struct rollback *k, const struct feed_range *r)
{
    struct rollback_stream *s = stream_of(k, r->stream);

    if (s == NULL || contradicts(k, r, s->broken))
        return;
    struct use use = s->read;

    if (r->first < s->gaps_end && !contradicts(k, r, use))
        use = use_of_gap(k, r);
    if (contradicts(k, r, use)) {
        assert(k->feed != NULL);
        s->broken = use;
        k->is_found = true;
        feed_notice(k->feed,
                    "%s seems rolled back: the numbers %" PRIu64 " to %" PRIu64 " are used again, "
                    "so they close no gap, and a new loss among them may open none",
                    r->stream, r->first, use.end - 1);
    } else if (r->first >= s->read.end) {
        s->read = (struct use){ r->first + 1, MAX(s->read.time_ns, r->to_ns) };
    }
}

uint64_t rollback_end(struct rollback *k, const struct feed_range *r)
{
    const struct rollback_stream *s = k->is_found ? stream_of(k, r->stream) : NULL;

    return s != NULL && contradicts(k, r, s->broken) ? s->broken.end : r->first;
}
