/*
 * mapped_file.c - passes the objects of a JSON file, or the rows of a table, to a mapper.
 */
#include "cli/files/mapped_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cli/common/cli.h"
#include "cli/common/text_file.h"

int mapped_file_compile(struct mapping **ret, const char *name, const char *text, size_t bytes)
{
    char error[MAPPING_ERROR_BYTES];

    return mapping_compile(ret, name, text, bytes, error) == 0 ? CLI_OK
                                                               : cli_error(CLI_USAGE, "%s", error);
}

int mapped_file_mapping(struct mapping **ret, const char *path, char *ret_text)
{
    struct text_file file;
    int rc = text_file_read(&file, path, MAPPING_TEXT_BYTES_MAX, CLI_USAGE);

    if (rc == CLI_OK)
        rc = mapped_file_compile(ret, file.name, file.data, file.bytes);
    if (rc == CLI_OK && ret_text != NULL)
        *(char *)mempcpy(ret_text, file.data, file.bytes) = '\0';
    free(file.data);
    return rc;
}

void mapped_error_say(const struct mapped *r)
{
    cli_error(0, "line %ju: the feed reports an error: %s", (uintmax_t)r->line, r->why);
}

/* A result in the queue. Its event follows it, and then its sentence with a NUL. */
struct queued {
    enum mapped_kind kind;
    uint64_t line;
    size_t bytes, why_bytes;
};

/* Most records give one event, which goes straight to the caller. */
static int result_take(void *arg, const struct mapped *r)
{
    struct mapped_file *f = arg;
    const struct queued q = { r->kind, r->line, r->bytes, r->why != NULL ? strlen(r->why) + 1 : 0 };
    char *at;

    if (r->kind == MAPPED_SKIPPED) {
        f->left_out++;
        f->skipped = r->is_error ? "an error message" : r->why;
        if (r->is_error && !f->is_quiet)
            mapped_error_say(r);
        return 0;
    }
    f->notices |= r->notices;
    if (f->bytes == 0 && f->queue_end == 0 && r->why == NULL && r->bytes <= f->cap) {
        memcpy(f->to, r->event, r->bytes);
        f->bytes = r->bytes;
        f->line = r->line;
        return 0;
    }
    if (!ALLOC_GROW(f->queue, f->queue_room, f->queue_end + sizeof q + q.bytes + q.why_bytes))
        return -ENOMEM;
    at = mempcpy(f->queue + f->queue_end, &q, sizeof q);
    if (q.bytes > 0)
        memcpy(at, r->event, q.bytes);
    if (q.why_bytes > 0)
        memcpy(at + q.bytes, r->why, q.why_bytes);
    f->queue_end += sizeof q + q.bytes + q.why_bytes;
    return 0;
}

static ssize_t queued_take(struct mapped_file *f)
{
    const char *event = f->queue + f->queue_at + sizeof(struct queued);
    struct queued q;

    memcpy(&q, f->queue + f->queue_at, sizeof q);
    f->queue_at += sizeof q + q.bytes + q.why_bytes;
    if (f->queue_at == f->queue_end)
        f->queue_at = f->queue_end = 0;
    f->line = q.line;
    if (q.kind == MAPPED_REFUSED)
        return text_refuse(f->error, sizeof f->error, "line %ju: %s", (uintmax_t)q.line,
                           event + q.bytes);
    if (q.bytes > f->cap)
        return text_refuse(f->error, sizeof f->error, "line %ju: longer than %zu bytes as protobuf",
                           (uintmax_t)q.line, f->cap);
    f->bare = q.why_bytes > 0 ? event + q.bytes : NULL;
    memcpy(f->to, event, q.bytes);
    return (ssize_t)q.bytes;
}

static int object_map(void *arg, struct form *form, const char *text, size_t bytes)
{
    struct mapped_file *f = arg;

    if (f->is_live)
        f->context.now_ns = clock_unix_ns();
    return mapper_object(f->mapper, text, bytes, NULL, f->json.line_number);
}

/* The queue is empty before, so all that is in it is the refusal of a text that is not JSON. */
static size_t line_map(void *arg, const char *text, size_t bytes)
{
    struct mapped_file *f = arg;
    size_t end;

    if (f->is_live)
        f->context.now_ns = clock_unix_ns();
    f->failure = mapper_object(f->mapper, text, bytes, &end, f->json.line_number);
    if (end == 0)
        f->queue_end = 0;
    return end;
}

