/*
 * serve.c - the traffic of one connection: requests out, frames in, time-outs.
 *
 * Requests go out back to back from `unsent`; answers are taken in whatever order they come.
 * Silence ends the connection: receipt_timeout_ms without an answer while one is due (or four times
 * that for one request, even if others are answered), or the same time in which the peer takes no
 * output. A ping on an idle connection keeps the server from closing it, and finds a peer that has
 * gone. It also distinguishes a server that waits for another region from one that is stuck. If the
 * connection is to be left (retry.c), no new requests are sent on it, but the server may still
 * answer earlier ones.
 *
 * Thread:  the client's.
 * Memory:  the input buffer, which grows to the longest frame, at most CLIENT_INPUT_BYTES_MAX.
 *          For a named reader, it also takes what the socket holds when the connection breaks.
 * Errors:  said in a sentence and returned.
 */
#include "client/internal.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "client/group.h"
#include "proto/wire.pb.h"

#define WRITE_REQUESTS_MAX 16
#define PATIENCE_TIMES_MAX 4
#define FINISH_NS          NS_PER_S /* the longest wait for a node to read the last Ack */

static int lost(struct sluice_client *c, int rc, const char *why)
{
    if (rc != -ECANCELED)
        client_say(c, 0, "%s: %s", c->connection.peer, why);
    return rc;
}

int serve_tls_lost(struct sluice_client *c, int rc)
{
    client_say(c, 0, "%s: %s", c->connection.peer, tls_error(c->connection.tls));
    return rc == -EPROTO ? -EBADMSG : rc; /* another time, another server may be there */
}

/* --- both ways ------------------------------------------------------------------------------ */

/* Returns the number of bytes taken, or a negative errno. After -EAGAIN the next call must begin
 * with the same bytes, because TLS requires that. */
static ssize_t bytes_write(struct connection *conn, struct iovec *iov, int n)
{
    struct msghdr message = { .msg_iov = iov, .msg_iovlen = (size_t)n };
    ssize_t sent;

    if (conn->tls)
        return tls_writev(conn->tls, iov, n);
    do
        sent = sendmsg(conn->fd, &message, MSG_NOSIGNAL);
    while (sent < 0 && errno == EINTR);
    return sent < 0 ? -errno : sent;
}

static ssize_t bytes_read(struct connection *conn, void *to, size_t room)
{
    ssize_t n;

    if (conn->tls)
        return tls_read(conn->tls, to, room);
    do
        n = recv(conn->fd, to, room, 0);
    while (n < 0 && errno == EINTR);
    return n < 0 ? -errno : n;
}

/* --- output --------------------------------------------------------------------------------- */

/* Counts the bytes that the socket has taken. Complete requests wait for their receipts from now
 * on. */
static void requests_sent(struct sluice_client *c, size_t bytes)
{
    struct connection *conn = &c->connection;
    uint64_t now_ns = clock_monotonic_ns();

    conn->written_ns = now_ns;
    pthread_mutex_lock(&c->mutex);
    c->stats.bytes_sent += bytes;
    while (bytes) {
        struct request *r = c->unsent;
        size_t left = r->bytes - conn->offset;

        if (conn->offset == 0) {
            if (r->attempts++ == 0)
                r->first_sent_ns = now_ns;
            else
                c->stats.resent++;
        }
        if (bytes < left) {
            conn->offset += bytes;
            break;
        }
        bytes -= left;
        conn->offset = 0;
        r->sent_ns = now_ns;
        r->connection = conn->number;
        c->unsent = r->next;
    }
    pthread_mutex_unlock(&c->mutex);
}

/* Finds the next requests' bytes. A request that this server must not get is answered here.
 * If the connection is to be left, or a report is next, only a request that was begun is finished,
 * because TLS may have more of it in a record that is half sent. */
