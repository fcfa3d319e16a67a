/*
 * admin_client.c - see admin_client.h.
 */
#include "cli/common/admin_client.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "net/frame.h"
#include "net/keep_alive.h"

#define CLIENT_BUF_BYTES (ADMIN_RESPONSE_BYTES_MAX + ADMIN_DELIMITER_MAX)
#define LARGE_BYTES      (64u << 10)
#define CONNECT_MS_MAX   10000 /* to connect and shake hands */

int admin_client_open(struct admin_client *ret, const char *path)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    const struct timeval limit = { .tv_sec = CONNECT_MS_MAX / 1000 };
    int rc;

    *ret = (struct admin_client){ .fd = -1 };
    if (strlen(path) >= sizeof address.sun_path)
        return -ENAMETOOLONG;
    memcpy(address.sun_path, path, strlen(path));
    ret->buf = malloc(CLIENT_BUF_BYTES);
    if (ret->buf == NULL)
        return -ENOMEM;
    ret->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    rc = ret->fd < 0 ? -errno : 0;
    /* Without a limit, connect() blocks for ever once the backlog of a hanging node is full. */
    if (rc == 0)
        (void)setsockopt(ret->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (rc == 0 && connect(ret->fd, (struct sockaddr *)&address, sizeof address) < 0)
        rc = errno == EAGAIN ? -ETIMEDOUT : -errno;
    memcpy(&ret->peer, &address, sizeof address);
    if (rc < 0)
        admin_client_close(ret);
    return rc;
}

/* --- over TLS ------------------------------------------------------------------------------- */

/* Copies HOST:PORT, with a NUL between the two. Returns NULL if the text has another form. */
static char *address_split(const char *address, const char **ret_port)
{
    const char *colon = strrchr(address, ':');
    size_t host = colon ? (size_t)(colon - address) : 0;
    char *copy;

    if (host == 0 || colon[1] == '\0')
        return NULL;
    if (address[0] == '[' && address[host - 1] == ']') {
        address++;
        host -= 2;
    } else if (memchr(address, ':', host) != NULL) {
        return NULL; /* IPv6 without brackets */
    }
    copy = host > 0 ? strdup(address) : NULL;
    if (copy == NULL)
        return NULL;
    *ret_port = strrchr(copy, ':') + 1;
    copy[host] = '\0';
    return copy;
}

static int wait_for(int fd, short events, uint64_t deadline_ns)
{
    struct pollfd p = { .fd = fd, .events = events };

    for (;;) {
        uint64_t now = clock_monotonic_ns();
        int rc = now < deadline_ns ? poll(&p, 1, (int)((deadline_ns - now) / NS_PER_MS) + 1) : 0;

        if (rc > 0)
            return 0;
        if (rc == 0)
            return -ETIMEDOUT;
        if (errno != EINTR)
            return -errno;
    }
}

/* Returns a connected socket that does not block, or a negative errno. */
static int dial(const struct addrinfo *to, uint64_t deadline_ns)
{
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), rc = 0, one = 1;
    socklen_t bytes = sizeof rc;

    if (fd < 0)
        return -errno;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    keep_alive(fd);
    if (connect(fd, to->ai_addr, to->ai_addrlen) < 0)
        rc = errno == EINPROGRESS ? wait_for(fd, POLLOUT, deadline_ns) : -errno;
    if (rc == 0 && getsockopt(fd, SOL_SOCKET, SO_ERROR, &rc, &bytes) == 0)
        rc = -rc;
    if (rc == 0)
        return fd;
    close(fd);
    return rc;
}

static int handshake(struct admin_client *c, const char *address, uint64_t deadline_ns,
                     char error[ADMIN_CLIENT_ERROR_BYTES])
{
    int rc;

    while ((rc = tls_handshake(c->tls)) == -EAGAIN) {
        rc = wait_for(c->fd, tls_wants(c->tls), deadline_ns);
        if (rc < 0)
            return text_fail(error, ADMIN_CLIENT_ERROR_BYTES, rc, "%.200s does not answer: %s",
                             address, strerror(-rc));
    }
    if (rc < 0)
        snprintf(error, ADMIN_CLIENT_ERROR_BYTES, "%.200s: %s%s", address, tls_error(c->tls),
                 rc == -EPROTO ? "; is it the port of admin.listen?" : "");
    return rc;
}

