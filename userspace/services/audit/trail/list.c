/*
 * list.c - walks the trail's days backwards, and collects the entries that fit a request.
 *
 * A cursor is DAY-INDEX-NUMBER: the page continues with the entries of that day before this id.
 */
#include "audit/trail/list.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/text.h"
#include "base/text_fault.h"

#define FAIL(code, ...) text_fail(d->call.why, sizeof d->call.why, code, __VA_ARGS__)

struct page {
    const sluice_v1_AuditRequest *request;
    const json_t *recent;
    struct days_set local, uploaded;
    bool has_listed_bucket, is_full;
    uint64_t day, index, number; /* the cursor */
    json_t *entries;
    size_t bytes;
    char warning[1024];
};

const char *trail_day_key(char ret[TRAIL_KEY_BYTES], uint64_t day)
{
    *text_uint64_put(ret, day) = '\0';
    return ret;
}

int trail_add_recent(json_t *recent, const struct log_record *r, const void *payload)
{
    char key[TRAIL_KEY_BYTES], *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    int e;

    if (out == NULL)
        return -ENOMEM;
    lines_print(out, r, payload);
    e = fclose(out);
    trail_day_key(key, r->time_ns / TRAIL_DAY_NS);
    if (e == 0 && bytes > 0 && json_object_get(recent, key) == NULL)
        e = json_object_set_new(recent, key, json_array());
    if (e == 0 && bytes > 0)
        e = json_array_append_new(json_object_get(recent, key), json_stringn(text, bytes));
    free(text);
    return e != 0 ? -ENOMEM : 0;
}

static bool fits(const sluice_v1_AuditRequest *q, const json_t *entry)
{
    const char *first = lines_text(entry, "time"), *last = lines_text(entry, "lastTime");
    uint64_t first_ns = 0, last_ns;

    (void)text_time(first, strlen(first), &first_ns);
    if (text_time(last, strlen(last), &last_ns) < 0)
        last_ns = first_ns;
    return last_ns >= q->from_ns && (q->to_ns == 0 || first_ns < q->to_ns) &&
           (q->actor[0] == '\0' || strcmp(lines_text(entry, "actor"), q->actor) == 0) &&
           strncmp(lines_text(entry, "action"), q->action, strlen(q->action)) == 0 &&
           (q->result[0] == '\0' || strcmp(lines_text(entry, "result"), q->result) == 0);
}

static int take_entries(struct page *p, const json_t *all)
{
    const size_t limit = p->request->limit != 0 ? p->request->limit : 100;

    for (size_t i = json_array_size(all); i-- > 0;) {
        json_t *entry = json_array_get(all, i);
        struct trail_id id;

        if (!lines_id(entry, &id) || id.index > p->index ||
            (id.index == p->index && id.number >= p->number) || !fits(p->request, entry))
            continue;
        p->is_full = json_array_size(p->entries) == limit || p->bytes > TRAIL_PAGE_BYTES;
        if (p->is_full)
            break;
        if (json_array_append(p->entries, entry) != 0)
            return -ENOMEM;
        p->bytes += json_dumpb(entry, NULL, 0, JSON_COMPACT) + 1;
        p->index = id.index;
        p->number = id.number;
    }
    return 0;
}

static int read_day(struct days *d, struct page *p, const json_t *recent, struct buffer *text)
{
    const struct byte_sink sink = byte_sink_memory(text);
    int e = 0;

    if (p->local.has[p->day])
        e = d->read(d, p->day, text);
    while (text->bytes > 0 && text->data[text->bytes - 1] != '\n') /* it is being written */
        text->bytes--;
    for (size_t i = 0; e == 0 && i < json_array_size(recent); i++) {
        const json_t *lines = json_array_get(recent, i);

        if (sink.write(sink.arg, json_string_value(lines), json_string_length(lines), text->bytes))
            e = FAIL(-ENOMEM, "there is no memory");
    }
    return e;
}

