/*
 * mapped_file.c - passes the objects of a JSON file, or the rows of a table, to a mapper.
 */
#include "cli/common/mapped_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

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

static int object_map(void *arg, struct form *form, const char *text, size_t bytes)
{
    struct mapped_file *f = arg;
    struct mapping_fault fault;
    const ssize_t n =
        mapper_event(f->mapper, f->mapping, &f->context, text, bytes, NULL, f->to, f->cap, &fault);

    if (n == -EMSGSIZE)
        return form_fail(form, "longer than %zu bytes as protobuf", f->cap);
    f->bytes = n > 0 ? (size_t)n : 0;
    return n > 0 ? 0 : form_fail(form, "%s", fault.sentence);
}

static int failed(struct mapped_file *f, int e)
{
    const char *sentence = f->is_csv ? f->rows.error : f->json.error;

    return text_fail(f->error, sizeof f->error, e, "%s",
                     e == -EINVAL || e == -EILSEQ ? sentence : strerror(-e));
}

int mapped_file_open(struct mapped_file *f, const struct mapping *m, const struct input *in,
                     bool is_csv)
{
    int e = mapper_open(&f->mapper);

    f->mapping = m;
    f->is_csv = is_csv;
    f->lines = is_csv ? &f->rows.row.lines : &f->json.lines;
    if (e == 0)
        e = is_csv ? mapping_rows_open(&f->rows, m, in) : read_json_init(&f->json, in);
    f->json.read = object_map;
    f->json.read_arg = f;
    return e < 0 ? failed(f, e) : 0;
}

void mapped_file_close(struct mapped_file *f)
{
    mapping_rows_close(&f->rows);
    read_json_fini(&f->json);
    mapper_close(f->mapper);
}

ssize_t mapped_file_next(struct mapped_file *f, uint8_t *to, size_t cap)
{
    int rc;

    f->to = to;
    f->cap = cap;
    rc = f->is_csv ? mapping_rows_next(&f->rows) : read_json_next(&f->json, &f->form);
    if (rc == 0)
        return 0;
    f->line = f->is_csv ? f->rows.row.line_number : f->json.line_number;
    if (rc > 0 && f->is_csv && object_map(f, &f->form, f->rows.object, f->rows.object_bytes) < 0)
        return text_refuse(f->error, sizeof f->error, "line %ju: %s", (uintmax_t)f->line,
                           f->form.error);
    return rc > 0 ? (ssize_t)f->bytes : failed(f, rc);
}

bool mapped_file_ready(struct mapped_file *f)
{
    return f->is_csv ? csv_row_ready(&f->rows.row) : lines_ready(f->lines);
}
