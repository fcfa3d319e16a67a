/*
 * websocket.c - the handshake and the messages of RFC 6455. It uses wslay's frames and not its
 * events, which allocate for each message and cannot stop after one.
 */
#include "collect/websocket.h"

#include <errno.h>
#include <llhttp.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <sodium.h>
#include <stdarg.h>
#include <string.h>
#include <sys/param.h>
#include <wslay/wslay.h>

#include "base/clock.h"
#include "net/transfer.h"

#define OPEN_S     15u
#define URL_BYTES  16384u
#define PIECES_MAX 1024u /* in one call, so that a message without an end holds up nothing else */

/* clang-format off */
#define FUNCTIONS(F) \
    F(wslay_frame_context_init) F(wslay_frame_context_free) F(wslay_frame_send) F(wslay_frame_recv)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */
static struct library library = { "libwslay.so.1", "libwslay1", FUNCTIONS(LIBRARY_NAME),
                                  .functions = &lib };

struct websocket {
    struct transfer_pool pool;
    struct transfer x;
    struct transfer_request request;
    int fd;    /* negative until libcurl has connected */
    int error; /* why nothing more can be read; -EAGAIN: for now */
    bool is_open, is_accepted, is_fragmented;

    llhttp_t http;
    char accept[32], header[128], words[160];
    uint32_t retry_after_s;

    wslay_frame_context_ptr frames;
    char *message;
    size_t message_bytes, message_room, message_bytes_max, frame_bytes;
    uint8_t control[125];
    uint64_t pinged_ns, answered_ns; /* a ping carries its time, and its pong repeats that */

    size_t in_at, in_end, out_at, out_end;
    char in[64 << 10], out[256 << 10]; /* TLS repeats a write from the same address */
};

__attribute__((format(printf, 3, 4))) static int fail(struct websocket_fault *fault, int e,
                                                      const char *format, ...)
{
    va_list ap;

    fault->status = fault->retry_after_s = 0;
    va_start(ap, format);
    vsnprintf(fault->sentence, sizeof fault->sentence, format, ap);
    va_end(ap);
    return e;
}

static bool fill(struct websocket *w)
{
    if (w->in_at == w->in_end) {
        const ssize_t n = transfer_read(&w->x, w->in, sizeof w->in);

        w->error = n > 0 ? 0 : n == 0 ? -ECONNRESET : (int)n;
        w->in_at = 0;
        w->in_end = (size_t)MAX(n, 0);
    }
    return w->error == 0;
}

/* A broken connection is left for the reads to find, as they may still bring the reason. */
static void flush(struct websocket *w)
{
    ssize_t n = 0;

    while (w->out_at < w->out_end &&
           (n = transfer_write(&w->x, w->out + w->out_at, w->out_end - w->out_at)) > 0)
        w->out_at += (size_t)n;
    if (n != -EAGAIN)
        w->out_at = w->out_end = 0;
}

static int wait_or_end(const struct websocket *w, struct websocket_fault *fault)
{
    if (w->error == 0 || w->error == -EAGAIN)
        return WEBSOCKET_WAIT;
    return fail(fault, w->error, "%s",
                w->error == -ECONNRESET ? "the server has cut the connection" : w->x.why);
}

/* --- the handshake ---------------------------------------------------------------------------- */

static int append(char *text, size_t room, const char *at, size_t bytes)
{
    const size_t had = strlen(text);

    *(char *)mempcpy(text + had, at, MIN(bytes, room - 1 - had)) = '\0';
    return 0;
}

static int on_words(llhttp_t *http, const char *at, size_t bytes)
{
    struct websocket *w = http->data;

    return append(w->words, sizeof w->words, at, bytes);
}

static int on_header(llhttp_t *http, const char *at, size_t bytes)
{
    struct websocket *w = http->data;

    return append(w->header, sizeof w->header, at, bytes);
}

static int on_status_end(llhttp_t *http) { return on_words(http, " ", 1); }
static int on_name_end(llhttp_t *http) { return on_header(http, ":", 1); }
static int on_answer_end(llhttp_t *http) { return HPE_PAUSED; }

