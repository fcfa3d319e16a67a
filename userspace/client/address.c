/*
 * address.c - chooses the server to connect to: the given names in turn, and all addresses of each
 * name in turn.
 *
 * A name may stand for several servers, and a server that takes connections may still be stuck, or
 * refuse us. So each address has its turn before one is tried again. The resolver may return them
 * in another order each time.
 *
 * A dead machine does not answer a connect. If there are other servers, an address therefore gets
 * 250 ms at first. After a timeout, its next turn has one second, and the third turn has the full
 * time, so a distant server is still reached. Then the limits repeat.
 *
 * Thread:  the client's own.
 * Memory:  the list of getaddrinfo(), while it connects.
 * Errors:  said in a sentence and returned.
 */
#include "client/internal.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/lookup.h"

#define TIMEOUTS_KEPT_NS (300 * NS_PER_S) /* a later outage begins with the shortest limit again */

static int one_parse(struct address *ret, const char *text, size_t bytes)
{
    const char *host = text, *colon = memrchr(text, ':', bytes);
    unsigned long port = 0;

    if (!colon || colon == text)
        return -EINVAL;
    size_t host_bytes = (size_t)(colon - text), port_bytes = bytes - host_bytes - 1;

    if (*host == '[') {
        if (host_bytes < 3 || host[host_bytes - 1] != ']')
            return -EINVAL;
        host++;
        host_bytes -= 2;
    } else if (memchr(host, ':', host_bytes)) {
        return -EINVAL; /* IPv6 without brackets */
    }
    if (host_bytes >= sizeof(ret->host) || port_bytes == 0 || port_bytes > 5)
        return -EINVAL;
    for (size_t i = 0; i < port_bytes; i++) {
        if (colon[1 + i] < '0' || colon[1 + i] > '9')
            return -EINVAL;
        port = 10 * port + (unsigned long)(colon[1 + i] - '0');
    }
    if (port == 0 || port > 65535)
        return -EINVAL;
    memcpy(ret->host, host, host_bytes);
    ret->host[host_bytes] = '\0';
    snprintf(ret->port, sizeof(ret->port), "%lu", port);
    return 0;
}

int address_parse(struct sluice_client *c, const char *addresses)
{
    const char *at = addresses;

    for (;;) {
        size_t bytes = strcspn(at, ",");

        if (c->addresses == CLIENT_ADDRESSES_MAX ||
            one_parse(&c->address[c->addresses], at, bytes) < 0)
            return -EINVAL;
        c->addresses++;
        if (at[bytes] == '\0')
            return 0;
        at += bytes + 1;
    }
}

/* --- connecting ----------------------------------------------------------------------------- */

/* Returns a socket that is connected, or -errno. */
static int socket_connect(struct sluice_client *c, const struct addrinfo *to, uint64_t deadline_ns)
{
    int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int error = 0, one = 1;
    socklen_t bytes = sizeof(error);

    if (fd < 0)
        return -errno;
    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one)) < 0)
        goto fail;
    if (connect(fd, to->ai_addr, to->ai_addrlen) == 0)
        return fd;
    if (errno != EINPROGRESS)
        goto fail;
    while (!client_poll(c, fd, POLLOUT, deadline_ns)) {
        errno = client_is_closing(c) ? ECANCELED : ETIMEDOUT;
        if (errno == ECANCELED || clock_monotonic_ns() >= deadline_ns)
            goto fail;
    }
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &bytes) < 0)
        goto fail;
    if (!error)
        return fd;
    errno = error;

fail:
    error = errno;
    close(fd);
    return -error;
}

/* A silent address only gets its share of the time that is left, so the others have theirs. */
static uint64_t share_ns(uint64_t deadline_ns, unsigned left)
{
    uint64_t now_ns = clock_monotonic_ns();

    return now_ns < deadline_ns ? now_ns + (deadline_ns - now_ns) / left : deadline_ns;
}

/* FNV-1a. */
static uint64_t hash_of(const struct addrinfo *to)
{
    const uint8_t *at = (const uint8_t *)to->ai_addr;
    uint64_t hash = 0xcbf29ce484222325;

    for (socklen_t i = 0; i < to->ai_addrlen; i++)
        hash = (hash ^ at[i]) * 0x100000001b3;
    return hash;
}

static bool had_turn(const struct choices *ch, const struct addrinfo *to)
{
    for (unsigned i = 0; i < ch->n_tried; i++)
        if (ch->tried[i] == hash_of(to))
            return true;
    return false;
}

/* Puts the addresses that had no turn yet in front. Returns how many there are in all. */
static unsigned order(struct choices *ch, const struct addrinfo *list,
                      const struct addrinfo *ret[CLIENT_CHOICES_MAX])
{
    unsigned n = 0, fresh;

    for (const struct addrinfo *to = list; to && n < CLIENT_CHOICES_MAX; to = to->ai_next)
        if (!had_turn(ch, to))
            ret[n++] = to;
    fresh = n;
    for (const struct addrinfo *to = list; to && n < CLIENT_CHOICES_MAX; to = to->ai_next)
        if (had_turn(ch, to))
            ret[n++] = to;
    if (fresh == 0)
        ch->n_tried = 0; /* the next round */
    return n;
}

