/*
 * drill.c - finds the bucket, rehearses a restore from it, and gives the verdict.
 *
 * A bucket that has lost its newest packs with their entries looks like an older one. Only a node
 * can tell, so a node that runs is asked first how far the bucket should reach.
 */
#include "cli/restore/drill.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/access.h"
#include "archiver/holdings/holdings.h"
#include "archive/object.h"
#include "archive/prefetch.h"
#include "audit/trail/days.h"
#include "base/alloc.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "cli/common/incomplete.h"
#include "cli/files/log_dir.h"
#include "cli/common/times.h"
#include "cli/restore/restore.h"
#include "audit/tree/signed_entry.h"
#include "table/progress.h"

#define CHECKPOINTS "checkpoints/"
#define NAME_BYTES  (sizeof CHECKPOINTS + 20) /* up to the end of a checkpoint's index */
#define UPLOAD_NS   (600 * NS_PER_S)

static int take_status(void *ret, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, ret);
}

static bool node_runs(const struct cli_options *o)
{
    char path[CONFIG_PATH_BYTES];
    struct admin_client c = { .fd = -1 };
    const bool runs = cli_socket_path(o, path) == CLI_OK && admin_client_open(&c, path) == 0;

    admin_client_close(&c);
    return runs;
}

/* The status stays empty if no node is asked. */
static int find_bucket(const struct cli_options *o, sluice_v1_StatusResponse *status,
                       const struct archive_access **ret)
{
    const struct admin_request q = { .which = ADMIN_STATUS };
    const char *url = o->words.arg[0];
    const struct archive_access *access;
    int rc = CLI_OK;

    if (url == NULL && o->config == NULL) {
        rc = cli_answer(o, &q, take_status, status);
        url = status->archive.url[0] != '\0' ? status->archive.url : NULL;
    }
    rc = rc
             ?: log_dir_access(o->words.arg[0] == NULL ? cli_config_file(o) : o->config, url,
                               &access);
    if (rc == CLI_OK && access->bucket == NULL)
        return cli_error(CLI_REFUSED, "this node has no bucket: set archive.url, or name one");
    if (rc == CLI_OK && url == NULL && (o->profile != NULL || node_runs(o)))
        rc = cli_answer(o, &q, take_status, status);
    if (rc == CLI_OK)
        *ret = access;
    return rc;
}

static int check_end(const char *url, const sluice_v1_ArchiveStatus *node, uint64_t last)
{
    const uint64_t known =
        node->safe_index > node->archived_index ? node->safe_index : node->archived_index;

    if (strcmp(node->url, url) != 0 || (last >= known && !node->is_fenced))
        return CLI_OK;
    if (node->is_fenced)
        cli_error(CLI_NEGATIVE, "%s has another history than this node, or this node is a copy",
                  url);
    else
        cli_error(CLI_NEGATIVE,
                  "%s ends with record %" PRIu64
                  ", but the node knows of packs up to record %" PRIu64,
                  url, last, known);
    return incomplete_note("end");
}

/* A copy of the node may have pruned the bucket. So may the node, which is asked again. */
static int check_beginning(const struct cli_options *o, const char *url,
                           sluice_v1_StatusResponse *node, uint64_t first)
{
    int rc;

    if (strcmp(node->archive.url, url) != 0 || first <= node->first_index)
        return CLI_OK;
    rc = cli_answer(o, &(struct admin_request){ .which = ADMIN_STATUS }, take_status, node);
    if (rc != CLI_OK || first <= node->first_index || node->first_index == 0)
        return rc;
    cli_error(CLI_NEGATIVE,
              "%s begins with record %" PRIu64 ", but the node's log with record %" PRIu64, url,
              first, node->first_index);
    return incomplete_note("beginning");
}

/* --- objects that the log tells of ------------------------------------------------------------ */