static int on_header_end(llhttp_t *http)
{
    struct websocket *w = http->data;

    if (strncasecmp(w->header, "Sec-WebSocket-Accept:", 21) == 0)
        w->is_accepted = strncmp(w->header + 21, w->accept, strlen(w->accept)) == 0;
    if (strncasecmp(w->header, "Retry-After:", 12) == 0 && w->header[12] != '-')
        w->retry_after_s = (uint32_t)MIN(strtoul(w->header + 12, NULL, 10), UINT32_MAX);
    w->header[0] = '\0';
    return 0;
}

static bool handshake_begin(struct websocket *w)
{
    static const llhttp_settings_t settings = {
        .on_status = on_words,
        .on_status_complete = on_status_end,
        .on_header_field = on_header,
        .on_header_field_complete = on_name_end,
        .on_header_value = on_header,
        .on_header_value_complete = on_header_end,
        .on_body = on_words,
        .on_message_complete = on_answer_end,
    };
    char host[256], port[8], path[URL_BYTES], query[URL_BYTES];
    uint8_t nonce[16], key[24 + 36], digest[SHA_DIGEST_LENGTH];

    if (!transfer_url_part(&w->x, CURLUPART_HOST, host, sizeof host) ||
        !transfer_url_part(&w->x, CURLUPART_PORT, port, sizeof port) ||
        !transfer_url_part(&w->x, CURLUPART_PATH, path, sizeof path) ||
        !transfer_url_part(&w->x, CURLUPART_QUERY, query, sizeof query))
        return false;
    randombytes_buf(nonce, sizeof nonce);
    EVP_EncodeBlock(key, nonce, sizeof nonce);
    memcpy(key + 24, "258EAFA5-E914-47DA-95CA-C5AB0DC85B11", 36);
    EVP_EncodeBlock((uint8_t *)w->accept, SHA1(key, sizeof key, digest), sizeof digest);
    w->out_end = (size_t)snprintf(
        w->out, sizeof w->out,
        "GET %s%s%s HTTP/1.1\r\nHost: %s%s%s\r\nUser-Agent: sluice\r\nUpgrade: websocket\r\n"
        "Connection: Upgrade\r\nSec-WebSocket-Key: %.24s\r\nSec-WebSocket-Version: 13\r\n\r\n",
        path, *query ? "?" : "", query, host, *port ? ":" : "", port, (const char *)key);
    llhttp_init(&w->http, HTTP_RESPONSE, &settings);
    w->http.data = w;
    return true;
}

static int handshake(struct websocket *w, struct websocket_fault *fault)
{
    const bool is_late = clock_monotonic_ns() >= w->request.wait.deadline_ns;
    const llhttp_errno_t e = fill(w) ? llhttp_execute(&w->http, w->in, w->in_end) : HPE_OK;
    const unsigned status = w->http.status_code;

    w->in_at = w->in_end;
    if (e == HPE_PAUSED && status == 101 && w->http.upgrade && w->is_accepted) {
        w->in_at = (size_t)(llhttp_get_error_pos(&w->http) - w->in);
        w->is_open = true;
        transfer_read_ahead(&w->x);
        return WEBSOCKET_OPENED;
    }
    if (e == HPE_OK && !is_late && (status < 200 || wait_or_end(w, fault) == WEBSOCKET_WAIT))
        return wait_or_end(w, fault);
    if (status < 200)
        return e == HPE_OK ? fail(fault, -ETIMEDOUT, "the server has not answered in %u s", OPEN_S)
                           : fail(fault, -EPROTO, "the server does not speak WebSocket");
    fail(fault, 0, "the server has refused the connection: %u %s", status, w->words);
    fault->status = status;
    fault->retry_after_s = w->retry_after_s;
    return -ECONNREFUSED;
}

/* --- frames ----------------------------------------------------------------------------------- */

static ssize_t on_read(uint8_t *ret, size_t room, int flags, void *arg)
{
    struct websocket *w = arg;
    const size_t n = fill(w) ? MIN(room, w->in_end - w->in_at) : 0;

    memcpy(ret, w->in + w->in_at, n);
    w->in_at += n;
    return (ssize_t)n;
}

