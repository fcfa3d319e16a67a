/*
 * admin.c - the admin socket, and its connections on a loop (serve/loop.h); see admin.h.
 *
 * In a turn, each connection reads, does one piece of work, and writes. Then new ones are accepted.
 */
#include "serve/admin/admin.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text_fault.h"
#include "cluster/cluster.h"
#include "net/auth/auth.h"
#include "serve/admin/admin_connection.h"
#include "serve/admin/admin_path.h"
#include "serve/loop.h"

#define ACCEPTS_PER_TURN  8u
#define TAILS_THAT_END    4u                /* beside connections_max of those that follow */
#define ACCEPT_BACKOFF_NS (200 * NS_PER_MS) /* after accept() had no descriptor or memory */

enum { POLL_SOCKET, POLL_REMOTE, LISTENERS };

struct admin {
    struct loop loop; /* its connections are struct admin_connection */
    struct admin_config config;
    struct admin_answerer answerer;
    char path[sizeof((struct sockaddr_un *)0)->sun_path];
    int fd, remote_fd;
    bool bound; /* path is ours, and refers to this file: */
    dev_t device;
    ino_t inode;
    bool watching;
    uint64_t accept_after_ns;       /* monotonic */
    const struct pollfd *listeners; /* [LISTENERS] of the last poll(); NULL before the first */
    _Atomic unsigned connections;
    unsigned remote; /* of them, over TLS */
};

static const struct loop_kind admin_kind;

/* Removes a dead daemon's socket, so that ours can take its place. */
static int remove_stale(const struct sockaddr_un *address, char error[ADMIN_OPEN_ERROR_BYTES])
{
    const int rc = admin_path_check(address->sun_path, error);

    if (rc <= 0)
        return rc;
    return unlink(address->sun_path) < 0 && errno != ENOENT ? -errno : 0;
}

static int socket_bind(struct admin *a, char error[ADMIN_OPEN_ERROR_BYTES])
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    mode_t mode = a->config.shared ? 0666 : 0600;
    struct stat st;
    int rc;

    memcpy(address.sun_path, a->path, sizeof address.sun_path);
    rc = remove_stale(&address, error);
    if (rc < 0)
        return rc;
    a->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (a->fd < 0)
        return -errno;
    /* Linux gives the file the mode that the descriptor has: it is never open to others. */
    if (fchmod(a->fd, 0600) < 0 || bind(a->fd, (struct sockaddr *)&address, sizeof address) < 0)
        return -errno;
    if (chmod(a->path, mode) < 0 || lstat(a->path, &st) < 0)
        return -errno;
    a->bound = true;
    a->device = st.st_dev;
    a->inode = st.st_ino;
    return listen(a->fd, 64) < 0 ? -errno : 0;
}

static void config_defaults(struct admin_config *c)
{
    if (c->connections_max == 0)
        c->connections_max = 32;
    if (c->connections_max > ADMIN_CONNECTIONS_MAX)
        c->connections_max = ADMIN_CONNECTIONS_MAX;
    if (c->request_ms_max == 0)
        c->request_ms_max = 5000;
    if (c->output_ms_max == 0)
        c->output_ms_max = 30000;
    if (c->idle_ms_max == 0)
        c->idle_ms_max = 300000;
}

/* The most connections over TLS that may follow the log. */
static unsigned remote_max(const struct admin *a)
{
    return a->config.connections_max > 1 ? a->config.connections_max / 2 : 1;
}

static unsigned places_max(const struct admin *a, bool remote)
{
    return (remote ? remote_max(a) : a->config.connections_max) + CONFIG_ADMIN_RESERVE;
}

