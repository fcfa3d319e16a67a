/*
 * restore.c - `sluice restore`: makes a data directory as it was at an earlier time, from another
 * one, from a backup or from a bucket. No node is needed.
 */
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/prefetch.h"
#include "archiver/holdings/places.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/spool/spill_directory.h"
#include "cli/common/cli.h"
#include "cli/common/incomplete.h"
#include "cli/files/bucket_dir.h"
#include "cli/files/log_dir.h"
#include "cli/files/zone_dir.h"
#include "cli/files/state_dir.h"
#include "cli/common/times.h"
#include "cli/restore/backup_note.h"
#include "cli/restore/copy_dir.h"
#include "cli/restore/restore.h"
#include "restore/from_bucket.h"
#include "restore/time_back.h"
#include "cluster/disk/tiers.h"
#include "cluster/failover/orphan.h"

static const char about[] =
    "sluice restore --from DIR --to NEW_DIR [--at POINT] [--verify]\n"
    "\n"
    "Creates a data directory with exactly the events and settings at POINT (point-in-time\n"
    "recovery). DIR is a backup, the data directory of a stopped node, or an archive\n"
    "(s3://BUCKET/PREFIX, or its directory). DIR is not changed. The older packs of an\n"
    "archive stay in the bucket, and the node reads them on demand.\n"
    "\n"
    "A node that starts on NEW_DIR forms a new cluster, which never mixes with the old\n"
    "cluster. To continue an interrupted restore, repeat the command.\n"
    "\n" LOG_DIR_HELP;

static const char examples[] =
    "Examples:\n"
    "  sluice restore --from /mnt/backup --to /var/lib/sluice\n"
    "  sluice restore --from /mnt/backup --to ./before --at \"2026-12-21 15:59\" --verify\n"
    "  sluice restore --from ./sluice-data --to ./before --at 1-4711-0\n"
    "  sluice restore --from s3://ticks/prod --to /var/lib/sluice --config sluiced.yaml\n"
    "\n"
    "Exit codes: 0 ok, 1 DIR is damaged or incomplete, 2 usage, 4 refused.\n";

#define CHECK_MB 256u

struct restore {
    const char *from, *to, *at, *zone;
    bool verify, link, set_time_back;
    uint64_t dated; /* the first record that has got another time; or 0 */
    uint64_t check_mb;
    struct bucket_dir bucket; /* without a chain: the source is none */
    uint64_t unread;          /* the last record of its packs that were not read whole; or 0 */
    bool is_drill;            /* frozen packs are not insisted on */
    bool has_objects;         /* the bucket holds more than packs */
    json_t *counts;           /* of what it holds, if that was checked */
    struct log_copied copied;
    struct cli_options common;
    struct as_of point;
    char log[PATH_MAX]; /* of the source */
    struct disk *disk;
    uint8_t log_id[COPY_LOG_ID_BYTES];
    struct backup_note note; /* index 0: the source is no backup */
    uint64_t last;           /* the record at the point; UINT64_MAX: the log's last */
    struct copy_dir target;
};

