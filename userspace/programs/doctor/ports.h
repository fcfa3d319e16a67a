/*
 * ports.h - lists the ports on which a configuration listens, and tests whether they can be bound.
 */
#ifndef SLUICE_DOCTOR_PORTS_H
#define SLUICE_DOCTOR_PORTS_H

#include "config/config.h"

struct listen_port {
    const char *key; /* the configuration key that names the port */
    struct config_endpoint at;
    int type; /* SOCK_DGRAM or SOCK_STREAM */
};

struct listen_ports {
    unsigned n;
    struct listen_port port[2 * CONFIG_ADDRESSES_MAX + 3];
};

void ports_list(const struct config *c, struct listen_ports *ret);

/* Returns true if an earlier port of the list, with another key, would keep p from being bound. */
bool ports_is_repeated(const struct listen_ports *list, const struct listen_port *p);

/* Binds as the node will, and closes the socket at once. Returns 0 or a negative errno. */
int ports_try(const struct config_endpoint *at, int type);

#endif
