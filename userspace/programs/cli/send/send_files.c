/*
 * send_files.c - goes through the files of `sluice send` and the members of its archives, and opens
 * a reader for each.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "cli/load/converted.h"
#include "config/config.h"
#include "import/file/foreign.h"

#define refuse(e, ...) text_refuse((e)->error, sizeof((e)->error), __VA_ARGS__)

struct checked_file {
    struct stat stat; /* all 0 if the file was not checked; its size is what was checked */
    struct unpack_seen seen;
    uint64_t digest;
};

static bool is_stdin(const char *path) { return strcmp(path, "-") == 0; }

bool send_file_is_pipe(const char *path)
{
    struct stat st;

    return (is_stdin(path) ? fstat(STDIN_FILENO, &st) : stat(path, &st)) == 0 &&
           !S_ISREG(st.st_mode);
}

bool send_files_have_pipe(const struct send_options *o)
{
    for (unsigned i = 0; i < o->files_n; i++) {
        if (is_stdin(o->files[i]) || send_file_is_pipe(o->files[i]))
            return true;
    }
    return false;
}

int send_files_check(struct send_events *e)
{
    const struct send_options *o = e->options;
    bool has_pipe = false;

    e->checked = cli_alloc(o->files_n * sizeof *e->checked);
    for (unsigned i = 0; i < o->files_n; i++) {
        const char *path = o->files[i];
        struct stat st;

        if ((is_stdin(path) ? fstat(STDIN_FILENO, &st) : stat(path, &st)) < 0 ||
            (!is_stdin(path) && access(path, R_OK) < 0))
            return send_error(SEND_USAGE, "%s: %s", path, strerror(errno));
        if (S_ISDIR(st.st_mode))
            return send_error(SEND_USAGE, "%s: %s%s", path, strerror(EISDIR),
                              o->recognises ? "; name its files, as in FOLDER/*.csv, which omits "
                                              "names that begin with a dot"
                                            : "");
        has_pipe |= !S_ISREG(st.st_mode);
        e->bytes_all += (uint64_t)st.st_size;
    }
    e->bytes_all = has_pipe ? 0 : e->bytes_all;
    return 0;
}

/* --- members -------------------------------------------------------------------------------- */

static void member_close(struct send_events *e)
{
    send_format_close(e);
    capture_close(e->capture);
    e->capture = NULL;
    read_json_fini(&e->json);
    read_csv_fini(&e->csv);
    layout_fini(&e->layout);
    if (e->ids != NULL)
        row_ids_fini(e->ids);
    free(e->ids);
    e->ids = NULL;
    e->json.written = e->csv.written = 0;
    e->csv.values.notices = 0;
    e->is_open = false;
    e->kept_use = SEND_KEPT_UNUSED;
    e->member_events = 0;
    row_order_fini(&e->order);
    row_stack_fini(&e->reversal.stack);
}

static bool has_ending(const char *name, const char *const *endings)
{
    const char *dot = strrchr(name, '.');

    for (; dot != NULL && *endings != NULL; endings++) {
        if (strcasecmp(dot + 1, *endings) == 0)
            return true;
    }
    return false;
}

/* Says what a member is if its name shows that it has no data, or returns NULL. Vendors put notes
 * and checksums beside their data, and tools leave files like .gitignore or .a.csv.crc. An index's
 * name may begin with a dot, too, as in .SPX or .spx.csv. */
static const char *non_data_kind(const char *member)
{
    static const char *const documents[] = {
        "md", "pdf", "html", "checksum", "md5", "sha256", NULL
    };
    static const char *const data[] = { "csv",    "tsv", "psv",     "txt", "dat", "json", "jsonl",
                                        "ndjson", "dbn", "parquet", "gz",  "zst", "zip",  NULL };
    const char *slash = strrchr(member, '/'), *name = slash != NULL ? slash + 1 : member;

    if (has_ending(name, documents) || strcasestr(name, "readme") != NULL ||
        strcasestr(name, "license") != NULL || strcasecmp(name, "manifest.json") == 0)
        return "a document";
    if (*name == '.' && !has_ending(name, data) && strpbrk(name, "abcdefghijklmnopqrstuvwxyz"))
        return "a hidden file";
    return NULL;
}

static void left_out_say(const struct send_events *e, const char *what)
{
    if (!e->options->quiet && !e->is_checked)
        fprintf(stderr, "sluice send: %s: is %s, and left out\n", e->name, what);
}

static int json_open(struct send_events *e)
{
    const struct send_options *o = e->options;

    if (o->recognises && !o->allow_missing_ids) {
        e->ids = cli_alloc(sizeof *e->ids);
        if (row_ids_init(e->ids) < 0)
            return refuse(e, "%s", strerror(ENOMEM));
    }
    if (read_json_init(&e->json, &e->input) < 0)
        return refuse(e, "%s", strerror(ENOMEM));
    if (e->source != NULL)
        quick_json_source_set(e->json.quick, e->source);
    return 1;
}