#define FLAG_STRUCT struct restore
static const struct flag flags[] = {
    { .help = "Options:" },
    { "from", "DIR", FLAG_TEXT(from), "a backup, a data directory or a bucket" },
    { "to", "NEW_DIR", FLAG_TEXT(to), "a directory that is empty, or does not exist" },
    { "at", "POINT", FLAG_TEXT(at),
      "restore everything up to this time, index or event id (default: all that\n"
      "DIR has)" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "verify", NULL, FLAG_BOOL(verify),
      "afterwards, read and check all of NEW_DIR, and all of a source bucket" },
    { "link", NULL, FLAG_BOOL(link),
      "hard-link full segments instead of copying them; NEW_DIR must be on\n"
      "DIR's file system" },
    { "set-time-back", NULL, FLAG_BOOL(set_time_back),
      "if a wrong clock dated records in the future, reset their time to\n"
      "when their events were received" },
    { "config", "FILE", FLAG_TEXT(common.config),
      "a node's configuration, for its keys and its store" },
    { .help = "For a bucket:" },
    { "check-mb", "N", FLAG_NUMBER(check_mb, 0, UINT32_MAX),
      "check N MB of the newest packs that stay in the bucket (default: 256)" },
    { "since", "INDEX", FLAG_NUMBER(bucket.log.since, 1, INT64_MAX),
      "skip the packs that end before this record" },
    { "parallel", "N", FLAG_NUMBER(bucket.parallel, 1, PREFETCH_THREADS_MAX),
      "send up to N requests at a time (default: 32)" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "restore",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
};

/* --- the point -------------------------------------------------------------------------------- */

/* After a failover, another event may be where the one with this id was. */
static bool has_event(const struct log_record *r, const void *payload,
                      const struct ingestion_id *id)
{
    struct block_view view;

    return r->type == LOG_EVENTS && r->term >> CLUSTER_EPOCH_SHIFT == id->epoch &&
           block_view(&view, payload, r->payload_bytes) == 0 && id->slot < view.header->events;
}

/* The records of the last minutes never reached the bucket. */
static int refuse_beyond_bucket(const struct restore *o)
{
    const struct pack_range *end = &o->bucket.log.chain.at[o->bucket.log.last].range;
    char time[CLI_TIME_BYTES];

    return cli_error(CLI_REFUSED,
                     "%s ends with record %" PRIu64 ", of %s, which is before %s: it may lack the "
                     "last events until then. Without --at, everything in it is restored",
                     o->from, end->last, cli_time(time, end->last_time_ns), o->at);
}

/* The log may have taken a record that is dated in the future at any time since the one before. */
static int check_next(const struct restore *o, uint64_t index, uint64_t time_ns)
{
    const uint64_t now_ns = clock_unix_ns();
    char time[CLI_TIME_BYTES];

    if (time_ns <= now_ns || o->point.ns > now_ns)
        return CLI_OK;
    return cli_error(
        CLI_REFUSED,
        "%s: record %" PRIu64 " is dated %s, which is in the future, so it is not "
        "known what the log had at %s. Without --at, everything in it is restored; --at "
        "also takes an index",
        o->from, index, cli_time(time, time_ns), o->at);
}

static int find_point(struct restore *o, struct log_reader *r, void *buf)
{
    char asked[CLI_TIME_BYTES], there[CLI_TIME_BYTES];
    struct log_record record;
    const void *payload;
    uint64_t after = 0, first = 1;
    int e = log_reader_first(r, &first);

    if (e == 0 && o->point.index > 0 && o->point.index < first)
        return cli_error(CLI_REFUSED,
                         "%s: the log begins with record %" PRIu64
                         "; what was before it is removed",
                         o->from, first);
    if (o->point.index > 0) {
        e = log_reader_get(r, o->point.index, buf, LOG_RECORD_BYTES_MAX, &record, &payload);
        o->last = o->point.index;
        if (e == 0 && o->point.event.index > 0 && !has_event(&record, payload, &o->point.event))
            return cli_error(CLI_REFUSED, "%s: there is no event %s", o->from, o->at);
        if (e == -ENOENT && o->bucket.log.chain.n > 0)
            return refuse_beyond_bucket(o);
        return e == -ENOENT ? cli_error(CLI_REFUSED, "%s: the log has no record %" PRIu64 " yet",
                                        o->from, o->point.index)
                            : CLI_OK; /* log_copy() has reported damage in detail */
    }
    e = log_reader_since(r, o->point.ns + 1, UINT64_MAX, buf, LOG_RECORD_BYTES_MAX, &after);
    if (e == 0 && after == first) {
        (void)log_reader_get(r, first, buf, LOG_RECORD_BYTES_MAX, &record, &payload);
        return cli_error(CLI_REFUSED, "%s: the log begins at %s, which is after %s", o->from,
                         cli_time(there, record.time_ns), cli_time(asked, o->point.ns));
    }
    if (e == 0) {
        o->last = after - 1;
        e = log_reader_get(r, after, buf, LOG_RECORD_BYTES_MAX, &record, &payload);
        if (e == 0)
            return check_next(o, after, record.time_ns);
    }
    if (e != -ENOENT)
        return cli_error(CLI_NEGATIVE,
                         "%s: the log ends before %s, or is damaged there: see sluice log verify",
                         o->from, cli_time(asked, o->point.ns));
    if (o->note.index > 0 && o->point.ns <= o->note.time_ns)
        return o->bucket.log.chain.n > 0 ? check_next(o, o->note.index + 1, o->note.time_ns)
                                         : CLI_OK; /* then the log had no later records */
    /* Only now, because the log's time may be ahead of this machine's. */
    if (o->point.ns > clock_unix_ns())
        return cli_usage("--at: %s is in the future",
                         times_text((char[TIMES_TEXT_BYTES]){ 0 }, o->point.ns));
    if (o->bucket.log.chain.n > 0)
        return refuse_beyond_bucket(o);
    return cli_error(CLI_REFUSED,
                     "%s ends before %s: it lacks the last events until then. Without --at, "
                     "everything in it is restored",
                     o->from, cli_time(asked, o->point.ns));
}

/* --- the source ------------------------------------------------------------------------------- */

/* The pack that has the point stands in for a backup that ends there. */
static int fetch_bucket(struct restore *o)
{
    struct bucket_dir *b = &o->bucket;
    const struct archive_access *access;
    const struct pack_chain_link *last;
    int rc = log_dir_access(o->common.config, o->from, &access);

    /* Otherwise the arena of each thread that fetches would keep the large buffers it has freed. */
    (void)mallopt(M_MMAP_THRESHOLD, 1 << 20);
    b->name = o->from;
    b->point = o->at != NULL ? &o->point : NULL;
    rc = rc ?: bucket_dir_make(b, access);
    if (rc != CLI_OK)
        return rc;
    last = &b->log.chain.at[b->log.last];
    memcpy(o->log, b->path, sizeof o->log);
    memcpy(o->note.digest, last->range.after, SHA256_BYTES);
    o->note.index = last->range.last;
    o->note.time_ns =
        b->log.last + 1 < b->log.chain.n ? last[1].new_time_ns - 1 : last->range.last_time_ns;
    return CLI_OK;
}

static int find_source(struct restore *o)
{
    bool in_data;

    if (bucket_dir_is(o->from) && o->set_time_back)
        return cli_usage("--set-time-back takes a backup or a data directory, and no bucket");
    if (o->is_drill || bucket_dir_is(o->from))
        return fetch_bucket(o);
    return o->bucket.log.since > 0 ? cli_usage("--since is for a bucket")
                                   : log_dir_find(o->from, o->common.config, o->log, &in_data);
}

/* A copy of a directory cannot go past a hole. */
static int check_holes(const struct restore *o, uint64_t last)
{
    const struct tiers_hole *hole = o->bucket.log.chain.n == 0 ? log_dir_hole(o->log, 0) : NULL;

    if (hole == NULL || hole->first > last)
        return CLI_OK;
    return cli_error(CLI_REFUSED,
                     "%s: the records %" PRIu64 " to %" PRIu64
                     " are lost, and only a restore from the bucket goes past them: give its "
                     "archive.url with --from",
                     o->from, hole->first, hole->last);
}

static int open_source(struct restore *o)
{
    uint64_t genesis = 0;
    int rc = find_source(o), e;

    if (rc != CLI_OK)
        return rc;
    if (o->at == NULL && copy_dir_is_unfinished(o->from))
        return cli_error(CLI_NEGATIVE,
                         "%s is a copy that was never completed: repeat the command that made it, "
                         "or name a point in it with --at",
                         o->from);
    e = disk_real_open_read(&o->disk, o->log);
    if (e == -EBUSY)
        return cli_error(CLI_REFUSED,
                         "%s: a node is running there; `sluice backup` makes a copy of it, from "
                         "which you can restore",
                         o->from);
    if (e == 0) {
        tiers_set_reach(o->disk, TIERS_WHOLE);
        e = log_copy_id(o->disk, o->log_id, &genesis);
    }
    if (e == -ENOENT) {
        cli_error(CLI_REFUSED, "%s: there is no log, or not its beginning", o->from);
        incomplete_note("beginning");
        return CLI_REFUSED;
    }
    if (e == -EREMOTEIO && (rc = check_holes(o, UINT64_MAX)) != CLI_OK)
        return rc;
    if (e < 0)
        return cli_error(e == -EILSEQ ? CLI_NEGATIVE : CLI_REFUSED, "%s: %s", o->from,
                         e == -EILSEQ ? "the log's beginning is damaged" : tiers_strerror(e));
    /* A node that was started on a backup has written more than the note says. */
    rc = log_copy_look(o->disk) == COPY_BEGUN ? CLI_OK : backup_note_read(&o->note, o->from);
    if (rc > CLI_OK)
        return rc;
    o->last = o->note.index > 0 ? o->note.index : UINT64_MAX;
    if (o->at != NULL) {
        struct log_reader *r = NULL;
        void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);

        e = buf != NULL ? log_reader_open_on(&r, o->disk) : -ENOMEM;
        rc = e == 0 ? find_point(o, r, buf) : cli_error(CLI_REFUSED, "%s", strerror(-e));
        log_reader_close(r);
        free(buf);
        if (rc == CLI_OK && o->last < genesis)
            return cli_error(CLI_REFUSED,
                             "%s: at that point the cluster had not begun; record %" PRIu64
                             " is the first that can be restored",
                             o->from, genesis);
    }
    return rc > CLI_OK ? rc : check_holes(o, o->last);
}