int admin_open(struct admin **ret, const struct admin_config *config,
               const struct admin_source *source, char error[ADMIN_OPEN_ERROR_BYTES])
{
    struct admin *a = ALLOC_ALIGNED(struct admin);
    struct loop_config loop = { .kind = &admin_kind, .arg = a, .more_fds_max = LISTENERS };
    int rc = -ENOMEM;

    error[0] = '\0';
    if (a == NULL)
        goto fail;
    a->fd = a->remote_fd = -1;
    a->config = *config;
    a->answerer.source = *source;
    a->answerer.tasks.wake = &a->loop.wake;
    config_defaults(&a->config);
    rc = -ENAMETOOLONG;
    if (strlen(config->path) >= sizeof a->path)
        goto fail;
    memcpy(a->path, config->path, strlen(config->path));
    loop.connections = &a->connections;
    loop.connections_max = places_max(a, false) + places_max(a, true);
    rc = loop_init(&a->loop, &loop) ?: fetch_buffer_init(&a->answerer.fetched);
    rc = rc ?: auth_view_open(&a->answerer.auth, config->tls != NULL ? config->auth : NULL);
    if (rc == 0)
        rc = socket_bind(a, error);
    if (rc == 0 && config->tls != NULL) {
        a->remote_fd = remote_listen(&config->ip, config->port, error);
        rc = a->remote_fd < 0 ? a->remote_fd : 0;
    }
    if (rc < 0)
        goto fail;
    *ret = a;
    return 0;
fail:
    if (error[0] == '\0')
        snprintf(error, ADMIN_OPEN_ERROR_BYTES, "admin socket %s: %s%s", config->path,
                 strerror(-rc), rc == -ENAMETOOLONG ? " (admin.socket names another place)" : "");
    admin_close(a);
    return rc;
}

static void on_close(void *arg, void *connection, bool stopping)
{
    struct admin *a = arg;
    struct admin_connection *c = connection;

    tap_stop(&a->answerer, c);
    operation_leave(c);
    query_leave(c);
    a->remote -= c->tls != NULL;
    connection_close(c);
}

/* --- places -------------------------------------------------------------------------------------
 *
 * There is always a place for a command, whatever other connections do. Only connections_max may
 * follow the log, because they stay for ever. There are more places for all other work that can
 * take long. And a connection that has asked for nothing gives its place to the next one.
 */

static bool follows(const struct admin_connection *c)
{
    return (c->tail.on && c->tail.follow) || query_follows(c);
}

/* Ends the tail or the query that follows. */
static void stop_reading(struct admin_connection *c)
{
    c->tail.on = false;
    query_leave(c);
}

/* Counts the connections of one kind that read the log. follow: only those that follow it. */
static unsigned tails_of(const struct admin *a, bool remote, bool reader, bool follow)
{
    unsigned n = 0;

    for (unsigned i = 0; i < a->loop.n; i++) {
        const struct admin_connection *c = a->loop.connection[i];

        n += (follows(c) || (c->tail.on && !follow)) && (c->tls != NULL || !remote) &&
             (c->role == CERTIFICATE_READER || !reader);
    }
    return n;
}

/* Is there a place for c, which has just begun a tail, or a query that follows? Readers leave one
 * place to an admin. */
static void limit_tails(struct admin *a, struct admin_connection *c)
{
    const bool follow = follows(c);
    const unsigned more = follow ? 0 : TAILS_THAT_END;
    const unsigned readers = remote_max(a) > 1 ? remote_max(a) - 1 : 1;
    const struct {
        const char *who;
        bool applies;
        unsigned max, there;
    } limit[] = {
        { "readers", c->role == CERTIFICATE_READER, readers + more,
          tails_of(a, true, true, follow) },
        { "connections over TLS", c->tls != NULL, remote_max(a) + more,
          tails_of(a, true, false, follow) },
        { "connections", true, a->config.connections_max + more,
          tails_of(a, false, false, follow) },
    };

    for (unsigned i = 0; i < sizeof limit / sizeof *limit; i++) {
        if (!limit[i].applies || limit[i].there <= limit[i].max)
            continue;
        stop_reading(c);
        connection_fail(
            c, EBUSY, false,
            "%u %s read the log already, and no more may (admin.connections_max); other "
            "commands have places of their own",
            limit[i].max, limit[i].who);
        return;
    }
}

/* Is the client not known yet, or may it ask for nothing? */
static bool is_stranger(const struct admin_connection *c)
{
    return !connection_is_known(c) || (c->tls != NULL && !remote_may(c, &admin_rows[ADMIN_STATUS]));
}

static unsigned strangers_from(const struct admin *a, const struct in6_addr *from)
{
    unsigned n = 0;

    for (unsigned i = 0; i < a->loop.n; i++) {
        const struct admin_connection *c = a->loop.connection[i];

        n += is_stranger(c) && memcmp(&c->from, from, sizeof *from) == 0;
    }
    return n;
}

