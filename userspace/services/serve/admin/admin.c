/*
 * admin.c - the admin socket and the loop around its connections; see admin.h.
 *
 * Everything happens in admin_do_work(): poll, accept, then for each connection read, one piece of
 * work, write. The thread only calls it until it is told to stop.
 */
#include "serve/admin/admin.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text_fault.h"
#include "base/thread/thread.h"
#include "cluster/cluster.h"
#include "net/auth/auth.h"
#include "serve/admin/admin_connection.h"
#include "serve/admin/admin_path.h"

#define ACCEPTS_PER_TURN  8u
#define TAILS_THAT_END    4u                /* beside connections_max of those that follow */
#define ACCEPT_BACKOFF_NS (200 * NS_PER_MS) /* after accept() had no descriptor or memory */

enum { POLL_WAKE, POLL_SOCKET, POLL_REMOTE, POLL_FIRST };

struct admin {
    struct admin_config config;
    struct admin_answerer answerer;
    char path[sizeof((struct sockaddr_un *)0)->sun_path];
    int fd, remote_fd;
    bool bound; /* path is ours, and refers to this file: */
    dev_t device;
    ino_t inode;
    struct wake wake;
    bool watching;
    uint64_t accept_after_ns;             /* 0: now */
    struct admin_connection **connection; /* places_max() of both kinds, packed */
    struct pollfd *poll;                  /* FIRST more */
    unsigned connections, remote;         /* of them, over TLS */
    _Atomic unsigned connections_seen;
    struct thread thread;
};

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
    unsigned places;
    int rc = -ENOMEM;

    error[0] = '\0';
    if (a == NULL)
        goto fail;
    a->fd = a->remote_fd = a->wake.fd = -1;
    a->config = *config;
    a->answerer.source = *source;
    a->answerer.tasks.wake = &a->wake;
    config_defaults(&a->config);
    rc = -ENAMETOOLONG;
    if (strlen(config->path) >= sizeof a->path)
        goto fail;
    memcpy(a->path, config->path, strlen(config->path));
    places = places_max(a, false) + places_max(a, true);
    a->connection = calloc(places, sizeof *a->connection);
    a->poll = calloc(places + POLL_FIRST, sizeof *a->poll);
    rc = -ENOMEM;
    if (a->connection == NULL || a->poll == NULL || fetch_buffer_init(&a->answerer.fetched) < 0)
        goto fail;
    rc = wake_open(&a->wake)
             ?: auth_view_open(&a->answerer.auth, config->tls != NULL ? config->auth : NULL);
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