static int failed(struct mapped_file *f, int e)
{
    const char *sentence = f->is_csv ? f->rows.error : f->json.error;

    f->line = f->is_csv ? f->rows.row.line_number : f->json.line_number;
    e = e == -ECANCELED ? -ENOMEM : e;
    return text_fail(f->error, sizeof f->error, e, "%s",
                     e == -EINVAL || e == -EILSEQ ? sentence : strerror(-e));
}

int mapped_file_open(struct mapped_file *f, const struct mapping *m, const struct input *in,
                     bool is_csv)
{
    struct mapping_fault fault;
    int e = mapper_open(&f->mapper);

    f->mapping = m;
    f->is_csv = is_csv;
    f->lines = is_csv ? &f->rows.row.lines : &f->json.lines;
    f->context.take = result_take;
    f->context.take_arg = f;
    if (e == 0 && mapper_begin(f->mapper, m, &f->context, &fault) < 0)
        return text_refuse(f->error, sizeof f->error, "%s", fault.sentence);
    if (e == 0)
        e = is_csv ? mapping_rows_open(&f->rows, f->mapper, m, in) : read_json_init(&f->json, in);
    f->json.read = object_map;
    f->json.line_read = line_map;
    f->json.read_arg = f;
    return e < 0 ? failed(f, e) : 0;
}

void mapped_file_close(struct mapped_file *f)
{
    mapping_rows_close(&f->rows);
    read_json_fini(&f->json);
    mapper_close(f->mapper);
    free(f->queue);
}

static bool has_result(const struct mapped_file *f)
{
    return f->bytes > 0 || f->queue_end > 0 || f->has_ended || f->failure < 0;
}

static bool record_is_ready(struct mapped_file *f)
{
    return f->is_csv ? csv_row_ready(&f->rows.row) : read_json_ready(&f->json);
}

static void record_read(struct mapped_file *f)
{
    /* A feed's joined rows do not wait for its next message. In a table, a message has many
     * lines, and a pause may come between them. */
    if (f->is_live && !f->is_csv && mapping_is_in_order(f->mapping) && !record_is_ready(f)) {
        f->failure = mapper_end(f->mapper);
        if (has_result(f))
            return;
    }
    int rc = f->is_csv ? mapping_rows_next(&f->rows) : read_json_next(&f->json, &f->form);

    if (rc < 0 && !f->is_csv) /* the run may end here, and the lines before it count as sent */
        mapper_end(f->mapper);
    f->has_ended = rc == 0;
    f->failure = f->has_ended ? mapper_end(f->mapper) : rc < 0 ? rc : f->failure;
}

ssize_t mapped_file_next(struct mapped_file *f, uint8_t *to, size_t cap)
{
    ssize_t n;

    if (f->id_bytes == 0 && f->context.id_bytes > 0)
        memcpy(f->id, f->context.id, f->id_bytes = f->context.id_bytes);
    f->to = to;
    f->cap = cap;
    f->bare = NULL;
    while (!has_result(f))
        record_read(f);
    if (f->bytes == 0 && f->queue_end > 0)
        return queued_take(f);
    n = f->bytes > 0 || f->failure == 0 ? (ssize_t)f->bytes : failed(f, f->failure);
    f->failure = n < 0 ? 0 : f->failure;
    f->bytes = 0;
    return n;
}

/* A mapper writes the type, the source and the id first, and each has a length of one byte. */
struct quick_event mapped_file_event(const struct mapped_file *f)
{
    struct quick_event e = { .timestamp = true };
    const uint8_t *at = f->to + 2;

    if (at[0] >> 3 == sluice_v1_Event_source_tag) {
        e.source = (const char *)at + 2;
        e.source_bytes = at[1];
        at += 2 + at[1];
    }
    e.id = at + 2;
    e.id_bytes = at[0] >> 3 == sluice_v1_Event_id_tag ? at[1] : 0;
    return e;
}

/* A line that is there may give no event, so this reads ahead, into the queue. The ids of such
 * events go on from the first one that the caller has given. */
bool mapped_file_ready(struct mapped_file *f)
{
    while (!has_result(f)) {
        if (!record_is_ready(f))
            return false;
        if (!mapping_is_extended(f->mapping) || f->to == NULL)
            break;
        f->id[f->id_bytes] = '/';
        f->context.id = f->id;
        f->context.id_bytes =
            f->id_bytes == 0
                ? 0
                : (size_t)(text_uint64_put(f->id + f->id_bytes + 1, f->read_ahead++) - f->id);
        f->context.now_ns = clock_unix_ns();
        f->cap = 0;
        record_read(f);
    }
    return true;
}
