/*
 * hosts.c - see hosts.h.
 */
#include "deliver/target/hosts.h"

#include <arpa/inet.h>
#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "base/text_fault.h"

static int ipv6_read(struct host *h)
{
    struct in6_addr ip;

    if (inet_pton(AF_INET6, h->name, &ip) != 1)
        return -EINVAL;
    inet_ntop(AF_INET6, &ip, h->name, sizeof h->name);
    h->is_address = true;
    h->is_loopback = IN6_IS_ADDR_LOOPBACK(&ip);
    return 0;
}

static int name_read(struct host *h)
{
    const char *dot = strrchr(h->name, '.'), *last = dot != NULL ? dot + 1 : h->name;
    struct in_addr ip;

    for (char *c = h->name; *c != '\0'; c++)
        if (*c >= 'A' && *c <= 'Z')
            *c += 'a' - 'A';
    if (h->name[strspn(h->name, "abcdefghijklmnopqrstuvwxyz0123456789-_.")] != '\0' ||
        h->name[0] == '.' || *last == '\0' || strstr(h->name, "..") != NULL)
        return -EINVAL;
    /* Resolvers take 0x7f.1 and 2130706433 for addresses, too. */
    if (last[strspn(last, "0123456789")] != '\0' && strncmp(last, "0x", 2) != 0) {
        h->is_loopback = strcmp(h->name, "localhost") == 0;
        return 0;
    }
    if (inet_pton(AF_INET, h->name, &ip) != 1)
        return -EINVAL;
    h->is_address = true;
    h->is_loopback = ntohl(ip.s_addr) >> 24 == 127;
    return 0;
}

int host_read(struct host *ret, const char *text, size_t bytes)
{
    const bool bracket = bytes > 0 && text[0] == '[';
    const char *end = text + bytes, *name = text + bracket;
    const char *name_end = memchr(text, bracket ? ']' : ':', bytes);
    struct host h = { 0 };
    uint64_t port = 0;

    if (name_end == NULL && bracket)
        return -EINVAL;
    name_end = name_end != NULL ? name_end : end;
    const char *rest = name_end + bracket;

    if ((size_t)(name_end - name) >= sizeof h.name || memchr(text, '\0', bytes) != NULL)
        return -EINVAL;
    if (rest < end && (*rest != ':' || text_uint64(rest + 1, (size_t)(end - rest - 1), &port) < 0 ||
                       port == 0 || port > UINT16_MAX))
        return -EINVAL;
    memcpy(h.name, name, (size_t)(name_end - name));
    h.port = (uint16_t)port;
    if ((bracket ? ipv6_read(&h) : name_read(&h)) < 0)
        return -EINVAL;
    *ret = h;
    return 0;
}

void host_put(struct buffer *out, const struct host *h)
{
    buffer_print(out, strchr(h->name, ':') != NULL ? "[%s]:%u" : "%s:%u", h->name, h->port);
}

/* An entry that cannot be read allows nothing. */
static bool entry_allows(const char *entry, const struct host *h)
{
    const bool below = strncmp(entry, "*.", 2) == 0;
    struct host allowed = { 0 };

    entry += below ? 2 : 0;
    snprintf(allowed.name, sizeof allowed.name, "%s", entry);
    if (ipv6_read(&allowed) < 0 && host_read(&allowed, entry, strlen(entry)) < 0)
        return false;
    if (allowed.port != 0 && allowed.port != h->port)
        return false;
    if (!below)
        return strcmp(allowed.name, h->name) == 0;
    const size_t bytes = strlen(h->name), suffix = strlen(allowed.name);

    return !h->is_address && bytes > suffix && h->name[bytes - suffix - 1] == '.' &&
           strcmp(h->name + bytes - suffix, allowed.name) == 0;
}

int host_check(const struct host *h, bool tls, const struct config_rules *config,
               char error[TARGET_ERROR_BYTES])
{
    bool listed = false;

    for (uint32_t i = 0; i < config->hosts.n && !listed; i++)
        listed = entry_allows(config->hosts.at[i], h);
    if (!listed)
        return text_fail(error, TARGET_ERROR_BYTES, -EACCES,
                         "rules.hosts does not allow the host %.100s, port %u", h->name, h->port);
    if (!tls && !h->is_loopback && !config->insecure)
        return text_fail(
            error, TARGET_ERROR_BYTES, -EACCES,
            "%.100s is another machine, and the target has no TLS: that needs rules.insecure",
            h->name);
    return 0;
}
