/*
 * reachable.c - races connections to the addresses of a name, much as RFC 8305 describes: the next
 * one begins when the last one has failed, or has been silent for a moment.
 *
 * The race begins at a random address, so that a server which takes connections but does not work
 * cannot fail every attempt.
 */
#include "deliver/target/reachable.h"

#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <unistd.h>

#include "deliver/target/attempt.h"

/* Returns a socket, or -1. */
static int connect_begin(const struct addrinfo *to)
{
    const int fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0 || connect(fd, to->ai_addr, to->ai_addrlen) == 0 || errno == EINPROGRESS)
        return fd;
    close(fd);
    return -1;
}

/* Returns the first address that has taken a connection, or NULL. */
static const struct addrinfo *race(const struct addrinfo *const *to, unsigned n,
                                   uint64_t deadline_ns, const _Atomic bool *stop)
{
    const unsigned first = randombytes_uniform(n);
    struct pollfd fd[REACHABLE_ADDRESSES_MAX];
    const struct addrinfo *winner = NULL;
    unsigned begun = 0, open = 0;

    for (int ms; winner == NULL && (begun < n || open > 0) &&
                 (ms = attempt_step_ms(deadline_ns, stop)) > 0;) {
        if (begun < n) {
            fd[begun] = (struct pollfd){ connect_begin(to[(first + begun) % n]), POLLOUT, 0 };
            open += fd[begun++].fd >= 0;
        }
        if (open == 0 || poll(fd, begun, ms) <= 0)
            continue;
        for (unsigned i = 0; i < begun && winner == NULL; i++) {
            if (fd[i].revents == POLLOUT) {
                winner = to[(first + i) % n];
            } else if (fd[i].revents != 0) {
                close(fd[i].fd);
                fd[i].fd = -1;
                open--;
            }
        }
    }
    for (unsigned i = 0; i < begun; i++)
        if (fd[i].fd >= 0)
            close(fd[i].fd);
    return winner;
}

void reachable_choose(struct addrinfo **list, uint64_t deadline_ns, const _Atomic bool *stop)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST };
    const struct addrinfo *to[REACHABLE_ADDRESSES_MAX], *winner;
    char host[NI_MAXHOST], port[NI_MAXSERV];
    struct addrinfo *one;
    unsigned n = 0;

    for (const struct addrinfo *a = *list; a != NULL && n < REACHABLE_ADDRESSES_MAX; a = a->ai_next)
        to[n++] = a;
    winner = n > 1 ? race(to, n, deadline_ns, stop) : NULL;
    if (winner != NULL &&
        getnameinfo(winner->ai_addr, winner->ai_addrlen, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV) == 0 &&
        getaddrinfo(host, port, &hints, &one) == 0) {
        freeaddrinfo(*list);
        *list = one;
    }
}