/* Facts from the packs' records. Packs are read in any order, some twice, and some not at all. */
struct told {
    pthread_mutex_t lock; /* several packs are read at once, each by one thread */
    json_t *expected;     /* the names of objects, each with the time from which it must exist */
    size_t n, room;
    bool lacks_memory;
    /* Consecutive records that were read. Only the first of them may have a signed checkpoint. */
    struct stretch {
        uint64_t first, last;
        uint64_t signed_index; /* the last record that this checkpoint covers; 0: there is none */
        uint64_t tree_first, time_ns;
    } * at;
};

static void note_record(void *arg, const struct pack_record *p)
{
    static thread_local size_t own; /* the stretch that this thread has added last */
    struct told *t = arg;
    const struct log_record *r = &p->record;
    struct stretch s = { r->index, r->index, .time_ns = r->time_ns };
    struct frontier f;

    pthread_mutex_lock(&t->lock);
    if (lines_are_in(r, p->payload)) {
        const uint64_t day = r->time_ns / TRAIL_DAY_NS;
        char name[NAME_BYTES] = DAYS_IN_BUCKET;

        days_name(day, name + strlen(name));
        json_object_set_new(t->expected, name,
                            json_integer((json_int_t)((day + 1) * TRAIL_DAY_NS)));
    } else if (signed_entry_frontier(r, p->payload, &f)) {
        s.signed_index = f.index;
        s.tree_first = f.first;
    }
    if (s.signed_index == 0 && own < t->n && t->at[own].last + 1 == r->index) {
        t->at[own].last++;
    } else if (ALLOC_GROW(t->at, t->room, t->n + 1)) {
        own = t->n++;
        t->at[own] = s;
    } else {
        t->lacks_memory = true;
    }
    pthread_mutex_unlock(&t->lock);
}

static int by_first(const void *left, const void *right)
{
    const struct stretch *a = left, *b = right;

    return (a->first > b->first) - (a->first < b->first);
}

/* A checkpoint is not published if a later one has reached the log before it, or if it is void
 * (tree_is_void()). */
static bool is_overtaken(const struct stretch *s, const struct stretch *before)
{
    return s->signed_index <
           (s->tree_first == before->tree_first ? before->signed_index : before->first);
}

/* Adds the checkpoints that the bucket must have. One that follows records which are pruned, lost
 * or frozen, and does not cover them, is left out: a checkpoint there may have overtaken it. */
static int expect_checkpoints(struct told *t)
{
    const struct stretch *before = NULL;
    uint64_t end = 0, unread = 0; /* the last records so far that were read, and that were not */

    if (t->lacks_memory)
        return cli_error(CLI_REFUSED, "there is no memory for the list of signed checkpoints");
    if (t->n > 0)
        qsort(t->at, t->n, sizeof *t->at, by_first);
    for (size_t i = 0; i < t->n; i++) {
        const struct stretch *s = &t->at[i];
        char name[NAME_BYTES];

        if (s->first > end + 1)
            unread = s->first - 1;
        end = MAX(end, s->last);
        if (s->signed_index == 0 || (before != NULL && is_overtaken(s, before)))
            continue;
        before = s;
        snprintf(name, sizeof name, CHECKPOINTS "%020" PRIu64, s->signed_index);
        if (s->signed_index >= unread)
            json_object_set_new(t->expected, name, json_integer((json_int_t)s->time_ns));
    }
    return CLI_OK;
}

struct finding {
    json_t *expected;
    char newest[NAME_BYTES];
};

static int note_object(void *arg, const struct bucket_object *o)
{
    struct finding *f = arg;

    snprintf(f->newest, sizeof f->newest, "%.*s", (int)NAME_BYTES - 1, o->name);
    json_object_del(f->expected, f->newest);
    return 0;
}