/* --- the copy --------------------------------------------------------------------------------- */

static void on_problem(void *arg, const char *sentence)
{
    (void)arg;
    fprintf(stderr, "problem: %s\n", sentence);
}

/* Reads the new directory as `log verify` does. */
static int verify(const struct restore *o, const struct log_copied *copied)
{
    struct log_verify_report r;
    int e = log_verify(o->target.log, on_problem, NULL, &r);

    if (e < 0 && e != -EILSEQ)
        return cli_error(CLI_REFUSED, "%s: %s", o->to, strerror(-e));
    if (e == 0 && r.last_index == copied->index &&
        memcmp(r.digest, copied->digest, SHA256_BYTES) == 0)
        return CLI_OK;
    return cli_error(CLI_NEGATIVE,
                     "%s differs from the copied log: its disk is bad, or its files were changed",
                     o->to);
}

static void print_bucket(const struct restore *o, const struct log_copied *r)
{
    const struct pack_chain *c = &o->bucket.log.chain;

    if (r->index == c->at[c->n - 1].range.last && !c->is_broken)
        printf("the bucket ends there: it lacks whatever the cluster took after its last upload\n");
    if (o->bucket.log.first > 0)
        printf("the records before %" PRIu64 " stay in %s: keep it until the new cluster has "
               "copied them to an archive.url of its own\n",
               r->first, o->from);
    else if (o->has_objects)
        printf("the audit trail and the signed checkpoints stay in %s: keep it until the new "
               "cluster has copied them to an archive.url of its own\n",
               o->from);
    if (o->unread > 0)
        printf("of the packs up to record %" PRIu64 ", only the links were checked; --verify reads "
               "them whole\n",
               o->unread);
}

