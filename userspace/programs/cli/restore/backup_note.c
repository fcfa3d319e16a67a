/*
 * backup_note.c - see backup_note.h.
 */
#include "cli/restore/backup_note.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hex.h"
#include "base/text.h"
#include "cli/common/cli.h"

#define VERSION  1
#define NEW_NOTE BACKUP_NOTE ".tmp"

static bool read_hex(const json_t *o, const char *key, uint8_t *ret, size_t bytes)
{
    const char *text = json_string_value(json_object_get(o, key));

    return text != NULL && text_hex(text, strlen(text), ret, bytes) == (ssize_t)bytes;
}

static bool read_number(const json_t *o, const char *key, uint64_t *ret)
{
    const json_t *n = json_object_get(o, key);

    *ret = (uint64_t)json_integer_value(n);
    return json_is_integer(n) && json_integer_value(n) >= 0;
}

int backup_note_read(struct backup_note *ret, const char *dir)
{
    char path[PATH_MAX];
    uint64_t version;
    json_t *o;
    bool good;

    if (snprintf(path, sizeof path, "%s/" BACKUP_NOTE, dir) >= (int)sizeof path ||
        access(path, F_OK) < 0)
        return -1;
    o = json_load_file(path, 0, NULL);
    good = read_number(o, "version", &version) && version == VERSION &&
           read_hex(o, "clusterId", ret->cluster_id, sizeof ret->cluster_id) &&
           read_hex(o, "digest", ret->digest, sizeof ret->digest) &&
           read_number(o, "node", &ret->node) && read_number(o, "index", &ret->index) &&
           read_number(o, "timeNs", &ret->time_ns);
    (void)read_number(o, "epoch", &ret->epoch);
    json_decref(o);
    return good ? CLI_OK
                : cli_error(CLI_REFUSED,
                            "%s cannot be read: it is damaged, or of a later version of Sluice",
                            path);
}

int backup_note_write(const struct backup_note *n, const char *dir)
{
    char cluster[2 * sizeof n->cluster_id + 1], digest[2 * SHA256_BYTES + 1];
    char path[PATH_MAX], tmp[PATH_MAX];
    json_t *o = json_pack(
        "{s:i, s:s, s:I, s:I, s:I, s:s, s:I}", "version", VERSION, "clusterId",
        hex_put(cluster, n->cluster_id, sizeof n->cluster_id), "node", (json_int_t)n->node, "index",
        (json_int_t)n->index, "epoch", (json_int_t)n->epoch, "digest",
        hex_put(digest, n->digest, sizeof n->digest), "timeNs", (json_int_t)n->time_ns);
    char text[512];

    state_dir_put_note(o, &n->state);
    size_t bytes = o != NULL ? json_dumpb(o, text, sizeof text - 1, JSON_INDENT(2)) : 0;
    int e = bytes > 0 ? 0 : -ENOMEM;

    if (snprintf(path, sizeof path, "%s/" BACKUP_NOTE, dir) >= (int)sizeof path ||
        snprintf(tmp, sizeof tmp, "%s/" NEW_NOTE, dir) >= (int)sizeof tmp)
        e = -ENAMETOOLONG;
    json_decref(o);
    assert(bytes < sizeof text);
    text[bytes++] = '\n';
    if (e == 0)
        e = file_replace(AT_FDCWD, tmp, path, text, bytes, true);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", path, strerror(-e)) : CLI_OK;
}
