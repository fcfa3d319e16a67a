/*
 * backup_keys.c - marks a backup as encrypted, and finds the hash key that its packs need.
 */
#include "cli/restore/backup_keys.h"

#include <pb_decode.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "cli/common/cli.h"
#include "cluster/disk/base.h"
#include "cluster/disk/tiers.h"
#include "cluster/snapshot/checkpoint.h"

#define ENCRYPTED "encrypted"

static int read_genesis(struct disk *d, sluice_v1_Genesis *ret)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct log_reader *reader = NULL;
    uint8_t id[COPY_LOG_ID_BYTES];
    struct log_record r = { 0 };
    const void *payload = NULL;
    pb_istream_t in;
    uint64_t index;
    int e = buf != NULL ? log_copy_id(d, id, &index) : -ENOMEM;

    e = e ?: log_reader_open_on(&reader, d);
    e = e ?: log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, &r, &payload);
    in = pb_istream_from_buffer(payload, r.payload_bytes);
    if (e == 0 && (r.type != LOG_GENESIS ||
                   !pb_decode_ex(&in, sluice_v1_Genesis_fields, ret, PB_DECODE_NULLTERMINATED)))
        e = -EILSEQ;
    log_reader_close(reader);
    free(buf);
    return e;
}

/* The base is read last, because a node writes it before it removes the genesis. */
static int read_hash_key(struct disk *d, uint8_t ret[HASH_KEY_BYTES])
{
    struct cluster_checkpoint *k = cli_alloc(sizeof *k);
    struct log_base base;
    int e = base_read(d, &base);

    if (e == -ENOENT && read_genesis(d, &k->message.genesis) == 0) {
        e = 0;
    } else if (e >= 0 || (e = base_read(d, &base)) >= 0) {
        e = checkpoint_decode(base.state, base.bytes, k);
        free(base.state);
    }
    memcpy(ret, k->message.genesis.hash_key, HASH_KEY_BYTES);
    free(k);
    return e;
}

int backup_keys_choose(const struct copy_dir *target, bool has_keys, struct log_copy *c,
                       uint8_t hash_key[HASH_KEY_BYTES])
{
    const bool is_encrypted = file_exists(target->lock, ENCRYPTED);
    struct log_origin end;
    int e = 0;

    if (is_encrypted && !has_keys)
        return cli_error(CLI_REFUSED,
                         "%s is an encrypted backup: give --config FILE, or set $SLUICE_KEYS_FILE",
                         target->path);
    if (!has_keys)
        return CLI_OK;
    if (!is_encrypted && log_copy_end(target->disk, &end) != -ENOENT) {
        fprintf(stderr,
                "%s was begun without keys, so it is not encrypted: for an encrypted backup, give "
                "a new directory\n",
                target->path);
        return CLI_OK;
    }
    if (!is_encrypted)
        e = file_replace(target->lock, ENCRYPTED ".tmp", ENCRYPTED, "", 0, true);
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", target->path, strerror(-e));
    e = read_hash_key(c->from, hash_key);
    c->encrypt = hash_key;
    return e < 0 ? cli_error(CLI_NEGATIVE, "the beginning of the node's log cannot be read: %s",
                             tiers_strerror(e))
                 : CLI_OK;
}