static json_t *bucket_json(const struct restore *o, const struct log_copied *r)
{
    const struct pack_chain *c = &o->bucket.log.chain;

    return c->n == 0 ? NULL
                     : json_pack("{s:I, s:I, s:I, s:I, s:O*}", "lastIndex",
                                 (json_int_t)c->at[c->n - 1].range.last, "timeNs",
                                 (json_int_t)c->at[c->n - 1].range.last_time_ns, "firstLocalIndex",
                                 (json_int_t)r->first, "unreadIndex", (json_int_t)o->unread,
                                 "holdings", o->counts);
}

static int print(const struct restore *o, const struct log_copied *r)
{
    const uint64_t first =
        o->bucket.log.chain.n > 0 ? o->bucket.log.chain.at[0].range.first : r->first;
    json_t *holes = bucket_dir_holes(&o->bucket, stderr);
    const bool is_whole = json_array_size(holes) == 0;
    char digest[2 * SHA256_BYTES + 1], time[CLI_TIME_BYTES];

    hex_put(digest, r->digest, sizeof r->digest);
    if (!is_whole) {
        cli_error(CLI_NEGATIVE, "%s lacks lost records, but a node can start on it", o->to);
        incomplete_note("lost");
    }
    if (is_whole || !o->common.json)
        json_decref(holes);
    if (o->common.json)
        return cli_print_json(json_pack("{s:I, s:I, s:I, s:s, s:b, s:o*, s:o*}", "firstIndex",
                                        (json_int_t)first, "lastIndex", (json_int_t)r->index,
                                        "timeNs", (json_int_t)r->time_ns, "digest", digest,
                                        "verified", o->verify, "bucket", bucket_json(o, r), "lost",
                                        is_whole ? NULL : holes),
                              CLI_OK);
    printf("%s has %s up to record %" PRIu64 ", of %s\n", o->to,
           is_whole ? "everything" : "what is left", r->index, cli_time(time, r->time_ns));
    if (o->dated > 0)
        printf("the records from %" PRIu64 " on were dated in the future, and have new times\n",
               o->dated);
    if (first > 1)
        printf("it begins with record %" PRIu64 ": %s %s\n", first, o->from,
               o->bucket.log.since > 1 ? "was not asked for older ones" : "has no older ones");
    if (o->bucket.log.chain.n > 0)
        print_bucket(o, r);
    puts("its rules, flows and alarms start paused; `sluice rule enable --restored` resumes them");
    puts("if a consumer group has read from an earlier restore that this one replaces, rebuild "
         "its results");
    printf("digest %s%s\n", digest, o->verify ? ", verified" : "");
    return cli_finish(CLI_OK);
}