static int requests_gather(struct sluice_client *c, struct iovec *iov)
{
    const struct connection *conn = &c->connection;
    const bool goes_on = conn->leave_ns == 0 && c->report_stage != REPORT_QUEUED;
    size_t left = conn->tls ? tls_writing(conn->tls) : 0;
    struct request *held = NULL;
    int status = 0;
    int n = 0;

    pthread_mutex_lock(&c->mutex);
    for (struct request *r = c->unsent; r && n < WRITE_REQUESTS_MAX; r = r->next) {
        size_t offset = n == 0 ? conn->offset : 0;

        if (left == 0 && offset == 0 && !goes_on)
            break;
        if (r->bytes > c->frame_bytes_max || r->events > c->batch_events_max)
            status = -EMSGSIZE;
        else if (r->type.type != 0 && client_own_type(c, r->type.name) != (int)r->type.type)
            status = -ENOENT;
        else if (left == 0 && offset == 0 && c->is_stale && c->is_stale(c->options.arg, r->user))
            status = -ETIME;
        if (status < 0) {
            if (n == 0)
                held = r;
            break;
        }
        iov[n++] = (struct iovec){ .iov_base = (void *)(uintptr_t)(r->frame + offset),
                                   .iov_len = r->bytes - offset };
        left -= left < r->bytes - offset ? left : r->bytes - offset;
    }
    c->asleep = n == 0 && !held;
    pthread_mutex_unlock(&c->mutex);
    if (held) {
        struct sluice_receipt receipt = { .status = status };

        assert(c->connection.offset == 0);
        client_complete(c, held, &receipt);
        return -EAGAIN;
    }
    return n;
}

/* Finishes a ping or a report that was begun. Returns 0 when it is sent, -EAGAIN, or an error. */
static int control_write(struct connection *conn)
{
    while (conn->control_offset < conn->control_bytes) {
        struct iovec iov = { conn->control + conn->control_offset,
                             conn->control_bytes - conn->control_offset };
        ssize_t n = bytes_write(conn, &iov, 1);

        if (n < 0)
            return (int)n;
        conn->control_offset += (size_t)n;
        conn->written_ns = clock_monotonic_ns();
    }
    conn->control_bytes = conn->control_offset = 0;
    return 0;
}

/* Writes until all is sent (returns 0) or the socket is full (returns 1). */
static int serve_write(struct sluice_client *c)
{
    struct iovec iov[WRITE_REQUESTS_MAX];

    for (;;) {
        int rc = control_write(&c->connection);

        if (rc < 0)
            return rc == -EAGAIN ? 1 : rc;
        int n = requests_gather(c, iov);

        if (n == 0 && !feed_report_start(c))
            return 0;
        if (n <= 0)
            continue;
        ssize_t sent = bytes_write(&c->connection, iov, n);

        if (sent < 0)
            return sent == -EAGAIN ? 1 : (int)sent;
        requests_sent(c, (size_t)sent);
    }
}

/* Returns if_idle if the run has stored events and no batch waits, or else BUSY. */
static sluice_v1_Ping_Presence presence(struct sluice_client *c, sluice_v1_Ping_Presence if_idle)
{
    pthread_mutex_lock(&c->mutex);
    const bool is_idle = c->run != 0 && c->stored != 0 && c->requests == 0;

    pthread_mutex_unlock(&c->mutex);
    return is_idle ? if_idle : sluice_v1_Ping_Presence_BUSY;
}

static void ping_start(struct sluice_client *c, sluice_v1_Ping_Presence says)
{
    struct connection *conn = &c->connection;
    const sluice_v1_Ping ping = { .nonce = ++conn->ping_nonce, .presence = says };
    ssize_t bytes = frame_put_ping(conn->control, sizeof(conn->control), &ping);

    assert(bytes > 0 && conn->control_bytes == 0 && conn->offset == 0);
    conn->control_bytes = (size_t)bytes;
    conn->ping_waits = true;
    conn->ping_ns = clock_monotonic_ns();
}

