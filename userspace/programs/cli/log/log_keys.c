/*
 * log_keys.c - `sluice log keys`: which keys a directory or a bucket still needs.
 */
#include "cluster/copy/log_keys.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archiver/holdings/holdings.h"
#include "base/clock.h"
#include "cli/files/bucket_dir.h"
#include "cli/common/cli.h"
#include "cli/files/log_dir.h"
#include "cli/print/columns.h"
#include "cluster/failover/orphan.h"

struct keys {
    const struct archive_access *access;
    struct holdings holdings;
    json_t *by_id; /* "": the files that are not encrypted */
};

static json_int_t number(const json_t *row, const char *name)
{
    return json_integer_value(json_object_get(row, name));
}

static int count(void *arg, const struct cipher_key *key, const char *file, uint64_t last)
{
    const struct keys *k = arg;
    char error[KEYRING_ERROR_BYTES];
    struct cipher c;
    const int e = key->id[0] != '\0' ? cipher_init(&c, k->access->ring, key, file, error) : 0;
    const json_t *row = e != -EILSEQ ? json_object_get(k->by_id, key->id) : NULL;
    const json_int_t newest = number(row, "lastIndex");

    cipher_fini(&c);
    if (e != -EILSEQ)
        json_object_set_new(
            k->by_id, key->id,
            json_pack("{s:s, s:I, s:I, s:b}", "id", key->id, "files", number(row, "files") + 1,
                      "lastIndex", newest > (json_int_t)last ? newest : (json_int_t)last, "given",
                      e == 0 && !json_is_false(json_object_get(row, "given"))));
    return 0;
}

static int count_object(void *arg, const struct bucket_object *o)
{
    struct keys *k = arg;
    struct cipher_key key;

    return holding_read_key(&k->holdings, o, &key) ?: count(k, &key, o->name, 0);
}

static int count_bucket(struct keys *k, const char *name)
{
    struct bucket_dir b = { name, .log = { .work = "reading", .unit = "packs" },
                            .told_ns = clock_monotonic_ns() };
    struct bucket *bucket = k->access->bucket;
    struct catalog catalog;
    int e = catalog_list(&catalog, bucket, &b.log.chain.call, 0);

    for (size_t i = 0; e == 0 && i < catalog.n; i++) {
        const struct catalog_object *o = &catalog.at[i];
        struct cipher_key key;

        e = o->has[CATALOG_PACK] || o->has[CATALOG_LOST]
                ? object_read_key(bucket, &b.log.chain.call, o, &key)
                : -ENOENT;
        if (e == 0)
            e = count(k, &key, name, o->last);
        else if (e == -ENOENT || (e == -EILSEQ && !catalog_is_usable(o)))
            e = 0;
        bucket_dir_progress(&b, i + 1, catalog.n);
    }
    k->holdings = (struct holdings){ bucket, .call = &b.log.chain.call };
    HOLDINGS_EACH (kind) {
        if (e == 0 && kind->is_encrypted)
            e = holding_each(&k->holdings, kind, count_object, k);
    }
    k->holdings.call = NULL;
    if (e == 0 && catalog.n == 0 && json_object_size(k->by_id) == 0)
        return cli_error(CLI_REFUSED, "%s has no packs: is that the cluster's archive.url?", name);
    catalog_fini(&catalog);
    return e < 0 ? bucket_dir_refuse(&b, e) : CLI_OK;
}

static int count_directory(struct keys *k, const char *dir)
{
    char log[PATH_MAX], data[PATH_MAX + 4];
    bool in_data;
    const int rc = log_dir_path(dir, log, &in_data);
    int e;

    if (rc != CLI_OK)
        return rc;
    snprintf(data, sizeof data, "%s/..", log);
    e = log_keys_each(log, count, k) ?: orphan_keys_each(in_data ? dir : data, count, k);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", dir, strerror(-e)) : CLI_OK;
}

static int print_json(const struct keys *k)
{
    json_t *list = json_array(), *row;
    const char *id;

    json_object_foreach(k->by_id, id, row) { json_array_append(list, row); }
    return cli_print_json(json_pack("{s:o}", "keys", list), CLI_OK);
}

static int print_text(const struct keys *k)
{
    struct columns *t = columns_open("lrrl", isatty(STDOUT_FILENO), "KEY|FILES|UP TO RECORD|GIVEN");
    json_t *row;
    const char *id;

    json_object_foreach(k->by_id, id, row)
    {
        columns_text(t, "%s", id[0] != '\0' ? id : "(not encrypted)");
        columns_number(t, (uint64_t)number(row, "files"));
        columns_number(t, (uint64_t)number(row, "lastIndex"));
        columns_text(t, "%s",
                     id[0] == '\0'                                 ? "-"
                     : json_is_true(json_object_get(row, "given")) ? "yes"
                                                                   : "no");
    }
    columns_close(t);
    return cli_finish(CLI_OK);
}

int log_keys(const char *dir, const struct cli_options *o)
{
    const bool is_bucket = bucket_dir_is(dir);
    struct keys k = { .by_id = json_object() };
    int rc = log_dir_access(o->config, is_bucket ? dir : NULL, &k.access);

    rc = rc ?: is_bucket ? count_bucket(&k, dir) : count_directory(&k, dir);
    rc = rc ?: o->json ? print_json(&k) : print_text(&k);
    json_decref(k.by_id);
    return rc;
}