static int check_target(const struct restore *o)
{
    return o->target.was == COPY_TARGET_NEW || o->target.was == COPY_TARGET_UNFINISHED
               ? CLI_OK
               : cli_error(CLI_REFUSED, "%s is not empty: give a new directory", o->to);
}

static int check_digest(const struct restore *o, const struct log_copied *copied)
{
    if (copied->index != o->note.index || memcmp(copied->digest, o->note.digest, SHA256_BYTES) == 0)
        return CLI_OK;
    return cli_error(CLI_NEGATIVE,
                     "%s: record %" PRIu64 " has another digest than " BACKUP_NOTE
                     " says: the last backup was interrupted, or its files were changed",
                     o->from, copied->index);
}

static int write_stubs(struct restore *o)
{
    const uint64_t check_bytes = o->verify ? UINT64_MAX - o->is_drill : o->check_mb * 1000000;
    struct from_bucket_result result;
    const int e = from_bucket_stubs(&o->bucket.log, o->target.disk, check_bytes, &result);

    o->unread = result.unread;
    if (e == -ENOSPC || e == -EDQUOT)
        return copy_dir_refuse_full(&o->target);
    if (!result.is_cleared)
        return cli_error(CLI_REFUSED, "%s: %s", o->to,
                         e == -EEXIST ? "a node has been started there" : strerror(-e));
    return e < 0 ? bucket_dir_refuse(&o->bucket, e) : CLI_OK;
}

static int set_time_back(struct restore *o)
{
    char error[LOG_ERROR_BYTES];
    const int e = time_back(o->disk, o->target.disk, o->log_id, &o->copied, &o->dated, error);

    return e < 0 ? cli_error(e == -EILSEQ ? CLI_NEGATIVE : CLI_REFUSED,
                             "the time cannot be set back: %s", error)
                 : CLI_OK;
}

static int note_place(struct restore *o, struct holding_point point)
{
    const int e = from_bucket_place(&o->bucket.log, o->to, point, &o->has_objects);

    return e < 0 ? cli_error(CLI_REFUSED, "%s/" PLACES_FILE ": %s", o->to, strerror(-e)) : CLI_OK;
}

static void on_bad_object(void *arg, int error, const char *why)
{
    int *rc = arg;

    cli_error(CLI_REFUSED, "%s", why);
    if (error == -EILSEQ || error == -ENOENT)
        *rc = incomplete_note("damaged");
    *rc = *rc ?: CLI_REFUSED;
}

/* Also after a failure, the directory is complete: it does not depend on these. */
static int verify_holdings(struct restore *o, const struct holding_point *point)
{
    int rc = CLI_OK, e;

    o->counts = json_object();
    e = from_bucket_check(&o->bucket.log, o->at != NULL ? point : NULL, o->counts, on_bad_object,
                          &rc);
    if (e < 0)
        rc = bucket_dir_refuse(&o->bucket, e);
    if (rc != CLI_OK && !o->is_drill)
        fprintf(stderr, "%s has the whole log all the same, and a node can start on it\n", o->to);
    return rc;
}

/* Saves each `query --dir` the search for the state. The source knows it at its end, and for an
 * earlier point the new log is read once. A log from a bucket has a state near its end anyway. */
static void note_state(const struct restore *o)
{
    const char *log = o->at == NULL ? o->log : o->target.log;

    if (o->bucket.log.chain.n > 0)
        return;
    const struct state_note note = state_dir_make_note(log, o->copied.index);

    state_dir_note_restored(o->target.lock, o->copied.index, o->copied.digest, &note);
}

