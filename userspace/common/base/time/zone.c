/*
 * zone.c - finds a time zone by its name, reads its file, and converts times with it.
 */
#include "base/time/zone.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/file.h"
#include "base/time/zone_rule.h"

#define DIGITS          "0123456789"
#define RULE_BYTES_MAX  128u
#define FILE_BYTES_MAX  (256u * 1024)
#define OFFSET_S_MAX    (26 * 3600)
#define HEAD_BYTES      44u
#define TRANSITIONS_MAX 16384u

struct zone {
    struct zone_rule rule; /* after the last change */
    bool has_rule;         /* false: the last offset stays for ever */
    int32_t first_s;       /* offset before the first change */
    size_t n;
    struct change {
        int64_t at_s;
        int32_t offset_s; /* from then on */
    } change[];
};

/* --- a file: RFC 8536 ------------------------------------------------------------------------- */

struct head {
    uint32_t utc, standard, leaps, times, types, chars;
};

static int64_t big_endian(const uint8_t *p, unsigned bytes)
{
    uint64_t v = p[0] & 0x80 ? UINT64_MAX : 0;

    for (unsigned i = 0; i < bytes; i++)
        v = v << 8 | p[i];
    return (int64_t)v;
}

/* Returns how many bytes the data behind the head has, or 0 when it is none. */
static size_t read_head(const uint8_t *p, size_t bytes, unsigned time_bytes, struct head *ret)
{
    uint32_t count[6];

    if (bytes < HEAD_BYTES || memcmp(p, "TZif", 4) != 0)
        return 0;
    for (unsigned i = 0; i < 6; i++) {
        count[i] = (uint32_t)big_endian(p + 20 + 4 * i, 4);
        if (count[i] > TRANSITIONS_MAX)
            return 0;
    }
    *ret = (struct head){ count[0], count[1], count[2], count[3], count[4], count[5] };
    if (ret->types == 0)
        return 0;
    return (size_t)ret->times * (time_bytes + 1) + (size_t)ret->types * 6 + ret->chars +
           (size_t)ret->leaps * (time_bytes + 4) + ret->standard + ret->utc;
}

/* The rule between two newlines at the end, which may be empty. */
static int read_rule(struct zone *z, const uint8_t *p, size_t bytes)
{
    const uint8_t *end = bytes >= 2 && *p == '\n' ? memchr(p + 1, '\n', bytes - 1) : NULL;
    char text[RULE_BYTES_MAX];

    if (end == NULL || (size_t)(end - p - 1) >= sizeof text)
        return -EINVAL;
    memcpy(text, p + 1, (size_t)(end - p - 1));
    text[end - p - 1] = '\0';
    z->has_rule = text[0] != '\0';
    return z->has_rule ? zone_rule_parse(&z->rule, text) : 0;
}

static int read_changes(struct zone *z, const uint8_t *p, const struct head *h, unsigned time_bytes)
{
    const uint8_t *kind = p + (size_t)h->times * time_bytes, *type = kind + h->times;

    z->first_s = (int32_t)big_endian(type, 4);
    for (uint32_t i = 0; i < h->times; i++) {
        struct change *c = &z->change[i];

        if (kind[i] >= h->types)
            return -EINVAL;
        c->at_s = big_endian(p + (size_t)i * time_bytes, time_bytes);
        c->offset_s = (int32_t)big_endian(type + 6u * kind[i], 4);
        if (c->offset_s > OFFSET_S_MAX || c->offset_s < -OFFSET_S_MAX ||
            (i > 0 && c->at_s <= c[-1].at_s))
            return -EINVAL;
    }
    z->n = h->times;
    return z->first_s > OFFSET_S_MAX || z->first_s < -OFFSET_S_MAX ? -EINVAL : 0;
}

int zone_read(struct zone **ret, const void *file, size_t bytes)
{
    const uint8_t *p = file;
    unsigned time_bytes = 4;
    struct zone *z;
    struct head h;
    size_t data = read_head(p, bytes, time_bytes, &h);

    if (data == 0 || bytes - HEAD_BYTES < data)
        return -EINVAL;
    if (p[4] >= '2') { /* the same again with longer times, and a rule */
        p += HEAD_BYTES + data;
        bytes -= HEAD_BYTES + data;
        time_bytes = 8;
        data = read_head(p, bytes, time_bytes, &h);
        if (data == 0 || bytes - HEAD_BYTES < data)
            return -EINVAL;
    }
    z = calloc(1, sizeof *z + h.times * sizeof z->change[0]);
    if (z == NULL)
        return -ENOMEM;
    if (read_changes(z, p + HEAD_BYTES, &h, time_bytes) < 0 ||
        (time_bytes == 8 && read_rule(z, p + HEAD_BYTES + data, bytes - HEAD_BYTES - data) < 0)) {
        zone_close(z);
        return -EINVAL;
    }
    *ret = z;
    return 0;
}

