/*
 * fuzz_file.c - any bytes as a file of `sluice send FILE`: they are unpacked, their layout and
 * their columns are found, and their records are read as planned.
 *
 * Each refusal has a sentence, each reader ends, and the mapping of a plan can be printed.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "import/csv/read_csv.h"
#include "import/file/plan.h"
#include "import/file/unpack.h"
#include "import/json/read_json.h"

#define RECORDS_MAX 300u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct form form;
static struct plan plan;

static void plan_try(struct layout *l)
{
    static FILE *nowhere;

    nowhere = nowhere != NULL ? nowhere : fopen("/dev/null", "we");
    plan.options = (struct table_options){ .symbol = "S", .time_zone = "UTC" };
    plan.unit = FORM_TIME_NS;
    plan.keeps_ids = true;
    assert(plan_settle(&plan, l) == 0 || plan.error[0] != '\0');
    plan_mapping_print(&plan, l, "s", nowhere);
    form.time_unit = plan.unit;
}

static void table_read(struct layout *l, struct input *in)
{
    static struct read_csv r;
    int rc;

    if (survey_table(&plan.survey, l, l->has_header ? NULL : "time,price,size") < 0)
        return;
    plan_try(l);
    in->separator = l->separator;
    in->title_lines = l->title_lines;
    rc = read_csv_init(&r, in, &plan.options) == 0 ? 1 : 0;
    for (unsigned i = 0; i < RECORDS_MAX && (rc > 0 || rc == -EINVAL); i++) {
        rc = read_csv_next(&r, &form);
        if (rc == -EINVAL)
            layout_is_footer(r.row.lines.record, r.row.lines.record_bytes, l->separator);
    }
    read_csv_fini(&r);
}

static void json_read(struct layout *l, struct input *in)
{
    static uint8_t event[60000];
    struct read_json r;
    int rc = 1;

    survey_json(&plan.survey, l, l->lists > 0 ? l->list[0].at + 1 : 0);
    plan_try(l);
    in->is_stream = true;
    in->has_list_records = l->has_list_records;
    in->list_at = l->lists > 0 ? l->list[0].at : 0;
    in->list_depth = l->lists > 0 ? l->list[0].depth : 0;
    assert(read_json_init(&r, in) == 0);
    r.to = event;
    r.cap = sizeof event;
    for (unsigned i = 0; i < RECORDS_MAX && (rc > 0 || rc == -EINVAL); i++) {
        rc = read_json_next(&r, &form);
        assert(rc >= 0 || rc == -EIO || strncmp(r.error, "line ", 5) == 0);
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
    rc = unpack_init(&u, fd);
    while (rc >= 0 && (rc = unpack_next(&u)) > 0 && (rc = unpack_look(&u, true)) == 0) {
        struct input in = unpack_input(&u);

        if (layout_find(&l, u.head, u.head_end, u.ended, LAYOUT_UNSAID, 0) < 0)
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