/* How soon c has to give up its place; 0: never. Strangers go first, beginning with the address
 * that has the most of them. Then come readers, and then connections that wait for nothing. */
static unsigned gives_way(const struct admin *a, const struct admin_connection *c)
{
    if (is_stranger(c))
        return 2 + strangers_from(a, &c->from);
    if (c->tail.on || c->tap.on || c->operation != NULL || c->query != NULL)
        return 0;
    if (c->role == CERTIFICATE_READER)
        return 2;
    return c->state == CONNECTION_IDLE || c->state == CONNECTION_REQUEST;
}

/* Is there a place for one more? If not, the connection that gives_way() puts first is closed; of
 * several, the oldest. */
static bool make_place(struct admin *a, bool remote)
{
    unsigned out = a->loop.n, most = 0, there = remote ? a->remote : a->loop.n - a->remote;
    uint64_t oldest_ns = 0;

    if (there < places_max(a, remote))
        return true;
    for (unsigned i = 0; i < a->loop.n; i++) {
        const struct admin_connection *c = a->loop.connection[i];
        unsigned n = (c->tls != NULL) == remote ? gives_way(a, c) : 0;

        if (n > most || (n > 0 && n == most && c->since_ns < oldest_ns)) {
            oldest_ns = c->since_ns;
            out = i;
            most = n;
        }
    }
    if (most == 0)
        return false;
    loop_drop(&a->loop, out);
    return true;
}

/* --- those who come -----------------------------------------------------------------------------
 */

/* Sends one sentence to a client that is refused. The part that cannot be sent at once is lost. */
static void turn_away(int fd, int code, const char *sentence)
{
    uint8_t frame[ADMIN_ERROR_BYTES + 32];
    int64_t n = admin_response_begin(frame, sizeof frame, sentence, (uint32_t)code, true,
                                     ADMIN_BODY_NONE, 0);

    assert(n > 0);
    if (send(fd, frame, (size_t)n, MSG_DONTWAIT | MSG_NOSIGNAL) < 0) {
    }
    close(fd);
}

static void take(struct admin *a, int fd, uint64_t now_ns)
{
    struct admin_connection *c;
    struct ucred peer;
    socklen_t bytes = sizeof peer;
    char sentence[ADMIN_ERROR_BYTES];

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) < 0) {
        close(fd);
        return;
    }
    if (!a->config.allows(a->config.allows_arg, peer.uid)) {
        snprintf(sentence, sizeof sentence, "user %u may not administer this node (admin.uids)",
                 (unsigned)peer.uid);
        audit_stranger(peer.uid, peer.pid, sentence);
        turn_away(fd, EACCES, sentence);
        return;
    }
    if (!make_place(a, false)) {
        snprintf(sentence, sizeof sentence, "all %u admin connections are in use",
                 places_max(a, false));
        turn_away(fd, EBUSY, sentence);
        return;
    }
    if (connection_open(&c, fd, peer.uid, now_ns) < 0) {
        turn_away(fd, ENOMEM, "no memory for another admin connection");
        return;
    }
    c->pid = peer.pid;
    loop_add(&a->loop, c);
}

static void take_remote(struct admin *a, int fd, uint64_t now_ns)
{
    struct admin_connection *c;

    if (!make_place(a, true) || connection_open(&c, fd, ADMIN_UID_NOBODY, now_ns) < 0) {
        close(fd);
        return;
    }
    if (remote_begin(c, a->config.tls) < 0) {
        connection_close(c);
        return;
    }
    loop_add(&a->loop, c);
    a->remote++;
}

static void accept_some(struct admin *a, int from)
{
    const uint64_t now_ns = clock_monotonic_ns();

    for (unsigned n = 0; n < ACCEPTS_PER_TURN; n++) {
        int fd = accept4(from, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

        if (fd >= 0) {
            (from == a->fd ? take : take_remote)(a, fd, now_ns);
            continue;
        }
        if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS)
            a->accept_after_ns = now_ns + ACCEPT_BACKOFF_NS;
        if (errno != ECONNABORTED && errno != EINTR)
            break;
    }
}

