/*
 * mapper.c - takes an input through a mapping: finds the records in each object, and the case of
 * each record.
 */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/json/json_span.h"
#include "base/format_rest.h"
#include "import/event_form_private.h"
#include "import/csv/csv_header.h"
#include "import/mapping/mapper_private.h"

int mapper_open(struct mapper **ret)
{
    static struct form exact; /* no option changes what numbers mean */
    struct mapper *x = calloc(1, sizeof *x);

    if (x == NULL)
        return -ENOMEM;
    x->draft = &x->drafts[0];
    x->held = &x->drafts[1];
    x->draft->event.form = x->held->event.form = &exact;
    x->tree.bytes_max = MAPPING_OBJECT_BYTES_MAX;
    *ret = x;
    return 0;
}

void mapper_close(struct mapper *x)
{
    if (x == NULL)
        return;
    for (unsigned i = 0; i < 4; i++)
        free(x->drafts[i / 2].side[i % 2].at);
    if (x->orders != NULL)
        mapper_orders_free(x);
    json_tree_fini(&x->tree);
    zone_close(x->zone);
    free(x->header);
    free(x->waiting);
    free(x->symbol);
    free(x->equal);
    free(x->row_event);
    free(x);
}

int mapper_refuse(struct mapper *x, const char *member, const char *format, ...)
{
    struct mapping_fault *fault = &x->fault;
    int n = 0;

    fault->lacks = 0;
    snprintf(fault->member, sizeof fault->member, "%s", member);
    if (member[0] != '\0')
        n = snprintf(fault->sentence, sizeof fault->sentence, "%s: ", fault->member);
    FORMAT_REST(fault->sentence + n, sizeof fault->sentence - (size_t)n, format);
    utf8_make_plain(fault->member);
    utf8_make_plain(fault->sentence);
    return -EINVAL;
}

void mapper_give(struct mapper *x, const struct mapped *result)
{
    if (x->stopped == 0 && !x->is_searching)
        x->stopped = x->context->take(x->context->take_arg, result);
}

void mapper_give_fault(struct mapper *x, uint64_t line)
{
    mapper_give(x, &(struct mapped){ MAPPED_REFUSED, line, .why = x->fault.sentence,
                                     .member = x->fault.member, .lacks = x->fault.lacks });
}

/* --- an input --------------------------------------------------------------------------------- */

/* Gives each $file.NAME its text. Returns those that are needed and have none. */
static unsigned file_parts_find(struct mapper *x)
{
    const struct mapping *m = x->mapping;
    unsigned lacking = 0;

    for (const struct mapping_path *p = m->path; m->slots > 0 && p < &m->path[m->paths]; p++) {
        const char *name = p->base == BASE_FILE ? p->text + strlen("$file.") : NULL;
        const bool is_symbol = name != NULL && strcmp(name, "symbol") == 0;
        const bool is_date = name != NULL && strcmp(name, "date") == 0;
        const char *given = is_symbol                                     ? x->context->symbol
                            : is_date                                     ? x->context->date
                            : name != NULL && strcmp(name, "length") == 0 ? x->context->bar_length
                                                                          : NULL;
        struct text part = mapping_text(given != NULL ? given : "");

        if (name == NULL)
            continue;
        if (given == NULL)
            mapping_file_fits(m->file, x->context->file, name, &part);
        /* "Copy of AAPL" is no symbol. */
        if (!utf8_valid(part.at, part.bytes) ||
            (is_symbol && given == NULL && memchr(part.at, ' ', part.bytes) != NULL))
            part.bytes = 0;
        x->file_part[p->slot].value = (struct value){ VALUE_TEXT, part.bytes, part.at };
        if (part.bytes == 0 && (is_symbol ? m->needs_symbol : is_date && m->needs_date))
            lacking |= is_symbol ? MAPPING_LACKS_SYMBOL : MAPPING_LACKS_DATE;
    }
    return lacking;
}

