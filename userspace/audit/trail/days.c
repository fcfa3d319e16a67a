/*
 * days.c - names, lists, reads and uploads the files of the audit trail's days.
 */
#include "audit/trail/days.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/crypto/encrypted_file.h"
#include "base/file.h"
#include "base/text.h"
#include "base/text_fault.h"

#define DAY_BYTES_MAX (1u << 30)

#define FAIL(code, ...) text_fail(d->call.why, sizeof d->call.why, code, __VA_ARGS__)

void days_name(uint64_t day, char ret[DAYS_NAME_BYTES])
{
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, day * TRAIL_DAY_NS);
    snprintf(ret, DAYS_NAME_BYTES, "%.10s.jsonl", time);
}

static struct bucket_object object_of(uint64_t day, int edition)
{
    struct bucket_object o = { .name = DAYS_IN_BUCKET };
    const size_t ending = strlen(DAYS_IN_BUCKET "2026-12-21");

    days_name(day, o.name + strlen(DAYS_IN_BUCKET));
    if (edition > 1)
        snprintf(o.name + ending, sizeof o.name - ending, "_%d.jsonl", edition);
    return o;
}

static void add_name(struct days_set *set, const char *name, bool has_editions)
{
    char time[32];
    uint64_t ns;

    snprintf(time, sizeof time, "%.10sT00:00:00Z", name);
    if (strlen(name) > 10 &&
        (strcmp(name + 10, ".jsonl") == 0 ||
         (has_editions && strcmp(name + 10, "_2.jsonl") == 0)) &&
        text_time(time, strlen(time), &ns) == 0 && ns / TRAIL_DAY_NS < DAYS_MAX)
        set->has[ns / TRAIL_DAY_NS] = true;
}

struct days_position days_position_read(int dir)
{
    char text[128] = "";
    const char *at = text + 1;
    uint64_t n[3];

    if (file_load(dir, DAYS_POSITION, text, sizeof text - 1) < 0 || text[0] != '1')
        return (struct days_position){ 0 };
    for (unsigned i = 0; i < 3; i++) {
        if (*at != ' ' || (at = text_number(at + 1, &n[i])) == NULL)
            return (struct days_position){ 0 };
    }
    return (struct days_position){ n[0], n[1], n[2] };
}

int days_position_write(int dir, const struct days_position *p)
{
    char text[128];
    const int n = snprintf(text, sizeof text, "1 %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", p->index,
                           p->term, p->day);

    return file_replace(dir, DAYS_POSITION ".new", DAYS_POSITION, text, (size_t)n, false);
}

int days_list_local(struct days *d, struct days_set *set)
{
    struct dirent **names;
    const int n = d->dir >= 0 ? scandirat(d->dir, ".", &names, NULL, NULL) : 0;

    if (n < 0)
        return FAIL(-errno, "the trail's directory cannot be read: %s", strerror(errno));
    for (int i = 0; i < n; i++) {
        add_name(set, names[i]->d_name, false);
        free(names[i]);
    }
    if (d->dir >= 0)
        free(names);
    return 0;
}

static int add_object(void *set, const struct bucket_object *o)
{
    if (strncmp(o->name, DAYS_IN_BUCKET, strlen(DAYS_IN_BUCKET)) == 0)
        add_name(set, o->name + strlen(DAYS_IN_BUCKET), true);
    return 0;
}

int days_list_bucket(struct days *d, struct days_set *set)
{
    const struct bucket_listing l = { .prefix = DAYS_IN_BUCKET, .each = add_object, .arg = set };

    return d->bucket != NULL ? bucket_list(d->bucket, &d->call, &l) : 0;
}