static int copy(struct restore *o)
{
    const struct log_copy c = { .from = o->disk, .last = o->last, .unfinished = true };
    struct log_copied *copied = &o->copied;
    struct holding_point point;
    int rc = copy_dir_lock(&o->target);

    o->target.link = o->link;
    if (rc == CLI_OK)
        rc = check_target(o);
    if (rc == CLI_OK)
        rc = copy_dir_open(&o->target);
    if (rc == CLI_OK)
        rc = write_stubs(o);
    if (rc == CLI_OK)
        rc = copy_dir_fill(&o->target, &c, copy_dir_bytes(o->log), copied);
    if (rc == CLI_OK)
        rc = check_digest(o, copied);
    if (rc == CLI_OK && o->set_time_back)
        rc = set_time_back(o);
    point = (struct holding_point){ copied->index, copied->time_ns / NS_PER_S };
    if (rc == CLI_OK)
        rc = note_place(o, point);
    if (rc == CLI_OK)
        rc = copy_dir_finish(&o->target, o->log_id, copied->term);
    if (rc == CLI_OK) {
        note_state(o);
        rc = copy_dir_end(&o->target);
    }
    copy_dir_close_log(&o->target);
    if (rc == CLI_OK && o->verify)
        rc = verify(o, copied);
    copy_dir_close(&o->target);
    return rc == CLI_OK && o->verify && o->bucket.log.chain.n > 0 ? verify_holdings(o, &point) : rc;
}

static void restore_fini(struct restore *o)
{
    if (o->disk != NULL)
        o->disk->ops->fini(o->disk);
    pack_chain_fini(&o->bucket.log.chain);
    json_decref(o->counts);
}

int restore_rehearse(const char *url, const char *config, const struct pack_visitor *visitor,
                     struct rehearsal *ret)
{
    char to[PATH_MAX];
    struct restore o = { url,
                         to,
                         .verify = true,
                         .is_drill = true,
                         .bucket.visitor = visitor,
                         .common.config = config };
    int rc = open_source(&o);

    snprintf(to, sizeof to, "%.4080s-restored", o.bucket.path);
    rc = rc ?: copy_dir_look(&o.target, to) ?: copy(&o);
    *ret = (struct rehearsal){ .copied = o.copied, .counts = json_incref(o.counts) };
    ret->copied.first = o.bucket.log.chain.n > 0 ? o.bucket.log.chain.at[0].range.first : 0;
    ret->holes = bucket_dir_holes(&o.bucket, stderr);
    for (size_t i = 0; i < o.bucket.log.chain.n; i++) {
        ret->frozen += o.bucket.log.chain.at[i].is_frozen;
        ret->end = o.bucket.log.chain.at[i].range.last;
    }
    restore_fini(&o);
    return rc;
}

/* A restore copies only the log, but a node's data directory may have events beside it. */
static void warn_of_events_left(const char *from)
{
    if (spill_directory_exists(from))
        cli_error(CLI_OK,
                  "warning: the spilled datagrams in %s/" SPILL_DIRECTORY " are not restored: see "
                  "docs/runbook.md#move-a-spill",
                  from);
    if (orphan_open_events(from) > 0)
        cli_error(CLI_OK,
                  "warning: the events that a failover has set aside in %s/orphans are not "
                  "restored: see docs/runbook.md#events-were-set-aside",
                  from);
}

static int run(struct restore *o)
{
    const struct times_source source = { o->zone, &o->common, o->from, zone_dir_read_apart };
    int rc = o->at != NULL
                 ? times_from(&source) ?: times_read_point("at", o->at, clock_unix_ns(), &o->point)
                 : CLI_OK;

    if (rc == CLI_OK)
        rc = copy_dir_look(&o->target, o->to);
    if (rc == CLI_OK)
        rc = check_target(o);
    if (rc == CLI_OK)
        rc = open_source(o);
    if (rc == CLI_OK)
        rc = copy(o) ?: print(o, &o->copied);
    if (rc == CLI_OK)
        warn_of_events_left(o->from);
    restore_fini(o);
    return rc;
}

int restore_main(int argc, char **argv)
{
    struct restore o = { .check_mb = CHECK_MB };
    int rc = cli_parse(&command, argc, argv, &o, &o.common);

    if (rc >= 0)
        return rc;
    if (o.from == NULL || o.to == NULL)
        return cli_usage("it takes --from DIR and --to NEW_DIR");
    rc = run(&o);
    return rc == CLI_NEGATIVE ? incomplete_note("damaged") : rc;
}