static int options_take(struct mapper *x)
{
    const struct mapping_context *c = x->context;
    char why[ZONE_ERROR_BYTES];
    int32_t day;
    bool unsaid;

    if (c->symbol != NULL && (strlen(c->symbol) > quick_text_bytes_max[SYMBOL] ||
                              !utf8_valid(c->symbol, strlen(c->symbol))))
        return mapper_refuse(x, "", "--symbol is a text of at most %u bytes",
                             quick_text_bytes_max[SYMBOL]);
    if (c->date != NULL &&
        (strlen(c->date) != LOCAL_DATE_BYTES || strspn(c->date, "0123456789") != 4 ||
         local_day_read(DATE_ORDER_UNSAID, c->date, LOCAL_DATE_BYTES, &day, &unsaid) !=
             LOCAL_DATE_BYTES))
        return mapper_refuse(x, "", "--date is a day such as 2026-12-21");
    if (c->zone == NULL || (x->zone != NULL && strcmp(x->zone_name, c->zone) == 0))
        return 0;
    zone_close(x->zone);
    x->zone = NULL;
    snprintf(x->zone_name, sizeof x->zone_name, "%s", c->zone);
    return zone_open(&x->zone, c->zone, why) == 0 ? 0 : mapper_refuse(x, "--time-zone", "%s", why);
}

/* Names all of them in one sentence. */
static int lacking_refuse(struct mapper *x, unsigned lacking)
{
    static const char *const options[] = { "", "--symbol has", "--date has",
                                           "--symbol and --date have" };
    static const char *const facts[] = { "", "symbol", "date", "symbol and date" };
    const struct mapping *m = x->mapping;
    const bool lacks_zone = x->context->zone == NULL && m->needs_zone;
    const char *zone = lacks_zone
                           ? "; and the times of this format have no zone; --time-zone says which "
                             "it is (UTC, Europe/Athens, +02:00, ...)"
                           : "";

    if (lacking == 0 && !lacks_zone)
        return 0;
    if (lacking == 0)
        mapper_refuse(x, "", "%s", zone + strlen("; and "));
    else if (x->context->file != NULL && m->file.at != m->file.end)
        mapper_refuse(x, "", "the file's name is not like %s, so %s to give the %s%s",
                      m->file.at->written.at, options[lacking], facts[lacking], zone);
    else
        mapper_refuse(x, "", "the records have no %s, so %s to give it%s", facts[lacking],
                      options[lacking], zone);
    x->fault.lacks = lacking | (lacks_zone ? MAPPING_LACKS_ZONE : 0);
    return -EINVAL;
}

/* Copies a path without ".", ".." and the folders that ".." leaves. Each name follows a slash. */
static void path_resolve(const char *path, char ret[PATH_MAX])
{
    char *end = ret;

    while (*path != '\0') {
        const size_t bytes = strcspn(path, "/");

        if (bytes == 2 && memcmp(path, "..", 2) == 0) {
            end = memrchr(ret, '/', (size_t)(end - ret)) ?: ret;
        } else if (bytes > (*path == '.') && bytes + 2 <= (size_t)(ret + PATH_MAX - end)) {
            *end++ = '/';
            end = mempcpy(end, path, bytes);
        }
        path += bytes + (path[bytes] == '/');
    }
    *end = '\0';
}

/* Does one of the patterns fit the end of the file's path, or of the path of a folder above it? */
static bool path_fits(struct mapping_words patterns, const char *file)
{
    char path[PATH_MAX] = "";

    path_resolve(file ?: "", path);
    for (; path[0] != '\0'; *strrchr(path, '/') = '\0') {
        if (mapping_file_fits(patterns, path, NULL, &(struct text){ 0 }))
            return true;
    }
    return false;
}

static uint64_t cases_off_path_find(const struct mapping *m, const char *path)
{
    uint64_t cases = 0;

    static_assert(MAPPING_CASES_MAX <= 64, "each case has a bit");
    for (uint32_t i = 0; i < m->cases; i++) {
        if (m->kase[i].path.at != NULL && !path_fits(m->kase[i].path, path))
            cases |= UINT64_C(1) << i;
    }
    return cases;
}

static unsigned input_begin(struct mapper *x, const struct mapping *m,
                            const struct mapping_context *c)
{
    x->mapping = m;
    x->context = c;
    x->source = mapping_text(c->source != NULL ? c->source : "");
    x->input++;
    x->stopped = 0;
    x->symbols = x->lost_snapshots = 0;
    x->is_table = x->holds = x->has_one_event = x->pointed_seen = false;
    x->recent.zone = NULL;
    x->has_lost_row = false;
    x->wholes_seen = 0;
    x->counts_seen = 0;
    x->mismatch.sentence[0] = '\0';
    x->cases_off_path = m->has_path_cases ? cases_off_path_find(m, c->file) : 0;
    if (x->orders != NULL)
        mapper_orders_free(x);
    x->is_recording = m->is_in_order && c->is_recording;
    x->newest_ns = x->waiting_bytes = 0;
    return file_parts_find(x);
}

