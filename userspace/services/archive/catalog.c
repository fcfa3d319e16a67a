/*
 * catalog.c - the names of the archive's objects, and their sorted list.
 */
#include "archive/catalog.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/text.h"
#include "base/text_fault.h"

#define TIME_FORMAT "%Y%m%dT%H%M%SZ"
#define RECENT      ".recent"

static const struct {
    const char *folder, *ending;
} files[CATALOG_FILES] = {
    [CATALOG_PACK] = { CATALOG_PACKS, ".pack" },  [CATALOG_ENTRY] = { CATALOG_FOLDER, ".json" },
    [CATALOG_TAIL] = { CATALOG_FOLDER, ".tail" }, [CATALOG_BAD] = { CATALOG_FOLDER, ".bad" },
    [CATALOG_CUT] = { CATALOG_FOLDER, ".cut" },   [CATALOG_LOST] = { CATALOG_FOLDER, ".lost" },
    [CATALOG_GONE] = { CATALOG_FOLDER, ".gone" },
};

void catalog_name(const struct catalog_object *o, enum catalog_file file,
                  char ret[BUCKET_NAME_BYTES])
{
    char time[20] = "", digest[2 * CATALOG_DIGEST_BYTES + 1] = "";
    const time_t s = (time_t)o->time_s;
    struct tm tm = { 0 };

    gmtime_r(&s, &tm);
    strftime(time, sizeof time, TIME_FORMAT, &tm);
    text_hex_put(digest, o->digest, sizeof o->digest);
    snprintf(ret, BUCKET_NAME_BYTES,
             "%s%020" PRIu64 "-%020" PRIu64 "-%s-e%" PRIu64 "-t%" PRIu64 "-%s-n%u-c%u%s%s",
             files[file].folder, o->first, o->last, time, o->events, o->total, digest, o->node,
             o->copy, o->is_recent ? RECENT : "", files[file].ending);
}

/* The numbers are read loosely, because a name counts only if it can be made from them again. */
int catalog_name_read(const char *name, struct catalog_object *ret)
{
    char field[8][24], again[BUCKET_NAME_BYTES];
    struct tm tm = { 0 };

    *ret = (struct catalog_object){ .is_recent = strstr(name, RECENT) != NULL };
    if (sscanf(name, "%*[a-z]/%23[^-]-%23[^-]-%23[^-]-e%23[^-]-t%23[^-]-%23[^-]-n%23[^-]-c%23[^.]",
               field[0], field[1], field[2], field[3], field[4], field[5], field[6],
               field[7]) != 8 ||
        strptime(field[2], TIME_FORMAT, &tm) == NULL || timegm(&tm) < 0 ||
        text_hex(field[5], strlen(field[5]), ret->digest, sizeof ret->digest) < 0)
        return -EINVAL;
    ret->first = strtoull(field[0], NULL, 10);
    ret->last = strtoull(field[1], NULL, 10);
    ret->time_s = (uint64_t)timegm(&tm);
    ret->events = strtoull(field[3], NULL, 10);
    ret->total = strtoull(field[4], NULL, 10);
    ret->node = (uint16_t)strtoul(field[6], NULL, 10);
    ret->copy = (uint16_t)strtoul(field[7], NULL, 10);
    for (int file = 0; file < CATALOG_FILES; file++) {
        catalog_name(ret, (enum catalog_file)file, again);
        if (strcmp(name, again) == 0)
            return ret->first > 0 && ret->first <= ret->last && ret->last < INT64_MAX ? file
                                                                                      : -EINVAL;
    }
    return -EINVAL;
}

static int compare(const void *left, const void *right)
{
    const struct catalog_object *a = left, *b = right;
    const uint64_t pair[][2] = {
        { a->first, b->first },   { b->last, a->last },   { a->is_recent, b->is_recent },
        { a->copy, b->copy },     { a->node, b->node },   { a->time_s, b->time_s },
        { a->events, b->events }, { a->total, b->total },
    };

    for (size_t i = 0; i < sizeof pair / sizeof *pair; i++) {
        if (pair[i][0] != pair[i][1])
            return pair[i][0] < pair[i][1] ? -1 : 1;
    }
    return memcmp(a->digest, b->digest, sizeof a->digest);
}

