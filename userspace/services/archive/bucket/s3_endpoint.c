/*
 * s3_endpoint.c - works out from the configuration and the environment where the requests for a
 * bucket go.
 */
#include "archive/bucket/s3_request.h"

#include <stdlib.h>
#include <string.h>

#include "config/config.h"
#include "net/aws_role.h"

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

static const char *first_of(const char *configured, const char *variable, const char *other)
{
    const char *text[] = { configured, getenv(variable), getenv(other) };

    for (size_t i = 0; i < 3; i++) {
        if (text[i] != NULL && text[i][0] != '\0')
            return text[i];
    }
    return NULL;
}

static bool has_only(const char *text, size_t bytes, const char *characters)
{
    return bytes > 0 && strspn(text, characters) >= bytes;
}

static int prefix_read(struct s3 *s, struct bucket_call *c, const char *url, const char *rest)
{
    char whole[sizeof s->prefix + 1];

    /* Proxies and stores change such paths, after which the signature no longer fits. */
    if ((size_t)snprintf(whole, sizeof whole, "%s/", rest) >= sizeof whole ||
        strstr(whole, "//") != NULL || strstr(whole, "/./") != NULL ||
        strstr(whole, "/../") != NULL)
        return BUCKET_FAIL(c, -EINVAL, "the prefix of %s is too long, or has //, /./ or /../", url);
    strcpy(s->prefix, whole + 1);
    return 0;
}

static int origin_make(struct s3 *s, struct bucket_call *c, const struct config_bucket *config,
                       const char *name, int name_bytes)
{
    const char *given = config->endpoint[0] != '\0' ? config->endpoint : NULL;
    char amazon[128];
    const char *url = given != NULL ? given : amazon;
    bool by_host = config->addressing == CONFIG_ADDRESSING_HOST;
    int scheme_bytes, host_bytes;

    snprintf(amazon, sizeof amazon, "https://s3.%s.%s", config->region, aws_domain(config->region));
    scheme_bytes = strncmp(url, "https://", 8) == 0 ? 8 : strncmp(url, "http://", 7) == 0 ? 7 : 0;
    host_bytes = (int)strcspn(url + scheme_bytes, "/");
    if (scheme_bytes == 0 || host_bytes > 260 || strlen(url + scheme_bytes + host_bytes) > 1 ||
        !has_only(url + scheme_bytes, (size_t)host_bytes, LETTERS ".-_:[]"))
        return BUCKET_FAIL(c, -EINVAL, "the bucket's endpoint must be https://HOST[:PORT]");
    s->is_local = scheme_bytes == 7 && config_url_is_local(url);
    if (scheme_bytes == 7 && !s->is_local && !config->insecure)
        return BUCKET_FAIL(c, -EINVAL,
                           "%s is another machine, and has no TLS: use https://, or set "
                           "archive.insecure: true",
                           url);
    /* Amazon's certificates do not cover a bucket with a dot in its name. */
    by_host |= config->addressing == CONFIG_ADDRESSING_AUTO && given == NULL &&
               memchr(name, '.', (size_t)name_bytes) == NULL;
    if ((size_t)snprintf(s->origin, sizeof s->origin, "%.*s%.*s%s%.*s", scheme_bytes, url,
                         by_host ? name_bytes : 0, name, by_host ? "." : "", host_bytes,
                         url + scheme_bytes) >= sizeof s->origin)
        return BUCKET_FAIL(c, -EINVAL, "the bucket's name is too long for a host name");
    s->host = s->origin + scheme_bytes;
    snprintf(s->path, sizeof s->path, "/%.*s%s", by_host ? 0 : name_bytes, name,
             by_host ? "" : "/");
    return 0;
}

int s3_open(struct bucket *b, struct bucket_call *c)
{
    struct config_bucket *config = &b->config;
    const char *endpoint = first_of(NULL, "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
    const char *name = config->url + strlen("s3://");
    const char *region =
        first_of(config->region, "AWS_REGION", "AWS_DEFAULT_REGION") ?: "us-east-1";
    const size_t name_bytes = strlen(config->url) > strlen("s3://") ? strcspn(name, "/") : 0;
    struct s3 *s = b->s3 = calloc(1, sizeof *s);

    if (s == NULL)
        return BUCKET_FAIL(c, -ENOMEM, "there is no memory for the bucket");
    if (name_bytes > 255 || !has_only(name, name_bytes, LETTERS ".-_") || name[0] == '.')
        return BUCKET_FAIL(c, -EINVAL, "%s has no valid name of a bucket: write s3://BUCKET/PREFIX",
                           config->url);
    if (strlen(region) >= sizeof config->region || !has_only(region, strlen(region), LETTERS "-_"))
        return BUCKET_FAIL(c, -EINVAL, "\"%.64s\" is not the name of a region", region);
    memmove(config->region, region, strlen(region) + 1);
    if (config->endpoint[0] == '\0' && endpoint != NULL)
        snprintf(config->endpoint, sizeof config->endpoint, "%s", endpoint);
    s->sse = config->sse;
    s->provider = (struct aws_provider){ .role = config->credentials.role,
                                         .region = config->region,
                                         .command = config->credentials.command,
                                         .file = config->credentials.file,
                                         .profile = config->credentials.profile };
    return prefix_read(s, c, config->url, name + name_bytes)
               ?: origin_make(s, c, config, name, (int)name_bytes);
}
