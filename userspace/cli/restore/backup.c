/*
 * backup.c - `sluice backup`: a copy of a running node's log. The node only tells how far its log
 * is committed. This process copies the files, and the node does not wait for it.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hex.h"
#include "cli/cli.h"
#include "cli/restore/backup_note.h"
#include "cli/restore/copy_dir.h"
#include "proto/admin.pb.h"

static const char about[] =
    "sluice backup DIR\n"
    "\n"
    "Copies the log of a running node, up to the last event that is committed, into DIR. The next\n"
    "run copies only the new events. `sluice restore` can go back to any event in the backup. Run\n"
    "this on the node's machine, as a user who may read its data directory.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice backup /mnt/backup\n"
    "  sluice query --dir /mnt/backup --group-by type\n"
    "  sluice restore --from /mnt/backup --to ./restored --at \"2026-12-21 15:59\"\n" CLI_EXIT_HELP;

enum { BACKUP_MB_PER_S = 1, BACKUP_LINK };

static const struct cli_flag flags[] = {
    { .help = "Options:" },
    { "mb-per-s", "N", BACKUP_MB_PER_S,
      "copy at most N MB a second, and leave the rest of the disk to the node" },
    { "link", NULL, BACKUP_LINK,
      "on the node's own file system, make hard links to full segments instead\n"
      "of copies" },
    { .name = NULL },
};

static const struct cli_command command = {
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
};

struct backup {
    struct cli_options common;
    sluice_v1_StatusResponse status;
    struct backup_note note; /* from the existing backup; index 0: there is none */
    struct copy_dir target;
    char log[PATH_MAX]; /* the node's */
    struct disk *disk;
    uint8_t log_id[COPY_LOG_ID_BYTES];
    uint64_t last, now_ns;
};

static int ask(struct backup *b)
{
    const struct admin_request request = { .which = ADMIN_STATUS };
    sluice_v1_StatusResponse *s = &b->status;
    int rc;

    b->now_ns = clock_unix_ns(); /* later entries need not be in the backup */
    rc = cli_call(&b->common, &request, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, s);
    if (rc != CLI_OK)
        return rc;
    b->last = s->applied_index < s->persisted_index ? s->applied_index : s->persisted_index;
    if (b->last == 0 || s->cluster_id.size != sizeof b->note.cluster_id)
        return cli_error(CLI_REFUSED, "node %" PRIu32 " is %s, and has nothing committed to copy",
                         s->node, s->role);
    if (snprintf(b->log, sizeof b->log, "%s/log", s->data_dir) >= (int)sizeof b->log)
        return cli_error(CLI_REFUSED, "%s: the name is too long", s->data_dir);
    if (access(b->log, R_OK | X_OK) < 0)
        return cli_error(CLI_REFUSED,
                         "%s, the node's data directory: %s; run this on its machine%s, as a user "
                         "who may read it",
                         s->data_dir, strerror(errno),
                         s->data_dir[0] != '/' ? ", in the directory where it was started" : "");
    return CLI_OK;
}

/* May the backup in DIR be continued with this node's log? */
static int check_target(struct backup *b)
{
    char theirs[2 * sizeof b->note.cluster_id + 1], ours[sizeof theirs];
    int rc;

    if (b->target.was == COPY_TARGET_OTHER)
        return cli_error(CLI_REFUSED, "%s is not empty, and no backup: give a new directory",
                         b->target.path);
    rc = backup_note_read(&b->note, b->target.path);
    if (rc != CLI_OK) /* below: there is none yet */
        return rc < 0 ? CLI_OK : rc;
    if (memcmp(b->note.cluster_id, b->status.cluster_id.bytes, sizeof b->note.cluster_id) != 0)
        return cli_error(CLI_REFUSED,
                         "%s is a backup of cluster %s, and this node is of cluster %s: give "
                         "another directory",
                         b->target.path,
                         hex_put(theirs, b->note.cluster_id, sizeof b->note.cluster_id),
                         hex_put(ours, b->status.cluster_id.bytes, sizeof b->note.cluster_id));
    if (b->note.epoch > b->status.epoch)
        return cli_error(CLI_REFUSED,
                         "%s is of epoch %" PRIu64
                         ", and this node has not heard of that failover: "
                         "try again at a node of the active region",
                         b->target.path, b->note.epoch);
    if (b->note.index > b->last)
        return cli_error(CLI_REFUSED,
                         "%s has more than this node: records up to %" PRIu64
                         ", and the node up to "
                         "%" PRIu64 ". Try again later, or at the leader",
                         b->target.path, b->note.index, b->last);
    return CLI_OK;
}