/* Until when may c stay in its state? */
static uint64_t connection_deadline_ns(const struct admin *a, const struct admin_connection *c)
{
    const uint32_t ms[] = {
        [CONNECTION_IDLE] = a->config.idle_ms_max,
        [CONNECTION_REQUEST] = a->config.request_ms_max,
        [CONNECTION_OUTPUT] = a->config.output_ms_max,
    };

    if (c->state == CONNECTION_TAIL)
        return UINT64_MAX;
    return c->since_ns + ms[c->state] * NS_PER_MS;
}

static void expire(struct admin *a, struct admin_connection *c, uint64_t now_ns)
{
    if (connection_deadline_ns(a, c) > now_ns || c->closing) {
        c->broken |= c->closing && connection_deadline_ns(a, c) <= now_ns;
        return;
    }
    if (c->state == CONNECTION_REQUEST && connection_is_known(c)) {
        connection_fail(c, ETIMEDOUT, true, "the request was not complete within %u ms",
                        a->config.request_ms_max);
        connection_flush(c, now_ns);
    } else {
        c->broken = true;
    }
}

/* Has TLS read more than it has passed on? */
static bool is_pending(const struct admin_connection *c)
{
    return c->tls != NULL && connection_is_known(c) && tls_pending(c->tls);
}

static bool on_work(void *arg, void *connection, uint64_t now_ns)
{
    struct admin *a = arg;
    struct admin_connection *c = connection;
    const short revents = c->revents;
    bool tailed = c->tail.on || follows(c);
    int work;

    if (!connection_is_known(c) && revents != 0)
        remote_handshake(c);
    if (!connection_is_known(c)) {
        connection_update(c, now_ns);
        expire(a, c, now_ns);
        return !c->broken;
    }
    remote_expire(&a->answerer, c);
    if (((revents & (POLLIN | POLLHUP | POLLERR)) != 0 || is_pending(c)) &&
        connection_wants_input(c))
        connection_read(c);
    else if ((revents & (POLLERR | POLLHUP | POLLRDHUP)) != 0)
        c->broken = true;
    work = connection_work(&a->answerer, c, now_ns);
    if ((c->tail.on || follows(c)) && !tailed)
        limit_tails(a, c);
    if (work > 0 && !c->tap.on)
        c->since_ns = now_ns;
    connection_flush(c, now_ns);
    connection_update(c, now_ns);
    expire(a, c, now_ns);
    connection_update(c, now_ns);
    return !c->broken;
}

/* The source wakes us for commits only while a connection follows the log. */
static void watch_update(struct admin *a)
{
    const struct admin_source *s = &a->answerer.source;
    bool follow = false;
    unsigned i;

    for (i = 0; i < a->loop.n; i++)
        follow |= follows(a->loop.connection[i]);
    if (follow && !a->watching)
        a->watching = s->watch(s->arg, &a->loop.wake) == 0;
    else if (!follow && a->watching) {
        s->unwatch(s->arg, &a->loop.wake);
        a->watching = false;
    }
    /* Without a watch, followers are refused, because they would wait for ever. */
    for (i = 0; follow && !a->watching && i < a->loop.n; i++) {
        struct admin_connection *c = a->loop.connection[i];

        if (!follows(c))
            continue;
        stop_reading(c);
        connection_fail(c, EBUSY, false, "the log has too many followers");
    }
}

static void on_served(void *arg)
{
    struct admin *a = arg;
    const struct admin_source *s = &a->answerer.source;

    watch_update(a);
    operations_reap(&a->answerer);
    for (unsigned i = 0; a->listeners != NULL && i < LISTENERS; i++) {
        if (a->listeners[i].revents != 0)
            accept_some(a, a->listeners[i].fd);
    }
    s->log.rest(s->log.arg);
    parts_rest(s->parts, s->log.kept(s->log.arg));
}

/* One waiting request would hold up the status. */
static void on_turn(void *arg) { cluster_set_impatient(true); }

static bool on_is_due(void *arg, const void *connection, uint64_t now_ns)
{
    const struct admin *a = arg;
    const struct admin_connection *c = connection;

    return c->broken || connection_runnable(c, &a->answerer.source.log, now_ns) ||
           (is_pending(c) && connection_wants_input(c));
}