const struct json_tree *mapper_tree(const struct mapper *x) { return &x->tree; }

int mapper_begin(struct mapper *x, const struct mapping *m, const struct mapping_context *c,
                 struct mapping_fault *fault)
{
    const unsigned lacking = input_begin(x, m, c);
    int e = options_take(x);

    assert(x->source.bytes <= quick_text_bytes_max[SOURCE]);
    if (e == 0)
        e = lacking_refuse(x, lacking);
    if (e == 0 && m->has_content_ids)
        e = mapper_equal_events_begin(x);
    if (e < 0)
        *fault = x->fault;
    return e;
}

static void waiting_take(struct mapper *x);

int mapper_end(struct mapper *x)
{
    x->events = 0;
    if (x->waiting_bytes > 0)
        waiting_take(x);
    mapper_book_flush(x);
    if (x->orders != NULL)
        mapper_orders_end(x);
    return x->stopped;
}

const char *mapper_mismatch(const struct mapper *x)
{
    return x->mismatch.sentence[0] != '\0' ? x->mismatch.sentence : NULL;
}

/* --- cases and lists -------------------------------------------------------------------------- */

static void case_apply(struct mapper *x, const struct mapping_case *k);

/* Names the value that the first case looks at, which is where a feed has the kind of a message. */
static void no_case_refuse(struct mapper *x, const struct mapping_case *k)
{
    mapper_orders_lose(x);
    if (k->test == k->tests_end) {
        mapper_refuse(x, "", "none of the mapping's cases fits the record and the file's path");
        mapper_give_fault(x, x->line);
        return;
    }
    const struct json_node *n = mapper_follow(x, x->scope.record, k->test->path);
    const struct text v =
        mapper_has_value(n) && !mapper_is_nested(n) ? mapper_scalar(n) : mapping_text("");

    mapper_refuse(x, "", "none of the mapping's cases fits; %.60s is \"%.*s\"", k->test->path->text,
                  SHOWN(v.at, v.bytes));
    mapper_give_fault(x, x->line);
}

/* Returns the record's column or member of this name, or NULL. */
static const struct json_node *member_find(const struct mapper *x, const char *name)
{
    for (unsigned i = 1; x->is_table && i <= x->columns; i++) {
        if (csv_name_is(x->cell[i].name, name))
            return &x->cell[i];
    }
    if (x->is_table || x->scope.record->value.kind != VALUE_OBJECT)
        return NULL;
    JSON_EACH (n, &x->tree, x->scope.record) {
        if (csv_name_is(n->name, name))
            return n;
    }
    return NULL;
}

/* Returns false, after it has given the result, for a record that --only does not take. */
static bool only_check(struct mapper *x, const struct table_options *o)
{
    for (const struct table_only *only = o->only; only < o->only + o->onlys; only++) {
        const struct json_node *n = member_find(x, only->column);
        const bool is_scalar = n != NULL && mapper_has_value(n) && !mapper_is_nested(n);
        const struct text v = is_scalar ? mapper_scalar(n) : mapping_text("");

        if (n == NULL && (x->is_table || x->scope.record->value.kind != VALUE_OBJECT)) {
            mapper_refuse(x, "", "there is no column \"%s\", which --only names", only->column);
            mapper_give_fault(x, x->line);
            return false;
        }
        if (!table_only_takes(only, v.at, v.bytes)) {
            mapper_give(x, &(struct mapped){ MAPPED_SKIPPED, x->line, .why = "--only" });
            return false;
        }
    }
    return true;
}

static void record_take(struct mapper *x, const struct mapping_case *k)
{
    bool has_fitted = false;

    if (k->first == NULL) {
        if (x->context->table != NULL && !only_check(x, x->context->table))
            return;
        if (k->order.action.at != NULL)
            mapper_order_take(x, k);
        else
            mapper_event_make(x, k);
        return;
    }
    for (const struct mapping_case *one = k->first; one != NULL; one = one->next) {
        /* A record that has given an event is not left out. */
        if (!mapper_case_fits(x, one) || (has_fitted && one->skip != NULL) ||
            mapper_is_off_path(x, one))
            continue;
        case_apply(x, one);
        has_fitted = true;
        if (!one->also)
            return;
    }
    if (!has_fitted)
        no_case_refuse(x, k->first);
}

static void element_take(struct mapper *x, const struct mapping_case *k, const struct json_node *n)
{
    x->scope.record = n;
    mapper_names_note(x, n);
    record_take(x, k);
}

