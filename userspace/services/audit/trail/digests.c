/*
 * digests.c - reads, writes and computes the digests of the audit trail's days.
 */
#include "audit/trail/digests.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "audit/trail/days.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

#define NAME       "digests"
#define HEAD       "1\n"
#define LINE_BYTES 128u

struct day_digest *digests_find(const struct day_digests *all, uint64_t day)
{
    for (size_t i = all->n; i-- > 0;) {
        if (all->at[i].day == day)
            return &all->at[i];
    }
    return NULL;
}

struct day_digest *digests_reset(struct day_digests *all, uint64_t day)
{
    struct day_digest *d = digests_find(all, day);

    if (d == NULL && ALLOC_GROW(all->at, all->room, all->n + 1))
        d = &all->at[all->n++];
    if (d != NULL)
        *d = (struct day_digest){ .day = day };
    return d;
}

void digests_remove(struct day_digests *all, uint64_t day)
{
    struct day_digest *d = digests_find(all, day);

    if (d != NULL)
        *d = all->at[--all->n];
}

void digests_extend(struct day_digest *d, const void *text, size_t bytes)
{
    for (size_t at = 0, n; at < bytes; at += n) {
        const char *line = (const char *)text + at, *end = memchr(line, '\n', bytes - at);
        const struct day_digest before = *d;

        n = end != NULL ? (size_t)(end + 1 - line) : bytes - at;
        sha256(d->sum, before.sum, sizeof before.sum, line, n);
    }
    d->bytes += bytes;
}

bool digests_fit(const struct day_digest *d, const struct buffer *text)
{
    struct day_digest own = { 0 };

    if (text->bytes < d->bytes)
        return false;
    digests_extend(&own, text->data, d->bytes);
    return memcmp(own.sum, d->sum, sizeof own.sum) == 0;
}

/* Returns what follows the line, or NULL. */
static const char *parse_line(struct day_digests *all, const char *at)
{
    struct day_digest d = { 0 }, *to;
    uint64_t *const number[] = { &d.day, &d.index, &d.bytes };

    for (unsigned i = 0; i < 3; i++) {
        if ((at = text_number(at, number[i])) == NULL || *at++ != ' ')
            return NULL;
    }
    if (d.day >= DAYS_MAX || strcspn(at, "\n") != 2 * sizeof d.sum ||
        at[2 * sizeof d.sum] != '\n' ||
        text_hex(at, 2 * sizeof d.sum, d.sum, sizeof d.sum) != sizeof d.sum ||
        (to = digests_reset(all, d.day)) == NULL)
        return NULL;
    *to = d;
    return at + 2 * sizeof d.sum + 1;
}

bool digests_parse(struct day_digests *all, const char *text)
{
    const char *at = strncmp(text, HEAD, strlen(HEAD)) == 0 ? text + strlen(HEAD) : NULL;

    while (at != NULL && *at != '\0')
        at = parse_line(all, at);
    if (at == NULL)
        all->n = 0;
    return at != NULL;
}

bool digests_load(struct day_digests *all, int dir)
{
    char *text = calloc(DAYS_MAX + 1, LINE_BYTES);
    const bool is_good = text != NULL && file_load(dir, NAME, text, DAYS_MAX * LINE_BYTES) > 0 &&
                         digests_parse(all, text);

    free(text);
    return is_good;
}

int digests_save(const struct day_digests *all, int dir, bool durably)
{
    char *text = malloc((all->n + 1) * LINE_BYTES), *at;
    int e;

    if (text == NULL)
        return -ENOMEM;
    at = stpcpy(text, HEAD);
    for (size_t i = 0; i < all->n; i++) {
        const struct day_digest *d = &all->at[i];

        at += snprintf(at, LINE_BYTES, "%" PRIu64 " %" PRIu64 " %" PRIu64 " ", d->day, d->index,
                       d->bytes);
        at += text_hex_put(at, d->sum, sizeof d->sum);
        *at++ = '\n';
    }
    e = file_replace(dir, NAME ".new", NAME, text, (size_t)(at - text), durably);
    free(text);
    return e;
}