static void wake_by(struct admin *a, uint64_t until_ns, uint64_t now_ns)
{
    const uint64_t ms = until_ns > now_ns ? (until_ns - now_ns - 1) / NS_PER_MS + 1 : 0;

    a->loop.wait_ms = (int)MIN((uint64_t)a->loop.wait_ms, ms);
}

static unsigned on_waits_for(void *arg, const void *connection, struct pollfd *ret)
{
    struct admin *a = arg;
    const struct admin_connection *c = connection;
    const uint64_t now_ns = clock_monotonic_ns();
    const uint64_t tail_ns[] = { c->tail.look_ns, c->tail.until_ns, c->tail.heartbeat_ns };
    int events =
        (connection_wants_input(c) ? POLLIN : 0) | (connection_pending(c) > 0 ? POLLOUT : 0);

    wake_by(a, MIN(connection_deadline_ns(a, c), query_progress_due_ns(c)), now_ns);
    if (query_turn_ns(c) > now_ns)
        wake_by(a, query_turn_ns(c), now_ns);
    if (c->tap.on)
        wake_by(a, c->tap.next_ns, now_ns);
    for (unsigned i = 0; c->tail.on && i < sizeof tail_ns / sizeof *tail_ns; i++) {
        if (tail_ns[i] > now_ns)
            wake_by(a, tail_ns[i], now_ns);
    }
    /* TCP reports a peer that has gone by RDHUP, and a Unix socket by HUP. */
    if (c->tls != NULL)
        events = connection_is_known(c) ? events | POLLRDHUP : tls_wants(c->tls);
    *ret = (struct pollfd){ .fd = c->fd, .events = (short)events };
    return 1;
}

static unsigned on_server_waits_for(void *arg, struct pollfd *ret)
{
    struct admin *a = arg;
    const uint64_t now_ns = clock_monotonic_ns();
    const bool backs_off = a->accept_after_ns > now_ns;

    if (backs_off)
        wake_by(a, a->accept_after_ns, now_ns);
    ret[POLL_SOCKET] = (struct pollfd){ .fd = backs_off ? -1 : a->fd, .events = POLLIN };
    ret[POLL_REMOTE] = (struct pollfd){ .fd = backs_off ? -1 : a->remote_fd, .events = POLLIN };
    a->listeners = ret;
    return LISTENERS;
}

static unsigned on_polled(void *connection, const struct pollfd *from)
{
    ((struct admin_connection *)connection)->revents = from->revents;
    return 1;
}

static const struct loop_kind admin_kind = {
    .name = "admin",
    .idle_ms = LOG_READER_REST_MS,
    .turn = on_turn,
    .work = on_work,
    .served = on_served,
    .is_due = on_is_due,
    .waits_for = on_waits_for,
    .server_waits_for = on_server_waits_for,
    .polled = on_polled,
    .close = on_close,
};

void admin_do_work(struct admin *a, int timeout_ms) { loop_do_work(&a->loop, timeout_ms); }

int admin_start(struct admin *a) { return loop_start(&a->loop); }

/* Another daemon may have taken the path in the meantime. */
static void socket_remove(struct admin *a)
{
    struct stat st;

    if (a->bound && lstat(a->path, &st) == 0 && st.st_dev == a->device && st.st_ino == a->inode)
        unlink(a->path);
    if (a->fd >= 0)
        close(a->fd);
}

void admin_close(struct admin *a)
{
    if (a == NULL)
        return;
    loop_stop(&a->loop);
    if (a->watching)
        a->answerer.source.unwatch(a->answerer.source.arg, &a->loop.wake);
    operations_end(&a->answerer);
    tasks_wait(&a->answerer.tasks);
    fetch_buffer_fini(&a->answerer.fetched);
    auth_view_close(a->answerer.auth);
    socket_remove(a);
    if (a->remote_fd >= 0)
        close(a->remote_fd);
    loop_fini(&a->loop);
    free(a);
}

uint16_t admin_port(const struct admin *a)
{
    struct sockaddr_in6 at = { 0 };
    socklen_t bytes = sizeof at;

    if (a->remote_fd < 0 || getsockname(a->remote_fd, (struct sockaddr *)&at, &bytes) < 0)
        return 0;
    return ntohs(at.sin6_port); /* sin_port is at the same place */
}

unsigned admin_connections(const struct admin *a) { return atomic_load(&a->connections); }