/* The fields that every row would lack, once the header is in order. */
static unsigned table_missing(const struct send_events *e)
{
    const struct send_options *o = e->options;
    const struct csv_header *h = &e->csv.header;

    if (o->recognises || !h->is_taken)
        return 0;
    return (o->source == NULL && !csv_header_has(h, "source") ? SEND_MISSING_SOURCE : 0) |
           (!o->table.row_ids && !o->allow_missing_ids && !csv_header_has(h, "id") ? SEND_MISSING_ID
                                                                                   : 0);
}

static int table_open(struct send_events *e)
{
    const struct unpack *u = &e->unpack;
    const int rc = read_csv_init(&e->csv, &e->input,
                                 e->options->recognises ? &e->plan->options : &e->options->table);
    const char *foreign = rc < 0 && e->csv.row.lines.encoding == ENCODING_UTF8
                              ? foreign_by_text((const char *)u->head, u->head_end)
                              : NULL;
    char missing[512];

    e->csv.threads = u->is_file && config_cores() > 1 ? config_cores() : 0;
    e->csv.piece_bytes = CSV_ROW_BYTES_MAX;
    e->csv.source = e->source;
    return rc == 0 ? 1
                   : refuse(e, "%s%s",
                            rc == -EIO             ? u->error
                            : foreign != NULL      ? foreign
                            : e->csv.error[0] != 0 ? e->csv.error
                                                   : strerror(-rc),
                            send_missing_say(e, foreign == NULL ? table_missing(e) : 0, missing));
}

static void full_name_make(struct send_events *e)
{
    char folder[PATH_MAX];
    const bool is_relative = *e->name != '/' && !is_stdin(e->path) && getcwd(folder, sizeof folder);
    const char *name = e->name + (strncmp(e->name, "./", 2) == 0 ? 2 : 0);

    if (!is_relative || snprintf(e->full_name, sizeof e->full_name, "%s/%s", folder, name) >=
                            (int)sizeof e->full_name)
        strcpy(e->full_name, e->name);
}

/* Returns 1, 0 if it has nothing to send, or an error. */
static int member_open(struct send_events *e)
{
    const struct send_options *o = e->options;
    const char *foreign;
    int rc = 1;

    e->input = unpack_input(&e->unpack);
    e->is_json = o->from == SEND_FROM_JSON;
    e->source = o->source == NULL && o->recognises ? SEND_SOURCE : o->source;
    e->form.text_ids = o->text_ids;
    e->form.time_unit = o->time_unit;
    e->mapping = o->format != NULL && e->vendor == NULL ? e->own_mapping : NULL;
    e->mapping_name = e->based_on[0] != '\0' ? e->based_on : o->format_name;
    e->mapping_text = o->format != NULL ? e->own_text : NULL;
    e->numbers = o->table.numbers;
    e->numbers.on |= o->table.decimal_comma;
    e->numbers.mark = o->table.decimal_comma ? ',' : e->numbers.mark;
    full_name_make(e);
    e->kind[0] = '\0';
    e->place = e->records = 0;
    e->has_doubt = false;
    if (unpack_look(&e->unpack, o->recognises) < 0)
        return refuse(e, "%s", e->unpack.error);
    const int captured = send_capture_open(e);

    if (captured != 0)
        return captured;
    if (o->recognises)
        rc = send_recognise_after_greetings(e);
    else if ((foreign = foreign_by_signature(e->unpack.head, e->unpack.head_end)) != NULL)
        return refuse(e, "%s", foreign);
    if (rc > 0)
        rc = e->mapping != NULL ? send_format_open(e) : e->is_json ? json_open(e) : table_open(e);
    return rc;
}

/* Many files of one kind get one line. */
static void kind_say(struct send_events *e)
{
    static char said[sizeof e->kind];

    if (e->kind[0] != '\0' && strcmp(said, e->kind) != 0 && !e->options->quiet &&
        !e->options->dry_run && !e->is_checked)
        fprintf(stderr, "sluice send: %s: %s\n", e->name, e->kind);
    strcpy(said, e->kind);
}

int send_member_next(struct send_events *e)
{
    struct unpack *u = &e->unpack;
    const bool is_zip_start = u->kind == UNPACK_ZIP && u->members == 0;
    int rc;

    do {
        member_close(e);
        rc = unpack_next(u);
        snprintf(e->name, sizeof e->name, "%s%s%s", e->path, u->member[0] ? "/" : "", u->member);
        if (rc < 0)
            e->kind[0] = '\0';       /* it describes the member that was closed */
        if (rc == 0 && is_zip_start) /* u->members counts the archive's end, too */
            left_out_say(e, u->members == 1 ? "empty" : "an archive with no data files");
        if (rc <= 0)
            return rc < 0 ? refuse(e, "%s", u->error) : 0;
        const char *non_data = non_data_kind(u->member);

        rc = non_data != NULL ? 0 : member_open(e);
        if (rc == 0)
            left_out_say(e, non_data ?: "empty");
    } while (rc == 0);
    if (rc < 0)
        return rc;
    kind_say(e);
    e->is_open = true;
    e->members++;
    e->expects_symbols = e->is_planned
                             ? plan_column(e->plan, "symbol") != NULL
                             : !e->csv.header.is_export && csv_header_has(&e->csv.header, "symbol");
    e->symbolless_line = 0;
    e->price_floor = e->is_planned && !e->csv.header.is_export
                         ? plan_price_floor(e->plan, &e->options->table)
                         : 0;
    if (e->is_planned)
        plan_rows_begin(e->plan, &e->options->table);
    send_hidden_begin(e);
    send_order_begin(e);
    return 1;
}

