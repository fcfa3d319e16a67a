/*
 * collect_metrics.c - see collect_metrics.h.
 */
#include "cli/collect/collect_metrics.h"

#include <netdb.h>

#include "base/utf8.h"
#include "cli/common/cli.h"
#include "cli/send/send.h"
#include "net/http/http_request.h"
#include "net/http/http_response.h"
#include "serve/health/metrics_writer.h"

int collect_metrics_listen(const char *address)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    struct send_to to = { .host = "127.0.0.1" };
    const char *port = send_to_split(&to, address) == 0 ? to.port : address;
    struct addrinfo *a;
    uint64_t number;
    int fd, rc;

    if (!cli_number(port, UINT16_MAX, &number))
        return -EINVAL;
    if (getaddrinfo(to.host, port, &hints, &a) != 0)
        return -EADDRNOTAVAIL;
    rc = fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){ 1 }, sizeof(int)) < 0 ||
        bind(fd, a->ai_addr, a->ai_addrlen) < 0 || listen(fd, 16) < 0)
        rc = -errno;
    if (rc < 0 && fd >= 0)
        close(fd);
    freeaddrinfo(a);
    return rc;
}

/* Returns false behind the last metric. */
static bool metric_print(struct writer *w, size_t which, struct feed *f, bool is_first)
{
    const struct feed_state s = feed_state_now(f);
    const struct {
        enum kind kind;
        const char *name;
        uint64_t value;
        const char *help;
    } all[] = {
        { GAUGE, "collect_connected", s.is_connected, "1 while the feed is connected." },
        { GAUGE, "collect_failed", f->has_failed, "1 if the feed has given up." },
        { GAUGE, "collect_cluster_away", f->misses_cluster, "1 while no node takes its events." },
        { COUNTER, "collect_reconnects", s.reconnects, "Connections after the first one." },
        { COUNTER, "collect_read", f->added, "Events that were read." },
        { COUNTER, "collect_stored", f->stored, "Events that the cluster has accepted." },
        { COUNTER, "collect_duplicates", f->duplicates, "Events that the log had already." },
        { COUNTER, "collect_conflicts", f->conflicts, "Events whose ids have other contents." },
        { COUNTER, "collect_lost", s.lost, "Unreadable messages; dropped and refused events." },
        { COUNTER, "collect_repeats", f->repeats, "Repeated events that are too old to store." },
        { COUNTER, "collect_notices", f->notices, "Announcements of the other side." },
        { GAUGE, "collect_failing_streams", s.failing_streams, "Streams that do not work now." },
        { GAUGE, "collect_spool_bytes", s.spool_bytes, "Bytes that wait for the cluster." },
        { GAUGE, "collect_spool_limit_bytes", f->spool.bytes_max, "The size of a full spool." },
        { GAUGE, "collect_lag_seconds", s.lag_ms, "The last event's age at its receipt." },
        { GAUGE, "collect_silent_seconds", s.silent_ms, "The time since the last event." },
    };

    if (which == sizeof all / sizeof *all)
        return false;
    if (is_first)
        family(w, all[which].kind, all[which].name, all[which].help);
    if (strstr(w->name, "_seconds") != NULL)
        sample_seconds(w, "feed", s.name, all[which].value * NS_PER_MS);
    else
        sample(w, "feed", s.name, all[which].value);
    return true;
}

struct failure_printer {
    FILE *out;
    const char *feed;
};

static void failure_print(void *printer, const struct feed_trouble *t)
{
    const struct failure_printer *p = printer;
    char stream[sizeof t->stream];

    strcpy(stream, t->stream);
    utf8_make_plain(stream);
    put_label(p->out, "sluice_collect_stream_failing{feed", p->feed);
    put_label(p->out, ",stream", stream);
    fputs("} 1\n", p->out);
}

/* Returns the status of the answer. */
static unsigned request_read(int fd)
{
    const uint64_t until_ns = clock_monotonic_ns() + NS_PER_S;
    enum http_read state = REQUEST_MORE;
    char text[HTTP_HEAD_BYTES_MAX];
    struct http_request r;

    http_request_init(&r);
    for (size_t bytes = 0; state == REQUEST_MORE;) {
        const ssize_t n = recv(fd, text + bytes, sizeof text - bytes, 0);

        if (n <= 0 || clock_monotonic_ns() > until_ns)
            return 408;
        state = http_request_read(&r, text, bytes += (size_t)n);
    }
    if (state == REQUEST_REFUSED)
        return r.status;
    return r.method == METHOD_GET && http_text_is(r.path, "/metrics") ? 200 : 404;
}

void collect_metrics_answer(int listener, struct feed *feed, size_t feeds)
{
    const int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    const struct timeval patience = { .tv_sec = 1 };
    char head[HTTP_RESPONSE_HEAD_BYTES], *body = NULL;
    size_t bytes = 0;

    if (fd < 0)
        return;
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    const unsigned status = request_read(fd);
    struct writer w = { .out = status == 200 ? open_memstream(&body, &bytes) : NULL };
    struct http_head h = http_head_begin(head, sizeof head, status, false);

    if (w.out != NULL) {
        for (size_t i = 0; metric_print(&w, i / feeds, &feed[i % feeds], i % feeds == 0); i++) {
        }
        family(&w, GAUGE, "collect_stream_failing", "1 for each stream that does not work now.");
        for (struct feed *f = feed; f < feed + feeds; f++)
            feed_failures_visit(f, failure_print, &(struct failure_printer){ w.out, feed_name(f) });
        fclose(w.out);
    }
    http_head_put(&h, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    http_head_length(&h, bytes);
    if (send(fd, head, http_head_end(&h), MSG_MORE) > 0 && bytes > 0)
        (void)send(fd, body, bytes, 0);
    free(body);
    close(fd);
}
