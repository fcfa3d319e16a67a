/*
 * node_log.c - tries the places where a node's log may be, until one passes the proof of
 * node_log.h.
 */
#include "cli/restore/node_log.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "cli/common/read_point.h"
#include "cli/files/log_dir.h"
#include "cluster/disk/tiers.h"
#include "config/config.h"

#define TRIES_MAX   3u /* a new leader may replace the newest record, which is not committed yet */
#define WRITE_S_MAX 30u

/* Why a directory was not accepted. */
struct mismatch {
    int code;
    bool lacks_key;
    char sentence[LOG_ERROR_BYTES];
};

/* The status has the digest of the newest record, whose write may still be under way. */
static int wait_for_write(const struct node_log *n, const struct cli_options *o)
{
    const uint64_t deadline_ns = clock_monotonic_ns() + WRITE_S_MAX * NS_PER_S;
    const struct timespec pause = { .tv_nsec = 5 * NS_PER_MS };
    const uint64_t newest = n->status.last_index;
    sluice_v1_StatusResponse now = n->status;
    int rc = CLI_OK;

    while (rc == CLI_OK && now.persisted_index < newest && now.last_index >= newest) {
        if (clock_monotonic_ns() > deadline_ns)
            return cli_error(CLI_REFUSED,
                             "node %" PRIu32 " has not written record %" PRIu64
                             " within %u s: look at its disk, or make the backup at another node",
                             now.node, newest, WRITE_S_MAX);
        nanosleep(&pause, NULL);
        rc = cli_status(o, &now);
    }
    return rc;
}

static bool is_of_node(const struct node_log *n, struct mismatch *ret)
{
    const sluice_v1_StatusResponse *s = &n->status;
    int e = log_copy_is_of(n->disk, s->cluster_id.bytes, s->node);
    struct log_origin place;

    if (e <= 0) {
        snprintf(ret->sentence, sizeof ret->sentence, "%s",
                 e == 0         ? "it belongs to another node or cluster"
                 : e == -EILSEQ ? "its state file is damaged"
                                : strerror(-e));
        return false;
    }
    e = log_copy_place(n->disk, s->last_index, &place, ret->sentence);
    if (e == 0 && memcmp(place.digest, s->digest.bytes, SHA256_BYTES) == 0)
        return true;
    ret->lacks_key = e == -ENOKEY;
    if (e == -EILSEQ)
        ret->code = CLI_NEGATIVE;
    if (e == 0 || e == -ENOENT)
        snprintf(ret->sentence, sizeof ret->sentence,
                 "it lacks the node's record %" PRIu64 ", so it may be a copy of its directory",
                 s->last_index);
    return false;
}

static bool open_in(struct node_log *n, const char *dir, struct mismatch *ret)
{
    int e = snprintf(n->path, sizeof n->path, "%s/log", dir) < (int)sizeof n->path
                ? disk_real_open_shared(&n->disk, n->path)
                : -ENAMETOOLONG;

    ret->code = CLI_REFUSED;
    if (e < 0)
        snprintf(ret->sentence, sizeof ret->sentence, "%s", strerror(-e));
    else if (!is_of_node(n, ret))
        node_log_close(n);
    else
        tiers_set_reach(n->disk, TIERS_ALL);
    return n->disk != NULL;
}

/* By default, the admin socket is in the data directory. That finds the directory of a node in a
 * container. */
static bool open_beside_socket(struct node_log *n, const struct cli_options *o)
{
    char socket[CONFIG_PATH_BYTES];
    struct mismatch ignored;

    return o->address == NULL && o->profile == NULL && cli_socket_path(o, socket) == CLI_OK &&
           open_in(n, dirname(socket), &ignored);
}

int node_log_open(struct node_log *n, const struct cli_options *o)
{
    const sluice_v1_StatusResponse *s = &n->status;
    struct mismatch why = { 0 };

    n->disk = NULL;
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        int rc;

        n->asked_ns = clock_unix_ns();
        rc = read_point_status(o, &n->status);
        if (rc != CLI_OK)
            return rc;
        n->last = s->applied_index < s->persisted_index ? s->applied_index : s->persisted_index;
        if (n->last == 0 || s->last_index == 0 || s->node == 0 ||
            s->cluster_id.size != sizeof s->cluster_id.bytes)
            return cli_error(CLI_REFUSED,
                             "node %" PRIu32 " is %s, and has nothing committed to copy", s->node,
                             s->role);
        rc = wait_for_write(n, o);
        if (rc != CLI_OK || open_in(n, s->data_dir, &why) || open_beside_socket(n, o))
            return rc ?: log_dir_check_keys(n->path);
        if (why.lacks_key)
            return cli_error(CLI_REFUSED, "%s: give the node's keys with --config FILE",
                             why.sentence);
    }
    if (why.code == CLI_NEGATIVE)
        return cli_error(why.code, "%s", why.sentence);
    return cli_error(why.code,
                     "node %" PRIu32 " has its data in %s, but that directory cannot be used here: "
                     "%s; run this on the node's machine%s, as a user who may read it",
                     s->node, s->data_dir, why.sentence,
                     s->data_dir[0] != '/' ? ", in the directory where it was started" : "");
}

void node_log_close(struct node_log *n)
{
    if (n->disk != NULL)
        n->disk->ops->fini(n->disk);
    n->disk = NULL;
}