/* Tells the node of a clean end, without waiting. */
static int sender_leave(struct sluice_client *c)
{
    const sluice_v1_Ping_Presence says = presence(c, sluice_v1_Ping_Presence_ENDS);

    if (says == sluice_v1_Ping_Presence_ENDS && control_write(&c->connection) == 0) {
        ping_start(c, says);
        (void)control_write(&c->connection);
    }
    return -ECANCELED;
}

static bool node_has_closed(const struct connection *conn)
{
    struct pollfd closed = { .fd = conn->fd, .events = POLLRDHUP };

    return poll(&closed, 1, 0) > 0;
}

int sluice_acks_write(struct sluice_client *c)
{
    struct connection *conn = &c->connection;
    sluice_v1_Ack ack;
    int rc;

    while ((rc = control_write(conn)) == 0 && reading_ack(c, &ack)) {
        conn->control_bytes = (size_t)frame_put_ack(conn->control, sizeof(conn->control), &ack);
        conn->has_acked |= strcmp(ack.position, PROBE_POSITION) != 0;
        if (strcmp(ack.position, PROBE_POSITION) != 0 && !node_has_closed(conn))
            client_move_commit(c, COMMIT_DUE, COMMIT_SENT);
    }
    return rc == -EAGAIN ? 1 : rc;
}

/* Sends the last Ack, and discards input until the node closes the connection. Closing a socket
 * with unread events would reset the connection, and the node might then never read the Ack. */
static void acks_finish(struct sluice_client *c)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + FINISH_NS;
    struct connection *conn = &c->connection;
    const bool was_open = !node_has_closed(conn);
    int blocked = sluice_acks_write(c);
    uint64_t now_ns;

    while (blocked >= 0 && conn->has_acked && (now_ns = clock_monotonic_ns()) < deadline_ns) {
        struct pollfd ready = { .fd = conn->fd, .events = blocked ? POLLIN | POLLOUT : POLLIN };
        const struct timespec wait = clock_timespec(deadline_ns - now_ns);

        if (!blocked)
            (void)shutdown(conn->fd, SHUT_WR);
        (void)ppoll(&ready, 1, &wait, NULL); /* client_poll() does not wait while closing */
        const ssize_t n = recv(conn->fd, conn->input, conn->input_max, MSG_DONTWAIT);

        if (n == 0 && was_open && !blocked)
            client_move_commit(c, COMMIT_SENT, COMMIT_SAFE);
        if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
            return;
        if (blocked)
            blocked = sluice_acks_write(c);
    }
}

static int reader_leave(struct sluice_client *c)
{
    if (c->group)
        sluice_group_revoke(c);
    acks_finish(c);
    return -ECANCELED;
}

/* --- input ---------------------------------------------------------------------------------- */

static int input_grow(struct connection *conn, size_t bytes)
{
    if (bytes <= conn->input_max)
        return 0;
    uint8_t *input = realloc(conn->input, bytes);

    if (!input)
        return -ENOMEM;
    conn->input = input;
    conn->input_max = bytes;
    return 0;
}

/* Reads the rest of a broken connection, and judges the frames from offset `at` on. Events before a
 * rollback or a gap are kept, because no node may have them any more. */
static enum backlog backlog_judge(struct connection *conn, size_t at)
{
    sluice_v1_Error error;
    struct frame f;

    while (input_grow(conn, conn->input_bytes + CLIENT_INPUT_BYTES_MIN) == 0) {
        const ssize_t n = bytes_read(conn, conn->input + conn->input_bytes, CLIENT_INPUT_BYTES_MIN);

        if (n <= 0)
            break;
        conn->input_bytes += (size_t)n;
    }
    while (frame_parse_server(&f, conn->input + at, conn->input_bytes - at,
                              CLIENT_INPUT_BYTES_MAX) == 0) {
        if (f.kind == SERVER_ERROR && frame_get_error(&error, &f) == 0 &&
            reading_is_moved_by(&error))
            return BACKLOG_KEPT;
        at += f.frame_bytes;
    }
    return BACKLOG_STALE;
}

