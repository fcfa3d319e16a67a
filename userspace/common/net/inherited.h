/*
 * inherited.h - the UDP sockets and XDP links that the previous process has left to this one at a
 * restart (docs/design/restart.md). Like the descriptors themselves, the list belongs to the whole
 * process. daemon/restart.c fills and empties it.
 *
 * Each descriptor has a name in systemd's store, which later releases must still understand:
 *
 *   udp-N-T   a socket; the ledger has counted its drops up to the value N of the kernel's counter,
 *             and no block of the earlier processes has a receive time after T (Unix, in ns)
 *   xdp-N     a link in native mode, on the interface with the index N
 *
 * Thread:  the one that opens or starts the workers.
 */
#ifndef SLUICE_NET_INHERITED_H
#define SLUICE_NET_INHERITED_H

#include "config/config.h"

#define INHERITED_LINKS_MAX  8u
#define INHERITED_MAX        (CONFIG_WORKERS_MAX * CONFIG_ADDRESSES_MAX + INHERITED_LINKS_MAX)
#define INHERITED_NAME_BYTES 40u

enum inherited_kind { INHERITED_SOCKET, INHERITED_LINK };

struct inherited {
    enum inherited_kind kind;
    int fd;                     /* -1: closed, or taken */
    uint32_t drops_seen;        /* of a socket */
    uint64_t block_time_ns_max; /* of a socket: T */
    uint32_t ifindex;           /* of a link */
    bool is_adopted;            /* a worker has a duplicate of the socket */
    bool is_nameless;           /* a wrapper has hidden its name, so it stays in the store */
};

struct inherited_list {
    uint32_t n;
    struct inherited at[INHERITED_MAX];
};

struct inherited_list *inherited_of_process(void);

void inherited_name(const struct inherited *d, char ret[INHERITED_NAME_BYTES]);
/* Describes fd by its name. Returns 0, or -EINVAL for an unknown name. */
int inherited_parse(const char *name, int fd, struct inherited *ret);
/* Describes fd without its name. Returns 0, or -EINVAL if it is nothing that a node stores. If an
 * earlier process has discarded the socket, it receives again. The caller sets drops_seen. */
int inherited_recognise(int fd, struct inherited *ret);
/* Safe twice. */
void inherited_close(struct inherited *d);

/* Is the descriptor a UDP socket, whatever its name says? */
bool inherited_is_udp(const struct inherited *d);
/* Were the list's descriptors opened in another network namespace, or by another user? */
bool inherited_are_foreign(void);
/* Is d an open socket that receives from all senders on this address and port? */
bool inherited_listens_on(const struct inherited *d, const struct in6_addr *ip, uint16_t port);
/* Returns a duplicate of such a socket that no worker has yet, -ENOENT if there is none, or another
 * negative errno. The list keeps the original, so that a failed start can count its datagrams. */
int inherited_adopt_socket(const struct in6_addr *ip, uint16_t port, uint32_t *ret_drops_seen);
/* The latest block_time_ns_max in the list, or 0. */
uint64_t inherited_block_time_ns_max(void);
/* Gives the link of an interface to the caller. Returns -1 if there is none. */
int inherited_take_link(uint32_t ifindex);

#endif