/* --- names ------------------------------------------------------------------------------------ */

static int read_file(struct zone **ret, const char *path)
{
    uint8_t *buf = malloc(FILE_BYTES_MAX);
    ssize_t n = buf != NULL ? file_load(AT_FDCWD, path, buf, FILE_BYTES_MAX) : -ENOMEM;
    int e = n >= 0 ? zone_read(ret, buf, (size_t)n) : n == -ENOMEM ? -ENOMEM : -ENOENT;

    free(buf);
    return e;
}

/* Region/City, and nothing that leads elsewhere. */
static bool is_name(const char *name)
{
    for (const char *p = name; *p != '\0'; p++)
        if (!isalnum((unsigned char)*p) && !strchr("_+-/", *p))
            return false;
    return isalpha((unsigned char)name[0]) && strlen(name) < 64;
}

static int by_rule(struct zone **ret, const struct zone_rule *rule)
{
    struct zone *z = calloc(1, sizeof *z);

    if (z == NULL)
        return -ENOMEM;
    z->rule = *rule;
    z->has_rule = true;
    z->first_s = rule->standard_s;
    *ret = z;
    return 0;
}

static int by_offset(struct zone **ret, int32_t offset_s)
{
    assert(abs(offset_s) <= OFFSET_S_MAX);
    return by_rule(ret, &(struct zone_rule){ .standard_s = offset_s });
}

/* H, HH, HMM, HHMM, H:MM or HH:MM, and nothing after it. */
static bool read_hours(const char *text, int32_t *ret_s)
{
    size_t digits = strspn(text, DIGITS);
    const char *rest = text + digits;
    long hours = digits <= 4 ? strtol(text, NULL, 10) : 0, minutes = 0;

    if (digits < 1 || digits > 4)
        return false;
    if (digits > 2) {
        minutes = hours % 100;
        hours /= 100;
    } else if (*rest == ':' && strspn(rest + 1, DIGITS) == 2) {
        minutes = strtol(rest + 1, NULL, 10);
        rest += 3;
    }
    if (*rest != '\0' || hours > 24 || minutes > 59)
        return false;
    *ret_s = (int32_t)(hours * 3600 + minutes * 60);
    return true;
}

/* Is it a name with an offset that its writer probably counts eastwards, while POSIX counts it
 * westwards? That is any offset from UTC or GMT, and the usual offset of a well-known abbreviation:
 * JST+9, but not JST-9. *ret_s is the offset as it is written. */
static bool is_sign_ambiguous(const char *name, int32_t *ret_s)
{
    static const struct {
        const char *name;
        int32_t minutes; /* east of UTC; 0: any */
    } known[] = {
        { "UTC", 0 },    { "GMT", 0 },    { "UCT", 0 },    { "EST", -300 }, { "EDT", -240 },
        { "CST", -360 }, { "CDT", -300 }, { "MST", -420 }, { "MDT", -360 }, { "PST", -480 },
        { "PDT", -420 }, { "BRT", -180 }, { "BST", 60 },   { "CET", 60 },   { "CEST", 120 },
        { "EET", 120 },  { "EEST", 180 }, { "SAST", 120 }, { "MSK", 180 },  { "IST", 330 },
        { "CST", 480 },  { "HKT", 480 },  { "SGT", 480 },  { "JST", 540 },  { "KST", 540 },
        { "AEST", 600 }, { "AEDT", 660 }, { "NZST", 720 },
    };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        const char *at = name;
        int32_t s, sign;

        if (strncasecmp(name, known[i].name, strlen(known[i].name)) != 0)
            continue;
        at += strlen(known[i].name);
        at += strspn(at, " ");
        sign = *at == '-' ? -1 : 1;
        at += *at == '-' || *at == '+';
        if (read_hours(at + strspn(at, " "), &s) && s != 0 &&
            (known[i].minutes == 0 || known[i].minutes * 60 == sign * s)) {
            *ret_s = sign * s;
            return true;
        }
    }
    return false;
}

int zone_open_posix(struct zone **ret, const char *text)
{
    struct zone_rule rule;

    return zone_rule_parse(&rule, text) == 0 ? by_rule(ret, &rule) : -ENOENT;
}

