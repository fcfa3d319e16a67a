/*
 * backup.c - `sluice backup`: a copy of a running node's log. The node only tells how far its log
 * is committed. This process copies the files, and the node does not wait for it.
 */
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/access.h"
#include "base/hex.h"
#include "base/spool/spill_directory.h"
#include "cli/common/cli.h"
#include "cli/common/confirm.h"
#include "cli/files/log_dir.h"
#include "cli/restore/backup_aside.h"
#include "cli/restore/backup_keys.h"
#include "cli/files/state_dir.h"
#include "cli/restore/backup_note.h"
#include "cli/restore/copy_dir.h"
#include "cli/restore/node_log.h"
#include "cluster/disk/tiers.h"
#include "cluster/log/block.h"
#include "cluster/snapshot/epoch_end.h"
#include "serve/problem.h"

static const char about[] =
    "sluice backup DIR\n"
    "\n"
    "Copies the committed log of a running node into DIR. Later runs are incremental.\n"
    "`sluice restore` can go back to any event in the backup. Run the command on the node's\n"
    "machine, as a user who can read its data directory.\n"
    "\n"
    "Archived events are downloaded, so the backup does not depend on the bucket. If\n"
    "encryption keys are configured, a new backup is encrypted.\n" LOG_DIR_HELP;

static const char examples[] =
    "Examples:\n"
    "  sluice backup /mnt/backup\n"
    "  sluice query --dir /mnt/backup --group-by type\n"
    "  sluice restore --from /mnt/backup --to ./restored --at \"2026-12-21 15:59\"\n" CLI_EXIT_HELP;

struct backup {
    struct cli_options common;
    uint64_t mb_per_s;
    bool link, skip_archived, dry_run, yes;
    const struct archive_access *access;
    struct node_log node;
    struct backup_note note; /* from the existing backup; index 0: there is none */
    struct copy_dir target;
    uint8_t log_id[COPY_LOG_ID_BYTES];
    uint64_t replaced; /* the last record of the backup, if a failover has removed it; or 0 */
    uint64_t replaced_epoch;
    uint64_t kept; /* the last record that this failover has left; 0: not known */
    char aside[BACKUP_ASIDE_NAME_BYTES]; /* where this run has kept the removed records; or empty */
    char data_dir[PATH_MAX];             /* of the node */
};