/* They are uploaded in order. The newest ones may be on their way, unless packs are far ahead. */
static int check_expected(struct bucket *b, const char *folder, json_t *expected, uint64_t end_ns)
{
    const struct holding *k = holding_of(folder);
    struct bucket_call call = { 0 };
    struct finding f = { expected, "" };
    const char *name;
    json_t *due_ns;
    int rc = CLI_OK;

    if (holding_each(&(struct holdings){ b, .call = &call }, k, note_object, &f) < 0)
        return cli_error(CLI_REFUSED, "%s", call.why);
    json_object_foreach(expected, name, due_ns)
    {
        if (holding_of(name) == k && (strcmp(name, f.newest) < 0 ||
                                      (uint64_t)json_integer_value(due_ns) + UPLOAD_NS < end_ns))
            rc = cli_error(CLI_NEGATIVE, "%s/%s* is missing among the %s", bucket_url(b), name,
                           k->words);
    }
    return rc;
}

/* --- the table -------------------------------------------------------------------------------- */

/* An item is a piece of a file. */
struct table_files {
    struct bucket *bucket;
    const struct data_file *at;
};

static uint64_t weigh_file(void *arg, size_t item)
{
    const struct table_files *t = arg;
    const struct iceberg_file *stored = t->at[item / DATA_PIECES].piece[item % DATA_PIECES].stored;

    return stored != NULL ? stored->bytes : 0;
}

static int check_file(void *arg, size_t item, struct bucket_call *call, void *unused)
{
    const struct table_files *t = arg;
    const struct data_file *f = &t->at[item / DATA_PIECES];
    const struct iceberg_file *stored = f->piece[item % DATA_PIECES].stored;
    struct bucket_object o = { 0 };
    void *data;
    int e;

    if (stored == NULL)
        return 0;
    data = malloc(stored->bytes + 1);
    strcpy(o.name, stored->name);
    e = data != NULL ? bucket_read(t->bucket, call, &o, data, stored->bytes, 0)
                     : text_fail(call->why, sizeof call->why, -ENOMEM, "there is no memory");
    if (e == 0 && crc32c(0, data, stored->bytes) != f->piece[item % DATA_PIECES].checksum)
        e = text_fail(call->why, sizeof call->why, -EILSEQ, "%s is damaged", o.name);
    free(data);
    return e;
}

static int check_files(struct bucket *b, struct bucket_call *call, const struct data_files *files)
{
    struct table_files t = { b, files->at };
    const struct prefetch_list list = {
        files->n * DATA_PIECES, 0, &t, weigh_file, check_file, NULL
    };
    struct prefetch *ahead = NULL;
    int e = prefetch_start(&ahead, &list, PREFETCH_THREADS_MAX, call);

    for (size_t i = 0; e == 0 && i < files->n * DATA_PIECES; i++)
        e = prefetch_take(ahead, i);
    prefetch_stop(ahead);
    return e;
}

/* Reads its metadata and the files of its newest snapshot. */
static int check_table(const struct archive_access *access, json_t *counts)
{
    struct iceberg_config table = { .name = access->config->table.name };
    struct bucket_call call = { 0 };
    struct data_files files = { 0 };
    struct config_bucket config;
    struct iceberg *t = NULL;
    struct progress progress;
    char owner[33] = "";
    uint8_t id[16] = { 0 };
    int e;

    config_table_bucket(access->config, &config);
    if (config.url[0] == '\0')
        return CLI_OK;
    e = catalog_read_owner(access->bucket, &call, id);
    text_hex_put(owner, id, sizeof id);
    table.owner = owner;
    e = e ?: bucket_open(&table.bucket, &config, call.why) ?: iceberg_open(&t, &table, call.why);
    e = e ?: progress_load(t, &call, &progress, &files);
    if (e == 0 && iceberg_state(t).version == 0)
        e = text_fail(call.why, sizeof call.why, -ENOENT, "%.400s has none", config.url);
    e = e ?: check_files(table.bucket, &call, &files);
    json_object_set_new(counts, "tableFiles",
                        json_integer((json_int_t)(e == 0 ? iceberg_state(t).files : 0)));
    data_files_fini(&files);
    iceberg_close(t);
    bucket_close(table.bucket);
    return e == 0 ? CLI_OK
                  : cli_error(e == -EILSEQ || e == -ENOENT || e == -EUCLEAN ? CLI_NEGATIVE
                                                                            : CLI_REFUSED,
                              "the table: %s", call.why);
}

