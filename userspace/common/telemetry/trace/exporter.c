/*
 * exporter.c - see exporter.h.
 */
#include "telemetry/trace/exporter.h"

#include <errno.h>
#include <fcntl.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/report.h"
#include "base/thread/thread.h"
#include "net/transfer.h"
#include "telemetry/trace/spans.h"

#define TURN_NS            (200 * NS_PER_MS)
#define AGAIN_NS           (1 * NS_PER_S) /* after a failure */
#define LAST_NS            (1 * NS_PER_S) /* for what is left at the end */
#define REPORT_NS          (600 * NS_PER_S)
#define PAUSE_MS_MIN       500u /* between attempts, and up to twice that */
#define PAUSE_MS_MAX       8000u
#define CONNECT_MS_MAX     5000L
#define ANSWER_BYTES_MAX   65536u
#define HEADERS_BYTES_MAX  4096u
#define RESOURCE_BYTES_MAX 2048u

struct exporter {
    const struct config_trace *config;
    unsigned workers;
    struct trace_pool *pool;
    _Atomic uint64_t sent, dropped, rejected_spans;
    struct thread thread;
    _Atomic uint64_t stop_ns; /* monotonic, since when it is to end; 0: it is not */

    /* The thread's. */
    unsigned first; /* the pool whose turn it is */
    struct transfer transfer;
    otlp_ExportTraceServiceRequest request;
    otlp_Span span[EXPORTER_TRACES_MAX * SPANS_MAX]; /* of the request */
    size_t spans;
    uint8_t body[EXPORTER_TRACES_MAX * SPANS_MAX * (otlp_Span_size + 4u) + RESOURCE_BYTES_MAX];
    uint8_t answer[ANSWER_BYTES_MAX];
};

static_assert(otlp_Resource_size + otlp_InstrumentationScope_size + 32 < RESOURCE_BYTES_MAX,
              "what stands before the spans");

static bool is_over(const struct exporter *e)
{
    const uint64_t stop_ns = atomic_load(&e->stop_ns);

    return stop_ns != 0 && clock_monotonic_ns() > stop_ns + LAST_NS;
}

/* --- the request ------------------------------------------------------------------------------ */

/* For nanopb, whose arrays end at 64 KiB. */
static bool put_spans(pb_ostream_t *out, const pb_field_t *field, void *const *arg)
{
    const struct exporter *e = *arg;

    for (size_t i = 0; i < e->spans; i++) {
        if (!pb_encode_tag_for_field(out, field) ||
            !pb_encode_submessage(out, otlp_Span_fields, &e->span[i]))
            return false;
    }
    return true;
}

static void describe(struct exporter *e, const struct config *c, const char *version)
{
    otlp_ResourceSpans *r = &e->request.resource_spans[0];
    otlp_KeyValue *a = r->resource.attributes;

    e->request.resource_spans_count = r->scope_spans_count = 1;
    r->scope_spans[0].spans = (pb_callback_t){ .funcs.encode = put_spans, .arg = e };
    r->has_resource = r->scope_spans[0].has_scope = true;
    snprintf(r->scope_spans[0].scope.name, sizeof r->scope_spans[0].scope.name, "sluice");
    snprintf(r->scope_spans[0].scope.version, sizeof r->scope_spans[0].scope.version, "%s",
             version);
    spans_put_text(a++, "service.name", "sluice");
    spans_put_text(a++, "service.version", version);
    spans_put_text(a++, "service.instance.id", c->node.name);
    spans_put_number(a++, "sluice.node", c->node.id);
    spans_put_number(a++, "sluice.region", c->node.region);
    spans_put_text(a++, "sluice.region_name", c->node.region_name);
    if (c->environment[0] != '\0')
        spans_put_text(a++, "deployment.environment.name", c->environment);
    r->resource.attributes_count = (pb_size_t)(a - r->resource.attributes);
}

/* Makes spans of the next traces, and gives these back to their workers. Returns how many there
 * were. */