/* Connects to one of the name's addresses, and shakes hands. Closes c after a failure. */
static int open_one(struct admin_client *c, struct tls_context *x, const struct addrinfo *to,
                    const char *address, uint64_t deadline_ns, char error[ADMIN_CLIENT_ERROR_BYTES])
{
    int rc = dial(to, deadline_ns);

    if (rc < 0)
        return text_fail(error, ADMIN_CLIENT_ERROR_BYTES, rc, "no daemon answers at %.200s: %s",
                         address, strerror(-rc));
    c->fd = rc;
    c->peer_bytes = to->ai_addrlen;
    memcpy(&c->peer, to->ai_addr, to->ai_addrlen);
    c->buf = malloc(CLIENT_BUF_BYTES);
    snprintf(error, ADMIN_CLIENT_ERROR_BYTES, "no memory");
    rc = c->buf == NULL ? -ENOMEM : tls_new_fd(&c->tls, x, false, c->fd);
    if (rc == 0)
        rc = handshake(c, address, deadline_ns, error);
    if (rc < 0)
        admin_client_close(c);
    return rc;
}

/* Tries each address of the name. If all fail, a refusal says more than silence. */
static int open_any(struct admin_client *c, struct tls_context *x, const char *address,
                    uint64_t deadline_ns, char error[ADMIN_CLIENT_ERROR_BYTES])
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV }, *list;
    const char *port;
    char *host = address_split(address, &port);
    unsigned left = 0;
    int rc;

    if (host == NULL)
        return text_refuse(error, ADMIN_CLIENT_ERROR_BYTES, "'%.200s' is not HOST:PORT", address);
    rc = getaddrinfo(host, port, &hints, &list);
    free(host);
    if (rc != 0)
        return text_fail(error, ADMIN_CLIENT_ERROR_BYTES, -EHOSTUNREACH, "%.200s: %s", address,
                         gai_strerror(rc));
    rc = -EHOSTUNREACH;
    for (const struct addrinfo *to = list; to != NULL; to = to->ai_next)
        left++;
    for (const struct addrinfo *to = list; to != NULL && rc < 0; to = to->ai_next) {
        uint64_t now_ns = clock_monotonic_ns(); /* a silent address leaves the others their share */
        uint64_t until_ns = now_ns < deadline_ns ? now_ns + (deadline_ns - now_ns) / left-- : 0;
        const bool was_refused = rc == -EACCES || rc == -EPROTO;
        char unused[ADMIN_CLIENT_ERROR_BYTES];
        const int e = open_one(c, x, to, address, until_ns, was_refused ? unused : error);

        rc = e < 0 && was_refused ? rc : e;
    }
    freeaddrinfo(list);
    return rc;
}

int admin_client_open_tls(struct admin_client *ret, const char *address,
                          const struct tls_files *files, char error[ADMIN_CLIENT_ERROR_BYTES])
{
    uint64_t deadline_ns = clock_monotonic_ns() + CONNECT_MS_MAX * NS_PER_MS;
    struct tls_context *x;
    char sentence[TLS_ERROR_BYTES];
    int rc;

    *ret = (struct admin_client){ .fd = -1 };
    rc = tls_context_new(&x, files, sentence);
    if (rc < 0)
        return text_refuse(error, ADMIN_CLIENT_ERROR_BYTES, "%s", sentence);
    rc = open_any(ret, x, address, deadline_ns, error);
    if (rc == 0)
        ret->context = x;
    else
        tls_context_free(x);
    return rc;
}

const char *admin_client_error(const struct admin_client *c)
{
    if (c->port != NULL)
        return c->port;
    return c->tls != NULL && tls_error(c->tls)[0] != '\0' ? tls_error(c->tls) : NULL;
}

/* --- both ----------------------------------------------------------------------------------- */

void admin_client_close(struct admin_client *c)
{
    if (c->tls != NULL)
        (void)tls_close_notify(c->tls);
    tls_free(c->tls);
    tls_context_free(c->context);
    if (c->fd >= 0)
        close(c->fd);
    free(c->buf);
    *c = (struct admin_client){ .fd = -1 };
}

static ssize_t client_write(struct admin_client *c, const void *data, size_t bytes)
{
    struct iovec iov = { (void *)(uintptr_t)data, bytes };
    ssize_t n;

    if (c->tls == NULL) {
        n = send(c->fd, data, bytes, MSG_NOSIGNAL);
        return n < 0 ? -errno : n;
    }
    while ((n = tls_writev(c->tls, &iov, 1)) == -EAGAIN) {
        int rc =
            wait_for(c->fd, tls_wants(c->tls), clock_monotonic_ns() + CONNECT_MS_MAX * NS_PER_MS);

        if (rc < 0)
            return rc;
    }
    return n;
}

/* Reads the bytes that are there, after a wait of at most timeout_ms (-1: for ever). Returns 0 at
 * the end. */
static ssize_t client_read(struct admin_client *c, void *to, size_t bytes, int timeout_ms)
{
    struct pollfd p = { .fd = c->fd, .events = POLLIN };
    ssize_t n = c->tls != NULL ? tls_read(c->tls, to, bytes) : -EAGAIN;

    while (n == -EAGAIN) {
        if (c->tls != NULL)
            p.events = tls_wants(c->tls);
        n = poll(&p, 1, timeout_ms);
        if (n <= 0)
            return n == 0 ? -ETIMEDOUT : -errno;
        if (c->tls != NULL)
            n = tls_read(c->tls, to, bytes);
        else
            n = recv(c->fd, to, bytes, 0);
        if (n < 0 && c->tls == NULL)
            n = -errno;
    }
    return n == -ETIMEDOUT ? -EHOSTUNREACH : n; /* TCP has given up, so more waiting is useless */
}