static ssize_t on_write(const uint8_t *data, size_t bytes, int flags, void *arg)
{
    struct websocket *w = arg;

    memcpy(w->out + w->out_end, data, bytes);
    w->out_end += bytes;
    return (ssize_t)bytes;
}

static int on_mask(uint8_t *ret, size_t bytes, void *arg)
{
    randombytes_buf(ret, bytes);
    return 0;
}

static int queue(struct websocket *w, uint8_t opcode, const void *data, size_t bytes)
{
    struct wslay_frame_iocb f = { 1, 0, opcode, bytes, .mask = 1, data, bytes };

    if (!w->is_open)
        return -ENOTCONN;
    if (bytes + 14 > sizeof w->out - w->out_end) /* with the longest header */
        return -ENOBUFS;
    return lib.wslay_frame_send(w->frames, &f) < 0 ? -EINVAL : 0;
}

static int control(struct websocket *w, uint8_t opcode, size_t bytes, struct websocket_fault *fault)
{
    if (opcode == WSLAY_CONNECTION_CLOSE && bytes < 2)
        return fail(fault, -ECONNRESET, "the server has closed the connection");
    if (opcode == WSLAY_CONNECTION_CLOSE)
        return fail(fault, -ECONNRESET, "the server has closed the connection with code %d%s%.*s",
                    w->control[0] << 8 | w->control[1], bytes > 2 ? ": " : "", (int)bytes - 2,
                    (const char *)w->control + 2);
    if (opcode == WSLAY_PING && queue(w, WSLAY_PONG, w->control, bytes) < 0)
        return fail(fault, -ENOBUFS, "the server does not read");
    if (opcode == WSLAY_PONG && bytes == sizeof w->pinged_ns) {
        uint64_t ns;

        memcpy(&ns, w->control, sizeof ns);
        w->answered_ns = ns <= w->pinged_ns ? ns : w->answered_ns;
    }
    return WEBSOCKET_ALIVE;
}

/* Takes a piece of a frame. Whether a text is UTF-8 is for its reader to find. */
static int take(struct websocket *w, const struct wslay_frame_iocb *f,
                struct websocket_fault *fault)
{
    const size_t at = w->frame_bytes, total = w->message_bytes + f->payload_length;

    w->frame_bytes = at + f->data_length < f->payload_length ? at + f->data_length : 0;
    if (wslay_is_ctrl_frame(f->opcode)) {
        memcpy(w->control + at, f->data, f->data_length);
        return w->frame_bytes > 0 ? WEBSOCKET_WAIT
                                  : control(w, f->opcode, f->payload_length, fault);
    }
    if (total > w->message_bytes_max)
        return fail(fault, -EMSGSIZE, "a message has %zu bytes or more, and the limit is %zu",
                    total, w->message_bytes_max);
    if (total >= w->message_room) {
        const size_t room = MIN(2 * total, w->message_bytes_max) + 1;
        char *more = realloc(w->message, room);

        if (more == NULL)
            return fail(fault, -ENOMEM, "there is no memory for a message of %zu bytes", total);
        w->message = more;
        w->message_room = room;
    }
    memcpy(w->message + w->message_bytes + at, f->data, f->data_length);
    if (w->frame_bytes > 0)
        return WEBSOCKET_WAIT;
    w->message[w->message_bytes = total] = '\0';
    w->is_fragmented = !f->fin;
    return f->fin ? WEBSOCKET_MESSAGE : WEBSOCKET_WAIT;
}

int websocket_next(struct websocket *w, const char **ret, size_t *ret_bytes,
                   struct websocket_fault *fault)
{
    int step = WEBSOCKET_WAIT;