/* Sends a reader's Ack, and looks for sluice_close() and for a broken connection. This runs between
 * any two frames, because a backlog can keep the reader from its poll() for minutes. */
static int reader_check(struct sluice_client *c, size_t at)
{
    struct connection *conn = &c->connection;
    /* POLLERR and POLLHUP are always reported. For a member, an orderly close counts too. */
    struct pollfd broken = { .fd = conn->fd, .events = c->group ? POLLRDHUP : 0 };

    if (client_is_closing(c) || reading_is_over(c->reading))
        return reader_leave(c);
    if (reading_request(c->reading)->name[0] == '\0' || conn->backlog != BACKLOG_LIVE)
        return 0;
    const bool is_broken = poll(&broken, 1, 0) > 0 || sluice_acks_write(c) < 0;

    if (is_broken)
        conn->backlog = backlog_judge(conn, at);
    return 0;
}

static int frames_take(struct sluice_client *c)
{
    struct connection *conn = &c->connection;
    struct frame f = { 0 };
    size_t at = 0;
    int rc;

    for (;;) {
        rc = conn->has_subscribed ? reader_check(c, at) : 0;
        if (rc < 0)
            return rc;
        rc = frame_parse_server(&f, conn->input + at, conn->input_bytes - at,
                                CLIENT_INPUT_BYTES_MAX);
        if (rc != 0)
            break;
        rc = reply_take(c, &f);
        if (rc < 0)
            return rc;
        at += f.frame_bytes;
    }
    if (rc != -EAGAIN)
        return lost(c, -EBADMSG,
                    conn->welcome ? "sent a frame that is not valid"
                                  : "does not speak Sluice's protocol");
    if (at > 0) /* else a part of one frame, which may be long */
        memmove(conn->input, conn->input + at, conn->input_bytes - at);
    conn->input_bytes -= at;
    return input_grow(conn, f.frame_bytes);
}

/* Takes all bytes that are there. Returns 0, or the reason why the connection has ended. */
static int serve_read(struct sluice_client *c)
{
    struct connection *conn = &c->connection;

    for (;;) {
        size_t room = conn->input_max - conn->input_bytes;

        assert(room > 0);
        ssize_t n = bytes_read(conn, conn->input + conn->input_bytes, room);

        if (n == -EAGAIN)
            return 0;
        if (n < 0)
            return conn->tls ? serve_tls_lost(c, (int)n) : lost(c, (int)n, strerror((int)-n));
        if (n == 0 && c->reading && reading_ended(c))
            return -ECANCELED;
        if (n == 0)
            return lost(c, -ECONNRESET, "closed the connection");
        conn->input_bytes += (size_t)n;
        conn->read_ns = clock_monotonic_ns();
        pthread_mutex_lock(&c->mutex);
        c->heard_ns = conn->read_ns;
        pthread_mutex_unlock(&c->mutex);
        int rc = frames_take(c);

        /* poll() does not know of bytes that TLS has already read, so this reads until none are
         * left. */
        if (rc < 0 || ((size_t)n < room && !conn->tls))
            return rc;
    }
}

/* --- the loop ------------------------------------------------------------------------------- */

static uint64_t earlier(uint64_t a_ns, uint64_t b_ns) { return a_ns < b_ns ? a_ns : b_ns; }
static uint64_t later(uint64_t a_ns, uint64_t b_ns) { return a_ns > b_ns ? a_ns : b_ns; }

/* Is an answer due on this connection? With the mutex. Requests are sent in the list's order. */
static bool is_due(const struct sluice_client *c)
{
    return c->head && c->head->connection == c->connection.number;
}

/* Is the connection to be left, and were all requests on it answered, or is the time for that
 * over? */
