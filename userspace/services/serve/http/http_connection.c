/*
 * http_connection.c - see http_connection.h.
 */
#include "serve/http/http_connection.h"

#include <assert.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "base/job/budget.h"
#include "base/text.h"
#include "net/http/http_response.h"
#include "query/follow/position.h"

#define SENTENCE_BYTES   640u
#define UNREAD_BYTES_MAX HTTP_HEAD_BYTES_MAX /* further pipelined requests wait in the socket */
#define LENT_BYTES_MIN   (64u << 10) /* a smaller piece is copied, and sent with its neighbours */
#define BODY_BYTES_SMALL (2u << 20)

int http_connection_open(struct http_connection **ret, int fd, struct tls *tls, const void *bytes,
                         size_t n, uint64_t now_ns)
{
    struct http_connection *c = calloc(1, sizeof *c);

    if (c == NULL)
        return -ENOMEM;
    c->fd = fd;
    c->tls = tls;
    c->since_ns = now_ns;
    c->in_bytes = n < sizeof c->in ? n : sizeof c->in;
    memcpy(c->in, bytes, c->in_bytes);
    if (n > c->in_bytes)
        buffer_put(&c->unread, (const char *)bytes + c->in_bytes, n - c->in_bytes);
    http_request_init(&c->request);
    *ret = c;
    return 0;
}

void http_connection_give_back(struct http_connection *c)
{
    if (c->stream != NULL)
        c->stream->kind->close(c->stream);
    buffer_fini(&c->out);
    buffer_fini(&c->unread);
    buffer_fini(&c->upload.body);
    free(c);
}

void http_connection_close(struct http_connection *c)
{
    tls_free(c->tls);
    close(c->fd);
    http_connection_give_back(c);
}

/* --- output ----------------------------------------------------------------------------------- */

static size_t pending(const struct http_connection *c) { return c->out.bytes - c->out_at; }

static bool has_output(const struct http_connection *c)
{
    return pending(c) > 0 || c->lent != NULL || output_waits(&c->output, c->tls);
}

static void put(struct http_connection *c, const void *data, size_t bytes);

/* Copies what is left of the lent piece, so that more output can follow it. */
static void end_loan(struct http_connection *c)
{
    const char *rest = c->lent + c->lent_at;

    c->lent = NULL;
    put(c, rest, c->lent_bytes - c->lent_at);
    if (c->is_chunked)
        put(c, HTTP_CHUNK_END, strlen(HTTP_CHUNK_END));
}

/* Makes room for so many more bytes. */
static char *reserve(struct http_connection *c, size_t bytes)
{
    if (c->lent != NULL)
        end_loan(c);
    if (c->broken)
        return NULL;
    if (c->out_at > 0) {
        memmove(c->out.at, c->out.at + c->out_at, pending(c));
        c->out.bytes -= c->out_at;
        c->out_at = 0;
    }
    assert(c->out.bytes + bytes <= 2 * HTTP_OUT_BYTES_MAX);
    c->broken = buffer_room(&c->out, bytes) == NULL;
    return c->broken ? NULL : c->out.at + c->out.bytes;
}

static void put(struct http_connection *c, const void *data, size_t bytes)
{
    if (bytes > 0 && reserve(c, bytes) != NULL)
        buffer_put(&c->out, data, bytes);
}

void http_tell_lag(struct http_connection *c, uint64_t lag_ns)
{
    c->tells_lag = true;
    c->lag_ns = lag_ns;
}

/* Is it known where the next request begins? */
static bool has_whole_request(const struct http_connection *c)
{
    return c->upload.is_whole || (c->request.body != BODY_CHUNKED && c->request.body_bytes == 0);
}

static struct http_head head_begin(struct http_connection *c, unsigned status, const char *type)
{
    const size_t cap = HTTP_RESPONSE_HEAD_BYTES + sizeof c->access.headers;
    char *to = reserve(c, cap);

    assert(c->state == HTTP_READING || c->stream != NULL);
    c->state = HTTP_ANSWERING;
    c->status = status;
    c->stays_open &= has_whole_request(c);
    struct http_head h = http_head_begin(to, to != NULL ? cap : 0, status, c->stays_open);

