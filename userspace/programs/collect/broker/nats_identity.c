/*
 * nats_identity.c - see nats_identity.h.
 *
 * A stream's name has a digest of its creation time, and then one of any `subjects`. The consumer's
 * description keeps the first digest, so the name survives an edit of the stream.
 */
#include "collect/broker/nats_identity.h"

#include <inttypes.h>

#include "base/text.h"

#define KEY "sluice-stream="

/* Is the version 2.15 or later? Older servers may name none. */
static bool is_stable_version(const char *version)
{
    uint64_t major = 0, minor = 0;
    const char *end = text_number(version, &major);

    if (end == NULL || *end != '.' || text_number(end + 1, &minor) == NULL)
        return false;
    return major > 2 || (major == 2 && minor >= 15);
}

struct nats_identity nats_identity_of_stream(const struct nats_api *a)
{
    const json_t *version = json_object_get(nats_api_member(a, "config", "metadata"), "_nats.ver");
    const char *created = nats_api_text(a, NULL, "created");
    const uint32_t digest = crc32c(0, created, strlen(created));

    return (struct nats_identity){
        .name = digest,
        .created = digest,
        .is_stable = is_stable_version(json_string_value(version) ?: ""),
    };
}

bool nats_identity_parse(const char *description, struct nats_identity *ret)
{
    uint32_t name, created;
    char stable;
    int64_t from;
    const int parts =
        sscanf(strstr(description, KEY) ?: "", KEY "%8" SCNx32 ",%8" SCNx32 ",%c,%18" SCNd64, &name,
               &created, &stable, &from);

    if (parts != 4 || from < 0)
        return false;
    *ret = (struct nats_identity){ name, created, stable == '1', (uint64_t)from };
    return true;
}

static const char *description_of(const json_t *config)
{
    return json_string_value(json_object_get(config, "description")) ?: "";
}

/* A description can outlive its stream. A restore brings the consumers back, and a cluster or an
 * operator may create them again from their configuration, in which case they are unused. */
bool nats_identity_kept(const json_t *info, const struct nats_identity *now,
                        struct nats_identity *ret)
{
    const json_t *deliveries = json_object_get(json_object_get(info, "delivered"), "consumer_seq");
    struct nats_identity kept;

    if (!nats_identity_parse(description_of(json_object_get(info, "config")), &kept))
        return false;
    if (kept.created != now->created &&
        ((kept.is_stable && now->is_stable) || json_integer_value(deliveries) == 0))
        return false;
    *ret = kept;
    return true;
}

uint32_t nats_identity_shared_name(struct nats_api *a, const struct nats_identity *now)
{
    struct nats_identity kept;

    (void)nats_api_ask(a, "CONSUMER.LIST", NULL, ""); /* the login may lack this permission */
    const json_t *all = nats_api_member(a, NULL, "consumers");

    for (size_t i = 0; i < json_array_size(all); i++) {
        if (nats_identity_kept(json_array_get(all, i), now, &kept))
            return kept.name;
    }
    return now->name;
}

void nats_identity_put(const struct nats_identity *identity, json_t *config)
{
    const char *words = description_of(config), *old = strstr(words, KEY);
    const size_t before = old != NULL ? (size_t)(old - words) : strlen(words);
    const char *after = old != NULL ? old + strcspn(old, " ") : "";

    json_object_set_new(config, "description",
                        json_sprintf("%.*s%s" KEY "%08" PRIx32 ",%08" PRIx32 ",%d,%" PRIu64 "%s",
                                     (int)before, words, old == NULL && before > 0 ? " " : "",
                                     identity->name, identity->created, identity->is_stable,
                                     identity->from, after));
}