/* A list that begins with an object or a list has records. Any other one is a record itself. */
static bool has_records(const struct mapper *x, const struct json_node *n)
{
    return n->value.kind == VALUE_LIST &&
           (n->first == 0 || mapper_is_nested(&x->tree.node[n->first]));
}

/* Follows the steps from `s` on, of which * is each member or element. Returns false if they lead
 * to no object or list. */
static bool each_take(struct mapper *x, const struct mapping_case *k, const struct json_node *n,
                      const struct mapping_step *s, const struct mapping_step *end)
{
    for (; s < end && n != NULL && !(s->name != NULL && s->number == 1 && *s->name == '*'); s++)
        n = mapper_step(x, n, s);
    if (n == NULL || !mapper_is_nested(n))
        return false;
    if (s == end && !has_records(x, n)) {
        element_take(x, k, n);
        return true;
    }
    JSON_EACH (one, &x->tree, n) {
        if (x->stopped != 0)
            break;
        x->scope.keyed = s < end && n->value.kind == VALUE_OBJECT ? one : x->scope.keyed;
        if (s < end)
            each_take(x, k, one, s + 1, end);
        else
            element_take(x, k, one);
    }
    return true;
}

/* A mapping has no key for errors: an error is known by its reason. */
static void skipped_give(struct mapper *x, const char *why)
{
    const bool is_error = !x->is_table && strcmp(why, "an error message") == 0;
    const struct json_node *n = x->scope.root;
    char words[512];

    if (is_error) {
        snprintf(words, sizeof words, "%.*s", (int)(n->end - n->at), x->text + n->at);
        utf8_make_plain(words);
    }
    mapper_give(x, &(struct mapped){ MAPPED_SKIPPED, x->line, .is_error = is_error,
                                     .why = is_error ? words : why });
}

static void case_apply(struct mapper *x, const struct mapping_case *k)
{
    const struct scope outer = x->scope;
    const struct mapping_path *p = k->each.at;

    if (k->skip != NULL) {
        skipped_give(x, k->skip);
        return;
    }
    if (k->refuse != NULL) {
        mapper_refuse(x, "", "%s", k->refuse);
        x->mismatch = x->fault;
        mapper_give_fault(x, x->line);
        return;
    }
    if (p == NULL) {
        record_take(x, k);
        return;
    }
    for (bool found = false; p != k->each.end && !found; p += !found) {
        const struct json_node *base = mapper_base(x, outer.record, p);

        x->scope.parent = outer.record;
        found = each_take(x, k, base, p->step, p->end);
        x->scope = outer;
    }
    if (p == k->each.end) {
        mapper_refuse(x, k->each.at->text, "is missing, or is neither a list nor an object");
        mapper_give_fault(x, x->line);
    }
}

static void root_set(struct mapper *x, const struct json_node *root)
{
    x->scope = (struct scope){ .root = root, .record = root };
    mapper_names_note(x, root);
}

void mapper_record(struct mapper *x, const struct json_node *root)
{
    const struct json_node *bus = NULL;

    if (x->mismatch.sentence[0] != '\0') {
        mapper_refuse(x, "", "an earlier record is not of this format: %s", x->mismatch.sentence);
        mapper_orders_lose(x);
        mapper_give_fault(x, x->line);
        return;
    }
    root_set(x, root);
    if (x->mapping->input >= MAPPING_DYNAMODB && (bus = mapper_bus_find(x, root)) != NULL) {
        root_set(x, bus);
        x->scope.item = root;
    }
    case_apply(x, &x->mapping->kase[0]);
}

/* --- objects ---------------------------------------------------------------------------------- */

static int object_read(struct mapper *x, const char *text, size_t bytes, bool is_alone)
{
    const size_t most = mapping_object_bytes_max(x->mapping), looked = bytes < most ? bytes : most;
    struct json_span span = { 0 };
    struct text_fault f;
    size_t at = 0;
    const int e = json_tree_read_first(&x->tree, text, looked, &f);

    x->text = text;
    x->scope.record = NULL; /* it was in the tree before */
    x->object++;
    if (e == -ENOMEM)
        return mapper_refuse(x, "", "there is no memory for the object");
    if (e < 0 && looked < bytes && json_span(&span, text, looked, &at) != JSON_SPAN_DONE &&
        at == looked)
        return mapper_refuse(x, "", "the object is longer than %s, or has no end",
                             x->mapping->is_extended ? "16 MiB" : "256 KiB");
    if (e < 0)
        return mapper_refuse(x, "", "line %u, column %u of the object: %.300s", f.line, f.column,
                             f.sentence);
    if (x->tree.node[1].value.kind != VALUE_OBJECT &&
        (x->tree.node[1].value.kind != VALUE_LIST || !x->mapping->is_extended))
        return mapper_refuse(x, "", "an event has to be a JSON object");
    for (at = x->tree.node[1].end; is_alone && at < bytes; at++) {
        if (memchr(" \t\r\n", text[at], 4) == NULL)
            return mapper_refuse(x, "", "there is more text after the object");
    }
    return 0;
}