    if (c->stays_open && c->request.is_http10)
        http_head_put(&h, "Connection", "keep-alive");
    http_head_put(&h, "Content-Type", type);
    http_head_put(&h, "Cache-Control", "no-store");
    http_head_put(&h, "X-Content-Type-Options", "nosniff");
    if (c->tells_lag && c->lag_ns == UINT64_MAX)
        http_head_put(&h, "Sluice-Lag-Ms", "unknown");
    else if (c->tells_lag)
        http_head_put_number(&h, "Sluice-Lag-Ms", c->lag_ns / NS_PER_MS);
    if (status == 401)
        http_head_put(&h, "WWW-Authenticate", "Bearer");
    if (status == 405)
        http_head_put(&h, "Allow", "GET, HEAD");
    if (status == 503)
        http_head_put_number(&h, "Retry-After", HTTP_RETRY_AFTER_S);
    return h;
}

static void head_end(struct http_connection *c, struct http_head *h)
{
    http_head_put_lines(h, c->access.headers);
    c->out.bytes += http_head_end(h);
    c->broken |= h->full;
}

void http_answer(struct http_connection *c, unsigned status, const char *type, const void *body,
                 size_t bytes)
{
    struct http_head h = head_begin(c, status, type);

    if (status != 204)
        http_head_length(&h, bytes);
    head_end(c, &h);
    if (!c->is_head)
        put(c, body, bytes);
    c->is_ended = true;
}

void http_refuse(struct http_connection *c, unsigned status, const char *format, ...)
{
    /* A browser's EventSource never comes again after an error status. */
    const bool as_event = status == 503 && http_accepts(c, HTTP_EVENT_STREAM);
    char sentence[SENTENCE_BYTES], body[6 * SENTENCE_BYTES + 64];
    size_t n = 0;

    FORMAT_REST(sentence, sizeof sentence, format);
    n += (size_t)snprintf(body, sizeof body,
                          "%s{\"error\":", as_event ? "event: error\ndata: " : "");
    n += text_json_put(body + n, sentence, strlen(sentence));
    n += (size_t)snprintf(body + n, sizeof body - n, as_event ? "}\n\n" : "}\n");
    http_answer(c, as_event ? 200 : status, as_event ? HTTP_EVENT_STREAM : "application/json", body,
                n);
}

void http_begin(struct http_connection *c, struct http_stream *s)
{
    assert(c->stream == NULL && c->state == HTTP_READING);
    c->stream = s;
    c->state = HTTP_ANSWERING;
}

/* HTTP/1.0 knows no chunks, so an orderly close says that the body is complete. Until it is, every
 * close has to be a reset, also the kernel's when this process is killed. */
static void reset_on_close(struct http_connection *c, bool on)
{
    const struct linger linger = { .l_onoff = on, .l_linger = 0 };

    c->broken |= setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger) < 0;
}

void http_add_header(struct http_connection *c, const char *name, const char *value)
{
    const size_t used = strlen(c->access.headers), room = sizeof c->access.headers - used;

    if (*value != '\0' &&
        (size_t)snprintf(c->access.headers + used, room, "%s: %s\r\n", name, value) >= room)
        c->access.headers[used] = '\0';
}

void http_warn_of_doubt(struct http_connection *c, const struct ingestion_id *resume)
{
    char text[POSITION_TEXT_BYTES];

    http_add_header(c, "Sluice-Warning", "failover");
    if (resume->index != 0)
        http_add_header(c, "Sluice-Resume-After", position_text(text, resume));
}

void http_put_head(struct http_connection *c, const char *type, uint32_t gaps)
{
    c->is_chunked = !c->request.is_http10;
    c->stays_open &= c->is_chunked;
    struct http_head h = head_begin(c, 200, type);

    if (gaps > 0)
        http_head_put_number(&h, "Sluice-Gaps", gaps);
    reset_on_close(c, true);
    if (c->is_chunked)
        http_head_chunked(&h);
    if (c->stream->kind->is_endless) /* nginx would collect events until its buffer is full */
        http_head_put(&h, "X-Accel-Buffering", "no");
    head_end(c, &h);
    if (c->is_head)
        c->is_ended = true;
}

void http_lend(struct http_connection *c, const void *data, size_t bytes)
{
    char head[HTTP_CHUNK_HEAD_BYTES + 1];

    assert(bytes < 1u << 20);
    if (bytes == 0 || c->is_head)
        return;
    if (c->lent != NULL)
        end_loan(c);
    if (c->is_chunked)
        put(c, head, http_chunk_head(head, (uint32_t)bytes));
    c->lent = data;
    c->lent_at = 0;
    c->lent_bytes = bytes;
    if (bytes < LENT_BYTES_MIN)
        end_loan(c);
}

