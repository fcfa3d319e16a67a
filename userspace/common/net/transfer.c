/*
 * transfer.c - the only file that calls libcurl. It drives a multi handle, because a transfer can
 * then be stopped at any time.
 */
#include "net/transfer.h"

#include <assert.h>
#include <errno.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/clock.h"

#define STEP_MS 50 /* no wait is longer, so that `stop` is seen */

/* clang-format off */
#define FUNCTIONS(F) \
    F(curl_global_init) F(curl_free) F(curl_slist_append) F(curl_slist_free_all) \
    F(curl_easy_init) F(curl_easy_cleanup) F(curl_easy_setopt) F(curl_easy_getinfo) \
    F(curl_easy_header) F(curl_easy_strerror) F(curl_url) F(curl_url_cleanup) F(curl_url_get) \
    F(curl_url_set) F(curl_multi_init) F(curl_multi_cleanup) F(curl_multi_add_handle) \
    F(curl_multi_remove_handle) F(curl_multi_perform) F(curl_multi_poll) F(curl_multi_info_read) \
    F(curl_multi_setopt) F(curl_multi_socket_action) F(curl_easy_recv) F(curl_easy_send)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */

#define SET(option, value) TRANSFER_SET(x, option, value)
#define GET(info, ret)     ((lib.curl_easy_getinfo)(x->easy, CURLINFO_##info, ret) == CURLE_OK)

static bool init(void) { return lib.curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK; }

struct library transfer_library = { "libcurl.so.4", "libcurl4", FUNCTIONS(LIBRARY_NAME), &lib,
                                    .init = init };

typeof(curl_easy_setopt) *transfer_setopt(void) { return lib.curl_easy_setopt; }

/* Keeps libcurl's own sentence, if it has written one. */
static int fail(struct transfer *x, CURLcode code)
{
    assert(code != CURLE_OK);
    if (x->why[0] == '\0')
        snprintf(x->why, sizeof x->why, "%s", lib.curl_easy_strerror(code));
    return code == CURLE_OPERATION_TIMEDOUT ? -ETIMEDOUT
           : code == CURLE_OUT_OF_MEMORY    ? -ENOMEM
                                            : -EIO;
}

/* NOSIGNAL: signals would come to any thread. QUICK_EXIT: a transfer that ends does not wait for
 * the resolver. Firewalls for web applications refuse a request without a User-Agent. A pool opens
 * many connections at once, and does not read the CAs for each of them. */
static bool options_set(struct transfer *x, const struct transfer_options *o)
{
    return SET(CURLU, x->url) && SET(PROTOCOLS_STR, o->scheme) && (o->proxy || SET(PROXY, "")) &&
           SET(NOSIGNAL, 1L) && SET(QUICK_EXIT, 1L) && SET(TCP_KEEPALIVE, 1L) &&
           SET(USERAGENT, "sluice") && SET(CONNECTTIMEOUT_MS, o->connect_ms) &&
           SET(ERRORBUFFER, x->why) && SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) &&
           SET(CA_CACHE_TIMEOUT, o->in_pool ? 10L : 0L) &&
           (!o->in_pool || (SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) && SET(PRIVATE, x))) &&
           (o->ca == NULL || o->ca[0] == '\0' || (SET(CAINFO, o->ca) && SET(CAPATH, NULL))) &&
           (o->cert == NULL || (SET(SSLCERT, o->cert) && SET(SSLKEY, o->key)));
}

static int refuse(struct transfer *x, int e, const char *why)
{
    transfer_close(x);
    snprintf(x->why, sizeof x->why, "%s", why);
    return e;
}

int transfer_open(struct transfer *x, const struct transfer_options *o)
{
    assert(o->url != NULL && o->scheme != NULL);
    if (x->easy != NULL)
        return 0;
    if (library_load(&transfer_library, x->why, sizeof x->why) < 0)
        return -ELIBACC;
    x->multi = o->in_pool ? NULL : lib.curl_multi_init();
    x->easy = lib.curl_easy_init();
    x->url = lib.curl_url();
    if ((x->multi == NULL && !o->in_pool) || x->easy == NULL || x->url == NULL)
        return refuse(x, -ENOMEM, "libcurl cannot start");
    if (lib.curl_url_set(x->url, CURLUPART_URL, o->url, 0) != CURLUE_OK)
        return refuse(x, -EINVAL, "libcurl cannot read the URL");
    return options_set(x, o) ? 0 : refuse(x, -EINVAL, "libcurl refuses an option");
}

void transfer_close(struct transfer *x)
{
    if (!atomic_load(&transfer_library.is_loaded))
        return;
    lib.curl_multi_cleanup(x->multi);
    lib.curl_easy_cleanup(x->easy);
    lib.curl_url_cleanup(x->url);
    transfer_clear_lines(x);
    x->multi = x->easy = NULL;
    x->url = NULL;
}