size_t catalog_position(const struct catalog *c, const struct catalog_object *o)
{
    size_t low = 0;

    for (size_t high = c->n; low < high;) {
        const size_t middle = low + (high - low) / 2;

        if (compare(&c->at[middle], o) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct catalog_object *catalog_find(const struct catalog *c, const struct catalog_object *o)
{
    const size_t i = catalog_position(c, o);

    return i < c->n && compare(&c->at[i], o) == 0 ? &c->at[i] : NULL;
}

static int reserve(struct catalog *c, size_t n)
{
    struct catalog_object *more;

    if (n <= c->room)
        return 0;
    more = reallocarray(c->at, n + n / 4 + 16, sizeof *more);
    if (more == NULL)
        return -ENOMEM;
    c->at = more;
    c->room = n + n / 4 + 16;
    return 0;
}

struct listing {
    struct catalog *catalog;
    uint64_t from; /* a store may send earlier names all the same */
};

/* Names come almost in the catalog's order, so an insertion moves few objects. */
static int add(void *arg, const struct bucket_object *listed)
{
    const struct listing *l = arg;
    struct catalog *c = l->catalog;
    struct catalog_object named, *o;
    const int file = catalog_name_read(listed->name, &named);

    if (file < 0 || named.first < l->from)
        return 0;
    o = catalog_find(c, &named);
    if (o == NULL) {
        if (reserve(c, c->n + 1) < 0)
            return -ENOMEM;
        o = &c->at[catalog_position(c, &named)];
        memmove(o + 1, o, (size_t)(c->at + c->n++ - o) * sizeof *o);
        *o = named;
    }
    o->has[file] = true;
    o->has[CATALOG_ENTRY] |= file == CATALOG_LOST; /* which may be lost with its pack */
    if (file == CATALOG_PACK) {
        o->bytes = listed->bytes;
        snprintf(o->storage_class, sizeof o->storage_class, "%.19s", listed->storage_class);
    }
    return 0;
}

/* A hole that retention has passed no longer counts against a pack with later records. */
static bool gives_up(const struct catalog_object *hole, uint64_t first, uint64_t last)
{
    return hole->has[CATALOG_LOST] && !hole->has[CATALOG_CUT] && hole->first <= last &&
           first <= hole->last && (!hole->has[CATALOG_GONE] || last <= hole->last);
}

const struct catalog_object *catalog_hole_in(const struct catalog *c, uint64_t first, uint64_t last)
{
    CATALOG_EACH (hole, c) {
        if (gives_up(hole, first, last))
            return hole;
    }
    return NULL;
}

/* A repair may have been under way when the loss was accepted. The mark wins. */
static void note_given_up(struct catalog *c)
{
    CATALOG_EACH (o, c) {
        o->is_given_up = false;
    }
    CATALOG_EACH (hole, c) {
        for (struct catalog_object *o = c->at; hole->has[CATALOG_LOST] && o < c->at + c->n; o++)
            o->is_given_up |= !o->has[CATALOG_LOST] && gives_up(hole, o->first, o->last);
    }
}

int catalog_list_all(struct catalog *ret, struct bucket *b, struct bucket_call *call, uint64_t from)
{
    struct listing listing = { ret, from };
    int e = 0;

    *ret = (struct catalog){ 0 };
    /* An entry is written after its pack. In this order, a new pack never seems to be missing. */
    for (int file = CATALOG_ENTRY; e == 0 && file >= CATALOG_PACK; file--) {
        char after[BUCKET_NAME_BYTES];
        const struct bucket_listing l = { files[file].folder, after, .each = add, .arg = &listing };

        snprintf(after, sizeof after, "%s%020" PRIu64, l.prefix, from);
        e = bucket_list(b, call, &l);
    }
    if (e < 0)
        catalog_fini(ret);
    note_given_up(ret);
    return e == -ENOMEM ? text_fail(call->why, sizeof call->why, e, "there is no memory") : e;
}

int catalog_list(struct catalog *ret, struct bucket *b, struct bucket_call *call, uint64_t from)
{
    const int e = catalog_list_all(ret, b, call, from);
    size_t n = 0;

    CATALOG_EACH (o, ret) {
        if (!o->has[CATALOG_GONE])
            ret->at[n++] = *o;
    }
    ret->n = n;
    return e;
}

int catalog_update(struct catalog *c, const struct catalog *list, uint64_t from, uint64_t now_ns)
{
    const size_t kept =
        catalog_position(c, &(struct catalog_object){ .first = from, .last = UINT64_MAX });
    bool changes = c->n != kept + list->n;

    if (reserve(c, kept + list->n) < 0)
        return -ENOMEM;
    CATALOG_EACH (o, list) {
        const struct catalog_object *old = catalog_find(c, o);

        o->notes = old != NULL ? old->notes : (struct catalog_notes){ .seen_ns = now_ns };
        /* A removal or its end is another step, for which no earlier one has to be awaited. */
        if (old != NULL && old->has[CATALOG_GONE] != o->has[CATALOG_GONE])
            o->notes.retry_ns = 0;
        if (old != NULL &&
            old->has[CATALOG_LOST] != o->has[CATALOG_LOST]) /* it needs another stub */
            o->notes = (struct catalog_notes){ .seen_ns = now_ns };
        /* Another node has verified it since we first saw it. */
        if (old != NULL && !old->has[CATALOG_ENTRY] && o->notes.checked_ns == 0)
            o->notes.checked_ns = o->has[CATALOG_ENTRY] ? o->notes.seen_ns : 0;
        changes |= old == NULL || memcmp(old->has, o->has, sizeof o->has) != 0;
    }
    if (list->n > 0)
        memcpy(c->at + kept, list->at, list->n * sizeof *c->at);
    c->n = kept + list->n;
    note_given_up(c);
    return changes;
}

void catalog_fini(struct catalog *c)
{
    free(c->at);
    *c = (struct catalog){ 0 };
}
