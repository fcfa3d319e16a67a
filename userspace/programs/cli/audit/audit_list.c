/*
 * audit_list.c - `sluice audit list`: prints the audit trail of a node, a directory or a bucket.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "audit/trail/check.h"
#include "audit/trail/list.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"
#include "cli/audit/audit.h"
#include "cli/files/bucket_dir.h"
#include "cli/common/incomplete.h"
#include "cli/files/log_dir.h"
#include "cli/print/columns.h"
#include "cluster/disk/tiers.h"

struct listing {
    const struct audit_options *o;
    struct admin_request request;
    struct days days;
    json_t *recent, *page;
    char warning[2048];
};

#define TABLE_ENTRIES 100u

#define TAKE(to, text) ((size_t)snprintf(to, sizeof to, "%s", (text) ?: "") < sizeof to)

static int read_request(const struct audit_options *o, sluice_v1_AuditRequest *ret)
{
    const char *r = o->list.result;
    int rc;

    if (r != NULL && strcmp(r, "ok") != 0 && strcmp(r, "refused") != 0 &&
        strcmp(r, "failed") != 0 && strcmp(r, "started") != 0)
        return cli_usage("--result is ok, refused, failed or started");
    if (!TAKE(ret->actor, o->list.actor) || !TAKE(ret->action, o->list.action) ||
        !TAKE(ret->result, r) || !TAKE(ret->cursor, o->list.cursor))
        return cli_usage("the actor, action or cursor is too long");
    if (o->list.csv && o->common.json)
        return cli_usage("give one of --csv and --json");
    rc = times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
                 ?: times_read("from", o->from, clock_unix_ns(), &ret->from_ns)
                 ?: times_read("to", o->to, clock_unix_ns(), &ret->to_ns);
    return rc == CLI_OK && o->to != NULL && ret->from_ns >= ret->to_ns
               ? cli_usage("the range ends before it begins")
               : rc;
}

static int log_result(struct listing *l, int e, uint64_t lost_before)
{
    if (lost_before != 0 && l->warning[0] == '\0')
        snprintf(l->warning, sizeof l->warning,
                 "the trail may be incomplete: the log's entries before %" PRIu64 " were removed",
                 lost_before);
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", l->o->dir,
                             e == -ENOENT ? "there is no log" : tiers_strerror(e))
                 : CLI_OK;
}

/* Reads the records from that day on. */
static int read_log(struct listing *l, const char *log, uint64_t day)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct log_reader *reader = NULL;
    struct log_record r;
    const void *payload;
    uint64_t index = 0, first;
    int e = buf == NULL ? -ENOMEM
                        : log_reader_open(&reader, log) ?: log_reader_first(reader, &index);

    first = index;
    if (e == 0 && day > 0)
        e = log_reader_since(reader, day * TRAIL_DAY_NS, UINT64_MAX - 1, buf, LOG_RECORD_BYTES_MAX,
                             &index);
    for (uint64_t i = index; e == 0; i++) {
        e = log_reader_get(reader, i, buf, LOG_RECORD_BYTES_MAX, &r, &payload)
                ?: trail_add_recent(l->recent, &r, payload);
        if (e == -EREMOTEIO && tiers_hole_at(i) != NULL) {
            i = incomplete_pass(tiers_hole_at(i)) - 1;
            e = 0;
        }
    }
    if (e == -ENOENT && index > 0) /* the end */
        e = 0;
    log_reader_close(reader);
    free(buf);
    return log_result(l, e, index <= first && first > 1 ? first : 0);
}

static void on_edited(void *arg, const char *sentence)
{
    struct listing *l = arg;

    snprintf(l->warning, sizeof l->warning, "%s; this list has the log's entries instead",
             sentence);
}

/* trail_check() has read the files, and `recent` has what is right in them. */
static int read_nothing(struct days *d, uint64_t day, struct buffer *to) { return 0; }

/* The days that are not uploaded yet come from the packs, if there are any. */
static int open_bucket(struct listing *l)
{
    struct days_set *set = cli_alloc(sizeof *set);
    struct catalog packs = { 0 };
    uint64_t day = DAYS_MAX;
    char log[PATH_MAX];
    int e =
        days_list_bucket(&l->days, set) ?: catalog_list(&packs, l->days.bucket, &l->days.call, 0);
    const bool has_packs = packs.n > 0;

    while (day > 0 && !set->has[day - 1])
        day--;
    catalog_fini(&packs);
    free(set);
    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", l->o->dir, l->days.call.why);
    if (day > 0 && !has_packs)
        return CLI_OK;
    return log_dir_or_bucket(l->o->dir, l->o->common.config, log) ?: read_log(l, log, day);
}

