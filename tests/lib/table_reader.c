/*
 * table_reader.c - see table_reader.h.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "tests/lib/table_reader.h"

void table_begin(struct table_reader *t, const char *text, size_t bytes, ...)
{
    struct table_options options = { 0 };
    const char *name;
    va_list args;

    va_start(args, bytes);
    while ((name = va_arg(args, const char *)) != NULL) {
        const char *value = va_arg(args, const char *);
        const char *wrong = table_option_set(&options, name, *value ? value : NULL);

        if (wrong)
            fail_msg("--%s %s: %s", name, value, wrong);
    }
    va_end(args);
    t->in = fmemopen((void *)(uintptr_t)text, bytes, "r");
    assert_non_null(t->in);
    t->form.time_unit = FORM_TIME_NS;
    t->begun = read_csv_init(&t->csv, &(struct input){ .file = t->in }, &options);
}

void table_end(struct table_reader *t)
{
    read_csv_fini(&t->csv);
    fclose(t->in);
}

const sluice_v1_Event *table_event(struct table_reader *t)
{
    if (t->begun != 0)
        fail_msg("no table: %s", t->csv.error);
    if (read_csv_next(&t->csv, &t->form) != 1)
        fail_msg("no event: %s", t->csv.error);
    return &t->form.event;
}

void table_refuses(struct table_reader *t, const char *words)
{
    int rc = t->begun ? t->begun : read_csv_next(&t->csv, &t->form);

    if (rc != -EINVAL)
        fail_msg("%d, and not refused for \"%s\"", rc, words);
    if (!strstr(t->csv.error, words))
        fail_msg("\"%s\" says nothing of \"%s\"", t->csv.error, words);
}

void table_is_over(struct table_reader *t)
{
    int rc = read_csv_next(&t->csv, &t->form);

    if (rc != 0)
        fail_msg("%d, and not over: %s", rc, rc < 0 ? t->csv.error : "an event");
    table_end(t);
}