/* Returns -ENOENT if the name is no zone. */
static int by_name(struct zone **ret, const char *name, const char *directory)
{
    char path[PATH_MAX];
    int32_t s;
    int e;

    if (strcmp(name, "local") == 0) {
        e = read_file(ret, "/etc/localtime");
        return e == -ENOENT ? by_offset(ret, 0) : e;
    }
    if (strcasecmp(name, "UTC") == 0 || strcmp(name, "Z") == 0)
        return by_offset(ret, 0);
    if ((*name == '+' || *name == '-') && read_hours(name + 1, &s))
        return by_offset(ret, *name == '-' ? -s : s);
    snprintf(path, sizeof path, "%s/%.64s", directory, name);
    e = is_name(name) ? read_file(ret, path) : -ENOENT;
    if (e == 0 || e == -ENOMEM)
        return e;
    return zone_open_posix(ret, name);
}

int zone_open(struct zone **ret, const char *name, char error[ZONE_ERROR_BYTES])
{
    const char *directory = secure_getenv("TZDIR");
    int32_t s;
    int e;

    if (is_sign_ambiguous(name, &s)) {
        int hours = abs(s) / 3600, minutes = abs(s) / 60 % 60;

        snprintf(
            error, ZONE_ERROR_BYTES,
            "'%.20s' is ambiguous, because POSIX reverses its sign. Write %c%02d:%02d for "
            "clocks that are %s UTC, %c%02d:%02d for the opposite, or a name like Europe/London",
            name, s > 0 ? '+' : '-', hours, minutes, s > 0 ? "ahead of" : "behind",
            s > 0 ? '-' : '+', hours, minutes);
        return -EINVAL;
    }
    if (directory == NULL || *directory == '\0')
        directory = "/usr/share/zoneinfo";
    e = by_name(ret, name, directory);
    if (e == -ENOMEM)
        snprintf(error, ZONE_ERROR_BYTES, "out of memory");
    else if (e < 0)
        snprintf(error, ZONE_ERROR_BYTES,
                 "there is no time zone '%.64s' in %.60s (package tzdata). Write a name like "
                 "Europe/London, an offset like +03:00, or a POSIX rule",
                 name, directory);
    return e == -ENOENT ? -EINVAL : e;
}

void zone_machine_name(char ret[ZONE_NAME_BYTES])
{
    const char *name = secure_getenv("TZ"), *in_database;
    char link[PATH_MAX] = "";

    if (name != NULL)
        name += *name == ':';
    if (name == NULL || strcmp(name, "/etc/localtime") == 0)
        name = readlink("/etc/localtime", link, sizeof link - 1) > 0 ? link
               : errno == ENOENT                                     ? "UTC"
                                                                     : "local";
    in_database = strstr(name, "zoneinfo/");
    if (in_database != NULL)
        name = in_database + strlen("zoneinfo/");
    else if (name == link)
        name = "local";
    snprintf(ret, ZONE_NAME_BYTES, "%.*s", (int)ZONE_NAME_BYTES - 1, *name != '\0' ? name : "UTC");
}

void zone_close(struct zone *z) { free(z); }

/* --- times ------------------------------------------------------------------------------------ */

struct zone_span zone_span(const struct zone *z, int64_t unix_s)
{
    struct zone_span span = { z->first_s, INT64_MIN, INT64_MAX };
    size_t low = 0, high = z->n;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (z->change[middle].at_s <= unix_s)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == z->n && z->has_rule)
        span = zone_rule_span(&z->rule, unix_s);
    else if (low > 0)
        span.offset_s = z->change[low - 1].offset_s;
    if (low > 0 && z->change[low - 1].at_s > span.from_s)
        span.from_s = z->change[low - 1].at_s;
    if (low < z->n)
        span.until_s = z->change[low].at_s;
    assert(span.from_s <= unix_s && unix_s < span.until_s);
    return span;
}

int32_t zone_offset_s(const struct zone *z, int64_t unix_s)
{
    return zone_span(z, unix_s).offset_s;
}

int zone_unix_s(const struct zone *z, int64_t local_s, int64_t *ret)
{
    unsigned found = 0;

    for (int64_t at_s = local_s - OFFSET_S_MAX; at_s <= local_s + OFFSET_S_MAX;) {
        struct zone_span span = zone_span(z, at_s);
        int64_t unix_s = local_s - span.offset_s;

        if (unix_s >= at_s && unix_s < span.until_s && found++ == 0)
            *ret = unix_s;
        at_s = span.until_s;
    }
    return found == 0 ? -ENOENT : found == 1 ? 0 : -EEXIST;
}

int64_t zone_reached_s(const struct zone *z, int64_t local_s)
{
    for (int64_t at_s = local_s - OFFSET_S_MAX;;) {
        struct zone_span span = zone_span(z, at_s);
        int64_t unix_s = local_s - span.offset_s;

        if (unix_s < span.until_s)
            return unix_s > at_s ? unix_s : at_s;
        at_s = span.until_s;
    }
}