bool mapping_skips_word(const struct mapping *m, const char *text, size_t bytes)
{
    const bool is_quoted = bytes > 2 && *text == '"' && text[bytes - 1] == '"';
    const struct text word = { text + is_quoted, (uint32_t)bytes - 2 * is_quoted };

    for (const struct mapping_case *k = m != NULL ? m->kase[0].first : NULL; k; k = k->next) {
        const struct mapping_test *t = k->test;

        if (k->skip != NULL && t != k->tests_end && strcmp(t->path->text, "$") == 0 &&
            t->kind == TEST_IS && !t->is_negated && mapping_word_find(t->words, word) != NULL)
            return true;
    }
    return (m == NULL || m->is_extended) &&
           form_is_one_of((const char *const[]){ "ping", "pong", NULL }, word.at, word.bytes);
}

static int object_take(struct mapper *x, const char *text, size_t bytes, size_t *ret_end,
                       uint64_t line)
{
    ssize_t n = object_read(x, text, bytes, ret_end == NULL);

    x->line = line;
    if (ret_end != NULL)
        *ret_end = n == 0 ? x->tree.node[1].end : 0;
    if (n == 0 && x->mapping->input == MAPPING_DYNAMODB) {
        n = x->tree.node[1].value.kind == VALUE_OBJECT
                ? mapper_dynamodb_unwrap(x)
                : mapper_refuse(x, "", "an item has to be a JSON object");
        n = n < 0 ? n : object_read(x, x->plain, (size_t)n, true);
    }
    if (n < 0 && ret_end == NULL && mapping_skips_word(x->mapping, text, bytes)) {
        skipped_give(x, "a control message");
    } else if (n < 0) {
        mapper_give_fault(x, line);
    } else if (!has_records(x, &x->tree.node[1])) {
        mapper_record(x, &x->tree.node[1]);
    } else {
        JSON_EACH (one, &x->tree, &x->tree.node[1]) {
            if (x->stopped == 0)
                mapper_record(x, one);
        }
    }
    return x->stopped;
}

/* --- the beginning of a recording ------------------------------------------------------------- */

#define WAITING_BYTES_MAX (64u << 20)

/* Forgets what the search has noted. Nothing was given before it. */
static void search_forget(struct mapper *x)
{
    x->input++;
    x->symbols = x->lost_snapshots = x->events = 0;
    x->wholes_seen = 0;
    x->counts_seen = 0;
    x->mismatch.sentence[0] = '\0';
    x->holds = false;
    if (x->mapping->has_content_ids)
        (void)mapper_equal_events_begin(x); /* it has its memory */
}

static void waiting_take(struct mapper *x)
{
    search_forget(x);
    x->is_recording = x->newest_ns != 0;
    for (size_t at = 0; at < x->waiting_bytes && x->stopped == 0;) {
        uint64_t head[2];

        memcpy(head, x->waiting + at, sizeof head);
        object_take(x, x->waiting + at + sizeof head, head[1], NULL, head[0]);
        at += sizeof head + head[1];
    }
    x->waiting_bytes = 0;
}

/* Returns true if the object waits for the first time, and false if it is to be taken now. */
static bool object_waits(struct mapper *x, const char *text, size_t bytes, size_t *ret_end,
                         uint64_t line)
{
    x->is_searching = true;
    x->lacks_time = x->waiting_bytes > 0;
    object_take(x, text, bytes, ret_end, line);
    x->is_searching = false;

    const uint64_t head[2] = { line, ret_end != NULL ? *ret_end : bytes };
    const size_t end = x->waiting_bytes + sizeof head + head[1];

    if (head[1] == 0 && x->waiting_bytes > 0)
        return true; /* it is no JSON, and its reader comes again with all of it */
    if (!x->lacks_time) {
        search_forget(x);
        return false;
    }
    if (x->newest_ns != 0 || end > WAITING_BYTES_MAX ||
        !ALLOC_GROW(x->waiting, x->waiting_room, end)) {
        waiting_take(x);
        return false;
    }
    memcpy(mempcpy(x->waiting + x->waiting_bytes, head, sizeof head), text, head[1]);
    x->waiting_bytes = end;
    return true;
}