static int open_directory(struct listing *l)
{
    const char *dir = l->o->dir;
    const bool is_bucket = bucket_dir_is(dir);
    const struct archive_access *access;
    char log[PATH_MAX], path[PATH_MAX + 16];
    struct trail_check check = { log, TRAIL_UNCOPIED, on_edited, .arg = l };
    int rc = log_dir_access(l->o->common.config, is_bucket ? dir : NULL, &access);

    if (rc != CLI_OK)
        return rc;
    l->days = (struct days){
        .dir = -1, .bucket = access->bucket, .ring = access->ring, .read = read_nothing
    };
    check.right = l->recent = json_object();
    if (is_bucket)
        return open_bucket(l);
    rc = log_dir_or_bucket(dir, l->o->common.config, log);
    if (rc != CLI_OK)
        return rc;
    snprintf(path, sizeof path, "%s/../" DAYS_FOLDER, log);
    l->days.dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    rc = trail_check(&check);
    if (rc == -EREMOTEIO && log_dir_tell_holes(log)) { /* the files end in front of a hole */
        json_object_clear(l->recent);
        return read_log(l, log, 0);
    }
    return log_result(l, rc, check.lost_before);
}

static int take_page(void *arg, const struct admin_response *r)
{
    struct listing *l = arg;

    l->page = r->which == ADMIN_BODY_AUDIT
                  ? json_loadb((const char *)r->body, r->body_bytes, 0, NULL)
                  : NULL;
    return l->page != NULL ? CLI_OK : cli_unreadable();
}

static int next_page(struct listing *l)
{
    json_decref(l->page);
    l->page = NULL;
    if (l->o->dir == NULL)
        return cli_answer(&l->o->common, &l->request, take_page, l);
    return trail_list(&l->days, l->recent, &l->request.audit, &l->page) < 0
               ? cli_error(CLI_REFUSED, "%s: %s", l->o->dir, l->days.call.why)
               : CLI_OK;
}

static void add_cell(struct columns *t, const char *a, const char *between, const char *b)
{
    char text[1024];

    snprintf(text, sizeof text, "%s%s%s", *a == '\0' && *b == '\0' ? "-" : a,
             *a != '\0' && *b != '\0' ? between : "", b);
    utf8_make_plain(text);
    columns_text(t, "%s", text);
}

static void print_table(const json_t *entries)
{
    struct columns *t =
        columns_open("lllrrlll", false, "time|actor|from|node|count|result|action|detail");
    const json_t *e;
    char time[24];

    for (size_t i = 0; (e = json_array_get(entries, i)) != NULL; i++) {
        snprintf(time, sizeof time, "%.19sZ", lines_text(e, "time"));
        add_cell(t, time, "", "");
        add_cell(t, lines_text(e, "actor"), "", "");
        add_cell(t, lines_text(e, "from"), "", "");
        columns_number(t, (uint64_t)json_integer_value(json_object_get(e, "node")));
        columns_number(t, (uint64_t)json_integer_value(json_object_get(e, "count")));
        add_cell(t, lines_text(e, "result"), "", "");
        add_cell(t, lines_text(e, "action"), "", "");
        add_cell(t, lines_text(e, "detail"), ": ", lines_text(e, "message"));
        if ((i + 1) % TRAIL_PAGE_MAX == 0)
            columns_print(t, stdout, 0);
    }
    columns_close(t);
}

static int print(const struct audit_options *o, json_t *entries, const char *next,
                 const char *warning)
{
    const int code = *warning != '\0' ? CLI_NEGATIVE : CLI_OK;

    if (*warning != '\0')
        fprintf(stderr, "warning: %s\n", warning);
    if (o->common.json)
        return cli_print_json(json_pack("{s:O, s:s?, s:s*}", "entries", entries, "next",
                                        *next != '\0' ? next : NULL, "warning",
                                        *warning != '\0' ? warning : NULL),
                              code);
    if (o->list.csv)
        trail_print_csv(stdout, entries, true);
    else if (json_array_size(entries) > 0)
        print_table(entries);
    else
        puts("there are no such entries");
    if (*next != '\0' && fflush(stdout) == 0)
        fprintf(stderr, "older entries: repeat the command with --cursor %s\n", next);
    return cli_finish(code);
}

int audit_list(const struct audit_options *o)
{
    const size_t limit = o->list.limit ?: o->list.csv || o->common.json ? SIZE_MAX : TABLE_ENTRIES;
    struct listing *l = cli_alloc(sizeof *l);
    sluice_v1_AuditRequest *q = &l->request.audit;
    json_t *entries = json_array();
    int rc = read_request(o, q);

    l->o = o;
    l->request.which = ADMIN_AUDIT;
    if (rc == CLI_OK && o->dir != NULL)
        rc = open_directory(l);
    while (rc == CLI_OK) {
        const size_t left = limit - json_array_size(entries);

        q->limit = left < TRAIL_PAGE_MAX ? (uint32_t)left : TRAIL_PAGE_MAX;
        rc = next_page(l);
        if (rc == CLI_OK && (json_array_extend(entries, json_object_get(l->page, "entries")) != 0 ||
                             !TAKE(q->cursor, lines_text(l->page, "next"))))
            rc = cli_unreadable();
        lines_warn(l->warning, sizeof l->warning, lines_text(l->page, "warning"));
        utf8_make_plain(l->warning);
        if (q->cursor[0] == '\0' || json_array_size(entries) >= limit)
            break;
    }
    if (rc == CLI_OK)
        rc = print(o, entries, q->cursor, l->warning);
    json_decref(entries);
    json_decref(l->page);
    json_decref(l->recent);
    free(l);
    return rc;
}
