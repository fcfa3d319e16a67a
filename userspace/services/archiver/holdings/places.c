/*
 * places.c - reads and writes the list of places.
 */
#include "archiver/holdings/places.h"

#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/file.h"

#define FORMAT     "{s:i, s:s, s:s, s:s, s:I, s:I, s:s, s:b}"
#define TEXT_BYTES (2 * sizeof(struct places))

#define COPY(to, text) ((size_t)snprintf(to, sizeof to, "%s", text) < sizeof to)

struct bucket_object places_witness(const char *url)
{
    struct bucket_object o = { .bytes = strlen(url) };

    snprintf(o.name, sizeof o.name, "places/%016" PRIx64, (uint64_t)XXH3_64bits(url, o.bytes));
    return o;
}

struct place places_of(const struct bucket *b, struct holding_point point)
{
    const struct config_bucket *c = bucket_config(b);
    struct place p = { .at.object = places_witness(c->url), .point = point };

    strcpy(p.at.url, c->url);
    strcpy(p.at.endpoint, c->endpoint);
    strcpy(p.at.region, c->region);
    return p;
}

static bool parse_line(struct place *p, const char *line, size_t bytes)
{
    json_t *j = json_loadb(line, bytes, 0, NULL);
    const char *url, *endpoint, *region, *witness;
    json_int_t index = 0, time_s = 0;
    int format = 0, is_copied = 0;
    bool is_good;

    *p = (struct place){ 0 };
    is_good = json_unpack(j, FORMAT, "format", &format, "url", &url, "endpoint", &endpoint,
                          "region", &region, "index", &index, "timeS", &time_s, "witness", &witness,
                          "copied", &is_copied) == 0 &&
              format == 1 && COPY(p->at.url, url) && COPY(p->at.endpoint, endpoint) &&
              COPY(p->at.region, region) && COPY(p->at.object.name, witness) && witness[0] != '\0';
    p->point = (struct holding_point){ (uint64_t)index, (uint64_t)time_s };
    p->is_copied = is_copied;
    json_decref(j);
    return is_good;
}

int places_parse(struct places *ret, const char *text, size_t bytes)
{
    ret->n = 0;
    for (size_t at = 0, n; at < bytes; at += n + 1) {
        const char *end = memchr(text + at, '\n', bytes - at);

        n = end != NULL ? (size_t)(end - text) - at : bytes - at;
        if (n > 0 && (ret->n == PLACES_MAX || !parse_line(&ret->at[ret->n++], text + at, n))) {
            ret->n = 0;
            return -EILSEQ;
        }
    }
    return 0;
}

int places_load(struct places *ret, const char *data_dir)
{
    char path[PATH_MAX], *text = malloc(TEXT_BYTES);
    ssize_t n;

    ret->n = 0;
    snprintf(path, sizeof path, "%s/" PLACES_FILE, data_dir);
    n = text != NULL ? file_load(AT_FDCWD, path, text, TEXT_BYTES) : -ENOMEM;
    n = n < 0 ? n : places_parse(ret, text, (size_t)n);
    free(text);
    return (int)n;
}

int places_save(const struct place *at, size_t n, const char *data_dir)
{
    const int dir = open(data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int e = dir < 0 ? -errno : 0;
    char *text = malloc(TEXT_BYTES);
    size_t bytes = 0;

    assert(n <= PLACES_MAX);
    e = text != NULL ? e : -ENOMEM;
    for (size_t i = 0; e == 0 && i < n; i++) {
        const struct place *p = &at[i];
        json_t *j = json_pack(FORMAT, "format", 1, "url", p->at.url, "endpoint", p->at.endpoint,
                              "region", p->at.region, "index", (json_int_t)p->point.index, "timeS",
                              (json_int_t)p->point.time_s, "witness", p->at.object.name, "copied",
                              p->is_copied);
        const size_t line = json_dumpb(j, text + bytes, TEXT_BYTES - bytes, JSON_COMPACT);

        json_decref(j);
        e = line == 0 || line >= TEXT_BYTES - bytes ? -ENAMETOOLONG : 0;
        if (e == 0)
            text[(bytes += line + 1) - 1] = '\n';
    }
    if (e == 0)
        e = n > 0 ? file_replace(dir, PLACES_FILE ".new", PLACES_FILE, text, bytes, true)
                  : file_remove(dir, PLACES_FILE);
    if (dir >= 0)
        close(dir);
    free(text);
    return e;
}
