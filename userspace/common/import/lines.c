/*
 * lines.c - see lines.h.
 *
 * The text that was read and not yet taken stands in one piece. It is moved to the front of its
 * room only when less than one reading fits behind it, which costs less than reading it did.
 */
#include "import/lines.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define READ_BYTES 65536u /* at once; UTF-16 a third less, since it grows by half */

int lines_init(struct lines *l, const struct input *in, size_t bytes_max)
{
    *l = (struct lines){ .in = *in, .bytes_max = bytes_max, .number = 1 };
    l->room = bytes_max + 2 * READ_BYTES;
    l->text = malloc(l->room);
    l->raw = malloc(READ_BYTES);
    return l->text && l->raw ? 0 : -ENOMEM;
}

void lines_fini(struct lines *l)
{
    free(l->text);
    free(l->raw);
    l->text = NULL;
    l->raw = NULL;
}

/* --- reading -------------------------------------------------------------------------------- */

/* Reads the bytes that are there, and waits only if there are none. Returns 0 at the end. */
static ssize_t some_read(struct lines *l, void *ret, size_t bytes_max)
{
    FILE *file = l->in.file;
    ssize_t n;

    if (file == NULL) {
        n = l->in.read(l->in.arg, ret, bytes_max);
    } else if (fileno(file) >= 0) {
        n = read(fileno(file), ret, bytes_max);
    } else {
        n = (ssize_t)fread(ret, 1, bytes_max, file);
        if (n == 0 && ferror(file))
            n = -1;
    }
    l->input_ended |= n == 0;
    return n < 0 ? -EIO : n;
}

/* The first bytes say how the rest is written. They stand in raw until then. */
static int begin(struct lines *l)
{
    size_t mark_bytes;

    while (l->raw_bytes < ENCODING_LOOK_BYTES && !l->input_ended) {
        ssize_t n = some_read(l, l->raw + l->raw_bytes, READ_BYTES * 2 / 3 - l->raw_bytes);

        if (n < 0)
            return (int)n;
        l->raw_bytes += (size_t)n;
    }
    l->refused = encoding_detect(l->raw, l->raw_bytes, &l->encoding, &mark_bytes);
    if (l->refused)
        return -EILSEQ;
    l->raw_bytes -= mark_bytes;
    memmove(l->raw, l->raw + mark_bytes, l->raw_bytes);
    if (l->encoding == ENCODING_UTF8) {
        memcpy(l->text, l->raw, l->raw_bytes);
        l->end = l->raw_bytes;
        l->raw_bytes = 0;
    }
    l->begun = true;
    return 0;
}

static void utf16_take(struct lines *l)
{
    size_t used;

    l->end +=
        encoding_from_utf16(l->encoding, l->raw, l->raw_bytes, false, l->text + l->end, &used);
    l->raw_bytes -= used;
    memmove(l->raw, l->raw + used, l->raw_bytes);
}

/* Fails if the input has ended, and a part of a character is left over. */
static int cut_check(struct lines *l)
{
    if (!l->input_ended || l->raw_bytes == 0 || !l->begun)
        return 0;
    l->refused = "is cut off within a character of UTF-16; fetch it again";
    return -EILSEQ;
}

/* Reads on. 0, or an error; at the end input_ended is set. */
static int fill(struct lines *l)
{
    size_t begun_with = l->end;
    ssize_t n;

    assert(l->begin <= l->end && l->end <= l->room && !l->input_ended);
    if (l->failure < 0)
        return l->failure;
    if (!l->begun) {
        int rc = begin(l);

        if (rc < 0 || l->encoding == ENCODING_UTF8)
            return rc;
        utf16_take(l);
        if (l->end > begun_with || l->input_ended)
            return 0;
    }
    if (l->room - l->end < READ_BYTES) {
        memmove(l->text, l->text + l->begin, l->end - l->begin);
        l->dropped += l->begin;
        l->end -= l->begin;
        l->begin = 0;
        assert(l->room - l->end >= READ_BYTES);
    }
    if (l->encoding == ENCODING_UTF8) {
        n = some_read(l, l->text + l->end, READ_BYTES);
        l->end += n > 0 ? (size_t)n : 0;
    } else {
        n = some_read(l, l->raw + l->raw_bytes, READ_BYTES * 2 / 3 - l->raw_bytes);
        l->raw_bytes += n > 0 ? (size_t)n : 0;
        if (n >= 0)
            utf16_take(l);
    }
    return n < 0 ? (int)n : 0;
}

/* --- lines ---------------------------------------------------------------------------------- */