bool transfer_server(const struct transfer *x, char *ret, size_t bytes)
{
    char *name = NULL, *port = NULL;
    const bool found =
        lib.curl_url_get(x->url, CURLUPART_HOST, &name, 0) == CURLUE_OK &&
        lib.curl_url_get(x->url, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK &&
        (size_t)snprintf(ret, bytes, "%s:%s", name, port) < bytes;

    lib.curl_free(name);
    lib.curl_free(port);
    return found;
}

bool transfer_url_part(const struct transfer *x, CURLUPart part, char *ret, size_t bytes)
{
    char *text = NULL;
    const bool fits = lib.curl_url_get(x->url, part, &text, 0) != CURLUE_OUT_OF_MEMORY &&
                      (size_t)snprintf(ret, bytes, "%s", text != NULL ? text : "") < bytes;

    lib.curl_free(text);
    return fits;
}

bool transfer_set_url(struct transfer *x, CURLUPart part, const char *text)
{
    assert(part == CURLUPART_PATH || part == CURLUPART_QUERY);
    return lib.curl_url_set(x->url, part, text, CURLU_URLENCODE) == CURLUE_OK;
}

void transfer_clear_lines(struct transfer *x)
{
    lib.curl_slist_free_all(x->lines);
    x->lines = NULL;
    x->lines_failed = false;
}

void transfer_add_line(struct transfer *x, const char *line)
{
    struct curl_slist *more = lib.curl_slist_append(x->lines, line);

    x->lines_failed |= more == NULL;
    x->lines = more != NULL ? more : x->lines;
}

/* Rounded up, so that a wait does not end too early. */
static int ms_until(uint64_t until_ns)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const uint64_t ms = until_ns > now_ns ? (until_ns - now_ns - 1) / NS_PER_MS + 1 : 0;

    return ms < INT32_MAX ? (int)ms : INT32_MAX;
}

static bool begin(CURLM *multi, struct transfer *x, uint64_t deadline_ns)
{
    const long left_ms = ms_until(deadline_ns);

    x->why[0] = '\0';
    return !x->lines_failed && SET(TIMEOUT_MS, left_ms > 0 ? left_ms : 1L) &&
           lib.curl_multi_add_handle(multi, x->easy) == CURLM_OK;
}

static void watch_bytes(struct transfer *x, const struct transfer_wait *wait, curl_off_t *seen)
{
    curl_off_t sent, received;

    if (wait->on_bytes == NULL || !GET(SIZE_UPLOAD_T, &sent) || !GET(SIZE_DOWNLOAD_T, &received))
        return;
    if (sent + received > *seen)
        wait->on_bytes();
    *seen = sent + received;
}

int transfer_run(struct transfer *x, const struct transfer_wait *wait)
{
    uint64_t now_ns;
    /* libcurl gets a moment to see the deadline first, because it says what it was waiting for. */
    uint64_t end_ns = wait->deadline_ns + STEP_MS * NS_PER_MS;
    CURLcode code = CURLE_OPERATION_TIMEDOUT;
    curl_off_t bytes = 0;
    int running;

    assert(x->easy != NULL && end_ns > wait->deadline_ns);
    if (!begin(x->multi, x, wait->deadline_ns))
        return fail(x, CURLE_OUT_OF_MEMORY);
    while (lib.curl_multi_perform(x->multi, &running) == CURLM_OK) {
        const CURLMsg *message = lib.curl_multi_info_read(x->multi, &running);

        watch_bytes(x, wait, &bytes);
        if (message != NULL) {
            code = message->data.result;
            break;
        }
        now_ns = clock_monotonic_ns();
        if (wait->stop != NULL && atomic_load(wait->stop) && now_ns + wait->grace_ns < end_ns)
            end_ns = now_ns + wait->grace_ns;
        if (now_ns >= end_ns || lib.curl_multi_poll(x->multi, NULL, 0, STEP_MS, NULL) != CURLM_OK)
            break;
    }
    lib.curl_multi_remove_handle(x->multi, x->easy);
    return code == CURLE_OK ? 0 : fail(x, code);
}

/* --- HTTP ------------------------------------------------------------------------------------- */

/* Returning less than n ends the transfer. */
static size_t count(struct transfer_request *r, size_t n)
{
    r->counted += n;
    return r->counted <= r->answer_bytes_max ? n : 0;
}

static size_t on_head(char *data, size_t size, size_t n, void *arg)
{
    struct transfer_request *r = arg;

    r->answered = true;
    return r->counts_head ? count(r, n) : n;
}

