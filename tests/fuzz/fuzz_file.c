/*
 * fuzz_file.c - any bytes as a file of `sluice send FILE`: they are unpacked, their layout and
 * their columns are found, and their records are read as planned.
 *
 * Each refusal has a sentence, each reader ends, and the mapping of a plan can be printed. JSON
 * without a fault gives the same mapped events with and without the shortcut for whole lines.
 * Each doubt about a plan names an option.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <xxhash.h>

#include "cli/files/mapped_file.h"
#include "import/csv/read_csv.h"
#include "import/file/plan.h"
#include "import/file/unpack.h"
#include "import/json/read_json.h"

#define RECORDS_MAX 300u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct form form;
static struct plan plan;
static struct table_options given;

static void on_doubt(void *arg, const char *sentence)
{
    (void)arg;
    assert(strstr(sentence, " --") != NULL);
}

static void doubts_find(const struct layout *l)
{
    if (plan.error[0] == '\0')
        plan_doubts_find(&plan, l, &(struct table_options){ 0 }, on_doubt, NULL);
}

static void plan_try(struct layout *l)
{
    static FILE *nowhere;

    nowhere = nowhere != NULL ? nowhere : fopen("/dev/null", "we");
    plan.options = (struct table_options){ .symbol = "S", .time_zone = "UTC" };
    plan.unit = FORM_TIME_NS;
    plan.keeps_ids = true;
    assert(plan_settle(&plan, l) == 0 || plan.error[0] != '\0');
    doubts_find(l);
    plan_mapping_print(&plan, l, "s", true, nowhere);
    form.time_unit = plan.unit;
}

static void table_read(struct layout *l, struct input *in)
{
    static struct read_csv r;
    int rc;

    given.columns = l->has_header ? NULL : "time,price,size";
    if (survey_table(&plan.survey, l, &given) < 0)
        return;
    plan_try(l);
    in->separator = l->separator;
    in->units_line = l->units_line;
    rc = read_csv_init(&r, in, &plan.options) == 0 ? 1 : 0;
    for (unsigned i = 0; i < RECORDS_MAX && (rc > 0 || rc == -EINVAL); i++) {
        rc = read_csv_next(&r, &form);
        if (rc > 0)
            survey_late_row(&plan.survey, plan.survey.records, &r.row);
        if (rc == -EINVAL)
            (void)(layout_is_remark(r.row.lines.record, r.row.lines.record_bytes, l->separator) ||
                   layout_is_closing_note(&r.row));
    }
    doubts_find(l);
    read_csv_fini(&r);
}

/* Returns a digest of all events and their lines, or 0 after a fault. */
static uint64_t mapped_read(const struct layout *l, bool has_shortcut)
{
    static const char text[] = "ids: content\nfields:\n  type: { value: trade }\n"
                               "  timestamp: { from: time, unit: auto }\n  price: price\n";
    static struct mapping *m;
    static struct mapped_file f;
    static uint8_t event[60000];
    const struct input in = { .file = fmemopen(l->text, l->bytes, "r") };
    uint64_t digest = 1;
    ssize_t n = -1;

    if (m == NULL && mapped_file_compile(&m, "fuzz", text, strlen(text)) != 0)
        abort();
    f = (struct mapped_file){ .context = { .source = "s", .now_ns = 1 } };
    if (in.file == NULL || mapped_file_open(&f, m, &in, false) < 0)
        abort();
    f.json.line_read = has_shortcut ? f.json.line_read : NULL;
    for (unsigned i = 0; i < RECORDS_MAX && n != 0; i++) {
        n = mapped_file_next(&f, event, sizeof event);
        if (n > 0)
            survey_late_json(&plan.survey, plan.survey.records, mapper_tree(f.mapper));
        if (n > 0 && plan.survey.has_stray)
            plan_strays_find(&plan, &(struct table_options){ 0 }, mapper_tree(f.mapper), NULL,
                             NULL);
        digest = n < 0 || digest == 0 ? 0 : XXH3_64bits_withSeed(event, (size_t)n, digest + f.line);
    }
    mapped_file_close(&f);
    fclose(in.file);
    return digest;
}

static void json_read(struct layout *l, struct input *in)
{
    static uint8_t event[60000];
    struct read_json r;
    int rc = 1;

    given.columns = NULL;
    survey_json(&plan.survey, l, l->lists > 0 ? l->list[0].at + 1 : 0, &given);
    plan_try(l);
    const uint64_t general = mapped_read(l, false), quick = mapped_read(l, true);

    assert(general == 0 || general == quick);
    doubts_find(l);
    in->is_stream = true;
    in->has_list_records = l->has_list_records;
    in->list_at = l->lists > 0 ? l->list[0].at : 0;
    in->list_depth = l->lists > 0 ? l->list[0].depth : 0;
    assert(read_json_init(&r, in) == 0);
    r.to = event;
    r.cap = sizeof event;
    for (unsigned i = 0; i < RECORDS_MAX && (rc > 0 || rc == -EINVAL); i++) {
        rc = read_json_next(&r, &form);
        assert(rc >= 0 || rc == -EIO || r.lines.refused || strncmp(r.error, "line ", 5) == 0);
    }
    read_json_fini(&r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct layout l;
    struct unpack u;
    const int fd = memfd_create("file", MFD_CLOEXEC);
    int rc;

    assert(fd >= 0 && pwrite(fd, data, bytes, 0) == (ssize_t)bytes);
    rc = unpack_init(&u, fd, NULL, false);
    while (rc >= 0 && (rc = unpack_next(&u)) > 0 && (rc = unpack_look(&u, true)) == 0) {
        struct input in = unpack_input(&u);

        const int found = layout_find(&l, u.head, u.head_end, u.ended, LAYOUT_UNSAID, 0);

        in.title_lines = l.title_lines;
        if (found < 0)
            assert(l.error[0] != '\0');
        else if (l.kind == LAYOUT_TABLE)
            table_read(&l, &in);
        else if (l.kind == LAYOUT_JSON)
            json_read(&l, &in);
        layout_fini(&l);
    }
    assert(rc == 0 || u.error[0] != '\0');
    unpack_fini(&u);
    close(fd);
    return 0;
}