static bool is_left(struct sluice_client *c)
{
    bool due;

    if (c->connection.leave_ns == 0)
        return false;
    pthread_mutex_lock(&c->mutex);
    due = is_due(c);
    pthread_mutex_unlock(&c->mutex);
    return !due || clock_monotonic_ns() >= c->connection.leave_ns;
}

/* The time at which something has to be done if nothing happens. *ret_waits: an answer is due from
 * the peer, and it is too late then. Otherwise, a ping is due then. */
static uint64_t serve_deadline(struct sluice_client *c, bool blocked, bool *ret_waits)
{
    const struct connection *conn = &c->connection;
    uint64_t patience_ns = c->options.receipt_timeout_ms * NS_PER_MS, deadline_ns = UINT64_MAX;
    bool due;

    pthread_mutex_lock(&c->mutex);
    /* The first request has waited longest. While others are answered, the server is only slow, and
     * sending everything again would not help. But that has a limit, too. */
    due = is_due(c);
    if (due)
        deadline_ns = earlier(later(c->head->sent_ns, conn->answered_ns) + patience_ns,
                              c->head->sent_ns + PATIENCE_TIMES_MAX * patience_ns);
    pthread_mutex_unlock(&c->mutex);
    if (blocked && deadline_ns > conn->written_ns + patience_ns)
        deadline_ns = conn->written_ns + patience_ns;
    if (conn->ping_waits && deadline_ns > conn->ping_ns + patience_ns)
        deadline_ns = conn->ping_ns + patience_ns;
    due |= c->report_stage != REPORT_SETTLED;
    uint64_t ping_ms = due && c->options.ping_ms ? c->options.ping_ms : CLIENT_PING_IDLE_MS;
    uint64_t idle_ns = earlier(ping_ms * NS_PER_MS, patience_ns / 2);

    /* If the server owes an answer, it is pinged, even if much is written to it meanwhile. */
    idle_ns += due ? conn->read_ns : later(conn->read_ns, conn->written_ns);
    *ret_waits = blocked || conn->ping_waits || deadline_ns <= idle_ns;
    return *ret_waits ? deadline_ns : idle_ns;
}

/* A socket that is full or dead may still hold a reason, or receipts. */
static int write_failed(struct sluice_client *c, int rc)
{
    int read_rc = serve_read(c);

    return read_rc < 0 ? read_rc : lost(c, rc, strerror(-rc));
}

int serve_run(struct sluice_client *c)
{
    struct connection *conn = &c->connection;
    int rc = frames_take(c); /* what came with the Welcome */

    while (rc == 0) {
        bool waits;

        if (c->wants_types && conn->leave_ns == 0) {
            conn->leave_ns = clock_monotonic_ns() + c->options.receipt_timeout_ms * NS_PER_MS;
            client_say(c, 0, "%s: connecting again to learn the name of a type", conn->peer);
        }
        if (is_left(c))
            return -ECONNABORTED; /* serve_run() has reported it */
        client_resume(c, clock_monotonic_ns());
        int blocked = serve_write(c);

        if (blocked < 0)
            return write_failed(c, blocked);
        uint64_t deadline_ns = serve_deadline(c, blocked, &waits);
        short events = blocked ? POLLIN | POLLOUT : POLLIN;
        uint64_t next_ns = earlier(deadline_ns, client_due_ns(c));

        if (conn->leave_ns != 0)
            next_ns = earlier(next_ns, conn->leave_ns);
        int revents = client_poll(c, conn->fd, events, next_ns);

        if (client_is_closing(c))
            return sender_leave(c);
        if (revents & ~POLLOUT)
            rc = serve_read(c);
        else if (!revents && clock_monotonic_ns() >= deadline_ns) {
            if (serve_deadline(c, blocked, &waits) > deadline_ns)
                continue; /* a request was queued meanwhile */
            if (waits)
                return lost(c, -ETIMEDOUT, "has not answered in time");
            ping_start(c, presence(c, sluice_v1_Ping_Presence_IDLE));
        }
    }
    return rc;
}