void http_put(struct http_connection *c, const void *data, size_t bytes)
{
    http_lend(c, data, bytes);
    if (c->lent != NULL)
        end_loan(c);
}

void http_end(struct http_connection *c)
{
    if (c->is_chunked && !c->is_ended)
        put(c, HTTP_CHUNKS_END, strlen(HTTP_CHUNKS_END));
    c->is_ended = true;
}

void http_abort(struct http_connection *c)
{
    if (!c->is_ended)
        c->is_ended = c->is_cut = true;
}

static void send_some(struct http_connection *c, uint64_t now_ns)
{
    ssize_t n;

    if (c->broken)
        return;
    n = output_send(&c->output, c->fd, c->tls, c->out.at, &c->out_at, c->out.bytes);
    if (n > 0)
        c->since_ns = now_ns;
    if (n >= 0 && pending(c) == 0 && c->lent != NULL)
        n = output_send(&c->output, c->fd, c->tls, c->lent, &c->lent_at, c->lent_bytes);
    c->broken = n < 0;
    if (n > 0)
        c->since_ns = now_ns;
    if (c->lent != NULL && c->lent_at == c->lent_bytes)
        end_loan(c);
}

/* --- input ------------------------------------------------------------------------------------ */

/* Returns how many bytes; 0 if there are none now. */
static size_t receive_plain(struct http_connection *c, void *to, size_t cap)
{
    ssize_t n = recv(c->fd, to, cap, MSG_DONTWAIT);

    c->eof |= n == 0;
    c->broken |= n < 0 && errno != EAGAIN && errno != EINTR;
    return n > 0 ? (size_t)n : 0;
}

static size_t receive(struct http_connection *c, char *to, size_t cap)
{
    uint8_t piece[4096];
    size_t room;
    ssize_t n;

    if (c->tls == NULL)
        return receive_plain(c, to, cap);
    n = tls_read(c->tls, to, cap);
    if (n == -EAGAIN) {
        room = tls_feedable(c->tls);
        room = receive_plain(c, piece, room < sizeof piece ? room : sizeof piece);
        if (room == 0)
            return 0;
        (void)tls_feed(c->tls, piece, room);
        n = tls_read(c->tls, to, cap);
    }
    c->eof |= n == 0;
    c->broken |= n < 0 && n != -EAGAIN;
    return n > 0 ? (size_t)n : 0;
}

/* Adds input to c->unread. Returns false if there is none now. */
static bool receive_unread(struct http_connection *c)
{
    char piece[HTTP_HEAD_BYTES_MAX];
    const size_t n = receive(c, piece, sizeof piece);

    if (n > 0)
        buffer_put(&c->unread, piece, n);
    return n > 0;
}

static bool holds_back_input(const struct http_connection *c)
{
    return c->state == HTTP_ANSWERING && c->stays_open && c->unread.bytes >= UNREAD_BYTES_MAX;
}

/* During the answer, input is kept for the worker if the connection stays open. Nothing more is
 * made for a client that has closed its side, because it may be gone. */
static void watch_input(struct http_connection *c)
{
    if (holds_back_input(c))
        c->eof |= poll(&(struct pollfd){ .fd = c->fd, .events = POLLRDHUP }, 1, 0) > 0;
    else
        (void)receive_unread(c);
    if (!c->stays_open)
        c->unread.bytes = 0;
    c->broken |= c->eof && (c->state == HTTP_LINGERING || c->state == HTTP_RESETTING ||
                            (c->stream != NULL && !c->is_ended));
}

/* The request is not complete yet. Ends it if the client has closed, or its time is over. */
static void wait_for_more(struct http_connection *c, uint64_t now_ns)
{
    c->broken |= c->eof;
    if (c->broken || now_ns < c->since_ns + HTTP_REQUEST_MS_MAX * NS_PER_MS)
        return;
    if (c->tls != NULL && !tls_is_ready(c->tls)) /* nothing can be said to it */
        c->broken = true;
    else
        http_refuse(c, 408, "the request was not complete within %u s", HTTP_REQUEST_MS_MAX / 1000);
}

