/*
 * fuzz_json.c - a JSON line of the input: it is an event or an error with words, and an event that
 * was printed is read back as the same bytes. The same input as a file is read to its end.
 */
#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "cli/print/print_event.h"
#include "import/json/quick_json.h"
#include "import/json/read_json.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void same_again(const struct form *f, const uint8_t *event, size_t bytes)
{
    static struct form again;
    static uint8_t encoded[65536], stored[65536 + 4];
    static const uint8_t enrichment[] = { 15 << 3 | 2, 2, 3 << 3, 1 }; /* node 1 */
    char *line = NULL;
    size_t line_bytes = 0;
    FILE *out = open_memstream(&line, &line_bytes);

    /* In the log an event has an enrichment, which says that what is not there is 0. */
    assert(out && bytes + sizeof(enrichment) <= sizeof(stored));
    memcpy(stored, event, bytes);
    memcpy(stored + bytes, enrichment, sizeof(enrichment));
    assert(event_print_json(out, stored, bytes + sizeof(enrichment)) == 0);
    fclose(out);

    assert(json_event_read(&again, line, line_bytes) == 0);
    assert(form_encode(&again, encoded, sizeof(encoded)) == (ssize_t)bytes);
    assert(memcmp(encoded, event, bytes) == 0);
    free(line);
}

/* The quick reader takes an event as the other one does, or leaves it. */
static void quick_is_the_same(const struct form *f, const char *line, size_t bytes,
                              const uint8_t *event, ssize_t event_bytes)
{
    static struct quick_json *q;
    static uint8_t quick[2 * 65536];
    struct quick_event e;
    size_t end = 0, n;

    if (q == NULL)
        assert(quick_json_open(&q) == 0);
    n = quick_json_read(q, f, line, bytes, NULL, 0, quick, sizeof quick, &end);
    while (n > 0 && end < bytes && memchr(" \t\r\n", line[end], 4))
        end++;
    if (n == 0 || end < bytes) /* there is more behind the object */
        return;
    assert(event_bytes == (ssize_t)n);
    assert(memcmp(quick, event, n) == 0);
    e = quick_json_event(q);
    assert(e.scaled == f->scaled && e.uuid == f->uuid && e.id_bytes == f->event.id.size);
    assert(e.timestamp == (f->event.timestamp_ns != 0));
}

/* As a file: the reader gets to its end, and names the line of every error. */
static void file_read(const uint8_t *data, size_t bytes)
{
    static struct form f;
    struct read_json r;
    size_t events = 0;
    FILE *in = fmemopen((void *)(uintptr_t)data, bytes, "r");
    int rc;

    assert(in && read_json_init(&r, &(struct input){ .file = in }) == 0);
    while ((rc = read_json_next(&r, &f)) != 0) {
        events++;
        assert(events <= bytes + 1);
        assert(rc == 1 || rc == -EINVAL || rc == -EILSEQ);
        if (rc == -EILSEQ)
            break;
        assert(r.line_number <= bytes + 1 && (rc == 1 || strncmp(r.error, "line ", 5) == 0));
    }
    read_json_fini(&r);
    fclose(in);
}

static void line_read(const char *line, size_t bytes, unsigned time_unit, unsigned numbers)
{
    static struct form f;
    static uint8_t event[65536];
    ssize_t n = -1;

    f.time_unit = (enum form_time_unit)time_unit;
    f.numbers = (enum form_numbers)numbers;
    f.round = (struct form_round){ time_unit > 0 && bytes % 5 < 2, (uint8_t)(bytes % 7) };
    if (json_event_read(&f, line, bytes) == 0) {
        n = form_encode(&f, event, sizeof(event));
        assert(n > 0);
        /* A node refuses the type OTHER without the whole object, so nobody prints that. */
        if (f.event.type != sluice_v1_EventType_OTHER || f.extra.is_whole)
            same_again(&f, event, (size_t)n);
    } else {
        assert(f.error[0]);
    }
    quick_is_the_same(&f, line, bytes, event, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    char *line;

    if (bytes > JSON_LINE_BYTES_MAX)
        return 0;
    if (memchr(data, '\n', bytes)) /* else there is little that the line does not have */
        file_read(data, bytes);
    line = malloc(bytes + 1); /* so that a read behind its end is seen */
    assert(line);
    if (bytes)
        memcpy(line, data, bytes);
    line_read(line, bytes, FORM_TIME_NS, FORM_NUMBERS_UNSAID);
    line_read(line, bytes, bytes % 4, bytes % 3); /* the length chooses among the user's options */
    free(line);
    return 0;
}
