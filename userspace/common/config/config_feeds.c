/*
 * config_feeds.c - reads `ingest.feeds`, which names the multicast groups of each feed.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "config/config_table.h"

#define KEY(field, of_type, example)                                                               \
    {                                                                                              \
        .path = #field, .type = of_type, .offset = offsetof(struct config_line, field),            \
        .bytes = sizeof((struct config_line *)0)->field, .value_default = example                  \
    }
#define REFUSE(n, ...) yaml_refuse(error, file, (n)->name_line, (n)->name_column, __VA_ARGS__)

static const struct config_key keys[] = {
    KEY(group, TYPE_ENDPOINT, "-"),
    KEY(interface, TYPE_PATH, "-"),
    KEY(sources, TYPE_ADDRESSES, "[10.0.0.5]"),
    KEY(xdp, TYPE_BOOL, "-"),
};

static bool is_name(const char *name)
{
    const size_t bytes = strlen(name);

    return bytes > 0 && bytes < CONFIG_FEED_NAME_BYTES &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-") ==
               bytes;
}

static bool is_multicast(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_V4MAPPED(ip) ? ip->s6_addr[12] >> 4 == 14 : IN6_IS_ADDR_MULTICAST(ip);
}

bool config_line_has_source(const struct config_line *l, const struct in6_addr *ip)
{
    for (uint32_t i = 0; i < l->sources.n; i++) {
        if (IN6_ARE_ADDR_EQUAL(&l->sources.at[i].ip, ip))
            return true;
    }
    return l->sources.n == 0;
}

/* Could one datagram belong to both lines? */
static bool overlap(const struct config_line *a, const struct config_line *b)
{
    bool shares_source = a->sources.n == 0;

    for (uint32_t i = 0; i < a->sources.n; i++)
        shares_source |= config_line_has_source(b, &a->sources.at[i].ip);
    return shares_source && IN6_ARE_ADDR_EQUAL(&a->group.ip, &b->group.ip) &&
           a->group.port == b->group.port && strcmp(a->interface, b->interface) == 0;
}

const char *config_line_fault(const struct config_line *l)
{
    if (l->group.port == 0 || l->interface[0] == '\0')
        return "it needs a group and an interface, like {group: \"239.1.1.1:5000\", interface: "
               "eth1}";
    if (!is_multicast(&l->group.ip))
        return "its group is no multicast address, which are in 224.0.0.0/4 and ff00::/8";
    for (uint32_t i = 0; i < l->sources.n; i++) {
        const struct in6_addr *ip = &l->sources.at[i].ip;
        const bool v4 = IN6_IS_ADDR_V4MAPPED(ip);

        if (v4 != IN6_IS_ADDR_V4MAPPED(&l->group.ip))
            return "its group and its sources must be all IPv4 or all IPv6";
        if (is_multicast(ip) || (v4 ? ip->s6_addr32[3] == 0 : IN6_IS_ADDR_UNSPECIFIED(ip)))
            return "a source is the address of one sender; leave out sources to take any";
    }
    return NULL;
}

static int set_keys(struct config_line *l, const struct yaml_node *group, const char *file,
                    char *error)
{
    for (const struct yaml_node *n = group->first; n != NULL; n = n->next) {
        size_t k = 0;

        while (k < sizeof keys / sizeof *keys && strcmp(keys[k].path, n->name) != 0)
            k++;
        if (k == sizeof keys / sizeof *keys)
            return REFUSE(n, "unknown key \"%.60s\": a line has group, interface, sources and xdp",
                          n->name);
        if (config_value_set(l, &keys[k], n, file, error) < 0)
            return -EINVAL;
    }
    return 0;
}

static int add_line(struct config_feeds *all, const struct yaml_node *n, const char *file,
                    char *error)
{
    struct config_feed *feed = &all->at[all->n];
    struct config_line *l = &all->line[all->lines];

    assert(all->lines < CONFIG_LINES_MAX);
    if (!is_name(n->name) || n->type != YAML_MAPPING)
        return REFUSE(n,
                      "the feed %s must consist of named lines, like a: {group: "
                      "\"239.1.1.1:5000\", interface: eth1}; a name has up to %u letters, digits, "
                      "\".\", \"_\" and \"-\"",
                      feed->name, CONFIG_FEED_NAME_BYTES - 1);
    *l = (struct config_line){ .feed = all->n, .xdp = true };
    strcpy(l->name, n->name);
    if (set_keys(l, n, file, error) < 0)
        return -EINVAL;
    if (config_line_fault(l) != NULL)
        return REFUSE(n, "the line %s of the feed %s: %s", l->name, feed->name,
                      config_line_fault(l));
    for (const struct config_line *other = all->line; other < l; other++) {
        if (overlap(l, other))
            return REFUSE(
                n, "the line %s of the feed %s takes the same datagrams as the line %s of %s",
                l->name, feed->name, other->name, all->at[other->feed].name);
    }
    feed->lines++;
    all->lines++;
    return 0;
}

static int add_feed(struct config_feeds *all, const struct yaml_node *n, const char *file,
                    char *error)
{
    uint32_t lines = 0;

    for (const struct yaml_node *k = n->first; k != NULL; k = k->next)
        lines++;
    if (!is_name(n->name))
        return REFUSE(n, "a feed's name has up to %u letters, digits, \".\", \"_\" and \"-\"",
                      CONFIG_FEED_NAME_BYTES - 1);
    if (n->type != YAML_MAPPING || lines == 0 || lines > CONFIG_FEED_LINES_MAX)
        return REFUSE(n, "the feed %s must have 1 to %u named lines", n->name,
                      CONFIG_FEED_LINES_MAX);
    if (all->lines + lines > CONFIG_LINES_MAX)
        return REFUSE(n, "all feeds together have %u lines at most", CONFIG_LINES_MAX);
    assert(all->n <= all->lines); /* each feed has a line, so there is room */
    all->at[all->n] = (struct config_feed){ .first_line = all->lines };
    strcpy(all->at[all->n].name, n->name);
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next) {
        if (add_line(all, k, file, error) < 0)
            return -EINVAL;
    }
    assert(all->at[all->n].lines == lines);
    all->n++;
    return 0;
}

int config_feeds_set(struct config_feeds *ret, const struct yaml_node *n, const char *file,
                     char error[CONFIG_ERROR_BYTES])
{
    int e = 0;

    assert(ret->n == 0 && ret->lines == 0);
    if (n->type != YAML_MAPPING && !yaml_is_null(n))
        return REFUSE(n, "ingest.feeds must be a group of names, not %s", yaml_type_name(n));
    for (const struct yaml_node *k = n->first; k != NULL && e == 0; k = k->next)
        e = add_feed(ret, k, file, error);
    return e;
}