static bool wants_body(const struct http_connection *c)
{
    return c->state == HTTP_READING && !c->upload.is_whole;
}

/* Moves unread input to the body, and refuses a request whose body cannot be taken. */
/* A large body is refused unless the node has room for what the query makes of it. */
static void take_body(struct http_connection *c)
{
    struct http_upload *u = &c->upload;
    const uint64_t length = c->request.body == BODY_LENGTH ? c->request.body_bytes : 0;
    enum chunks_read read = CHUNKS_MORE;
    const uint8_t *data = c->unread.data, *piece;
    size_t bytes = c->unread.bytes, n;

    if (c->request.body == BODY_CHUNKED) {
        while ((read = http_chunks_read(&u->chunks, &data, &bytes, &piece, &n)) == CHUNKS_DATA)
            buffer_put(&u->body, piece, n);
    } else {
        n = MIN(bytes, length - u->body.bytes);
        buffer_put(&u->body, data, n);
        bytes -= n;
        read = u->body.bytes == length ? CHUNKS_DONE : CHUNKS_MORE;
    }
    if (bytes > 0)
        memmove(c->unread.at, c->unread.at + c->unread.bytes - bytes, bytes);
    c->unread.bytes = bytes;
    if (MAX(length, u->body.bytes) > u->bytes_max)
        http_refuse(c, 413, "the body has at most %zu bytes", u->bytes_max);
    else if (read == CHUNKS_WRONG)
        http_refuse(c, 400, "the chunks of the body cannot be read");
    else if (u->body.failed || c->unread.failed ||
             (u->body.bytes > BODY_BYTES_SMALL && budget_is_spent(u->body.bytes)))
        http_refuse(c, 503, "no memory for the body");
    else
        u->is_whole = read == CHUNKS_DONE;
}

static bool read_body(struct http_connection *c, uint64_t now_ns)
{
    while (wants_body(c) && receive_unread(c))
        take_body(c);
    if (wants_body(c))
        wait_for_more(c, now_ns);
    return c->upload.is_whole;
}

bool http_receive_body(struct http_connection *c, size_t bytes_max, uint64_t now_ns)
{
    struct http_upload *u = &c->upload;

    if (u->bytes_max > 0)
        return u->is_whole;
    u->bytes_max = bytes_max;
    take_body(c);
    if (wants_body(c) && c->request.expects_continue)
        put(c, HTTP_CONTINUE, strlen(HTTP_CONTINUE));
    return read_body(c, now_ns);
}

struct http_text http_body(const struct http_connection *c)
{
    const struct http_upload *u = &c->upload;

    return (struct http_text){ u->is_whole ? u->body.at ?: "" : NULL, u->body.bytes };
}

/* The head is complete. The bytes behind it in `in` come before all other unread input. */
static void take_head(struct http_connection *c)
{
    const size_t n = c->in_bytes - c->request.head_bytes;

    c->is_head = c->request.method == METHOD_HEAD;
    c->stays_open = c->origin != NULL && c->request.keep_alive;
    if (n == 0 || buffer_room(&c->unread, n) == NULL)
        return;
    memmove(c->unread.at + n, c->unread.at, c->unread.bytes);
    memcpy(c->unread.at, c->in + c->request.head_bytes, n);
    c->unread.bytes += n;
}