#define FLAG_STRUCT struct backup
static const struct flag flags[] = {
    { .help = "Options:" },
    { "mb-per-s", "N", FLAG_NUMBER(mb_per_s, 1, 100000),
      "copy at most N MB a second, to limit the load on the node's disk" },
    { "link", NULL, FLAG_BOOL(link),
      "hard-link full segments instead of copying them; DIR must be on the\n"
      "node's file system" },
    { "skip-archived", NULL, FLAG_BOOL(skip_archived), "skip the events that only the bucket has" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "only show which events of DIR a failover has removed from the cluster;\n"
      "a run keeps them in DIR/cut-EPOCH-INDEX" },
    { "yes", NULL, FLAG_BOOL(yes), "no effect, because a backup deletes no events" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "backup",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

static int refuse_shorter(const struct backup *b, uint64_t index)
{
    return cli_error(CLI_REFUSED,
                     "%s has more than this node: records up to %" PRIu64
                     ", and the node up to %" PRIu64 ". Try again later, or at the leader",
                     b->target.path, index, b->node.last);
}

/* May the backup in DIR be continued with this node's log? */
static int check_target(struct backup *b)
{
    char theirs[2 * sizeof b->note.cluster_id + 1], ours[sizeof theirs];
    int rc;

    if (b->target.was == COPY_TARGET_OTHER)
        return cli_error(CLI_REFUSED, "%s is not empty, and no backup: give a new directory",
                         b->target.path);
    if (b->target.was != COPY_TARGET_BACKUP && b->node.status.archive.encrypts &&
        b->access->ring == NULL)
        return cli_error(
            CLI_REFUSED,
            "the node encrypts its data, so a new backup needs its keys: give --config "
            "FILE, or set $SLUICE_KEYS_FILE");
    rc = backup_note_read(&b->note, b->target.path);
    if (rc != CLI_OK) /* below: there is none yet */
        return rc < 0 ? CLI_OK : rc;
    if (memcmp(b->note.cluster_id, b->node.status.cluster_id.bytes, sizeof b->note.cluster_id) != 0)
        return cli_error(CLI_REFUSED,
                         "%s is a backup of cluster %s, and this node is of cluster %s: give "
                         "another directory",
                         b->target.path,
                         hex_put(theirs, b->note.cluster_id, sizeof b->note.cluster_id),
                         hex_put(ours, b->node.status.cluster_id.bytes, sizeof b->note.cluster_id));
    if (b->note.epoch > b->node.status.epoch)
        return cli_error(CLI_REFUSED,
                         "%s is of epoch %" PRIu64
                         ", and this node has not heard of that failover: "
                         "try again at a node of the active region",
                         b->target.path, b->note.epoch);
    return b->note.index > b->node.last && b->note.epoch == b->node.status.epoch
               ? refuse_shorter(b, b->note.index)
               : CLI_OK;
}

static int refuse_unread(int e, const char *sentence)
{
    return cli_error(e == -EILSEQ || e == -ENOENT ? CLI_NEGATIVE : CLI_REFUSED, "%s", sentence);
}

/* The node has gone on in a later epoch. Notes whether that has begun at or in front of a record of
 * the backup. differs: the node is known to lack that record. */
static void note_failover(struct backup *b, uint64_t index, uint64_t epoch, bool differs)
{
    struct epoch_end end = { .next = UINT64_MAX };

    (void)epoch_end_find(b->node.disk, epoch, b->node.last, &end); /* it only adds to a message */
    differs |= index >= end.next || (end.epoch_last != 0 && end.epoch_last != epoch);
    if (!differs || index <= b->replaced)
        return;
    b->replaced = index;
    b->replaced_epoch = epoch;
    b->kept = end.epoch_last == epoch ? end.next - 1 : 0;
}

/* Does the node's log have this record of the backup, and so all before it? If not, only a later
 * epoch explains that. Within one epoch, committed records never change: then the node lags, or it
 * was put back to an earlier state, and the backup may be the only place that has the true records.
 */
static int check_record(struct backup *b, uint64_t index, uint64_t epoch, const uint8_t *digest)
{
    const bool is_beyond = index > b->node.last;
    char error[LOG_ERROR_BYTES];
    struct log_origin there;
    int e = is_beyond ? 0 : log_copy_place(b->node.disk, index, &there, error);
    /* Then log_copy() finds the gap, or a later common segment. */
    const bool is_pruned = e == -ESTALE;

    if (!is_beyond && e == 0 && memcmp(there.digest, digest, SHA256_BYTES) == 0)
        return CLI_OK;
    if (e == 0 || is_pruned)
        e = log_copy_place(b->node.disk, b->node.last, &there, error);
    if (e < 0)
        return is_pruned ? CLI_OK : refuse_unread(e, error);
    if (there.term >> CLUSTER_EPOCH_SHIFT > epoch) {
        note_failover(b, index, epoch, !is_pruned);
        return CLI_OK;
    }
    if (is_pruned)
        return CLI_OK;
    if (is_beyond)
        return refuse_shorter(b, index);
    return cli_error(CLI_REFUSED,
                     "%s has another record %" PRIu64
                     " than this node, and no failover explains that: was the node's directory "
                     "replaced by an older copy? Keep this backup, and give another directory",
                     b->target.path, index);
}

/* A first backup that was interrupted has no note which names its cluster. */
static int check_log_id(const struct backup *b)
{
    uint8_t id[COPY_LOG_ID_BYTES];
    uint64_t genesis;

    if (log_copy_id(b->target.disk, id, &genesis) < 0 || memcmp(id, b->log_id, sizeof id) == 0)
        return CLI_OK;
    return cli_error(CLI_REFUSED, "%s has a part of another cluster's log: give another directory",
                     b->target.path);
}

/* An interrupted run leaves more records than the note says, and damage may leave fewer. */
static int check_records(struct backup *b)
{
    struct log_origin end = { .index = 0 };
    int e = log_copy_end(b->target.disk, &end), rc = CLI_OK;
    const uint64_t epoch = end.term >> CLUSTER_EPOCH_SHIFT;

    if (e < 0 && e != -ENOENT)
        return cli_error(CLI_REFUSED, "%s: %s", b->target.path, strerror(-e));
    if (end.index > 0)
        rc = check_record(b, end.index, epoch, end.digest);
    if (rc == CLI_OK && b->note.index > end.index)
        rc = check_record(b, b->note.index, b->note.epoch > 0 ? b->note.epoch : epoch,
                          b->note.digest);
    return rc;
}

static int open_target(struct backup *b)
{
    uint64_t genesis;
    int e = log_copy_id(b->node.disk, b->log_id, &genesis), rc;

    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", b->node.path,
                         e == -EILSEQ ? "the log's beginning is damaged" : strerror(-e));
    rc = copy_dir_lock(&b->target);
    if (rc == CLI_OK)
        rc = check_target(b);
    if (rc == CLI_OK)
        rc = log_dir_check_keys(b->target.log) ?: copy_dir_open(&b->target);
    if (rc != CLI_OK || log_copy_look(b->target.disk) == COPY_BEGUN) /* log_copy() refuses that */
        return rc;
    rc = check_log_id(b);
    return rc == CLI_OK ? check_records(b) : rc;
}

static int print(const struct backup *b, const struct log_copied *r)
{
    char time[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES], digest[2 * SHA256_BYTES + 1];

    hex_put(digest, r->digest, sizeof r->digest);
    if (b->common.json)
        return cli_print_json(
            json_pack("{s:I, s:I, s:I, s:s, s:I, s:I, s:I, s:s*}", "firstIndex",
                      (json_int_t)r->first, "lastIndex", (json_int_t)r->index, "timeNs",
                      (json_int_t)r->time_ns, "digest", digest, "copiedFrom", (json_int_t)r->from,
                      "copiedBytes", (json_int_t)(r->bytes - r->shared), "sharedBytes",
                      (json_int_t)r->shared, "setAside", b->aside[0] != '\0' ? b->aside : NULL),
            CLI_OK);
    printf("%s has everything up to record %" PRIu64 ", of %s; %s copied", b->target.path, r->index,
           cli_time(time, r->time_ns), cli_bytes(bytes, r->bytes - r->shared));
    if (r->shared > 0)
        printf(", %s shared with the node", cli_bytes(bytes, r->shared));
    printf("\n");
    if (r->first > 1)
        printf("it begins with record %" PRIu64 ": the node had removed the older ones\n",
               r->first);
    return cli_finish(CLI_OK);
}

/* Records get their time from the leader. So only a leader that has nothing more in its log
 * can say that no record of an earlier time than now will follow. */
static uint64_t complete_until_ns(const struct backup *b, const struct log_copied *copied)
{
    bool has_all =
        strcmp(b->node.status.role, "leader") == 0 && b->node.status.last_index == copied->index;

    if (b->node.status.retention.clock[0] != '\0') /* the log may not follow this machine's clock */
        return copied->time_ns;
    return has_all && b->node.asked_ns > copied->time_ns ? b->node.asked_ns : copied->time_ns;
}

/* A backup that cannot be continued keeps the records that a failover has removed. */
static void warn_of_removed(const struct backup *b)
{
    struct log_origin end;

    if (b->replaced == 0 || log_copy_end(b->target.disk, &end) < 0 ||
        end.term >> CLUSTER_EPOCH_SHIFT > b->replaced_epoch || end.index <= b->kept)
        return;
    fprintf(stderr,
            "a failover has taken back the last events of %s: the cluster does not have them\n",
            b->target.path);
    if (b->kept > 0)
        fprintf(stderr,
                "they are in its records %" PRIu64 " to %" PRIu64 "; `sluice restore --at %" PRIu64
                "` leaves them out\n",
                b->kept + 1, end.index, b->kept);
}

struct replaced {
    uint64_t events, from_ns, to_ns;
};

/* Goes back from the backup's end, as long as the node has other records there. */
static void count_replaced(const struct backup *b, struct replaced *ret)
{
    struct log_reader *ours = NULL, *nodes = NULL;
    struct log_origin end = { .index = 0 };

    if (log_copy_end(b->target.disk, &end) < 0 || log_reader_open_on(&ours, b->target.disk) < 0 ||
        log_reader_open_on(&nodes, b->node.disk) < 0)
        end.index = 0;
    for (uint64_t index = end.index; index > b->kept; index--) {
        struct log_record r, theirs;
        const void *payload, *other;
        struct block_view v;

        if (log_reader_get(ours, index, NULL, LOG_RECORD_BYTES_MAX, &r, &payload) < 0 ||
            (index <= b->node.last &&
             log_reader_get(nodes, index, NULL, LOG_RECORD_BYTES_MAX, &theirs, &other) == 0 &&
             theirs.term == r.term))
            break;
        if (r.type != LOG_EVENTS || block_view(&v, payload, r.payload_bytes) < 0)
            continue;
        ret->events += v.header->events;
        ret->from_ns = r.time_ns;
        ret->to_ns = ret->to_ns ?: r.time_ns;
    }
    log_reader_close(ours);
    log_reader_close(nodes);
}

static int print_dry_run(const struct backup *b)
{
    char amount[CONFIRM_TEXT_BYTES];
    struct replaced r = { 0 };

    if (b->replaced > 0)
        count_replaced(b, &r);
    if (b->common.json)
        return cli_print_json(json_pack("{s:b, s:I, s:I, s:I}", "removed", false, "events",
                                        (json_int_t)r.events, "fromTimeNs", (json_int_t)r.from_ns,
                                        "toTimeNs", (json_int_t)r.to_ns),
                              CLI_OK);
    printf("The backup would set aside %s.%s\n",
           confirm_amount(amount, r.events, "event", "taken", r.from_ns, r.to_ns),
           r.events > 0 ? " A failover has cut them from the log." : "");
    return cli_finish(CLI_OK);
}

/* The backup may have the only copy of the records that the run will replace. They are kept even if
 * no event is counted, because they may be withdrawals, or lie before a damaged record. */
static int keep_replaced(struct backup *b)
{
    char amount[CONFIRM_TEXT_BYTES];
    struct replaced r = { 0 };
    const int rc = backup_aside_keep(&b->target, b->replaced_epoch, b->replaced, b->aside);

    if (rc != CLI_OK)
        return rc;
    count_replaced(b, &r);
    return cli_error(CLI_OK,
                     "warning: a failover has removed the backup's last records from the cluster, "
                     "with %s. They are kept in %s/%s: see "
                     "docs/operate/backup.md#after-a-failover",
                     confirm_amount(amount, r.events, "event", "taken", r.from_ns, r.to_ns),
                     b->target.path, b->aside);
}

/* The events of a pack that was given up may be in the node's log a second time. That stays so when
 * retention has removed the hole. */
static int check_loss(const struct backup *b)
{
    const uint64_t lost = b->node.status.lost_index;
    struct log_reader *reader = NULL;
    uint64_t first = 0;
    int e;

    if (lost == 0)
        return CLI_OK;
    e = log_reader_open_on(&reader, b->target.disk) ?: log_reader_first(reader, &first);
    log_reader_close(reader);
    if (e < 0 && e != -ENOENT)
        return cli_error(CLI_REFUSED, "%s: %s", b->target.path, strerror(-e));
    if (e == -ENOENT || first > lost)
        return CLI_OK;
    return cli_error(CLI_REFUSED,
                     "the loss of a pack that ends with record %" PRIu64
                     " was accepted, so %s would have a hole, or get that pack's events twice if "
                     "they are sent again: keep it, and begin a backup in a new directory with "
                     "--skip-archived",
                     lost, b->target.path);
}

static int copy(struct backup *b)
{
    struct log_copy c = {
        .from = b->node.disk, .last = b->node.last, .live = true, .local = b->skip_archived
    };
    uint8_t hash_key[HASH_KEY_BYTES];
    struct log_copied copied;
    struct backup_note note = { .node = b->node.status.node };
    int rc = b->target.was != COPY_TARGET_NEW ? check_loss(b) : CLI_OK;

    rc = rc ?: backup_keys_choose(&b->target, b->access->ring != NULL, &c, hash_key);
    if (rc == CLI_OK && b->replaced > 0)
        rc = keep_replaced(b);
    if (rc != CLI_OK)
        return rc;
    /* This is quick before the copy, while the node still has a checkpoint near the last record. */
    note.state = state_dir_make_note(b->node.path, b->node.last);
    rc = copy_dir_fill(&b->target, &c, copy_dir_bytes(b->node.path), &copied);
    if (rc == CLI_REFUSED)
        warn_of_removed(b);
    if (rc == CLI_REFUSED && !c.local && tiers_error_is_of_pack() &&
        log_dir_hole(b->node.path, 0) != NULL)
        cli_error(rc, "a backup cannot go past lost records: begin one in a new directory with "
                      "--skip-archived, which leaves out all that only the bucket has");
    if (rc == CLI_OK)
        rc = copy_dir_finish(&b->target, b->log_id, copied.term);
    if (rc != CLI_OK)
        return rc;
    note.time_ns = complete_until_ns(b, &copied);
    note.index = copied.index;
    note.epoch = copied.term >> CLUSTER_EPOCH_SHIFT;
    memcpy(note.cluster_id, b->node.status.cluster_id.bytes, sizeof note.cluster_id);
    memcpy(note.digest, copied.digest, sizeof note.digest);
    rc = backup_note_write(&note, b->target.path);
    if (rc == CLI_OK)
        rc = copy_dir_end(&b->target);
    if (rc == CLI_OK)
        rc = backup_aside_orphans(&b->target, b->data_dir, c.encrypt != NULL);
    return rc == CLI_OK ? print(b, &copied) : rc;
}

/* Events that wait in a spill are not in the log yet. The members are asked before the copy,
 * because their replay may end during it. */
static void warn_of_spills(const struct backup *b)
{
    const struct admin_request r = { .which = ADMIN_CLUSTER_STATUS,
                                     .cluster_status = PROBLEMS_REQUEST };
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    const int rc = b->node.status.peers_count == 0
                       ? CLI_OK
                       : cli_call(&b->common, &r, ADMIN_BODY_CLUSTER_STATUS,
                                  sluice_v1_ClusterStatusResponse_fields, s);

    if (spill_directory_exists(b->data_dir))
        cli_error(CLI_OK,
                  "warning: the backup lacks the datagrams in the node's spill: run it again "
                  "after their replay");
    for (pb_size_t i = 0; rc == CLI_OK && i < s->members_count; i++) {
        const sluice_v1_NodeStatus *n = &s->members[i].status;

        if (n->node != b->node.status.node && n->needs.spill.bytes > 0)
            cli_error(CLI_OK,
                      "warning: the backup lacks about %" PRIu64 " spilled events of node %" PRIu32
                      ": run it again after their replay",
                      n->needs.spill.events, n->node);
    }
    free(s);
}

/* The copy is sound as far as it goes, but a script must not take it for an up-to-date one. */
static int fail_unconfirmed(const sluice_v1_StatusResponse *s)
{
    return cli_error(CLI_REFUSED,
                     "the backup may lack events: node %" PRIu32
                     " has restarted, and no leader has confirmed the end of its log yet. Try "
                     "another node, or again when one leads. If none will, stop this node, and "
                     "copy all that it has: sluice restore --from %s --to NEW_DIR",
                     s->node, s->data_dir);
}

int backup_main(int argc, char **argv)
{
    struct backup b = { 0 };
    int rc = cli_parse(&command, argc, argv, &b, &b.common);

    if (rc >= 0)
        return rc;
    if (b.common.words.args != 1)
        return cli_usage("it takes one directory");
    rc = copy_dir_look(&b.target, b.common.words.arg[0]);
    b.target.mb_per_s = b.mb_per_s;
    b.target.link = b.link;
    if (rc == CLI_OK)
        rc = log_dir_access(cli_config_file(&b.common), NULL, &b.access)
                 ?: node_log_open(&b.node, &b.common);
    if (rc == CLI_OK) {
        char log[PATH_MAX];

        strcpy(b.data_dir, dirname(strcpy(log, b.node.path)));
        warn_of_spills(&b);
        rc = check_target(&b);
    }
    if (rc == CLI_OK && !(b.dry_run && b.target.was == COPY_TARGET_NEW))
        rc = open_target(&b);
    if (rc == CLI_OK)
        rc = b.dry_run ? print_dry_run(&b) : copy(&b);
    if (b.node.status.unconfirmed && (rc == CLI_OK || rc == CLI_REFUSED))
        rc = fail_unconfirmed(&b.node.status);
    copy_dir_close(&b.target);
    node_log_close(&b.node);
    return rc;
}