static int send_frame(struct admin_client *c, const uint8_t *frame, int64_t bytes)
{
    for (int64_t at = 0; at < bytes;) {
        ssize_t n = client_write(c, frame + at, (size_t)(bytes - at));

        if (n == -EINTR)
            continue;
        /* If the daemon has closed the connection, its reason may still be in the bytes that it
         * sent. */
        if (n < 0)
            return n == -EPIPE || n == -ECONNRESET ? 0 : (int)n;
        at += n;
    }
    return 0;
}

int admin_client_send(struct admin_client *c, const struct admin_request *r)
{
    const size_t cap = ADMIN_REQUEST_BYTES_MAX + ADMIN_DELIMITER_MAX;
    uint8_t *frame = malloc(cap);
    const int64_t bytes = frame != NULL ? admin_request_encode(r, frame, cap) : -ENOMEM;
    const int e = bytes < 0 ? (int)bytes : send_frame(c, frame, bytes);

    free(frame);
    return e;
}

static int client_find(const struct admin_client *c, size_t *head, size_t *body)
{
    return admin_frame_find(c->buf + c->at, c->bytes - c->at, ADMIN_RESPONSE_BYTES_MAX, head, body);
}

bool admin_client_ready(const struct admin_client *c)
{
    size_t head, body;

    return client_find(c, &head, &body) != -EAGAIN;
}

/* Reads more bytes into the buffer. It stops shortly after the end of a large response, because
 * what follows has to be moved to the front. */
static int client_fill(struct admin_client *c, int timeout_ms)
{
    size_t head = 0, body = 0, end = CLIENT_BUF_BYTES;
    ssize_t n;

    if (client_find(c, &head, &body) == -EAGAIN && body >= LARGE_BYTES)
        end = MIN(head + body + ADMIN_DELIMITER_MAX, end);
    if (c->at > 0) {
        memmove(c->buf, c->buf + c->at, c->bytes - c->at);
        c->bytes -= c->at;
        c->at = 0;
    }
    assert(c->bytes < end);
    n = client_read(c, c->buf + c->bytes, end - c->bytes, timeout_ms);
    if (n < 0)
        return (int)n;
    if (n == 0)
        return -ECONNRESET;
    c->bytes += (size_t)n;
    return 0;
}

/* If this is another port, its first answer may be an Error frame. */
static void port_note(struct admin_client *c)
{
    sluice_v1_Error error;
    struct frame f;

    if (frame_parse_server(&f, c->buf + c->at, c->bytes - c->at, CLIENT_BUF_BYTES) < 0 ||
        f.kind != SERVER_ERROR || frame_get_error(&error, &f) < 0)
        return;
    c->port = error.code == sluice_v1_ErrorCode_ERROR_WRONG_PORT
                  ? "this is the port of the nodes among themselves (peer.listen); commands go to "
                    "admin.listen"
                  : "this is the port for events (ingest.port); commands go to admin.listen";
}

int admin_client_next(struct admin_client *c, int timeout_ms, struct admin_response *ret)
{
    size_t head, body;
    int rc;

    while ((rc = client_find(c, &head, &body)) == -EAGAIN) {
        rc = client_fill(c, timeout_ms);
        if (rc < 0)
            return rc;
    }
    if (rc < 0)
        return rc;
    if (!c->answered)
        port_note(c);
    c->answered = true;
    rc = c->port ? -EBADMSG : admin_response_decode(ret, c->buf + c->at + head, body);
    c->at += head + body;
    return rc;
}

int admin_client_probe(const struct admin_client *c, int timeout_ms)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + (uint64_t)timeout_ms * NS_PER_MS;
    const struct admin_request request = { .which = ADMIN_STATUS };
    struct sockaddr_storage peer = c->peer;
    const struct addrinfo to = { .ai_family = peer.ss_family,
                                 .ai_addr = (struct sockaddr *)&peer,
                                 .ai_addrlen = c->peer_bytes };
    struct admin_client probe = { .fd = -1 };
    char unused[ADMIN_CLIENT_ERROR_BYTES];
    struct admin_response response;
    int rc = c->context != NULL
                 ? open_one(&probe, c->context, &to, "", deadline_ns, unused)
                 : admin_client_open(&probe, ((struct sockaddr_un *)&peer)->sun_path);

    if (rc == 0)
        rc =
            admin_client_send(&probe, &request) ?: admin_client_next(&probe, timeout_ms, &response);
    admin_client_close(&probe);
    return rc;
}
