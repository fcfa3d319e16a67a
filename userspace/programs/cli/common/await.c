/*
 * await.c - see await.h.
 */
#include "cli/common/await.h"

#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/cli.h"

#define REDRAW_MS     1000
#define FIRST_LINE_MS 1500u

const char *await_activity;

static uint64_t ms_since(uint64_t ns) { return (clock_monotonic_ns() - ns) / NS_PER_MS; }

/* Does the request's duration depend on the size of the log, or on the bucket? */
static bool is_long(const struct admin_request *r)
{
    switch (r->which) {
    case ADMIN_GET:
    case ADMIN_QUERY:
    case ADMIN_SUBSCRIPTIONS:
    case ADMIN_SUBSCRIPTION_SET:
    case ADMIN_PRUNE:
    case ADMIN_RULE:
    case ADMIN_ARCHIVE:
    case ADMIN_TABLE:
    case ADMIN_PROOF:
    case ADMIN_SIGNED:
    case ADMIN_AUDIT:
    case ADMIN_WHY:
    case ADMIN_WITHDRAW:
        return true;
    default:
        return false;
    }
}

void await_init(struct await *w, const struct admin_request *r, int silence_ms_max)
{
    const bool is_query = r->which == ADMIN_QUERY;
    /* A replay has its own line, and --quiet. */
    const bool is_replay = is_query && (r->query.log_order || r->query.timeout_ms == UINT32_MAX);
    struct stat out;

    *w = (struct await){
        .is_long = is_long(r),
        .silence_ms_max = silence_ms_max,
        .probe_after_ms = silence_ms_max / 4,
        .begun_ns = clock_monotonic_ns(),
        .next_line_ms = FIRST_LINE_MS,
        .shows_progress = !is_replay && isatty(STDERR_FILENO),
        .writes_file = fstat(STDOUT_FILENO, &out) == 0 && S_ISREG(out.st_mode),
    };
    w->file_bytes = w->writes_file ? out.st_size : 0;
    /* The node gets some time to end the query itself, which delivers the events found so far. */
    if (is_query)
        w->limit_ms =
            (r->query.timeout_ms ?: ADMIN_QUERY_TIMEOUT_MS) + (uint64_t)silence_ms_max / 2;
}

void await_fini(struct await *w)
{
    if (w->has_line)
        fputs("\r\033[K", stderr);
    w->has_line = w->shows_progress = false;
}

void await_draw(struct await *w, const char *activity)
{
    char written[CLI_BYTES_BYTES];
    struct stat out;
    const uint64_t ms = ms_since(w->begun_ns);

    if (!w->shows_progress || ms < w->next_line_ms)
        return;
    w->next_line_ms = ms + REDRAW_MS / 2;
    fprintf(stderr, "\r%s: %" PRIu64 " s", activity, ms / 1000);
    if (w->progress.indexes > 0)
        fprintf(stderr, ", indexes read: %" PRIu64, w->progress.indexes);
    if (w->progress.events > 0)
        fprintf(stderr, ", events read: %" PRIu64, w->progress.events);
    if (w->writes_file && fstat(STDOUT_FILENO, &out) == 0 && out.st_size > w->file_bytes)
        fprintf(stderr, ", written: %s",
                cli_bytes(written, (uint64_t)(out.st_size - w->file_bytes)));
    fputs("\033[K\r", stderr);
    w->has_line = true;
}

/* Sets *alive_ns to the current time if the query has advanced. */
static int take_progress(struct await *w, const struct admin_response *r, uint64_t *alive_ns)
{
    pb_istream_t in = pb_istream_from_buffer(r->body, r->body_bytes);
    const sluice_v1_QueryProgress before = w->progress;

    if (!pb_decode(&in, sluice_v1_QueryProgress_fields, &w->progress))
        return -EBADMSG;
    if (w->progress.events != before.events || w->progress.indexes != before.indexes)
        *alive_ns = clock_monotonic_ns();
    return 0;
}

/* Returns why the wait that began at begun_ns has to end, or 0. Probes the node if that is due. */
static int check_node(const struct await *w, const struct admin_client *c, uint64_t begun_ns,
                      uint64_t *alive_ns)
{
    const uint64_t waited_ms = ms_since(begun_ns), limit_ms = w->limit_ms ?: UINT64_MAX;
    const uint64_t quarter_ms = (uint64_t)w->silence_ms_max / 4;
    int e;

    if (waited_ms >= limit_ms)
        return -ETIME;
    if (ms_since(*alive_ns) < (uint64_t)w->probe_after_ms)
        return 0;
    e = admin_client_probe(c, (int)MIN(3 * quarter_ms, MAX(limit_ms - waited_ms, quarter_ms)));
    *alive_ns = clock_monotonic_ns();
    /* A node that refuses the probe does not hang. If the node has ended, c will report that. */
    return e == -ETIMEDOUT || e == -EINTR ? e : 0;
}

static int next_of_long(struct await *w, struct admin_client *c, struct admin_response *ret)
{
    uint64_t begun_ns = 0, alive_ns = 0;
    int verdict = 0;

    /* The verdict counts only after all input is read: a response may have arrived during a probe,
     * or while this process was suspended. */
    for (int wait_ms = 0;; wait_ms = verdict < 0 ? 0 : MIN(REDRAW_MS, w->probe_after_ms)) {
        int e = admin_client_next(c, wait_ms, ret);

        if (e == 0 ? ret->which != ADMIN_BODY_QUERY_PROGRESS : e != -ETIMEDOUT)
            return e;
        if (begun_ns == 0)
            begun_ns = alive_ns = clock_monotonic_ns();
        e = e == 0 ? take_progress(w, ret, &alive_ns) : verdict;
        if (e < 0)
            return e;
        await_draw(w, await_activity ?: "waiting for the node");
        if (verdict == 0)
            verdict = check_node(w, c, begun_ns, &alive_ns);
    }
}

int await_next(struct await *w, struct admin_client *c, struct admin_response *ret)
{
    const int e =
        w->is_long ? next_of_long(w, c, ret) : admin_client_next(c, w->silence_ms_max, ret);

    /* Unless output goes to a file, it may reach the terminal, and the line would erase it. */
    if (e < 0 || ret->done || !w->writes_file)
        await_fini(w);
    return e;
}