/* The request may be as long as the longest pattern. A new socket has room for that. */
static int subscribe(struct sluice_client *c)
{
    const sluice_v1_Subscribe *request = reading_request(c->reading);
    ssize_t bytes = frame_put_subscribe(NULL, 0, request), n;
    uint8_t *frame = malloc((size_t)bytes);

    if (!frame)
        return lost(c, -ENOMEM, "no memory to subscribe");
    (void)frame_put_subscribe(frame, (size_t)bytes, request);
    n = bytes_write(&c->connection, &(struct iovec){ frame, (size_t)bytes }, 1);
    free(frame);
    c->connection.has_subscribed = true;
    return n == bytes ? 0 : write_failed(c, -ECONNRESET);
}

int serve_reading(struct sluice_client *c)
{
    const uint64_t silence_ns = reading_connected(c);
    uint64_t heard_ns;
    int rc = subscribe(c);

    if (rc == 0)
        rc = frames_take(c);
    heard_ns = clock_monotonic_ns();
    while (rc == 0) {
        const uint64_t deadline_ns = silence_ns != 0 ? heard_ns + silence_ns : UINT64_MAX;
        /* Read before the poll, so that a process that was paused looks at its socket again. */
        const bool is_overdue = clock_monotonic_ns() >= deadline_ns;
        int blocked = sluice_acks_write(c);

        if (blocked < 0)
            return write_failed(c, blocked);
        int revents =
            client_poll(c, c->connection.fd, blocked ? POLLIN | POLLOUT : POLLIN, deadline_ns);

        if (client_is_closing(c))
            return reader_leave(c);
        if (revents & ~POLLOUT) {
            rc = serve_read(c);
            heard_ns = clock_monotonic_ns(); /* after the callbacks, whose time is no silence */
        } else if (is_overdue) {
            rc = lost(c, -ETIMEDOUT, "has sent neither events nor heartbeats in time");
        }
        if (rc == 0 && finder_has_found(c))
            rc = lost(c, -ECONNABORTED, "is behind its cluster: moving to a current node");
    }
    return rc;
}

int serve_greet(struct sluice_client *c, uint64_t deadline_ns)
{
    struct connection *conn = &c->connection;
    sluice_v1_Hello hello = { .protocol = 1, .history = c->options.history != 0 };
    uint8_t frame[sizeof(hello) + 32];
    ssize_t bytes;

    (void)credentials_load_token(c);
    if (credentials_check_connection(c) < 0)
        return -EACCES;
    hello.reads = c->reading != NULL && !reading_request(c->reading)->has_known;
    strcpy(hello.producer, c->producer);
    hello.types_wanted = true;
    hello.copies = c->copies;
    hello.run = c->run;
    hello.stored = c->run != 0 ? c->stored : 0;
    hello.held_wanted = c->on_held != NULL;
    snprintf(hello.format, sizeof(hello.format), "%s", c->format ? c->format : "");
    hello.token.size = (pb_size_t)c->options.token_bytes;
    memcpy(hello.token.bytes, c->token, c->options.token_bytes);
    bytes = frame_put_hello(frame, sizeof(frame), &hello);
    assert(bytes > 0);
    /* A new socket has room for it. */
    if (bytes_write(conn, &(struct iovec){ frame, (size_t)bytes }, 1) != bytes)
        return write_failed(c, -ECONNRESET);
    while (!conn->welcome) {
        int rc = 0;

        if (client_poll(c, conn->fd, POLLIN, deadline_ns))
            rc = serve_read(c);
        else if (client_is_closing(c))
            rc = -ECANCELED;
        else if (clock_monotonic_ns() >= deadline_ns)
            rc = lost(c, -ETIMEDOUT, "has not answered in time");
        if (rc < 0)
            return rc;
    }
    return 0;
}
