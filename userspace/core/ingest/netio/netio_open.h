/*
 * netio_open.h - opens netio.h with one of its two engines.
 */
#ifndef SLUICE_INGEST_NETIO_NETIO_OPEN_H
#define SLUICE_INGEST_NETIO_NETIO_OPEN_H

#include "base/io_engine.h"
#include "ingest/netio/netio.h"

int netio_uring_open(struct netio **ret, const struct netio_limits *limits, char error[256]);
int netio_epoll_open(struct netio **ret, const struct netio_limits *limits, char error[256]);

/* On error, a sentence says why. It never tries the other engine. */
static inline int netio_open(struct netio **ret, enum io_engine engine,
                             const struct netio_limits *limits, char error[256])
{
    return engine == IO_ENGINE_URING ? netio_uring_open(ret, limits, error)
                                     : netio_epoll_open(ret, limits, error);
}

#endif