/* A node may lack the beginning of its oldest day, and the bucket gives only that: its day may end
 * with another history's entries. A bucket that is away keeps nobody from reading later days. */
static int add_beginning(struct days *d, struct page *p, struct buffer *text)
{
    struct buffer all = { 0 };
    const struct byte_sink sink = byte_sink_memory(&all);
    json_t *line = json_loadb((const char *)text->data, text->bytes, JSON_DISABLE_EOF_CHECK, NULL);
    struct trail_id first;
    int e = days_read_bucket(d, p->day, &all);

    if (e == 0 && lines_id(line, &first)) {
        all.bytes =
            lines_bytes_before((const char *)all.data, all.bytes, first.index, first.number);
        if (sink.write(sink.arg, text->data, text->bytes, all.bytes) < 0)
            e = FAIL(-ENOMEM, "there is no memory");
    }
    json_decref(line);
    free(text->data);
    *text = all;
    return e;
}

static int take_day(struct days *d, struct page *p, uint64_t oldest, const json_t *recent)
{
    struct buffer text = { 0 };
    json_t *all = NULL;
    int e = read_day(d, p, recent, &text);
    const json_t *loss;
    char name[DAYS_NAME_BYTES], warning[256];
    json_t *uploaded;

    d->edition = d->marked = 0;
    if (p->uploaded.has[p->day] && (!p->local.has[p->day] || p->day == oldest)) {
        text.bytes = e == 0 && p->local.has[p->day] ? text.bytes : 0;
        e = add_beginning(d, p, &text);
    }
    e = e ?: days_settle(d, p->day, &text, &all);
    text.bytes = 0;
    if (lines_loss(all) != NULL && d->bucket != NULL && days_read_bucket(d, p->day, &text) == 0 &&
        days_settle(d, p->day, &text, &uploaded) == 0) { /* another node may have had it all */
        json_decref(all);
        all = uploaded;
    }
    loss = lines_loss(all);
    if (loss != NULL) {
        snprintf(warning, sizeof warning, "the trail is incomplete before %.19sZ: %s",
                 lines_text(loss, "time"), lines_text(loss, "message"));
        lines_warn(p->warning, sizeof p->warning, warning);
    }
    days_name(p->day, name);
    if (d->marked > d->edition) {
        snprintf(warning, sizeof warning,
                 "edition %d of audit/%s is missing: an earlier one has other entries", d->marked,
                 name);
        lines_warn(p->warning, sizeof p->warning, warning);
    } else if (d->edition > 1) { /* Object Lock protects only what was first */
        snprintf(warning, sizeof warning,
                 "this is edition %d of audit/%s: the earlier ones have other entries", d->edition,
                 name);
        lines_warn(p->warning, sizeof p->warning, warning);
    }
    if (e == 0 && take_entries(p, all) < 0)
        e = FAIL(-ENOMEM, "there is no memory");
    json_decref(all);
    free(text.data);
    return e;
}

/* An entry reaches the log after its time, and perhaps days later. So only `from` spares days, and
 * it leaves one day for clocks that differ. */
static int walk(struct days *d, struct page *p)
{
    const uint64_t from = p->request->from_ns / TRAIL_DAY_NS;
    uint64_t oldest = 0;
    unsigned days = 0;
    char key[TRAIL_KEY_BYTES];
    int e = days_list_local(d, &p->local);

    while (oldest < DAYS_MAX && !p->local.has[oldest])
        oldest++;
    for (; e == 0 && p->day + 1 >= from; p->day--, p->index = UINT64_MAX) {
        const json_t *recent = json_object_get(p->recent, trail_day_key(key, p->day));

        if (!p->has_listed_bucket && p->day <= oldest) {
            p->has_listed_bucket = (e = days_list_bucket(d, &p->uploaded)) == 0;
            p->is_full = e < 0 && json_array_size(p->entries) > 0; /* the next page has the error */
            e = p->is_full || p->day == oldest ? 0 : e;
        }
        if (e == 0 && !p->is_full &&
            (p->local.has[p->day] || p->uploaded.has[p->day] || recent != NULL)) {
            p->is_full = days++ == TRAIL_PAGE_DAYS;
            e = p->is_full ? 0 : take_day(d, p, oldest, recent);
        }
        if (p->is_full || p->day == 0)
            break;
    }
    return e;
}