static unsigned collect(struct exporter *e)
{
    uint8_t random[SPANS_RANDOM_BYTES];
    unsigned traces = 0;

    e->spans = 0;
    for (unsigned i = 0; i < e->workers; i++) {
        struct trace_pool *p = &e->pool[(e->first + i) % e->workers];
        struct trace *t;

        while (traces < EXPORTER_TRACES_MAX && (t = ring_pop(&p->given)) != NULL) {
            if (getrandom(random, sizeof random, 0) != (ssize_t)sizeof random)
                assert(!"so few random bytes always come at once");
            e->spans += spans_make(t, random, &e->span[e->spans]);
            traces++;
            if (!ring_push(&p->idle, t))
                assert(!"it holds all");
        }
    }
    e->first = (e->first + 1) % e->workers;
    return traces;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Adds the lines of trace.headers_file. It is read for each request, so that a new token counts at
 * once. */
static bool add_file(struct exporter *e)
{
    struct transfer *x = &e->transfer;
    char text[HEADERS_BYTES_MAX + 1], *rest = text, *line;
    ssize_t n = file_load(AT_FDCWD, e->config->headers_file, text, sizeof text);
    const bool ok = n >= 0 && n <= (ssize_t)HEADERS_BYTES_MAX;

    if (n < 0)
        snprintf(x->why, sizeof x->why, "trace.headers_file: %s", strerror((int)-n));
    else if (!ok)
        snprintf(x->why, sizeof x->why, "trace.headers_file is longer than 4 KiB");
    text[ok ? n : 0] = '\0';
    while ((line = strsep(&rest, "\r\n")) != NULL) {
        if (line[0] != '\0')
            transfer_add_line(x, line);
    }
    explicit_bzero(text, sizeof text);
    return ok;
}

/* Counts the spans that the collector has rejected although it took the request. */
static void read_answer(struct exporter *e, size_t bytes)
{
    static struct report_limit limit;
    pb_istream_t in = pb_istream_from_buffer(e->answer, bytes);
    otlp_ExportTraceServiceResponse answer;

    if (!pb_decode(&in, otlp_ExportTraceServiceResponse_fields, &answer) ||
        answer.partial_success.rejected_spans <= 0)
        return;
    const size_t rejected = MIN((uint64_t)answer.partial_success.rejected_spans, e->spans);

    atomic_fetch_add(&e->rejected_spans, rejected);
    report_every(&limit, REPORT_NS, REPORT_WARN, "spans_rejected",
                 "%.200s rejects %zu of %zu spans", e->config->endpoint, rejected, e->spans);
}

/* Returns 0 if the collector has taken the request, -EAGAIN after a failure that OTLP/HTTP calls
 * retryable, or another negative errno. */
static int post(struct exporter *e, size_t bytes, int64_t *ret_retry_after_s)
{
    const struct config_trace *t = e->config;
    const bool plain = strncmp(t->endpoint, "http://", 7) == 0;
    /* The environment's proxy is for other machines, and plain HTTP does not go to those. */
    const struct transfer_options options = { .url = t->endpoint,
                                              .scheme = plain ? "http" : "https",
                                              .proxy = !plain,
                                              .connect_ms = CONNECT_MS_MAX,
                                              .ca = t->ca };
    struct transfer_request r = { .wait = { clock_monotonic_ns() + EXPORTER_MS_MAX * NS_PER_MS,
                                            .stop = &e->thread.stop, .grace_ns = LAST_NS },
                                  .method = "POST",
                                  .body = e->body,
                                  .body_bytes = bytes,
                                  .answer = e->answer,
                                  .answer_room = sizeof e->answer,
                                  .answer_bytes_max = sizeof e->answer };
    struct transfer *x = &e->transfer;
    int rc = transfer_open(x, &options);

    if (rc < 0)
        return rc;
    transfer_clear_lines(x);
    transfer_add_line(x, "Content-Type: application/x-protobuf");
    if (t->headers_file[0] != '\0' && !add_file(e))
        return -EINVAL;
    rc = transfer_http(x, &r);
    if (rc < 0)
        return r.status == 0 ? -EAGAIN : rc;
    if (r.status / 100 == 2) {
        read_answer(e, r.answer_bytes);
        return 0;
    }
    snprintf(x->why, sizeof x->why, "the answer is HTTP status %ld", r.status);
    *ret_retry_after_s = transfer_retry_after_s(x);
    return r.status == 429 || (r.status >= 502 && r.status <= 504) ? -EAGAIN : -EIO;
}

/* Sends the collected spans. The pauses between attempts double, and are random so that the nodes
 * of a cluster do not return together. Returns whether the collector has taken the request. */
static bool deliver(struct exporter *e)
{
    static struct report_limit limit;
    const uint64_t end_ns = clock_monotonic_ns() + EXPORTER_RETRY_S_MAX * NS_PER_S;
    pb_ostream_t out = pb_ostream_from_buffer(e->body, sizeof e->body);

    if (!pb_encode(&out, otlp_ExportTraceServiceRequest_fields, &e->request))
        assert(!"the buffer has room for the longest request");
    for (uint32_t pause_ms = PAUSE_MS_MIN;; pause_ms = MIN(2 * pause_ms, PAUSE_MS_MAX)) {
        int64_t retry_after_s = 0;
        const int rc = post(e, out.bytes_written, &retry_after_s);

        if (rc != -EAGAIN)
            return rc == 0;
        report_every(&limit, REPORT_NS, REPORT_WARN, "traces_delayed", "%.200s: %s",
                     e->config->endpoint, e->transfer.why);
        const uint64_t ms = MAX(MIN(retry_after_s, EXPORTER_RETRY_S_MAX) * 1000,
                                pause_ms + randombytes_uniform(pause_ms));
        const uint64_t next_ns = clock_monotonic_ns() + ms * NS_PER_MS;

        if (!thread_sleep_until(&e->thread, next_ns) || next_ns > end_ns)
            return false;
    }
}

/* Sends all that there is. Returns false after a failure. */
static bool send_all(struct exporter *e)
{
    static struct report_limit limit;
    unsigned traces;

    while (!is_over(e) && (traces = collect(e)) > 0) {
        if (deliver(e)) {
            atomic_fetch_add(&e->sent, traces);
            continue;
        }
        atomic_fetch_add(&e->dropped, traces);
        report_every(&limit, REPORT_NS, REPORT_WARN, "traces_dropped", "%.200s: %s",
                     e->config->endpoint, e->transfer.why);
        return false;
    }
    return true;
}

/* --- the thread ------------------------------------------------------------------------------- */

static void exporter_main(void *arg)
{
    struct exporter *e = arg;
    bool last = false;

    while (!last) {
        uint64_t pause_ns;

        last = thread_stops(&e->thread); /* before it looks for traces */
        pause_ns = send_all(e) ? TURN_NS : AGAIN_NS;
        (void)thread_sleep_until(&e->thread, clock_monotonic_ns() + pause_ns);
    }
}

int exporter_open(struct exporter **ret, const struct config *config, unsigned workers,
                  const char *version)
{
    struct exporter *e;
    int rc = 0;

    assert(workers > 0);
    *ret = NULL;
    if (config->trace.endpoint[0] == '\0')
        return 0;
    e = calloc(1, sizeof *e);
    if (e == NULL)
        return -ENOMEM;
    e->config = &config->trace;
    describe(e, config, version);
    e->pool = aligned_alloc(RING_CACHE_LINE, workers * sizeof *e->pool);
    if (e->pool == NULL)
        rc = -ENOMEM;
    else
        memset(e->pool, 0, workers * sizeof *e->pool);
    for (; rc == 0 && e->workers < workers; e->workers++)
        rc = trace_pool_init(&e->pool[e->workers]);
    if (rc < 0)
        exporter_stop(e);
    else
        *ret = e;
    return rc;
}

int exporter_start(struct exporter *e)
{
    return e != NULL ? thread_start(&e->thread, "sluice-traces", exporter_main, e) : 0;
}

void exporter_stop(struct exporter *e)
{
    if (e == NULL)
        return;
    atomic_store(&e->stop_ns, clock_monotonic_ns());
    thread_stop(&e->thread, NULL);
    for (unsigned i = 0; i < e->workers; i++)
        trace_pool_fini(&e->pool[i]);
    free(e->pool);
    transfer_close(&e->transfer);
    free(e);
}

struct trace_pool *exporter_pool(struct exporter *e, unsigned worker)
{
    assert(e == NULL || worker < e->workers);
    return e != NULL ? &e->pool[worker] : NULL;
}

struct exporter_counts exporter_count(const struct exporter *e)
{
    struct exporter_counts ret = { 0 };

    if (e == NULL)
        return ret;
    ret.sent = atomic_load(&e->sent);
    ret.dropped = atomic_load(&e->dropped);
    ret.rejected_spans = atomic_load(&e->rejected_spans);
    for (unsigned i = 0; i < e->workers; i++)
        ret.dropped += atomic_load(&e->pool[i].dropped);
    return ret;
}
