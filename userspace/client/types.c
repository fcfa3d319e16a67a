/*
 * types.c - data from the server's last Welcome: the names of event types, and the id of its
 * cluster.
 *
 * Thread:  any, under the client's mutex.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "client/internal.h"
#include "proto/event.pb.h"

#define EVENT_TYPE_MAX 127

static_assert(sizeof(((sluice_v1_Welcome *)0)->types) ==
                  CLIENT_TYPES_MAX * sizeof(sluice_v1_TypeName),
              "kept as they came");

int client_own_type(const struct sluice_client *c, const char *name)
{
    for (uint32_t i = 0; i < c->types; i++)
        if (c->type[i].type <= EVENT_TYPE_MAX && strcasecmp(c->type[i].name, name) == 0)
            return (int)c->type[i].type;
    return 0;
}

static bool names_or_numbers(const sluice_v1_Welcome *w, const sluice_v1_TypeName *t)
{
    for (uint32_t i = 0; i < w->types_count; i++)
        if (w->types[i].type == t->type || strcasecmp(w->types[i].name, t->name) == 0)
            return true;
    return false;
}

/* A node that is behind does not take back the names that other nodes have given. */
void client_take_types(struct sluice_client *c, const sluice_v1_Welcome *w)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; w->types_may_be_old && i < c->types; i++)
        if (!names_or_numbers(w, &c->type[i]) && kept + w->types_count < CLIENT_TYPES_MAX)
            c->type[kept++] = c->type[i];
    memcpy(c->type + kept, w->types, w->types_count * sizeof *w->types);
    c->types = kept + w->types_count;
    c->types_may_be_old = w->types_may_be_old;
    if (w->types_may_be_old)
        c->types_fresh_ns = 0;
    else if (c->wants_types)
        c->types_fresh_ns = clock_monotonic_ns() + CLIENT_TYPES_FRESH_MS * NS_PER_MS;
    c->wants_types = false;
}

bool client_types_may_be_old(const struct sluice_client *c) { return c->types_may_be_old; }

int client_await_type(struct sluice_client *c, const char *name, int timeout_ms)
{
    const uint64_t deadline = client_deadline(timeout_ms), now_ns = clock_monotonic_ns();
    int rc;

    pthread_mutex_lock(&c->mutex);
    while ((rc = client_own_type(c, name)) == 0) {
        rc = c->closing || c->is_finishing ? -ECANCELED : c->failed;
        if (rc == 0 && now_ns < c->types_fresh_ns)
            rc = -ENOENT;
        if (rc < 0)
            break;
        c->wants_types = true;
        client_wake(c);
        if (client_wait(c, timeout_ms, deadline) < 0) {
            rc = -EAGAIN;
            break;
        }
    }
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

bool client_type_clashes(struct sluice_client *c, unsigned type, const char *name,
                         char ret[CLIENT_CLASH_BYTES])
{
    bool clashes = false;

    pthread_mutex_lock(&c->mutex);
    for (uint32_t i = 0; i < c->types && !clashes; i++) {
        clashes = c->type[i].type == type && strcasecmp(c->type[i].name, name) != 0;
        if (clashes)
            snprintf(ret, CLIENT_CLASH_BYTES,
                     "the other cluster has no type %s, and its number %u is %s there", name, type,
                     c->type[i].name);
    }
    pthread_mutex_unlock(&c->mutex);
    return clashes;
}

int sluice_type(struct sluice_client *c, const char *name)
{
    static const char *const built_in[] = { [sluice_v1_EventType_TRADE] = "trade",
                                            [sluice_v1_EventType_QUOTE] = "quote",
                                            [sluice_v1_EventType_ORDERBOOK] = "orderbook" };
    int rc;

    for (int i = 1; i < (int)(sizeof(built_in) / sizeof(built_in[0])); i++)
        if (strcasecmp(built_in[i], name) == 0)
            return i;
    if (strcasecmp(name, "_bar") == 0)
        return sluice_v1_EventType_BAR;
    pthread_mutex_lock(&c->mutex);
    rc = c->stats.connects > 0 ? -ENOENT : -ENOTCONN;
    if (rc == -ENOENT && strcasecmp(name, "bar") == 0) /* unless a user's type has that name */
        rc = sluice_v1_EventType_BAR;
    if (client_own_type(c, name) != 0)
        rc = client_own_type(c, name);
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

int sluice_cluster_id(struct sluice_client *c, uint8_t *ret_id)
{
    static const uint8_t none[CLIENT_CLUSTER_ID_BYTES];
    int rc;

    pthread_mutex_lock(&c->mutex);
    rc = c->stats.connects == 0                           ? -ENOTCONN
         : memcmp(c->cluster_id, none, sizeof(none)) == 0 ? -ENOENT
                                                          : 0;
    if (rc == 0)
        memcpy(ret_id, c->cluster_id, sizeof(none));
    pthread_mutex_unlock(&c->mutex);
    return rc;
}

const char *sluice_format_mapping(struct sluice_client *c)
{
    const char *mapping;

    pthread_mutex_lock(&c->mutex);
    mapping = c->mapping;
    pthread_mutex_unlock(&c->mutex);
    return mapping;
}
