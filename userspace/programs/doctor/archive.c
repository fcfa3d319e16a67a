/*
 * archive.c - the keys for encryption, and the bucket: can this node reach it, is it this
 * cluster's, and what does the store offer? The probe writes one small object, also where the
 * table is.
 */
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "archive/catalog.h"
#include "base/crypto/keyring.h"
#include "cluster/copy/copy.h"
#include "cluster/log/disk.h"
#include "doctor/checks.h"

static bool has_keys(const struct config *c)
{
    return c->encryption.keys_file[0] != '\0' || c->encryption.keys_command[0] != '\0';
}

static void check_keys(struct doctor *d)
{
    const char *file = d->config->encryption.keys_file;
    const char *command = d->config->encryption.keys_command;
    char why[KEYRING_ERROR_BYTES];
    struct keyring *ring = NULL;
    struct keyring_key key;

    if (!has_keys(d->config))
        return;
    if (keyring_open(&ring, file, command, why) == 0 && keyring_find(ring, NULL, &key, why) == 0) {
        doctor_say(d, DOCTOR_GOOD, "keys", "new packs are encrypted with the key %s", key.id);
    } else {
        doctor_say(d, DOCTOR_DANGER, "keys", "%s", why);
        doctor_cost(d, "the node does not start");
        doctor_mend(d, "correct the keys, or run sluice doctor as the node's user");
    }
    explicit_bzero(&key, sizeof key);
    keyring_close(ring);
}

/* A node without a log may be about to join that cluster. */
static bool is_foreign(const struct config *c, const uint8_t owner[16])
{
    char dir[PATH_MAX];
    struct log_origin end;
    struct disk *disk;
    bool is_other;

    snprintf(dir, sizeof dir, "%s/log", c->data.dir);
    if (disk_real_open_shared(&disk, dir) < 0)
        return false;
    is_other = log_copy_is_of(disk, owner, c->node.id) == 0 && log_copy_end(disk, &end) == 0;
    disk->ops->fini(disk);
    return is_other;
}

static void judge_kms_key(struct doctor *d, const char *subject, const char *url,
                          const struct bucket_features *f)
{
    if (!f->overrides_kms_key)
        return;
    doctor_say(d, DOCTOR_DANGER, subject, "%s has a KMS key, and archive.sse.mode overrides it",
               url);
    doctor_cost(d, "whoever may read the bucket needs no permission for that key");
    doctor_mend(d, "set archive.sse.mode: auto, or name the key in archive.sse.kms_key");
}

static void judge_features(struct doctor *d, struct bucket *b, const struct bucket_features *f)
{
    struct bucket_object oldest = { .name = CATALOG_OWNER };
    const char *url = bucket_url(b);

    doctor_say(d, DOCTOR_GOOD, "bucket", "%s takes conditional writes%s%s%s", url,
               f->versions ? ", keeps versions" : "",
               f->kms_key      ? ", encrypts with a KMS key"
               : f->encryption ? ", encrypts"
                               : "",
               f->lock ? ", has Object Lock" : "");
    judge_kms_key(d, "bucket", url, f);
    if (f->kms_key && bucket_stat(b, &(struct bucket_call){ .attempts = 1 }, &oldest) == 0 &&
        !oldest.has_kms_key) {
        doctor_say(d, DOCTOR_NOTE, "bucket", "%s was begun without its KMS key", url);
        doctor_cost(d, "that key does not protect the older packs");
        doctor_mend(d, "move the archive to a new prefix, by changing archive.url");
    }
    if (!f->versions && strncmp(url, "s3://", 5) == 0) {
        doctor_say(d, DOCTOR_NOTE, "bucket", "%s keeps no versions", url);
        doctor_cost(d, "a pack that somebody overwrites or deletes is gone");
        doctor_mend(d, "turn on versioning for the bucket");
    }
}

static void check_bucket(struct doctor *d)
{
    struct bucket_call call = { .attempts = 1 };
    struct bucket_features features = { 0 };
    struct bucket *b = NULL;
    uint8_t owner[16];
    int e = bucket_open(&b, &d->config->archive.bucket, call.why);

    e = e ?: catalog_read_owner(b, &call, owner);
    if (e == 0 && !has_keys(d->config) && !is_foreign(d->config, owner))
        e = catalog_check_keyless(b, &call);
    if (e == 0 && is_foreign(d->config, owner)) {
        doctor_say(d, DOCTOR_DANGER, "bucket", "%s is the archive of another cluster",
                   bucket_url(b));
        doctor_cost(d, "nothing is archived, and the disk fills");
        doctor_mend(d, "give this cluster a prefix of its own in archive.url");
    } else if (e == -ENOENT && bucket_url(b)[0] == '/' && access(bucket_url(b), F_OK) < 0) {
        doctor_say(d, DOCTOR_NOTE, "bucket", "the directory %s does not exist yet", bucket_url(b));
        doctor_mend(d, "mount it, or let the node make it");
    } else if ((e == 0 || e == -ENOENT) && bucket_probe(b, &call, &features) == 0) {
        judge_features(d, b, &features);
    } else {
        doctor_say(d, DOCTOR_DANGER, "bucket", "%s", call.why);
        doctor_cost(d, "nothing is archived, and archived events cannot be read");
        doctor_mend(d,
                    "correct archive.*, or run sluice doctor with the node's user and environment");
    }
    bucket_close(b);
}

static void check_table(struct doctor *d)
{
    struct bucket_call call = { .attempts = 1 };
    struct bucket_features features;
    struct config_bucket config;
    struct bucket *b = NULL;
    int e;

    config_table_bucket(d->config, &config);
    e = bucket_open(&b, &config, call.why);
    if (e == 0 && bucket_url(b)[0] == '/' && access(bucket_url(b), F_OK) < 0) {
        doctor_say(d, DOCTOR_NOTE, "table", "the directory %s does not exist yet", bucket_url(b));
        doctor_mend(d, "make or mount it, so that the table's readers may list it");
    } else if (e == 0 && bucket_probe(b, &call, &features) == 0) {
        doctor_say(d, DOCTOR_GOOD, "table", "%s takes conditional writes", bucket_url(b));
        judge_kms_key(d, "table", bucket_url(b), &features);
    } else {
        doctor_say(d, DOCTOR_DANGER, "table", "%s", call.why);
        doctor_cost(d, "the table gets no events while this node leads");
        doctor_mend(d,
                    "correct table.url, or run sluice doctor with the node's user and environment");
    }
    bucket_close(b);
}

static bool may_write(struct doctor *d, const char *subject, const char *url)
{
    return doctor_service_may_write(d, subject, strncmp(url, "file://", 7) == 0 ? url + 7 : url);
}

void doctor_archive(struct doctor *d)
{
    check_keys(d);
    if (d->config->archive.bucket.url[0] != '\0' &&
        may_write(d, "bucket", d->config->archive.bucket.url))
        check_bucket(d);
    if (d->config->table.url[0] != '\0' && may_write(d, "table", d->config->table.url))
        check_table(d);
}
