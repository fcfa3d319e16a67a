/*
 * config_bucket.h - where the archive's bucket is, and how it is used. The daemon has this from the
 * keys archive.* of its configuration. Zeroed, with a URL, it has the defaults for reading.
 */
#ifndef SLUICE_CONFIG_CONFIG_BUCKET_H
#define SLUICE_CONFIG_CONFIG_BUCKET_H

#include <stdint.h>

#define CONFIG_BUCKET_TEXT_BYTES 1024u
#define CONFIG_BUCKET_WORD_BYTES 64u

enum config_addressing { CONFIG_ADDRESSING_AUTO, CONFIG_ADDRESSING_PATH, CONFIG_ADDRESSING_HOST };
enum config_sse { CONFIG_SSE_AUTO, CONFIG_SSE_OFF, CONFIG_SSE_S3, CONFIG_SSE_KMS };
enum config_lock { CONFIG_LOCK_OFF, CONFIG_LOCK_GOVERNANCE, CONFIG_LOCK_COMPLIANCE };

/* Where the keys of a role on AWS come from, for a bucket or a function. */
enum config_aws_role {
    CONFIG_AWS_NONE,
    CONFIG_AWS_WEB_IDENTITY,
    CONFIG_AWS_CONTAINER,
    CONFIG_AWS_INSTANCE,
    CONFIG_AWS_ROLES
};
static const char *const config_aws_roles[CONFIG_AWS_ROLES + 1] = { "none", "web_identity",
                                                                    "container", "instance" };

struct config_storage_class {
    char name[CONFIG_BUCKET_WORD_BYTES];
    uint32_t days; /* 0: objects never move there */
};

struct config_bucket {
    char url[CONFIG_BUCKET_TEXT_BYTES];      /* "": there is no bucket */
    char endpoint[CONFIG_BUCKET_TEXT_BYTES]; /* "": the environment's, or Amazon's */
    char region[CONFIG_BUCKET_WORD_BYTES];   /* "": the environment's, or us-east-1 */
    uint32_t addressing;                     /* enum config_addressing */
    char ca[CONFIG_BUCKET_TEXT_BYTES];
    bool insecure;
    struct {
        char file[CONFIG_BUCKET_TEXT_BYTES], profile[CONFIG_BUCKET_TEXT_BYTES];
        char command[CONFIG_BUCKET_TEXT_BYTES];
        uint32_t role; /* enum config_aws_role */
    } credentials;
    uint32_t sse; /* enum config_sse */
    char kms_key[CONFIG_BUCKET_TEXT_BYTES];
    uint32_t lock; /* enum config_lock */
    uint32_t lock_days;
    struct config_storage_class cool, cold;
};

#endif
