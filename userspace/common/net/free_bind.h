/*
 * free_bind.h - binds a listening socket, also while its address is briefly absent.
 *
 * Many cards reset their link when an XDP program is attached, and a network manager then removes
 * the interface's addresses until the link is back. The node binds its ports during that time.
 *
 * Thread:  free_bind_enable() before other threads start; free_bind() any.
 */
#ifndef SLUICE_NET_FREE_BIND_H
#define SLUICE_NET_FREE_BIND_H

#include <sys/socket.h>

/* Makes free_bind() accept any address in this process. The caller has checked the addresses. */
void free_bind_enable(void);

/* Like bind(2), and also returns -1 with errno. */
int free_bind(int fd, const struct sockaddr *address, socklen_t bytes);

#endif