static void drop(struct admin *a, unsigned i)
{
    struct admin_connection *c = a->connection[i];

    tap_stop(&a->answerer, c);
    operation_leave(c);
    query_leave(c);
    a->remote -= c->tls != NULL;
    connection_close(c);
    a->connection[i] = a->connection[--a->connections];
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

    for (unsigned i = 0; i < a->connections; i++) {
        const struct admin_connection *c = a->connection[i];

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

    for (unsigned i = 0; i < a->connections; i++)
        n += is_stranger(a->connection[i]) &&
             memcmp(&a->connection[i]->from, from, sizeof *from) == 0;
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
    unsigned out = a->connections, most = 0,
             there = remote ? a->remote : a->connections - a->remote;

    if (there < places_max(a, remote))
        return true;
    for (unsigned i = 0; i < a->connections; i++) {
        const struct admin_connection *c = a->connection[i];
        unsigned n = (c->tls != NULL) == remote ? gives_way(a, c) : 0;

        if (n > most || (n > 0 && n == most && c->since_ns < a->connection[out]->since_ns)) {
            out = i;
            most = n;
        }
    }
    if (most == 0)
        return false;
    drop(a, out);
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
    if (connection_open(&a->connection[a->connections], fd, peer.uid, now_ns) < 0) {
        turn_away(fd, ENOMEM, "no memory for another admin connection");
        return;
    }
    a->connection[a->connections++]->pid = peer.pid;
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
    a->connection[a->connections++] = c;
    a->remote++;
}

static int accept_some(struct admin *a, int from, uint64_t now_ns)
{
    unsigned n;

    for (n = 0; n < ACCEPTS_PER_TURN; n++) {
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
    return (int)n;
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

static int connection_turn(struct admin *a, struct admin_connection *c, short revents,
                           uint64_t now_ns)
{
    bool tailed = c->tail.on || follows(c);
    int n = 0, work;

    if (!connection_is_known(c) && revents != 0) {
        remote_handshake(c);
        n++;
    }
    if (!connection_is_known(c)) {
        connection_update(c, now_ns);
        expire(a, c, now_ns);
        return n;
    }
    remote_expire(&a->answerer, c);
    if (((revents & (POLLIN | POLLHUP | POLLERR)) != 0 || is_pending(c)) &&
        connection_wants_input(c)) {
        connection_read(c);
        n++;
    } else if ((revents & (POLLERR | POLLHUP | POLLRDHUP)) != 0) {
        c->broken = true;
    }
    work = connection_work(&a->answerer, c, now_ns);
    if ((c->tail.on || follows(c)) && !tailed)
        limit_tails(a, c);
    if (work > 0 && !c->tap.on)
        c->since_ns = now_ns;
    connection_flush(c, now_ns);
    connection_update(c, now_ns);
    expire(a, c, now_ns);
    connection_update(c, now_ns);
    return n + work;
}

/* The source wakes us for commits only while a connection follows the log. */
static void watch_update(struct admin *a)
{
    const struct admin_source *s = &a->answerer.source;
    bool follow = false;
    unsigned i;

    for (i = 0; i < a->connections; i++)
        follow |= follows(a->connection[i]);
    if (follow && !a->watching)
        a->watching = s->watch(s->arg, &a->wake) == 0;
    else if (!follow && a->watching) {
        s->unwatch(s->arg, &a->wake);
        a->watching = false;
    }
    /* Without a watch, followers are refused, because they would wait for ever. */
    for (i = 0; follow && !a->watching && i < a->connections; i++) {
        struct admin_connection *c = a->connection[i];

        if (!follows(c))
            continue;
        stop_reading(c);
        connection_fail(c, EBUSY, false, "the log has too many followers");
    }
}

static int wait_ms(const struct admin *a, int timeout_ms, uint64_t now_ns)
{
    uint64_t until = UINT64_MAX, ms;
    unsigned i;

    if (thread_stops(&a->thread))
        return 0;
    for (i = 0; i < a->connections; i++) {
        uint64_t deadline = connection_deadline_ns(a, a->connection[i]);
        const struct admin_tail *tail = &a->connection[i]->tail;

        if (connection_runnable(a->connection[i], &a->answerer.source.log, now_ns) ||
            (is_pending(a->connection[i]) && connection_wants_input(a->connection[i])))
            return 0;
        until = deadline < until ? deadline : until;
        if (query_progress_due_ns(a->connection[i]) < until)
            until = query_progress_due_ns(a->connection[i]);
        if (query_turn_ns(a->connection[i]) > now_ns && query_turn_ns(a->connection[i]) < until)
            until = query_turn_ns(a->connection[i]);
        if (a->connection[i]->tap.on && a->connection[i]->tap.next_ns < until)
            until = a->connection[i]->tap.next_ns;
        if (tail->on && tail->look_ns > now_ns && tail->look_ns < until)
            until = tail->look_ns;
        if (tail->on && tail->until_ns > now_ns && tail->until_ns < until)
            until = tail->until_ns;
        if (tail->on && tail->heartbeat_ns > now_ns && tail->heartbeat_ns < until)
            until = tail->heartbeat_ns;
    }
    if (a->accept_after_ns != 0 && a->accept_after_ns < until)
        until = a->accept_after_ns;
    if (until == UINT64_MAX)
        return timeout_ms;
    ms = until > now_ns ? (until - now_ns + NS_PER_MS - 1) / NS_PER_MS : 0;
    ms = ms < INT_MAX ? ms : INT_MAX;
    return timeout_ms >= 0 && (uint64_t)timeout_ms < ms ? timeout_ms : (int)ms;
}

static void poll_all(struct admin *a, int timeout_ms)
{
    uint64_t now_ns = clock_monotonic_ns();
    unsigned i;

    if (a->accept_after_ns <= now_ns)
        a->accept_after_ns = 0;
    a->poll[POLL_WAKE] = (struct pollfd){ .fd = a->wake.fd, .events = POLLIN };
    a->poll[POLL_SOCKET] =
        (struct pollfd){ .fd = a->accept_after_ns ? -1 : a->fd, .events = POLLIN };
    a->poll[POLL_REMOTE] =
        (struct pollfd){ .fd = a->accept_after_ns ? -1 : a->remote_fd, .events = POLLIN };
    for (i = 0; i < a->connections; i++) {
        const struct admin_connection *c = a->connection[i];
        int events =
            (connection_wants_input(c) ? POLLIN : 0) | (connection_pending(c) > 0 ? POLLOUT : 0);

        /* TCP reports a peer that has gone by RDHUP, and a Unix socket by HUP. */
        if (c->tls != NULL)
            events = connection_is_known(c) ? events | POLLRDHUP : tls_wants(c->tls);
        a->poll[i + POLL_FIRST] = (struct pollfd){ .fd = c->fd, .events = (short)events };
    }
    wake_prepare(&a->wake);
    if (poll(a->poll, a->connections + POLL_FIRST, wait_ms(a, timeout_ms, now_ns)) < 0) {
        for (i = 0; i < a->connections + POLL_FIRST; i++)
            a->poll[i].revents = 0;
    }
    wake_done(&a->wake);
    if (a->poll[POLL_WAKE].revents != 0)
        wake_drain(&a->wake);
}

int admin_do_work(struct admin *a, int timeout_ms)
{
    uint64_t now_ns;
    unsigned i;
    int n = 0;

    poll_all(a, timeout_ms);
    now_ns = clock_monotonic_ns();
    for (i = 0; i < a->connections; i++)
        n += connection_turn(a, a->connection[i], a->poll[i + POLL_FIRST].revents, now_ns);
    watch_update(a);
    operations_reap(&a->answerer);
    for (i = a->connections; i > 0; i--) {
        if (a->connection[i - 1]->broken)
            drop(a, i - 1);
    }
    if (a->poll[POLL_SOCKET].revents != 0)
        n += accept_some(a, a->fd, now_ns);
    if (a->poll[POLL_REMOTE].revents != 0)
        n += accept_some(a, a->remote_fd, now_ns);
    atomic_store(&a->connections_seen, a->connections);
    return n;
}

static void admin_thread(void *arg)
{
    struct admin *a = arg;
    const struct admin_source *s = &a->answerer.source;

    cluster_set_impatient(true); /* one waiting request would hold up the status */
    while (!thread_stops(&a->thread)) {
        admin_do_work(a, LOG_READER_REST_MS);
        s->log.rest(s->log.arg);
        parts_rest(s->parts, s->log.kept(s->log.arg));
    }
}

int admin_start(struct admin *a) { return thread_start(&a->thread, "admin", admin_thread, a); }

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
    thread_stop(&a->thread, &a->wake);
    if (a->watching)
        a->answerer.source.unwatch(a->answerer.source.arg, &a->wake);
    while (a->connections > 0)
        drop(a, 0);
    operations_end(&a->answerer);
    tasks_wait(&a->answerer.tasks);
    fetch_buffer_fini(&a->answerer.fetched);
    auth_view_close(a->answerer.auth);
    socket_remove(a);
    if (a->remote_fd >= 0)
        close(a->remote_fd);
    wake_close(&a->wake);
    free(a->connection);
    free(a->poll);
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

unsigned admin_connections(const struct admin *a) { return atomic_load(&a->connections_seen); }