    if (w->fd < 0 && (w->fd = transfer_connect(&w->pool, &w->x, &w->request)) < 0) {
        w->error = w->fd;
        return wait_or_end(w, fault);
    }
    flush(w);
    if (!w->is_open)
        return handshake(w, fault);
    if (!w->is_fragmented)
        w->message_bytes = 0;
    for (unsigned i = 0; i < PIECES_MAX && step == WEBSOCKET_WAIT; i++) {
        struct wslay_frame_iocb f;
        const ssize_t n = lib.wslay_frame_recv(w->frames, &f);

        if (n == WSLAY_ERR_WANT_READ)
            return wait_or_end(w, fault);
        if (n < 0 || f.rsv != 0 || f.mask || (f.opcode & 7) > 2 ||
            f.payload_length > (wslay_is_ctrl_frame(f.opcode) ? sizeof w->control : SIZE_MAX / 2) ||
            (!wslay_is_ctrl_frame(f.opcode) &&
             w->is_fragmented != (f.opcode == WSLAY_CONTINUATION_FRAME)))
            return fail(fault, -EPROTO, "the server has sent a frame that WebSocket forbids");
        step = take(w, &f, fault);
    }
    *ret = w->message;
    *ret_bytes = w->message_bytes;
    return step;
}

struct pollfd websocket_poll(struct websocket *w, uint64_t *until_ns)
{
    if (w->error != -EAGAIN)
        *until_ns = 0;
    if (!w->is_open)
        *until_ns =
            MIN(*until_ns, w->fd < 0 && w->pool.timer_ns != 0 ? w->pool.timer_ns
                                                              : w->request.wait.deadline_ns);
    if (w->fd < 0)
        return (struct pollfd){ w->pool.epoll_fd, POLLIN, 0 };
    return (struct pollfd){ w->fd, w->out_end > 0 ? POLLIN | POLLOUT : POLLIN, 0 };
}

int websocket_send(struct websocket *w, const char *text, size_t bytes)
{
    if (text != NULL)
        return queue(w, WSLAY_TEXT_FRAME, text, bytes);
    w->pinged_ns = clock_monotonic_ns();
    return queue(w, WSLAY_PING, &w->pinged_ns, sizeof w->pinged_ns);
}

uint64_t websocket_answered_ns(const struct websocket *w) { return w->answered_ns; }

int websocket_open(struct websocket **ret, const struct websocket_options *o,
                   struct websocket_fault *fault)
{
    static const struct wslay_frame_callbacks callbacks = { on_write, on_read, on_mask };
    char url[URL_BYTES];
    const struct transfer_options to = { url, "http,https", true, .ca = o->ca, .in_pool = true };
    struct websocket *w;
    int e;

    if ((strncmp(o->url, "ws://", 5) != 0 && strncmp(o->url, "wss://", 6) != 0) ||
        (size_t)snprintf(url, sizeof url, "http%s", o->url + 2) >= sizeof url)
        return fail(fault, -EINVAL, "the address is too long, or lacks wss:// or ws://");
    if ((w = calloc(1, sizeof *w)) == NULL)
        return fail(fault, -ENOMEM, "there is no memory for a connection");
    w->fd = -1;
    w->message_bytes_max = o->message_bytes_max;
    w->request.method = "GET";
    w->request.wait.deadline_ns = clock_monotonic_ns() + OPEN_S * NS_PER_S;
    if ((e = transfer_pool_open(&w->pool, -1)) == 0 &&
        (e = library_load(&library, w->x.why, sizeof w->x.why)) == 0 &&
        (e = transfer_open(&w->x, &to)) == 0 &&
        (sodium_init() < 0 || !handshake_begin(w) || !TRANSFER_SET(&w->x, PROXY, o->proxy) ||
         (o->proxy != NULL && !TRANSFER_SET(&w->x, NOPROXY, "")) ||
         lib.wslay_frame_context_init(&w->frames, &callbacks, w) != 0))
        e = -EINVAL;
    if (e < 0) {
        fail(fault, e, "%s", w->x.why[0] != '\0' ? w->x.why : strerror(-e));
        websocket_close(w);
        return e;
    }
    *ret = w;
    return 0;
}

void websocket_close(struct websocket *w)
{
    if (w == NULL)
        return;
    if (queue(w, WSLAY_CONNECTION_CLOSE, "\x03\xe8", 2) == 0) /* 1000: a normal closure */
        flush(w);
    if (w->frames != NULL)
        lib.wslay_frame_context_free(w->frames);
    transfer_abandon(&w->pool, &w->x);
    transfer_close(&w->x);
    transfer_pool_close(&w->pool);
    free(w->message);
    free(w);
}
