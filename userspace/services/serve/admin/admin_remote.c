/*
 * admin_remote.c - the admin server's connections over mutual TLS: their start, and the requests
 * that they may send.
 *
 * Thread:  the server's.
 * Errors:  refused clients are reported, one line a second at most.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/report.h"
#include "ingest/transport/endpoint.h"
#include "net/auth/auth.h"
#include "net/frame.h"
#include "net/free_bind.h"
#include "net/port.h"
#include "serve/admin/admin_connection.h"

#define BACKLOG             64
#define KEEPALIVE_IDLE_S    60 /* a tail may be silent for long: is anybody there? */
#define KEEPALIVE_PROBE_S   10
#define KEEPALIVE_PROBES    3
#define REFUSAL_INTERVAL_NS NS_PER_S

int remote_listen(const struct in6_addr *ip, uint16_t port, char error[ADMIN_OPEN_ERROR_BYTES])
{
    struct sockaddr_in a4 = { .sin_family = AF_INET, .sin_port = htons(port) };
    struct sockaddr_in6 a6 = { .sin6_family = AF_INET6,
                               .sin6_port = htons(port),
                               .sin6_addr = *ip };
    bool v4 = IN6_IS_ADDR_V4MAPPED(ip);
    int fd = socket(v4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    char text[INET6_ADDRSTRLEN];
    int one = 1, rc;

    memcpy(&a4.sin_addr, ip->s6_addr + 12, 4);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) == 0 &&
        (v4 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &one, sizeof one) == 0) &&
        free_bind(fd, v4 ? (struct sockaddr *)&a4 : (struct sockaddr *)&a6,
                  v4 ? sizeof a4 : sizeof a6) == 0 &&
        listen(fd, BACKLOG) == 0)
        return fd;
    rc = -errno;
    config_address_text(ip, text);
    snprintf(error, ADMIN_OPEN_ERROR_BYTES, "admin.listen: %s port %u: %s", text, port,
             strerror(-rc));
    if (fd >= 0)
        close(fd);
    return rc;
}

int remote_begin(struct admin_connection *c, struct tls_context *tls)
{
    int one = 1, idle = KEEPALIVE_IDLE_S, probe = KEEPALIVE_PROBE_S, probes = KEEPALIVE_PROBES;

    (void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    (void)setsockopt(c->fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
    (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle);
    (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPINTVL, &probe, sizeof probe);
    (void)setsockopt(c->fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
    (void)endpoint_peer(c->fd, &c->from);
    return tls_new_fd(&c->tls, tls, true, c->fd);
}

static void report(const struct admin_connection *c, const char *why)
{
    static struct report_limit limit;
    char from[INET6_ADDRSTRLEN];

    config_address_text(&c->from, from);
    audit_login(c->name, &c->from, "admin", why);
    report_every(&limit, REFUSAL_INTERVAL_NS, REPORT_WARN, "admin_refused", "%s: %s", from, why);
}

void remote_handshake(struct admin_connection *c)
{
    int rc = c->looked ? 0 : port_look(c->fd, PORT_ADMIN, PORT_FIRST_TLS);

    if (rc == -EAGAIN)
        return;
    if (rc < 0) {
        report(c, "the peer does not speak TLS");
        c->broken = true;
        return;
    }
    c->looked = true;
    rc = tls_handshake(c->tls);
    if (rc == -EAGAIN)
        return;
    if (rc < 0) {
        report(c, tls_error(c->tls));
        c->broken = true;
        return;
    }
    c->role = tls_peer(c->tls)->role;
    snprintf(c->name, sizeof c->name, "%s", tls_peer(c->tls)->name);
    if (c->role != CERTIFICATE_ADMIN && c->role != CERTIFICATE_READER)
        report(c, "neither an admin nor a reader"); /* each of its requests gets an answer, too */
}

static void shut_out(struct admin_answerer *a, struct admin_connection *c, const char *for_log,
                     const char *for_client)
{
    report(c, for_log);
    tap_stop(a, c);
    c->tail.on = false;
    connection_fail(c, EACCES, true, "%s", for_client); /* which copies a lent piece */
    query_leave(c);
}

void remote_expire(struct admin_answerer *a, struct admin_connection *c)
{
    if (c->tls == NULL || c->closing)
        return;
    if (a->auth != NULL)
        auth_renew(a->auth);
    if (tls_peer_withdrawn(c->tls))
        shut_out(a, c, "the certificate's CA is not trusted any more",
                 "your certificate's CA is not trusted any more");
    else if (tls_peer_expired(c->tls, clock_unix_ns()))
        shut_out(a, c, "the certificate has expired", "your certificate has expired");
    else if (auth_has_left(a->auth))
        shut_out(a, c, AUTH_NO_MEMBER, AUTH_NO_MEMBER);
    else if (!auth_accepts_certificate(a->auth, tls_peer(c->tls)))
        shut_out(a, c, AUTH_UNLISTED, AUTH_UNLISTED);
}

bool remote_wants_events(const struct admin_connection *c)
{
    sluice_v1_Hello hello;
    struct frame f;

    /* A request for the status has the same tag, and nothing in it. */
    return frame_parse_client(&f, c->in, c->in_bytes, ADMIN_REQUEST_BYTES_MAX) == 0 &&
           f.kind == CLIENT_HELLO && frame_get_hello(&hello, &f) == 0 && hello.protocol > 0;
}

bool remote_may(const struct admin_connection *c, const struct admin_row *row)
{
    return (c->role == CERTIFICATE_ADMIN && row->role >= ADMIN_ADMINS) ||
           (c->role == CERTIFICATE_READER && row->role >= ADMIN_READERS);
}