static int read_request(struct days *d, struct page *p)
{
    const sluice_v1_AuditRequest *q = p->request;
    const char *at = q->cursor, *r = q->result;

    if (r[0] != '\0' && strcmp(r, "ok") != 0 && strcmp(r, "refused") != 0 &&
        strcmp(r, "failed") != 0 && strcmp(r, "started") != 0)
        return FAIL(-EINVAL, "a result is ok, refused, failed or started");
    if (q->limit > TRAIL_PAGE_MAX)
        return FAIL(-EINVAL, "a page has at most %u entries", TRAIL_PAGE_MAX);
    if (q->to_ns != 0 && q->from_ns >= q->to_ns)
        return FAIL(-EINVAL, "the range ends before it begins");
    p->day = DAYS_MAX - 1;
    p->index = UINT64_MAX;
    if (*at == '\0' ||
        ((at = text_number(at, &p->day)) != NULL && *at == '-' &&
         (at = text_number(at + 1, &p->index)) != NULL && *at == '-' &&
         (at = text_number(at + 1, &p->number)) != NULL && *at == '\0' && p->day < DAYS_MAX))
        return 0;
    return FAIL(-EINVAL, "this is not a cursor of the audit trail");
}

int trail_list(struct days *d, const json_t *recent, const sluice_v1_AuditRequest *request,
               json_t **ret)
{
    struct page *p = calloc(1, sizeof *p);
    json_t *next;
    int e;

    if (p == NULL)
        return FAIL(-ENOMEM, "there is no memory");
    p->request = request;
    p->recent = recent;
    p->entries = json_array();
    e = read_request(d, p) ?: walk(d, p);
    if (e == 0) {
        next = p->is_full
                   ? json_sprintf("%" PRIu64 "-%" PRIu64 "-%" PRIu64, p->day, p->index, p->number)
                   : json_null();
        *ret = json_pack("{s:O, s:o, s:s*}", "entries", p->entries, "next", next, "warning",
                         p->warning[0] != '\0' ? p->warning : NULL);
        e = *ret != NULL ? 0 : FAIL(-ENOMEM, "there is no memory");
    }
    json_decref(p->entries);
    free(p);
    return e;
}

static void print_cell(FILE *out, const json_t *value)
{
    const char *text = json_string_value(value) ?: "";

    if (json_is_integer(value)) {
        fprintf(out, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        return;
    }
    fputs(text[0] != '\0' && strchr("=+-@", text[strspn(text, " ")]) != NULL ? "\"'" : "\"", out);
    for (size_t n; *text != '\0'; text += n) {
        n = *text == '"' ? 1 : strcspn(text, "\"");
        text_plain_print(out, text, n);
        fputs(*text == '"' ? "\"" : "", out);
    }
    fputc('"', out);
}

void trail_print_csv(FILE *out, const json_t *entries, bool with_header)
{
    static const char *const name[] = { "id",     "time",   "actor",   "from",  "node",    "action",
                                        "detail", "result", "message", "count", "lastTime" };
    const size_t n = sizeof name / sizeof *name;

    for (size_t k = 0; with_header && k < n; k++)
        fprintf(out, "%s%c", name[k], k + 1 < n ? ',' : '\n');
    for (size_t i = 0; i < json_array_size(entries) * n; i++) {
        print_cell(out, json_object_get(json_array_get(entries, i / n), name[i % n]));
        fputc((i + 1) % n != 0 ? ',' : '\n', out);
    }
}
