/*
 * multicast.h - a UDP socket that has joined one multicast group on one interface.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_NET_MULTICAST_H
#define SLUICE_NET_MULTICAST_H

#include "config/config.h"

#define MULTICAST_WHY_BYTES 128u

/* The index of the interface, or 0 if there is none of this name. fd is any socket. */
uint32_t multicast_interface(int fd, const char *name, bool *ret_is_up);

/* Returns a socket that receives the datagrams of this line and no others, or a negative errno with
 * a sentence. Other programs can join the same group and port. */
int multicast_join(const struct config_line *l, uint32_t ifindex, char why[MULTICAST_WHY_BYTES]);

/* Ends the membership of such a socket. The datagrams that wait in it can still be read. */
void multicast_leave(int fd, const struct config_line *l, uint32_t ifindex);

/* By default, Linux gives a socket the datagrams of every group that anybody on the host has
 * joined. This leaves it only those of its own groups. Returns 0 or a negative errno. */
int multicast_own_groups_only(int fd, bool ipv4);

#endif
