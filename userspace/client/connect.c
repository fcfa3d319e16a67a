/*
 * connect.c - one connection after the other: Hello and Welcome, back-off, the end.
 *
 * Thread:  the client's own; this is its main loop.
 * Errors:  the end of a connection is reported in one sentence, and the next attempt follows. If
 *          all servers in turn return -EACCES or -EPROTO, the client ends, unless credentials.c
 *          decides to retry.
 */
#include "client/internal.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/format.h"
#include "client/group.h"

#define BACKOFF_MS_MIN   20u
#define DEADLINE_NEVER_S 3600u /* the end wakes the thread; this only bounds one wait */

/* --- one connection ------------------------------------------------------------------------- */

/* Reads the files again that were replaced since, for this connection and later ones. */
static void refresh(struct sluice_client *c)
{
    char error[TLS_ERROR_BYTES];

    if (tls_context_refresh(c->tls, WATCH_CHANGED, error) < 0)
        client_say(c, 0, "%s; what was in use before stays in use", error);
}

/* The answer to TLS's greeting came in plaintext, so this port is without TLS. */
static int lost_in_handshake(struct sluice_client *c, int rc)
{
    if (!tls_peer_is_plain(c->connection.tls))
        return serve_tls_lost(c, rc);
    client_say(c, 0, "%s: %s: for this port leave out the CA, the certificate and the key",
               c->connection.peer, tls_error(c->connection.tls));
    return -EBADMSG;
}

static int secure(struct sluice_client *c, uint64_t deadline_ns)
{
    struct connection *conn = &c->connection;
    int rc;

    refresh(c);
    rc = tls_new_fd(&conn->tls, c->tls, false, conn->fd);

    while (rc == 0 && (rc = tls_handshake(conn->tls)) == -EAGAIN) {
        rc = 0;
        if (client_poll(c, conn->fd, tls_wants(conn->tls), deadline_ns))
            continue;
        if (client_is_closing(c))
            return -ECANCELED;
        if (clock_monotonic_ns() < deadline_ns)
            continue;
        client_say(c, 0, "%s: has not answered in time", conn->peer);
        return -ETIMEDOUT;
    }
    if (!conn->tls)
        client_say(c, 0, "no memory for TLS");
    return rc == 0 || !conn->tls ? rc : lost_in_handshake(c, rc);
}

/* Closes the connection in good order, as far as that takes no time. */
void connect_close(struct connection *conn)
{
    if (conn->fd < 0)
        return;
    if (conn->tls)
        (void)tls_close_notify(conn->tls);
    tls_free(conn->tls);
    conn->tls = NULL;
    close(conn->fd);
    conn->fd = -1;
}

int connect_open(struct sluice_client *c)
{
    struct connection *conn = &c->connection;
    uint64_t now_ns, deadline_ns;
    int rc;

    conn->number++;
    conn->ping_waits = conn->welcome = conn->useful = conn->has_acked = false;
    conn->has_subscribed = false;
    conn->backlog = BACKLOG_LIVE;
    conn->useless = 0;
    conn->leave_ns = 0;
    conn->offset = conn->input_bytes = conn->control_bytes = conn->control_offset = 0;
    rc = address_connect(c);
    if (rc < 0)
        return rc;
    conn->fd = rc;
    now_ns = conn->read_ns = conn->written_ns = conn->answered_ns = clock_monotonic_ns();
    deadline_ns = now_ns + c->options.connect_timeout_ms * NS_PER_MS;
    rc = c->tls ? secure(c, deadline_ns) : 0;
    return rc == 0 ? serve_greet(c, deadline_ns) : rc;
}

