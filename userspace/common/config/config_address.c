/*
 * config_address.c - the addresses and networks of a configuration: compared, and as text.
 *
 * Thread:  any; no state.
 */
#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

#include "config/config.h"

bool config_network_holds(const struct config_network *net, const struct in6_addr *ip)
{
    const uint32_t whole = net->bits / 8, rest = net->bits % 8;

    assert(net->bits <= 128);
    if (IN6_IS_ADDR_V4MAPPED(&net->ip) != IN6_IS_ADDR_V4MAPPED(ip) ||
        memcmp(net->ip.s6_addr, ip->s6_addr, whole) != 0)
        return false;
    return rest == 0 || ((net->ip.s6_addr[whole] ^ ip->s6_addr[whole]) >> (8 - rest)) == 0;
}

bool config_networks_hold(const struct config_networks *nets, const struct in6_addr *ip)
{
    for (uint32_t i = 0; i < nets->n; i++) {
        if (config_network_holds(&nets->at[i], ip))
            return true;
    }
    return false;
}

bool config_address_is_loopback(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_LOOPBACK(ip) || (IN6_IS_ADDR_V4MAPPED(ip) && ip->s6_addr[12] == 127);
}

void config_address_text(const struct in6_addr *ip, char ret_text[INET6_ADDRSTRLEN])
{
    const char *text = IN6_IS_ADDR_V4MAPPED(ip)
                           ? inet_ntop(AF_INET, ip->s6_addr + 12, ret_text, INET6_ADDRSTRLEN)
                           : inet_ntop(AF_INET6, ip, ret_text, INET6_ADDRSTRLEN);

    assert(text != NULL);
}

socklen_t config_socket_address(const struct in6_addr *ip, uint16_t port,
                                struct sockaddr_storage *ret)
{
    struct sockaddr_in *v4 = (struct sockaddr_in *)ret;
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)ret;

    memset(ret, 0, sizeof *ret);
    if (IN6_IS_ADDR_V4MAPPED(ip)) {
        v4->sin_family = AF_INET;
        v4->sin_port = htons(port);
        memcpy(&v4->sin_addr, ip->s6_addr + 12, 4);
        return sizeof *v4;
    }
    v6->sin6_family = AF_INET6;
    v6->sin6_port = htons(port);
    v6->sin6_addr = *ip;
    return sizeof *v6;
}

bool config_url_is_local(const char *url)
{
    const char *host = url + strlen("http://");
    const size_t n = strcspn(host, ":/");
    char text[INET_ADDRSTRLEN];
    struct in_addr ip;

    assert(strncmp(url, "http://", strlen("http://")) == 0);
    if (strchr(url, '@') != NULL) /* what stands before it is a user's name, and no host */
        return false;
    if (strncmp(host, "[::1]", 5) == 0)
        return host[5] == ':' || host[5] == '/' || host[5] == '\0';
    if (n >= sizeof text)
        return false;
    memcpy(text, host, n);
    text[n] = '\0';
    return strcmp(text, "localhost") == 0 ||
           (inet_pton(AF_INET, text, &ip) == 1 && ntohl(ip.s_addr) >> 24 == 127);
}
