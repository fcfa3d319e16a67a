/*
 * locator.c - writes and reads the place of a pack.
 */
#include "archive/locator.h"

#include <jansson.h>
#include <string.h>

#include "archive/catalog.h"
#include "base/text_fault.h"

#define FORMAT "{s:s, s:s, s:s, s:s, s:s, s:I, s:I}"

int locator_write(char *ret, size_t bytes, const struct bucket *b, struct bucket_call *call,
                  const struct bucket_object *o, uint64_t fetched_until_s)
{
    const struct config_bucket *config = bucket_config(b);
    json_t *j = json_pack(FORMAT, "url", config->url, "endpoint", config->endpoint, "region",
                          config->region, "object", o->name, "version", o->version, "bytes",
                          (json_int_t)o->bytes, "fetchedUntil", (json_int_t)fetched_until_s);
    size_t n;

    if (o->thaw == BUCKET_LOST) /* TIERS_HOLE_MARK */
        json_object_set_new(j, "lost", json_true());
    n = json_dumpb(j, ret, bytes, JSON_COMPACT);
    json_decref(j);
    if (n == 0 || n >= bytes)
        return text_fail(call->why, sizeof call->why, -ENAMETOOLONG,
                         "the bucket's URL is too long, or is not UTF-8");
    ret[n] = '\0';
    return 0;
}

#define COPY(to, text) ((size_t)snprintf(to, sizeof to, "%s", text) < sizeof to)

int locator_read(const char *text, struct locator *ret)
{
    json_t *j = json_loads(text, 0, NULL);
    const char *url, *endpoint, *region, *name, *version;
    json_int_t bytes = 0, until_s = 0;
    struct catalog_object o;
    bool is_good;

    *ret = (struct locator){ 0 };
    is_good =
        json_unpack(j, FORMAT, "url", &url, "endpoint", &endpoint, "region", &region, "object",
                    &name, "version", &version, "bytes", &bytes, "fetchedUntil", &until_s) == 0 &&
        COPY(ret->url, url) && COPY(ret->endpoint, endpoint) && COPY(ret->region, region) &&
        COPY(ret->object.name, name) && COPY(ret->object.version, version) &&
        catalog_name_read(name, &o) == CATALOG_PACK;
    ret->object.bytes = (uint64_t)bytes;
    ret->object.thaw = json_is_true(json_object_get(j, "lost")) ? BUCKET_LOST : BUCKET_READABLE;
    ret->fetched_until_s = (uint64_t)until_s;
    json_decref(j);
    return is_good ? 0 : -EINVAL;
}