/* Connects, and serves the connection until it ends. Returns as serve_run(). */
static int connection_run(struct sluice_client *c)
{
    struct connection *conn = &c->connection;
    int rc = 0;

    if (c->finder)
        finder_take(c);
    else
        rc = connect_open(c);
    if (rc == 0) {
        pthread_mutex_lock(&c->mutex);
        c->unsent = c->head; /* all requests without a receipt are sent again, oldest first */
        c->stats.connects++;
        c->welcome_address = c->at_address;
        pthread_mutex_unlock(&c->mutex);
        credentials_accepted(c);
        client_say(c, 1, "connected to %s", conn->peer);
        rc = c->reading ? serve_reading(c) : serve_run(c);
        (void)feed_report_answered(c, NULL);
        pthread_mutex_lock(&c->mutex);
        c->stats.disconnects++;
        pthread_mutex_unlock(&c->mutex);
    }
    if (c->group)
        sluice_group_revoke(c);
    connect_close(conn);
    if (!finder_has_found(c) || rc != -ECONNABORTED)
        finder_stop(c);
    return rc;
}

/* xorshift64*: good enough, because the jitter only has to differ between clients. */
uint64_t client_random(struct sluice_client *c)
{
    c->random ^= c->random >> 12;
    c->random ^= c->random << 25;
    c->random ^= c->random >> 27;
    return c->random * 0x2545F4914F6CDD1Dull;
}

/* The pause doubles each time all addresses have failed. */
static void backoff_wait(struct sluice_client *c)
{
    uint64_t until_ns =
        clock_monotonic_ns() + client_pause_ns(c, BACKOFF_MS_MIN, c->failures++ / c->addresses);

    while (!client_is_closing(c) && clock_monotonic_ns() < until_ns)
        client_poll(c, -1, 0, until_ns);
}

static void wait_for_close(struct sluice_client *c)
{
    while (!client_is_closing(c))
        client_poll(c, -1, 0, clock_monotonic_ns() + DEADLINE_NEVER_S * NS_PER_S);
}

static void client_fail(struct sluice_client *c, int status)
{
    pthread_mutex_lock(&c->mutex);
    c->failed = status;
    c->has_untried = false;
    pthread_cond_broadcast(&c->room);
    pthread_mutex_unlock(&c->mutex);
    client_complete_all(c, status);
    if (c->reading)
        reading_failed(c, status);
    wait_for_close(c);
}

bool sluice_has_untried(const struct sluice_client *c) { return c->has_untried; }
unsigned sluice_welcome_address(const struct sluice_client *c) { return c->welcome_address; }

bool sluice_compares_rows(const struct sluice_client *c) { return c->compares_rows; }

uint64_t sluice_withdrawn_last(const struct sluice_client *c) { return c->withdrawn_last; }

static void next_address(struct sluice_client *c)
{
    struct choices *ch = &c->choices[c->at_address];
    bool has_untried = false;

    /* The count of turns ends the round of a name that can no longer be looked up. */
    ch->had_round |= !ch->was_cut_short &&
                     (ch->n_tried >= ch->n || c->connection.number / c->addresses >= ch->n);
    for (unsigned i = 0; i < c->addresses; i++)
        has_untried |= !c->choices[i].had_round;
    c->has_untried = has_untried;
    c->at_address = (c->at_address + 1) % c->addresses;
}

void connect_thread(void *arg)
{
    struct sluice_client *c = arg;

    c->has_untried = c->addresses > 1;
    while (!client_is_closing(c)) {
        int rc = connection_run(c);

        assert(rc < 0);
        if (c->reading && reading_is_over(c->reading)) {
            wait_for_close(c);
            break;
        }
        /* The server has accepted us before, so our certificate may have expired. Is there a new
         * one? */
        bool refused = (rc == -EACCES && !c->connection.welcome) || rc == -EPROTO;
        const bool must_end = credentials_note_failure(c, rc, address_all_refuse(c, refused));

        /* After the Welcome, a protocol error is about our frames, and would come again. */
        if (must_end || (rc == -EPROTO && c->connection.welcome)) {
            client_fail(c, rc);
            break;
        }
        next_address(c);
        if (c->connection.useful)
            c->failures = 0;
        backoff_wait(c);
    }
    finder_stop(c);
    if (c->last_commit != COMMIT_SAFE) /* the program is in sluice_close(), and commits no more */
        client_say(c, 0, "the last commit may be lost, so events may be delivered again");
    client_complete_all(c, -ECANCELED);
}