static int open_both(struct backup *b)
{
    uint64_t genesis;
    int e = disk_uring_open_shared(&b->disk, b->log), rc;

    if (e == 0)
        e = log_copy_id(b->disk, b->log_id, &genesis);
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", b->log,
                         e == -EILSEQ ? "the log's beginning is damaged" : strerror(-e));
    rc = copy_dir_lock(&b->target);
    if (rc == CLI_OK)
        rc = check_target(b);
    return rc == CLI_OK ? copy_dir_open(&b->target) : rc;
}

static int print(const struct backup *b, const struct log_copied *r)
{
    char time[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES], digest[2 * SHA256_BYTES + 1];

    hex_put(digest, r->digest, sizeof r->digest);
    if (b->common.json)
        return cli_print_json(json_pack("{s:I, s:I, s:s, s:I, s:I, s:I}", "lastIndex",
                                        (json_int_t)r->index, "timeNs", (json_int_t)r->time_ns,
                                        "digest", digest, "copiedFrom", (json_int_t)r->from,
                                        "copiedBytes", (json_int_t)(r->bytes - r->shared),
                                        "sharedBytes", (json_int_t)r->shared),
                              CLI_OK);
    printf("%s has everything up to record %" PRIu64 ", of %s; %s copied", b->target.path, r->index,
           cli_time(time, r->time_ns), cli_bytes(bytes, r->bytes - r->shared));
    if (r->shared > 0)
        printf(", %s shared with the node", cli_bytes(bytes, r->shared));
    printf("\n");
    return cli_finish(CLI_OK);
}

/* Records get their time from the leader's clock. So only a leader that has nothing more in its log
 * can say that no record of an earlier time than now will follow. */
static uint64_t complete_until_ns(const struct backup *b, const struct log_copied *copied)
{
    bool has_all = strcmp(b->status.role, "leader") == 0 && b->status.last_index == copied->index;

    return has_all && b->now_ns > copied->time_ns ? b->now_ns : copied->time_ns;
}

static int copy(struct backup *b)
{
    const struct log_copy c = { .from = b->disk, .last = b->last, .live = true };
    struct log_copied copied;
    struct backup_note note = { .node = b->status.node };
    int rc = copy_dir_fill(&b->target, &c, copy_dir_bytes(b->log), &copied);

    if (rc == CLI_OK)
        rc = copy_dir_finish(&b->target, b->log_id, copied.term);
    if (rc != CLI_OK)
        return rc;
    if (b->note.index > 0 && copied.other > 0 && copied.other <= b->note.index)
        fprintf(stderr,
                "after a failover the cluster has other records from %" PRIu64
                " on; the backup has those now\n",
                copied.other);
    note.time_ns = complete_until_ns(b, &copied);
    note.index = copied.index;
    note.epoch = copied.term >> CLUSTER_EPOCH_SHIFT;
    memcpy(note.cluster_id, b->status.cluster_id.bytes, sizeof note.cluster_id);
    memcpy(note.digest, copied.digest, sizeof note.digest);
    rc = backup_note_write(&note, b->target.path);
    if (rc == CLI_OK)
        rc = copy_dir_end(&b->target);
    return rc == CLI_OK ? print(b, &copied) : rc;
}

int backup_main(int argc, char **argv)
{
    struct backup b = { 0 };
    uint64_t mb_per_s = 0;
    bool link = false;
    int opt, rc;

    while ((opt = getopt_long(argc, argv, "", cli_long_options(&command), NULL)) != -1) {
        if (opt == BACKUP_MB_PER_S) {
            if (!cli_number(optarg, 100000, &mb_per_s) || mb_per_s == 0)
                return cli_usage("backup", "--mb-per-s takes a number from 1 to 100000");
            continue;
        }
        if (opt == BACKUP_LINK) {
            link = true;
            continue;
        }
        rc = cli_option(&b.common, opt, &command);
        if (rc >= 0)
            return rc;
    }
    if (argc - optind != 1)
        return cli_usage("backup", "it takes one directory");
    rc = copy_dir_look(&b.target, argv[optind]);
    b.target.mb_per_s = mb_per_s;
    b.target.link = link;
    if (rc == CLI_OK)
        rc = ask(&b);
    if (rc == CLI_OK)
        rc = check_target(&b);
    if (rc == CLI_OK)
        rc = open_both(&b);
    if (rc == CLI_OK)
        rc = copy(&b);
    copy_dir_close(&b.target);
    if (b.disk != NULL)
        b.disk->ops->fini(b.disk);
    return rc;
}