bool http_connection_read(struct http_connection *c, uint64_t now_ns)
{
    if (c->state != HTTP_READING) {
        watch_input(c);
        return false;
    }
    if (c->upload.bytes_max > 0)
        return read_body(c, now_ns);
    for (;;) {
        size_t n;

        switch (http_request_read(&c->request, c->in, c->in_bytes)) {
        case REQUEST_DONE:
            take_head(c);
            return true;
        case REQUEST_REFUSED:
            http_refuse(c, c->request.status, "%s", c->request.error);
            return false;
        case REQUEST_MORE:
            break;
        }
        assert(c->in_bytes < sizeof c->in);
        n = receive(c, c->in + c->in_bytes, sizeof c->in - c->in_bytes);
        c->in_bytes += n;
        if (n == 0)
            break;
    }
    wait_for_more(c, now_ns);
    return false;
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Says that the answer is over, and waits for the client to close: a close with input that was not
 * read would take back what the client has not received yet. */
static void linger(struct http_connection *c, uint64_t now_ns)
{
    if (c->tls != NULL && tls_close_notify(c->tls) == 0)
        send_some(c, now_ns);
    c->broken |= shutdown(c->fd, SHUT_WR) < 0;
    c->state = HTTP_LINGERING;
    c->since_ns = now_ns;
}

/* The whole answer is with the kernel. A worker decrypts only when the socket has new bytes, so it
 * gets all that TLS holds as plaintext. */
static void complete(struct http_connection *c, uint64_t now_ns)
{
    char piece[TLS_RECORD_BYTES];
    ssize_t n = -EAGAIN;

    if (c->stream != NULL)
        reset_on_close(c, false);
    while (c->stays_open && c->tls != NULL && (n = tls_read(c->tls, piece, sizeof piece)) > 0)
        buffer_put(&c->unread, piece, (size_t)n);
    if (c->stays_open && !c->unread.failed && (n == -EAGAIN || c->unread.bytes > 0))
        c->state = HTTP_ANSWERED;
    else
        linger(c, now_ns);
}

/* A reset discards what the kernel has not sent yet, so it waits for that. */
static void reset_when_sent(struct http_connection *c)
{
    const int low_water = 1; /* POLLOUT says then that nothing is left */
    int unsent = 0;

    if (c->state != HTTP_RESETTING) {
        c->state = HTTP_RESETTING;
        reset_on_close(c, true);
        c->broken |=
            setsockopt(c->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &low_water, sizeof low_water) < 0;
    }
    c->broken |= ioctl(c->fd, SIOCOUTQNSD, &unsent) < 0 || unsent == 0;
}

/* Before each piece: has the client's permission ended? */
static void look(struct http_connection *c)
{
    const uint64_t unix_ns = clock_unix_ns();
    const char *why;

    if (c->access.auth != NULL)
        auth_renew(c->access.auth);
    if ((c->access.until_s != 0 && unix_ns / NS_PER_S >= c->access.until_s) ||
        !auth_holds(c->access.auth, &c->access.who, c->access.roles) ||
        (c->tls != NULL && tls_peer_withdrawn(c->tls)))
        why = AUTH_ENDED;
    else if (c->tls != NULL && tls_peer_expired(c->tls, unix_ns))
        why = "the certificate has expired";
    else
        return;
    if (c->stream->kind->end != NULL)
        c->stream->kind->end(c->stream, c, why);
    else
        http_abort(c);
}

static bool is_late(const struct http_connection *c, uint64_t now_ns)
{
    if (c->state == HTTP_LINGERING)
        return now_ns >= c->since_ns + HTTP_LINGER_MS_MAX * NS_PER_MS;
    if (c->state == HTTP_RESETTING)
        return now_ns >= c->since_ns + HTTP_OUTPUT_MS_MAX * NS_PER_MS;
    return has_output(c) && !(c->stream != NULL && c->stream->kind->is_endless) &&
           now_ns >= c->since_ns + HTTP_OUTPUT_MS_MAX * NS_PER_MS;
}

bool http_connection_is_due(const struct http_connection *c, uint64_t now_ns)
{
    return c->stream != NULL && !c->is_ended && !c->broken && c->lent == NULL &&
           pending(c) < HTTP_OUT_HIGH_BYTES && c->stream->kind->is_due(c->stream, now_ns);
}

bool http_connection_work(struct http_connection *c, uint64_t now_ns)
{
    if (c->stream != NULL && !c->is_ended)
        look(c);
    if (http_connection_is_due(c, now_ns))
        c->stream->kind->work(c->stream, c, now_ns);
    send_some(c, now_ns);
    if (!c->broken && c->is_ended && !has_output(c)) {
        if (c->is_cut)
            reset_when_sent(c);
        else if (c->state == HTTP_ANSWERING)
            complete(c, now_ns);
    }
    return !c->broken && c->state != HTTP_ANSWERED && !is_late(c, now_ns);
}

short http_connection_events(const struct http_connection *c)
{
    const bool writes = has_output(c) || c->state == HTTP_RESETTING;
    const short input = holds_back_input(c) ? POLLRDHUP : POLLIN;

    return (short)((c->eof ? 0 : input) | (writes ? POLLOUT : 0));
}

bool http_accepts(const struct http_connection *c, const char *type)
{
    return http_request_accepts(&c->request, type);
}
