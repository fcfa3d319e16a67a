/*
 * http_host.c - see http_host.h.
 */
#include "net/http/http_host.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

bool http_host_is_own(struct http_text host)
{
    const char *colon = host.bytes > 0 ? memrchr(host.at, ':', host.bytes) : NULL;
    char name[INET6_ADDRSTRLEN + 2];
    struct in6_addr ip;
    size_t n = host.bytes;

    if (host.at == NULL)
        return true;
    if (colon != NULL && memchr(colon, ']', n - (size_t)(colon - host.at)) == NULL)
        n = (size_t)(colon - host.at);
    if (n >= sizeof name)
        return false;
    memcpy(name, host.at, n);
    name[n] = '\0';
    if (n > 2 && name[0] == '[' && name[n - 1] == ']') {
        name[n - 1] = '\0';
        return inet_pton(AF_INET6, name + 1, &ip) == 1;
    }
    return strcasecmp(name, "localhost") == 0 || inet_pton(AF_INET, name, &ip) == 1;
}