static size_t on_body(char *data, size_t size, size_t n, void *arg)
{
    struct transfer_request *r = arg;
    const size_t room = r->answer_room - r->answer_bytes, kept = n < room ? n : room;

    assert(size == 1 && r->answer_bytes <= r->answer_room);
    if (kept > 0)
        memcpy((char *)r->answer + r->answer_bytes, data, kept);
    r->answer_bytes += kept;
    return count(r, n);
}

static int on_request(void *arg, char *address, char *own_address, int port, int own_port)
{
    ((struct transfer_request *)arg)->sent++;
    return CURL_PREREQFUNC_OK;
}

/* When a used connection is cut, the server may just have closed it as idle, so one repeat is
 * right. But libcurl would go on through further connections of a pool. */
static int on_pool_request(void *arg, char *address, char *own_address, int port, int own_port)
{
    struct transfer *x = arg;

    return x->request->sent++ < 2 ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
}

static bool request_set(struct transfer *x, struct transfer_request *r)
{
    if (r->body != NULL)
        transfer_add_line(x, "Expect:"); /* no wait for a "100 Continue" */
    return SET(HTTPGET, 1L) && SET(NOBODY, (long)(strcmp(r->method, "HEAD") == 0)) &&
           (r->body == NULL ||
            (SET(POSTFIELDSIZE_LARGE, (curl_off_t)r->body_bytes) && SET(POSTFIELDS, r->body))) &&
           SET(CUSTOMREQUEST, r->method) && SET(HTTPHEADER, x->lines) &&
           SET(HEADERFUNCTION, on_head) && SET(HEADERDATA, r) && SET(WRITEFUNCTION, on_body) &&
           SET(WRITEDATA, r) && SET(PREREQFUNCTION, on_request) && SET(PREREQDATA, r);
}

static int request_end(struct transfer *x, struct transfer_request *r, int e)
{
    transfer_clear_lines(x);
    /* libcurl keeps the status of the last answer until a transfer has begun. */
    if (r->answered)
        (void)GET(RESPONSE_CODE, &r->status);
    return r->counted > r->answer_bytes_max ? -EFBIG : e;
}

int transfer_http(struct transfer *x, struct transfer_request *r)
{
    assert(r->method != NULL && !r->answered && r->sent == 0);
    x->why[0] = '\0';
    return request_end(
        x, r, request_set(x, r) ? transfer_run(x, &r->wait) : fail(x, CURLE_OUT_OF_MEMORY));
}

const char *transfer_header(const struct transfer *x, const char *name)
{
    struct curl_header *h;

    return lib.curl_easy_header(x->easy, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value
                                                                                     : NULL;
}

int64_t transfer_retry_after_s(const struct transfer *x)
{
    curl_off_t s = 0;

    return GET(RETRY_AFTER, &s) && s > 0 ? s : 0;
}

/* --- pools ------------------------------------------------------------------------------------ */

#define POOL_SET(option, value) ((lib.curl_multi_setopt)(p->multi, CURLMOPT_##option, value))

/* If epoll has no room for a socket, its transfer ends at its deadline. */
static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *of_socket)
{
    const struct transfer_pool *p = arg;
    struct epoll_event event = { .events = (what & CURL_POLL_IN ? EPOLLIN : 0) |
                                           (what & CURL_POLL_OUT ? EPOLLOUT : 0),
                                 .data.fd = fd };

    if (what == CURL_POLL_REMOVE)
        (void)epoll_ctl(p->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
    else if (epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0)
        (void)epoll_ctl(p->epoll_fd, EPOLL_CTL_MOD, fd, &event);
    return 0;
}

static int on_timer(CURLM *multi, long ms, void *arg)
{
    ((struct transfer_pool *)arg)->timer_ns =
        ms < 0 ? 0 : clock_monotonic_ns() + (uint64_t)ms * NS_PER_MS;
    return 0;
}

int transfer_pool_open(struct transfer_pool *p, int wake_fd)
{
    struct epoll_event event = { .events = EPOLLIN, .data.fd = wake_fd };

    *p = (struct transfer_pool){ .epoll_fd = epoll_create1(EPOLL_CLOEXEC), .wake_fd = wake_fd };
    if (p->epoll_fd < 0 ||
        (wake_fd >= 0 && epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, wake_fd, &event) < 0))
        return -errno;
    return 0;
}

void transfer_pool_close(struct transfer_pool *p)
{
    if (p->multi != NULL)
        lib.curl_multi_cleanup(p->multi);
    if (p->epoll_fd >= 0)
        close(p->epoll_fd);
    *p = (struct transfer_pool){ .epoll_fd = -1 };
}

