/*
 * http_host.h - does a request's Host say that it is for this machine by address, or for localhost?
 *
 * A web page in a browser on this machine can send requests to a name that it has let lead to
 * 127.0.0.1. Such a request has that name as its Host.
 *
 * Thread:  any.
 */
#ifndef SLUICE_NET_HTTP_HTTP_HOST_H
#define SLUICE_NET_HTTP_HTTP_HOST_H

#include "net/http/http_request.h"

/* HOST or HOST:PORT. A request without a Host comes from no browser, so it counts as our own. */
bool http_host_is_own(struct http_text host);

#endif