/* --- the verdict ------------------------------------------------------------------------------ */

static int print_json(const char *url, const struct rehearsal *r, int rc)
{
    json_t *o = json_pack("{s:b, s:o*}", "restorable", r->is_restorable, "url", json_string(url));
    char digest[2 * SHA256_BYTES + 1];

    hex_put(digest, r->copied.digest, SHA256_BYTES);
    if (r->counts != NULL)
        json_object_update_new(
            o, json_pack("{s:I, s:I, s:I, s:s, s:O, s:I, s:O}", "firstIndex",
                         (json_int_t)r->copied.first, "lastIndex", (json_int_t)r->copied.index,
                         "timeNs", (json_int_t)r->copied.time_ns, "digest", digest, "holdings",
                         r->counts, "frozenPacks", (json_int_t)r->frozen, "lost", r->holes));
    return cli_print_json(o, rc);
}

static int print_text(const char *url, const struct rehearsal *r, int rc)
{
    const json_t *files = json_object_get(r->counts, "tableFiles");
    char time[CLI_TIME_BYTES];

    if (!r->is_restorable) {
        printf("a restore from %s would not bring everything back\n", url);
        return cli_finish(rc);
    }
    printf("a restore from %s would work: it has the records %" PRIu64 " to %" PRIu64
           ", up to %s%s\n",
           url, r->copied.first, r->copied.index, cli_time(time, r->copied.time_ns),
           json_array_size(r->holes) > 0 ? ", but for those whose loss was accepted" : "");
    HOLDINGS_EACH (k) {
        const json_int_t n = json_integer_value(json_object_get(r->counts, k->name));

        if (k->form != HOLDING_DERIVED)
            printf("%s checked: %lld\n", k->words, n);
        else if (files != NULL)
            printf("files of the table checked: %lld\n", json_integer_value(files));
        else if (n > 0)
            printf("%s not checked, for lack of --config with table.url: %lld\n", k->words, n);
    }
    return cli_finish(rc);
}

int drill_run(const struct cli_options *o)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    struct rehearsal r = { .counts = NULL };
    const struct archive_access *access = NULL;
    struct told told = { .expected = json_object() };
    int rc = find_bucket(o, status, &access);

    if (rc == CLI_OK) {
        const char *url = bucket_url(access->bucket);

        rc = restore_rehearse(url, o->config, &(struct pack_visitor){ note_record, &told }, &r)
                 ?: check_beginning(o, url, status, r.copied.first);
        rc = rc ?: check_end(url, &status->archive, r.end);
        rc = rc ?: check_expected(access->bucket, DAYS_IN_BUCKET, told.expected, r.copied.time_ns);
        rc = rc ?: expect_checkpoints(&told);
        rc = rc ?: check_expected(access->bucket, CHECKPOINTS, told.expected, r.copied.time_ns);
        r.is_restorable = rc == CLI_OK; /* a restored cluster makes its table again */
        if (rc == CLI_OK && o->words.arg[0] == NULL)
            rc = check_table(access, r.counts);
        if (rc != CLI_OK)
            incomplete_note(rc == CLI_NEGATIVE ? "damaged" : "unreadable");
        if (rc == CLI_OK && r.frozen > 0) {
            rc = cli_error(CLI_REFUSED, "frozen packs, whose events were not read: %" PRIu64,
                           r.frozen);
            incomplete_note("frozen");
        }
        if (status->archive.problem[0] != '\0') /* such as a move that has yet to bring the trail */
            fprintf(stderr, "the node has a problem with its archive: %s\n",
                    status->archive.problem);
        rc = (o->json ? print_json : print_text)(url, &r, rc);
    }
    json_decref(r.counts);
    json_decref(r.holes);
    json_decref(told.expected);
    free(told.at);
    free(status);
    return rc;
}