static void turn_taken(struct choices *ch, const struct addrinfo *to)
{
    if (!had_turn(ch, to) && ch->n_tried < CLIENT_CHOICES_MAX)
        ch->tried[ch->n_tried++] = hash_of(to);
}

/* Looks up the addresses of a name. The resolver has limits of its own, and ours only ends the wait
 * earlier. */
static int names_get(struct sluice_client *c, const struct address *a, struct addrinfo **ret)
{
    struct lookup *l;
    int rc = lookup_start(&l, a->host, a->port, SOCK_STREAM);

    if (rc < 0) {
        client_say(c, 0, "%s: %s", c->connection.peer, strerror(-rc));
        return rc;
    }
    while (!client_poll(c, lookup_fd(l), POLLIN, clock_monotonic_ns() + NS_PER_S))
        if (client_is_closing(c)) {
            lookup_drop(l);
            return -ECANCELED;
        }
    rc = lookup_take(l, ret);
    if (rc == 0)
        return 0;
    client_say(c, 0, "%s: %s", c->connection.peer, gai_strerror(rc));
    return -EHOSTUNREACH;
}

/* Finds out which of a name's servers this is. */
static void peer_name(struct connection *conn, const struct address *a, const struct addrinfo *to)
{
    char numeric[64] = "";
    int n = snprintf(conn->peer, sizeof(conn->peer), strchr(a->host, ':') ? "[%s]:%s" : "%s:%s",
                     a->host, a->port);

    if (to && getnameinfo(to->ai_addr, to->ai_addrlen, numeric, sizeof(numeric), NULL, 0,
                          NI_NUMERICHOST) == 0)
        snprintf(conn->peer + n, sizeof(conn->peer) - (size_t)n, " (%s)", numeric);
}

/* Returns the longest time that one connect may take in this turn. */
static uint64_t turn_limit_ns(const struct sluice_client *c, const struct choices *ch)
{
    const uint64_t limit_ms[] = { 250, 1000, c->options.connect_timeout_ms };

    return NS_PER_MS * (address_has_others(c)
                            ? limit_ms[ch->timeouts % (sizeof(limit_ms) / sizeof(limit_ms[0]))]
                            : c->options.connect_timeout_ms);
}

/* Tries the addresses of a name until one connects. Returns as socket_connect(). */
static int turn_run(struct sluice_client *c, struct choices *ch, const struct addrinfo *list)
{
    const uint64_t begun_ns = clock_monotonic_ns();
    const uint64_t deadline_ns = begun_ns + c->options.connect_timeout_ms * NS_PER_MS;
    const struct addrinfo *to[CLIENT_CHOICES_MAX];
    bool has_timed_out = false;
    int rc = -EHOSTUNREACH;

    if (begun_ns - ch->timeout_ns >= TIMEOUTS_KEPT_NS)
        ch->timeouts = 0;
    ch->n = order(ch, list, to);
    for (unsigned i = 0; i < ch->n && rc < 0 && rc != -ECANCELED; i++) {
        const uint64_t full_ns = share_ns(deadline_ns, ch->n - i);
        const uint64_t until_ns = clock_monotonic_ns() + turn_limit_ns(c, ch);

        rc = socket_connect(c, to[i], MIN(until_ns, full_ns));
        has_timed_out |= rc == -ETIMEDOUT;
        ch->was_cut_short |= rc == -ETIMEDOUT && until_ns < full_ns;
        turn_taken(ch, to[i]);
        if (rc >= 0 && ch->n > 1)
            peer_name(&c->connection, &c->address[c->at_address], to[i]);
    }
    if (has_timed_out) {
        ch->timeouts++;
        ch->timeout_ns = clock_monotonic_ns();
    }
    return rc;
}

int address_connect(struct sluice_client *c)
{
    const struct address *a = &c->address[c->at_address];
    struct choices *ch = &c->choices[c->at_address];
    struct addrinfo *list;
    int rc;

    ch->was_cut_short = false;
    peer_name(&c->connection, a, NULL);
    rc = names_get(c, a, &list);
    if (rc < 0)
        return rc;
    rc = turn_run(c, ch, list);
    freeaddrinfo(list);
    if (rc >= 0 || rc == -ECANCELED)
        return rc;
    client_say(c, 0, "%s: %s", c->connection.peer, strerror(-rc));
    return -EHOSTUNREACH; /* EACCES comes from a firewall, not from a server */
}

bool address_has_others(const struct sluice_client *c)
{
    return c->addresses > 1 || c->choices[c->at_address].n > 1;
}

bool address_all_refuse(struct sluice_client *c, bool refused)
{
    bool all = refused;

    c->choices[c->at_address].refusals++;
    for (unsigned i = 0; i < c->addresses; i++) {
        struct choices *ch = &c->choices[i];

        if (!refused)
            ch->refusals = 0;
        all &= ch->refusals > 0 && ch->refusals >= ch->n;
    }
    return all;
}
