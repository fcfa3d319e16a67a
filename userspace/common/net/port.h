/*
 * port.h - what a port says to somebody who wanted another one.
 *
 * A node listens for events, for administration and for other nodes, and who mistakes one port for
 * another would only see a connection that ends. So the two others answer with an Error frame of
 * wire.proto, which all clients for events understand; `sluice` looks for it, too.
 *
 * Thread:  any; no state.
 * Errors:  none: whoever does not read it has to do without.
 */
#ifndef SLUICE_NET_PORT_H
#define SLUICE_NET_PORT_H

#include <stddef.h>
#include <stdint.h>

#define PORT_WORDS_MAX 256u

enum port { PORT_ADMIN, PORT_PEER };

/* What TLS begins with. */
#define PORT_FIRST_TLS 0x16

/* Writes the frame; returns its bytes. */
size_t port_words(enum port port, uint8_t ret[PORT_WORDS_MAX]);
/* Of a new connection: does it begin with `first`? 0: yes; -EAGAIN: nothing has come; -EPROTO: no,
 * and whoever it is was told in plaintext: the connection is to be closed. */
int port_look(int fd, enum port port, uint8_t first);

#endif