/* --- files ---------------------------------------------------------------------------------- */

void send_file_close(struct send_events *e)
{
    member_close(e);
    unpack_fini(&e->unpack);
    send_stop_input(-1);
    if (e->fd >= 0)
        close(e->fd);
    e->fd = -1;
}

void send_files_rewind(struct send_events *e)
{
    send_file_close(e);
    e->files = 0;
    e->named_day = 0;
    e->next = e->options->start;
    e->bytes_before = e->unpack.packed_bytes_max = 0;
    e->members = e->checked_member = e->footers = e->filtered = e->noted_filtered = 0;
}

uint64_t send_files_bytes_read(const struct send_events *e)
{
    if (e->kept_use == SEND_KEPT_READS)
        return e->kept_bytes_read;
    return e->bytes_before + e->unpack.packed_bytes - (e->unpack.raw_end - e->unpack.raw_at);
}

void send_file_checked(struct send_events *e)
{
    struct checked_file *c = &e->checked[e->files - 1];

    *c = (struct checked_file){ .stat = e->file_stat, .seen = unpack_seen(&e->unpack) };
    if (e->is_converted)
        return;
    c->stat.st_size = c->seen.offset + (off_t)c->seen.bytes_max;
    c->digest = (off_t)c->seen.bytes == c->stat.st_size ? c->seen.digest : 0;
}

uint64_t send_file_checked_bytes(const struct send_events *e, unsigned file, uint64_t *ret_digest)
{
    *ret_digest = e->checked[file].digest;
    return (uint64_t)e->checked[file].stat.st_size;
}

/* Has a program the file open for writing? The kernel then refuses a lease, but only its owner may
 * ask for one. A writer that comes during the lease causes a signal, and SIGURG is ignored. */
static bool has_writer(int fd)
{
    if (fcntl(fd, F_SETSIG, SIGURG) < 0 || fcntl(fd, F_SETLEASE, F_RDLCK) < 0)
        return errno == EAGAIN;
    (void)fcntl(fd, F_SETLEASE, F_UNLCK);
    return false;
}

/* Puts a converted file's text in its place. Returns 1, 0 for other files, or an error. */
static int convert(struct send_events *e, struct stat *ret_original)
{
    e->is_parquet = e->options->recognises && !is_stdin(e->path) && parquet_is_file(e->fd);
    if (!(e->is_parquet || e->own_schema != NULL) || is_stdin(e->path) ||
        fstat(e->fd, ret_original) < 0 || !S_ISREG(ret_original->st_mode))
        return 0;
    const struct own_fields own = { e->own_schema, &e->options->table };
    const int text = converted_open(e->fd, &own, e->error, sizeof e->error);

    if (text < 0)
        return text == -EALREADY ? 0 : text;
    close(e->fd);
    e->fd = text;
    return 1;
}

int send_file_next(struct send_events *e)
{
    if (e->files == e->options->files_n)
        return 0;
    e->bytes_before += e->unpack.packed_bytes_max;
    send_file_close(e);
    e->path = e->options->files[e->files++];
    snprintf(e->name, sizeof e->name, "%s", e->path);
    e->fd = is_stdin(e->path) ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                              : open(e->path, O_RDONLY | O_CLOEXEC);
    if (e->fd < 0)
        return refuse(e, "%s", strerror(errno));
    struct stat original;
    const int converted = convert(e, &original);

    if (converted < 0)
        return converted;
    send_stop_input(e->fd);
    const struct checked_file *checked = &e->checked[e->files - 1];

    e->is_converted = converted > 0;
    e->is_checked = S_ISREG(checked->stat.st_mode);
    if (unpack_init(&e->unpack, e->fd, e->is_checked ? &checked->seen : NULL,
                    !e->options->table.unended_last && !is_stdin(e->path) && has_writer(e->fd)) < 0)
        return refuse(e, "%s", e->unpack.error);
    e->file_stat = e->is_checked ? checked->stat : e->is_converted ? original : e->unpack.stat;
    if (e->unpack.omits_last_line)
        send_error(0,
                   "%s: is still being written, so its unfinished last line is left for the next "
                   "load; --take-last-row sends it",
                   e->name);
    return 1;
}
