/*
 * peer_lookup.c - finds the address at which a node is dialled. If DNS fails or is slow, the last
 * known addresses are used.
 *
 * Thread: the cluster thread's; lookups run in libuv's pool, at most one for each node.
 */
#include <assert.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster/peers/peer_internal.h"

#define LOOKUP_NS (250 * NS_PER_MS) /* then the last known addresses are dialled */
#define REPORT_NS (10 * NS_PER_S)

/* A name that is being looked up; outlives its node, whose `resolving` points to it. */
struct resolving {
    uv_getaddrinfo_t request;
    struct peer_out *out; /* NULL: nobody waits for it any more */
};

void out_forget_addresses(struct peer_out *o)
{
    if (o->resolving != NULL) {
        o->resolving->out = NULL;
        (void)uv_cancel((uv_req_t *)&o->resolving->request);
        o->resolving = NULL;
    }
    uv_freeaddrinfo(o->found);
    o->found = NULL;
}

/* Some of a host's addresses may not be reachable from here: often only those of IPv4, or only
 * those of IPv6, are. */
static const struct addrinfo *next_address(const struct addrinfo *found, unsigned failures)
{
    const struct addrinfo *a = found;
    unsigned n = 0;

    for (; a != NULL; a = a->ai_next)
        n++;
    assert(n > 0);
    for (a = found, n = failures % n; n > 0; n--)
        a = a->ai_next;
    return a;
}

void out_connect_found(struct peer_out *o)
{
    const struct addrinfo *a = next_address(o->found, o->failures);

    o->deadline_ns = node_now_ns(o->p->c) + PEER_HELLO_MS * NS_PER_MS;
    out_connect(o, a->ai_addr, a->ai_addrlen);
}

/* A result that comes too late for its own attempt serves the next one. */
static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *found)
{
    struct resolving *r = request->data;
    struct peer_out *o = r->out;

    assert(o == NULL || o->resolving == r);
    free(r);
    if (o == NULL) {
        uv_freeaddrinfo(found);
        return;
    }
    o->resolving = NULL;
    if (status == 0 && found != NULL) {
        uv_freeaddrinfo(o->found);
        o->found = found;
    } else if (o->found != NULL) {
        static struct report_limit limit;

        report_every(&limit, REPORT_NS, REPORT_WARN, "peer_out",
                     "node %u: the name %s is not found (%s), so its last known address is used",
                     o->known.node, o->host, uv_strerror(status));
    }
    if (o->state != OUT_RESOLVING)
        return;
    if (o->found != NULL)
        out_connect_found(o);
    else
        out_failed(o, "its name is not found: %s", uv_strerror(status));
}

void out_dial(struct peer_out *o, uint64_t now_ns)
{
    static const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    struct sockaddr_storage a;
    struct resolving *r;
    char service[8];
    socklen_t n;

    o->deadline_ns = now_ns + PEER_HELLO_MS * NS_PER_MS;
    if (link_address(o->host, o->port, &a, &n) == 0) {
        out_connect(o, (struct sockaddr *)&a, n);
        return;
    }
    /* Without a known address, the resolver's own timeout applies. */
    o->deadline_ns = o->found != NULL ? now_ns + LOOKUP_NS : UINT64_MAX;
    o->state = OUT_RESOLVING;
    if (o->resolving != NULL)
        return;
    snprintf(service, sizeof service, "%u", o->port);
    r = calloc(1, sizeof *r);
    if (r == NULL ||
        uv_getaddrinfo(o->p->loop, &r->request, on_resolved, o->host, service, &hints) < 0) {
        free(r);
        out_lost(o, "its name cannot be looked up");
        return;
    }
    r->request.data = r;
    r->out = o;
    o->resolving = r;
}