/* Does CR end the lines? The first end of a line says it, quotes aside. NULL: not known yet. */
static const char *first_end(struct lines *l, const char *from, const char *end)
{
    bool quoted = false;

    for (const char *at = from; at < end; at++) {
        if (*at == '"')
            quoted = !quoted;
        if (*at != '\n' && (*at != '\r' || quoted))
            continue;
        if (*at == '\r') {
            const char *after = at;

            while (after < end && *after == '\r')
                after++;
            if (after == end && !l->input_ended)
                return NULL;
            l->cr_ends = after == end || *after != '\n';
        }
        l->cr_decided = true;
        return l->cr_ends ? at : memchr(at, '\n', (size_t)(end - at));
    }
    return NULL;
}

static const char *line_end(struct lines *l, const char *from, const char *end)
{
    if (!l->cr_decided)
        return first_end(l, from, end);
    if (!l->cr_ends)
        return memchr(from, '\n', (size_t)(end - from));
    while (from < end && *from != '\r' && *from != '\n')
        from++;
    return from < end ? from : NULL;
}

/* Drops the rest of a line that was too long. 1 when it is gone, 0 at the end, or an error. */
static int long_drop(struct lines *l)
{
    for (;;) {
        const char *end = line_end(l, l->text + l->begin, l->text + l->end);

        l->begin = end ? (size_t)(end + 1 - l->text) : l->end;
        if (end) {
            l->number++;
            l->in_long = false;
            return 1;
        }
        if (l->input_ended)
            return 0;
        int rc = fill(l);

        if (rc < 0)
            return rc;
    }
}

/* Where the next line begins, behind the end at `stop`. CR and LF together are one end, also in a
 * file in which CR alone ends lines. */
static size_t behind_end(const struct lines *l, size_t stop)
{
    const char *at = l->text + l->begin + stop;

    return stop + 1 + (*at == '\r' && at + 1 < l->text + l->end && at[1] == '\n');
}

int lines_look(struct lines *l, size_t from, struct line *ret)
{
    size_t seen = from; /* no end of a line before that */
    int rc = l->in_long ? long_drop(l) : 1;

    if (rc <= 0)
        return rc;
    for (;;) {
        const char *start = l->text + l->begin;
        size_t have = l->end - l->begin;
        const char *end = have > seen ? line_end(l, start + seen, start + have) : NULL;

        if (end == NULL && cut_check(l) < 0)
            return -EILSEQ;
        if (end || (l->input_ended && have > from)) {
            size_t stop = end ? (size_t)(end - start) : have;

            if (stop > l->bytes_max)
                return -EFBIG;
            *ret = (struct line){ .text = start + from, .ended = end != NULL };
            ret->next = end ? behind_end(l, stop) : stop;
            ret->bytes = stop - from;
            while (ret->bytes > 0 && ret->text[ret->bytes - 1] == '\r')
                ret->bytes--;
            return 1;
        }
        if (l->input_ended)
            return 0;
        if (have > l->bytes_max)
            return -EFBIG;
        if (l->cr_decided)
            seen = have > from ? have : from;
        rc = fill(l);
        if (rc < 0)
            return rc;
    }
}

void lines_take(struct lines *l, size_t next, uint64_t count)
{
    assert(next <= l->end - l->begin);
    l->begin += next;
    l->number += count;
}

void lines_take_long(struct lines *l) { l->in_long = true; }

int lines_more(struct lines *l)
{
    int rc;

    if (l->in_long)
        return long_drop(l);
    if (l->end - l->begin > l->bytes_max)
        return -EFBIG;
    if (l->input_ended)
        return cut_check(l);
    rc = fill(l);
    return rc < 0 ? rc : 1;
}

size_t lines_read_ahead(struct lines *l, size_t bytes)
{
    const size_t room = 2 * (bytes + READ_BYTES); /* so the text is moved only now and then */
    char *text = l->room < room ? realloc(l->text, room + bytes) : NULL;

    if (text != NULL) {
        l->text = text;
        l->room = room + bytes;
    }
    while (l->room >= room && l->end - l->begin < bytes && !l->input_ended && l->failure == 0)
        l->failure = fill(l);
    return MIN(bytes, l->end - l->begin);
}

static bool input_is_ready(const struct input *in)
{
    struct pollfd p = { .fd = in->file != NULL ? fileno(in->file) : -1, .events = POLLIN };

    return in->file == NULL ? in->ready(in->arg) : p.fd < 0 || poll(&p, 1, 0) != 0;
}

bool lines_ready_after(struct lines *l, size_t from, const char *filler)
{
    while (!l->input_ended && l->end - l->begin <= l->bytes_max) {
        const char *at = l->text + l->begin + from, *end = l->text + l->end;

        while (at < end && *at != '\0' && strchr(filler, *at) != NULL)
            at++;
        /* A long list may have no lines. */
        if (at < end && ((l->in.is_stream && end - at > PIPE_BUF) || line_end(l, at, end)))
            break;
        if (!input_is_ready(&l->in))
            return false;
        if (fill(l) < 0)
            break; /* lines_look() comes upon it, too */
    }
    return true;
}