int days_read_local(struct days *d, uint64_t day, struct byte_buffer *to)
{
    const struct byte_sink sink = byte_sink_memory(to);
    char name[DAYS_NAME_BYTES], piece[16384];
    ssize_t n;
    int fd, e = 0;

    days_name(day, name);
    fd = openat(d->dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return FAIL(-errno, DAYS_FOLDER "/%s: %s", name, strerror(errno));
    while (e == 0 && (n = file_load_fd(fd, piece, sizeof piece)) != 0)
        e = n < 0 ? (int)n : sink.write(sink.arg, piece, (size_t)n, to->bytes);
    close(fd);
    return e < 0 ? FAIL(e, DAYS_FOLDER "/%s: %s", name, strerror(-e)) : 0;
}

int days_editions(struct days *d, uint64_t day)
{
    for (int n = 1;; n++) {
        struct bucket_object o = object_of(day, n + 1);
        const int e = bucket_stat(d->bucket, &d->call, &o);

        if (e < 0)
            return e == -ENOENT ? n : e;
    }
}

int days_read_bucket(struct days *d, uint64_t day, struct byte_buffer *to)
{
    const struct byte_sink sink = byte_sink_memory(to);
    const int edition = days_editions(d, day);
    struct bucket_object o = object_of(day, edition);
    char why[KEYRING_ERROR_BYTES], *data;
    int e = edition < 0 ? edition : bucket_stat(d->bucket, &d->call, &o);

    d->edition = edition;
    if (e < 0 || o.bytes == 0)
        return e;
    data = o.bytes <= DAY_BYTES_MAX ? malloc(o.bytes) : NULL;
    if (data == NULL)
        return FAIL(-ENOMEM, "there is no memory for %s", o.name);
    e = bucket_read(d->bucket, &d->call, &o, data, o.bytes, 0);
    if (e == 0 && encrypted_file_is(data, o.bytes)) {
        const struct byte_source from = byte_source_memory(data, o.bytes, o.name);

        if ((e = encrypted_file_read(d->ring, o.name, &from, &sink, why)) < 0)
            e = FAIL(e, "%s", why);
    } else if (e == 0 && data[o.bytes - 1] != '\n') {
        e = FAIL(-EILSEQ, "%s in the bucket is cut", o.name);
    } else if (e == 0 && sink.write(sink.arg, data, o.bytes, 0) < 0) {
        e = FAIL(-ENOMEM, "there is no memory for %s", o.name);
    }
    free(data);
    return e;
}

int days_settle(struct days *d, uint64_t day, const struct byte_buffer *text, json_t **ret)
{
    char name[DAYS_NAME_BYTES];
    size_t damaged;
    json_t *all = lines_settle((const char *)text->data, text->bytes, &damaged);

    days_name(day, name);
    if (all == NULL)
        return FAIL(-ENOMEM, "there is no memory for %s", name);
    if (damaged > 0) {
        json_decref(all);
        return FAIL(-EILSEQ, "%s of the audit trail is damaged: %zu lines are no entries", name,
                    damaged);
    }
    *ret = all;
    return 0;
}

static int append(const char *text, size_t bytes, void *buffer)
{
    const struct byte_sink sink = byte_sink_memory(buffer);

    return sink.write(sink.arg, text, bytes, ((struct byte_buffer *)buffer)->bytes);
}

int days_upload(struct days *d, uint64_t day, int edition, bool takes_short)
{
    struct byte_buffer text = { 0 }, encrypted = { 0 };
    const struct byte_buffer *body = d->ring != NULL ? &encrypted : &text;
    struct bucket_object o = object_of(day, edition);
    char why[KEYRING_ERROR_BYTES];
    json_t *all = NULL;
    int e = d->read(d, day, &text) ?: days_settle(d, day, &text, &all);

    if (e == 0 && !takes_short && lines_loss(all) != NULL)
        e = -ENODATA;
    text.bytes = 0;
    for (size_t i = 0; e == 0 && i < json_array_size(all); i++) {
        if (json_dump_callback(json_array_get(all, i), append, &text, JSON_COMPACT) != 0 ||
            append("\n", 1, &text) < 0)
            e = FAIL(-ENOMEM, "there is no memory for %s", o.name);
    }
    if (e == 0 && d->ring != NULL) {
        const struct byte_source plain = byte_source_memory(text.data, text.bytes, o.name);
        const struct byte_sink sink = byte_sink_memory(&encrypted);

        if ((e = encrypted_file_write(d->ring, o.name, &plain, &sink, why)) < 0)
            e = FAIL(e, "%s", why);
    }
    o.bytes = body->bytes;
    o.is_locked = true;
    if (e == 0)
        e = bucket_create(d->bucket, &d->call, &o, o.bytes > 0 ? (void *)body->data : "");
    json_decref(all);
    free(text.data);
    free(encrypted.data);
    return e == -EEXIST ? 0 : e;
}
