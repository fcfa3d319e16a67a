/*
 * site.c - opens the table, remembers its place, and handles the requests for a rebuild.
 */
#include "table/site.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>

#include "base/file.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "table/iceberg/names.h"
#include "table/iceberg/warehouse.h"

#define MEMO_NAME  "table-location"
#define MEMO_BYTES (CONFIG_BUCKET_TEXT_BYTES + ICEBERG_NAME_MAX + 16u)

int site_open_table(struct iceberg **ret, const struct site *site, char why[BUCKET_WHY_BYTES])
{
    return iceberg_open(
        ret, &(struct iceberg_config){ site->bucket, site->table->name, site->owner }, why);
}

static int exists(const struct site *site, struct bucket_call *c, struct bucket_object o)
{
    const int e = bucket_stat(site->bucket, c, &o);

    return e == -ENOENT ? 0 : e ?: 1;
}

int site_has_changed(const struct site *site, struct bucket_call *c, uint64_t version)
{
    struct bucket_object own = { 0 }, next = { 0 };
    int e;

    iceberg_version_name(own.name, site->table->name, version);
    iceberg_version_name(next.name, site->table->name, version + 1);
    e = exists(site, c, own);
    return e > 0 ? exists(site, c, next) : e ?: 1;
}

int site_has_hint(const struct site *site, struct bucket_call *c, uint64_t version)
{
    char name[BUCKET_NAME_BYTES];
    uint64_t hint = 0;
    size_t bytes = 0;
    void *text = NULL;
    int e;

    snprintf(name, sizeof name, "%s/metadata/version-hint.text", site->table->name);
    e = warehouse_read(site->bucket, c, name, &text, &bytes);
    if (e == 0)
        (void)text_uint64(text, bytes, &hint);
    free(text);
    return e < 0 && e != -ENOENT && e != -EILSEQ ? e : hint >= version;
}

static struct bucket_object request_of(const struct site *site)
{
    struct bucket_object o = { .bytes = 1 };

    snprintf(o.name, sizeof o.name, "%s/rebuild-%.32s", site->table->name, site->owner);
    return o;
}

int site_request_rebuild(const struct site *site, struct bucket_call *c)
{
    struct bucket_object o = request_of(site);
    struct bucket_features features;
    const int e =
        bucket_probe(site->bucket, c, &features) ?: bucket_create(site->bucket, c, &o, "\n");

    return e == -EEXIST ? 0 : e;
}

int site_has_request(const struct site *site, struct bucket_call *c)
{
    return exists(site, c, request_of(site));
}

int site_remove_request(const struct site *site, struct bucket_call *c)
{
    const struct bucket_object o = request_of(site);

    return bucket_remove(site->bucket, c, &o);
}

int site_keep_file(const struct site *site, struct bucket_call *c, const char *name)
{
    struct bucket_object file = { 0 }, copy = { 0 };
    void *data;
    int e;

    strcpy(file.name, name);
    snprintf(copy.name, sizeof copy.name, "%s/lost%s", site->table->name, strrchr(name, '/'));
    e = exists(site, c, copy) ?: bucket_stat(site->bucket, c, &file);
    if (e != 0)
        return e > 0 || e == -ENOENT ? 0 : e;
    data = malloc(file.bytes + 1);
    e = data != NULL ? bucket_read(site->bucket, c, &file, data, file.bytes, 0)
                     : ICEBERG_NO_MEMORY(c);
    e = e ?: warehouse_write(site->bucket, c, copy.name, data, file.bytes);
    free(data);
    return e;
}

static size_t memo_of(const struct site *site, char ret[MEMO_BYTES])
{
    snprintf(ret, MEMO_BYTES, "1 %s/%s\n", bucket_url(site->bucket), site->table->name);
    return strlen(ret);
}

bool site_is_remembered(const struct site *site, const char *data_dir)
{
    char path[PATH_MAX], memo[MEMO_BYTES], found[MEMO_BYTES];
    const size_t bytes = memo_of(site, memo);

    snprintf(path, sizeof path, "%s/" MEMO_NAME, data_dir);
    return file_load(AT_FDCWD, path, found, sizeof found) == (ssize_t)bytes &&
           memcmp(found, memo, bytes) == 0;
}

int site_remember(const struct site *site, const char *data_dir)
{
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    char memo[MEMO_BYTES];
    int e;

    if (dir < 0)
        return -errno;
    e = file_replace(dir, MEMO_NAME ".new", MEMO_NAME, memo, memo_of(site, memo), true);
    close(dir);
    return e;
}

int site_fail_vanished(struct bucket_call *c, const char *location)
{
    return text_fail(c->why, sizeof c->why, -ENODEV,
                     "%s had the table, and has none now: mount it or put it back, or run `sluice "
                     "table rebuild`",
                     location);
}

int site_fail_superseded(struct bucket_call *c, uint64_t writer_epoch)
{
    return text_fail(c->why, sizeof c->why, -EBUSY,
                     "a leader of epoch %" PRIu64 " writes the table, and this node has not heard "
                     "of that failover",
                     writer_epoch);
}

void site_explain(char ret[SITE_PROBLEM_BYTES], int error, const char *why)
{
    snprintf(ret, SITE_PROBLEM_BYTES, "%s%s", why,
             error == -EUCLEAN ? "; `sluice table rebuild` replaces the table with the log's events"
             : error == -EPERM ? "; give this cluster another table.name, or let `sluice table "
                                 "rebuild` replace the table with this cluster's events"
                               : "");
}