int transfer_start(struct transfer_pool *p, struct transfer *x, struct transfer_request *r)
{
    assert(x->easy != NULL && x->multi == NULL && x->request == NULL && !r->answered);
    if (p->multi == NULL && (p->multi = lib.curl_multi_init()) != NULL) {
        POOL_SET(SOCKETFUNCTION, on_socket);
        POOL_SET(SOCKETDATA, p);
        POOL_SET(TIMERFUNCTION, on_timer);
        POOL_SET(TIMERDATA, p);
    }
    if (p->multi == NULL || POOL_SET(MAXCONNECTS, p->connections_max) != CURLM_OK ||
        !request_set(x, r) || !SET(PREREQFUNCTION, on_pool_request) || !SET(PREREQDATA, x) ||
        !begin(p->multi, x, r->wait.deadline_ns))
        return request_end(x, r, fail(x, CURLE_OUT_OF_MEMORY));
    x->request = r;
    return 0;
}

void transfer_abandon(struct transfer_pool *p, struct transfer *x)
{
    if (x->request != NULL)
        lib.curl_multi_remove_handle(p->multi, x->easy);
    x->request = NULL;
}

void transfer_pool_wait(struct transfer_pool *p, uint64_t until_ns)
{
    struct epoll_event event[256];
    const int n =
        epoll_wait(p->epoll_fd, event, sizeof event / sizeof *event,
                   ms_until(p->timer_ns != 0 && p->timer_ns < until_ns ? p->timer_ns : until_ns));
    int running;

    assert(p->epoll_fd >= 0);
    for (int i = 0; i < n; i++) {
        const uint32_t is = event[i].events;

        if (event[i].data.fd != p->wake_fd)
            lib.curl_multi_socket_action(p->multi, event[i].data.fd,
                                         (is & (EPOLLIN | EPOLLHUP) ? CURL_CSELECT_IN : 0) |
                                             (is & EPOLLOUT ? CURL_CSELECT_OUT : 0) |
                                             (is & EPOLLERR ? CURL_CSELECT_ERR : 0),
                                         &running);
    }
    if (p->timer_ns != 0 && p->timer_ns <= clock_monotonic_ns()) {
        p->timer_ns = 0;
        lib.curl_multi_socket_action(p->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    }
}

struct transfer *transfer_pool_take(struct transfer_pool *p, int *ret_result)
{
    int left;
    const CURLMsg *m = p->multi != NULL ? lib.curl_multi_info_read(p->multi, &left) : NULL;
    struct transfer_request *r;
    struct transfer *x;
    CURLcode code;

    if (m == NULL)
        return NULL;
    code = m->data.result;
    (lib.curl_easy_getinfo)(m->easy_handle, CURLINFO_PRIVATE, &x);
    r = x->request;
    assert(r != NULL);
    transfer_abandon(p, x);
    if (code == CURLE_ABORTED_BY_CALLBACK)
        snprintf(x->why, sizeof x->why, "the server has closed the connection without an answer");
    *ret_result = request_end(x, r, code == CURLE_OK ? 0 : fail(x, code));
    return x;
}

/* --- a connection for another protocol -------------------------------------------------------- */

/* Without this, OpenSSL makes two system calls for each record. */
void transfer_read_ahead(struct transfer *x)
{
    struct curl_tlssessioninfo *tls;

    assert(x->request != NULL);
    if (GET(TLS_SSL_PTR, &tls) && tls->backend == CURLSSLBACKEND_OPENSSL && tls->internals != NULL)
        SSL_set_read_ahead(tls->internals, 1);
}

int transfer_connect(struct transfer_pool *p, struct transfer *x, struct transfer_request *r)
{
    curl_socket_t fd;
    const CURLMsg *m;
    int left;

    if (x->request == NULL &&
        (!SET(CONNECT_ONLY, 1L) || !SET(HTTPPROXYTUNNEL, 1L) || transfer_start(p, x, r) < 0))
        return fail(x, CURLE_OUT_OF_MEMORY);
    transfer_pool_wait(p, 0);
    if ((m = lib.curl_multi_info_read(p->multi, &left)) == NULL)
        return -EAGAIN;
    assert(m->easy_handle == x->easy);
    if (m->data.result != CURLE_OK)
        return fail(x, m->data.result);
    return GET(ACTIVESOCKET, &fd) && fd >= 0 ? fd : fail(x, CURLE_COULDNT_CONNECT);
}

ssize_t transfer_read(struct transfer *x, void *ret, size_t bytes)
{
    const CURLcode code = lib.curl_easy_recv(x->easy, ret, bytes, &bytes);

    return code == CURLE_OK ? (ssize_t)bytes : code == CURLE_AGAIN ? -EAGAIN : fail(x, code);
}

ssize_t transfer_write(struct transfer *x, const void *data, size_t bytes)
{
    const CURLcode code = lib.curl_easy_send(x->easy, data, bytes, &bytes);

    return code == CURLE_OK ? (ssize_t)bytes : code == CURLE_AGAIN ? -EAGAIN : fail(x, code);
}
