/*
 * s3_answer.h - reads the XML in the answers of a store like S3: errors, lists, lifecycle rules
 * and the default encryption.
 *
 * Thread:  any; nothing stays allocated.
 * Errors:  -EBADMSG for a document that is cut, malformed, or of another kind.
 */
#ifndef SLUICE_ARCHIVE_BUCKET_S3_ANSWER_H
#define SLUICE_ARCHIVE_BUCKET_S3_ANSWER_H

#include <stdio.h>

#include "archive/bucket/bucket.h"

#define S3_KEY_BYTES 1025u

/* The texts are terminated, and have only printable ASCII characters. */
struct s3_error {
    char code[48], message[160];
};

/* The text may be only the beginning of a long answer, if that has the whole code. */
int s3_error_read(const char *text, size_t bytes, struct s3_error *ret);

/* Where a list goes on. It begins zeroed. */
struct s3_page {
    bool is_truncated, is_encoded;
    char token[2 * S3_KEY_BYTES];       /* the continuation token, or the key marker */
    char version[BUCKET_VERSION_BYTES]; /* the version marker */
    char last_key[S3_KEY_BYTES];
};

/* Reads a page of ListObjectsV2, or of ListObjectVersions. All keys begin with the prefix and the
 * folder, and are in order. Those that are too long to be ours are left out. */
int s3_page_read(const char *text, size_t bytes, const char *prefix, const char *folder,
                 bool versions, struct s3_page *page, bucket_list_fn each, void *arg);

/* Copies the rules of a lifecycle configuration, except the one with this id. */
int s3_rules_copy(const char *text, size_t bytes, const char *id, FILE *to);

/* Is the rule with this id enabled, with just these transitions? A class without days is none. */
bool s3_rules_have(const char *text, size_t bytes, const char *id,
                   const struct config_storage_class *const class[2]);

/* Does a rule have the old form, with a <Prefix> outside of a <Filter>? */
bool s3_rules_are_old(const char *text, size_t bytes);

/* How a bucket encrypts an object whose writer does not say. */
struct s3_encryption {
    char algorithm[16]; /* "AES256", or one that begins with "aws:kms" */
    bool names_key;     /* of the owner's, in place of the store's */
};
int s3_encryption_read(const char *text, size_t bytes, struct s3_encryption *ret);

/* Copies a version id. One that would not fit into a query or a line of text is refused. */
int s3_version_read(const char *text, char ret[BUCKET_VERSION_BYTES]);

#endif