int mapper_object(struct mapper *x, const char *text, size_t bytes, size_t *ret_end, uint64_t line)
{
    x->events = 0;
    return x->is_recording && x->newest_ns == 0 && object_waits(x, text, bytes, ret_end, line)
               ? 0
               : object_take(x, text, bytes, ret_end, line);
}

/* --- one event -------------------------------------------------------------------------------- */

struct only_event {
    uint8_t *to;
    size_t cap;
    ssize_t bytes;
};

static int only_take(void *arg, const struct mapped *r)
{
    struct only_event *o = arg;

    o->bytes = r->kind != MAPPED_EVENT ? -EINVAL
               : r->bytes > o->cap     ? -EMSGSIZE
                                       : (ssize_t)r->bytes;
    if (o->bytes > 0)
        memcpy(o->to, r->event, r->bytes);
    return -ECANCELED;
}

ssize_t mapper_event(struct mapper *x, const struct mapping *m, const struct mapping_context *c,
                     const char *text, size_t bytes, size_t *ret_end, uint8_t *to, size_t cap,
                     struct mapping_fault *fault)
{
    struct only_event only = { to, cap, -EINVAL };
    struct mapping_context own = *c;

    own.is_recording = false;
    own.take = only_take;
    own.take_arg = &only;
    if (mapper_begin(x, m, &own, fault) < 0)
        return -EINVAL;
    x->has_one_event = true;
    x->fault.member[0] = x->fault.sentence[0] = '\0';
    if (mapper_object(x, text, bytes, ret_end, 1) == 0)
        mapper_end(x);
    if (only.bytes == -EINVAL)
        *fault = x->fault;
    x->context = NULL;
    return only.bytes;
}

/* --- recognising ------------------------------------------------------------------------------ */

/* The header has all the names, and no others unless the last one is "...". */
#define DISTINCT_NAMES_MIN 8 /* plain tables have fewer of a vendor's names by chance */

static bool header_fits(const struct mapper *x, struct mapping_words names, unsigned more_max)
{
    const bool is_open = names.at != names.end && strcmp(names.end[-1].written.at, "...") == 0;

    names.end -= is_open;
    for (const struct mapping_word *w = names.at; w != names.end; w++) {
        unsigned i = 1;

        while (i <= x->columns && !csv_name_is(x->cell[i].name, w->written.at) &&
               !mapping_pattern_fits(w->written.at, mapping_text(x->cell[i].name), NULL,
                                     &(struct text){ 0 }))
            i++;
        if (i > x->columns)
            return false;
    }
    const size_t more = x->columns - x->nameless_columns - (size_t)(names.end - names.at);

    return is_open || more <= (names.end - names.at >= DISTINCT_NAMES_MIN ? more_max : 0);
}

bool mapper_recognises(struct mapper *x, const struct mapping *m, const struct mapping_sample *s)
{
    const struct mapping_context context = { .file = s->file };
    struct mapping_fault fault;
    bool fits = false;
    int header = 0;

    if (m->recognise == NULL || (s->row != NULL) != (m->input == MAPPING_CSV))
        return false;
    input_begin(x, m, &context);
    if (s->row != NULL && (header = mapper_header(x, s->row, &fault)) == 0)
        header = mapper_cells_take(x, s->row);
    if (s->row == NULL)
        header = object_read(x, s->json, s->json_bytes, false);
    if (header == 0)
        root_set(x, s->row != NULL ? &x->row
                    : has_records(x, &x->tree.node[1]) && x->tree.node[1].first != 0
                        ? &x->tree.node[x->tree.node[1].first]
                        : &x->tree.node[1]);
    for (const struct mapping_case *k = m->recognise; k != NULL && !fits; k = k->next) {
        fits =
            (k->file.at == NULL || mapping_file_fits(k->file, s->file, NULL, &(struct text){ 0 }) ||
             mapping_file_fits(k->file, s->vendor, NULL, &(struct text){ 0 })) &&
            (k->header.at != NULL ? header > 0 && header_fits(x, k->header, s->more_max)
                                  : header == 0 && mapper_case_fits(x, k));
    }
    x->context = NULL;
    return fits;
}
