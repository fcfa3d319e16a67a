/*
 * dev_ports.c - assigns the ports of a local cluster, and reserves them; see dev.h.
 *
 * A port is unbound before its node starts and while the node is down. To keep other runs of
 * `sluice dev` away, the supervisor holds an abstract Unix socket named after each port. Like a
 * port, such a name belongs to the network namespace, and the kernel releases it with the process.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/dev/dev.h"
#include "doctor/ports.h"

#define BLOCK_PORTS     100u
#define TRIES_PER_RANGE 100u

/* With the default first port, node 1 has the standard ports 7400, 7401, 7402 and 7480. */
unsigned dev_port(const struct dev_cluster *c, const struct dev_node *n, enum dev_service service)
{
    if ((service == DEV_PEER && c->nodes == 1) || (service == DEV_ADMIN && !c->tls))
        return 0;
    return c->port + (service == DEV_HTTP ? 80 + (n->id - 1) : 10 * (n->id - 1) + service);
}

/* Returns the socket that holds the reservation, or a negative errno. */
static int reserve_one(unsigned port, bool has_udp)
{
    struct sockaddr_un name = { .sun_family = AF_UNIX };
    struct config_endpoint at = { .port = port };
    const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int e;

    if (fd < 0)
        return -errno;
    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "sluice-dev-port-%u", port);
    (void)inet_pton(AF_INET6, "::ffff:127.0.0.1", &at.ip);
    e = bind(fd, (struct sockaddr *)&name, sizeof name) < 0 ? -errno : ports_try(&at, SOCK_STREAM);
    if (e == 0 && has_udp)
        e = ports_try(&at, SOCK_DGRAM);
    if (e < 0)
        close(fd);
    return e ?: fd;
}

/* Reserves all ports or none. After a failure, *failed is the port that is not available. */
static int reserve_all(const struct dev_cluster *c, unsigned *failed)
{
    int held[DEV_NODES_MAX * DEV_SERVICES];
    unsigned count = 0;

    DEV_EACH_NODE (n, c) {
        for (enum dev_service service = 0; service < DEV_SERVICES; service++) {
            const unsigned port = dev_port(c, n, service);

            if (port == 0)
                continue;
            const int fd = reserve_one(port, service == DEV_INGEST && !c->tls);

            if (fd < 0) {
                while (count > 0)
                    close(held[--count]);
                *failed = port;
                return fd;
            }
            held[count++] = fd;
        }
    }
    return 0;
}

/* Avoids 32768 to 60999, which Linux gives to outgoing connections by default. The choice is
 * random, so that the clients of an ended cluster are unlikely to reach the next one. */
static int reserve_any(struct dev_cluster *c)
{
    unsigned seed = (unsigned)clock_monotonic_ns(), failed;
    int e = -EADDRINUSE;

    for (unsigned i = 0; i < 2 * TRIES_PER_RANGE && e == -EADDRINUSE; i++) {
        const unsigned first = i < TRIES_PER_RANGE ? 61000 : 10000;
        const unsigned last = i < TRIES_PER_RANGE ? DEV_PORT_MAX : 32600;

        c->port = first + (unsigned)rand_r(&seed) % (last - first) / BLOCK_PORTS * BLOCK_PORTS;
        e = reserve_all(c, &failed);
    }
    return e < 0 ? cli_error(CLI_REFUSED, "no free ports on 127.0.0.1: %s", strerror(-e)) : CLI_OK;
}

int dev_ports_reserve(struct dev_cluster *c)
{
    unsigned failed = 0;
    int e;

    if (c->port == 0)
        return reserve_any(c);
    e = reserve_all(c, &failed);
    for (int ms = 0; e == -EADDRINUSE && ms < DEV_RELEASE_MS; ms += DEV_POLL_MS) {
        (void)poll(NULL, 0, DEV_POLL_MS);
        e = reserve_all(c, &failed);
    }
    if (e == 0)
        return CLI_OK;
    return cli_error(CLI_REFUSED, "port %u on 127.0.0.1 is not available (%s): %s", failed,
                     strerror(-e),
                     c->is_resumed ? "free it, because the cluster in --dir keeps its ports"
                                   : "choose other ports with --port, or free ones with --port 0");
}
