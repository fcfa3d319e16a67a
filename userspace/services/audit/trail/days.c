/*
 * days.c - names, lists, reads, uploads and mends the files of the audit trail's days.
 *
 * A further edition of a day is uploaded with a ".mark" object, which would reveal its deletion. An
 * edition of a node's oldest day keeps a leading `trail incomplete`.
 */
#include "audit/trail/days.h"

#include <dirent.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "archive/catalog.h"
#include "base/crypto/encrypted_file.h"
#include "base/file.h"
#include "base/text.h"
#include "base/text_fault.h"

#define ENDING        ".jsonl"
#define DAY_BYTES_MAX (1u << 30)

#define FAIL(code, ...) text_fail(d->call.why, sizeof d->call.why, code, __VA_ARGS__)

void days_name(uint64_t day, char ret[DAYS_NAME_BYTES])
{
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, day * TRAIL_DAY_NS);
    snprintf(ret, DAYS_NAME_BYTES, "%.10s" ENDING, time);
}

static struct bucket_object object_of(uint64_t day, int edition, const char *ending)
{
    struct bucket_object o = { 0 };
    char name[DAYS_NAME_BYTES];

    days_name(day, name);
    if (edition > 1)
        snprintf(o.name, sizeof o.name, DAYS_IN_BUCKET "%.10s_%d%s", name, edition, ending);
    else
        snprintf(o.name, sizeof o.name, DAYS_IN_BUCKET "%.10s%s", name, ending);
    return o;
}

/* Of a name without its folder. 0: it has another form or ending. */
static int edition_of(const char *name, const char *ending)
{
    const char *at = name + strnlen(name, 10);
    uint64_t n = 1;

    if (*at == '_')
        at = text_number(at + 1, &n);
    return at != NULL && strcmp(at, ending) == 0 && n < INT_MAX ? (int)n : 0;
}

static void add_name(struct days_set *set, const char *name, bool has_editions)
{
    char time[32];
    uint64_t ns;

    snprintf(time, sizeof time, "%.10sT00:00:00Z", name);
    if (edition_of(name, ENDING) > 0 && (has_editions || name[10] != '_') &&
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

int days_read_local(struct days *d, uint64_t day, struct buffer *to)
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

static int note_edition(void *arg, const struct bucket_object *o)
{
    struct days *d = arg;

    d->edition = MAX(d->edition, edition_of(o->name + strlen(DAYS_IN_BUCKET), ENDING));
    d->marked = MAX(d->marked, edition_of(o->name + strlen(DAYS_IN_BUCKET), DAYS_MARK));
    return 0;
}

static int find_last_edition(struct days *d, uint64_t day, struct bucket_object *ret)
{
    const struct bucket_object stem = object_of(day, 1, "");
    const struct bucket_listing l = { .prefix = stem.name, .each = note_edition, .arg = d };
    int e;

    d->edition = d->marked = 0;
    e = bucket_list(d->bucket, &d->call, &l);
    *ret = object_of(day, d->edition, ENDING);
    return e ?: bucket_stat(d->bucket, &d->call, ret);
}

int days_read_bucket(struct days *d, uint64_t day, struct buffer *to)
{
    const struct byte_sink sink = byte_sink_memory(to);
    struct bucket_object o;
    char why[KEYRING_ERROR_BYTES], *data;
    int e = find_last_edition(d, day, &o);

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

int days_settle(struct days *d, uint64_t day, const struct buffer *text, json_t **ret)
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

    return sink.write(sink.arg, text, bytes, ((struct buffer *)buffer)->bytes);
}

static int create(struct days *d, struct bucket_object o, const struct buffer *text)
{
    struct buffer encrypted = { 0 };
    const struct buffer *body = d->ring != NULL ? &encrypted : text;
    char why[KEYRING_ERROR_BYTES];
    int e = 0;

    if (d->ring != NULL) {
        const struct byte_source plain = byte_source_memory(text->data, text->bytes, o.name);
        const struct byte_sink sink = byte_sink_memory(&encrypted);

        if ((e = encrypted_file_write(d->ring, o.name, &plain, &sink, why)) < 0)
            e = FAIL(e, "%s", why);
    }
    o.bytes = body->bytes;
    o.is_locked = true;
    e = e ?: bucket_create(d->bucket, &d->call, &o, o.bytes > 0 ? (void *)body->data : "");
    free(encrypted.data);
    return e == -EEXIST ? 0 : e;
}

static int mark(struct days *d, uint64_t day, int edition)
{
    return edition > 1 ? create(d, object_of(day, edition, DAYS_MARK), &(struct buffer){ 0 }) : 0;
}

/* loss: NULL, or an entry to begin with. */
static int upload(struct days *d, uint64_t day, int edition, bool takes_short, json_t *loss)
{
    struct buffer text = { 0 };
    const struct bucket_object o = object_of(day, edition, ENDING);
    json_t *all = NULL;
    int e = d->read(d, day, &text) ?: days_settle(d, day, &text, &all);

    if (e == 0 && !takes_short && lines_loss(all) != NULL)
        e = -ENODATA;
    if (e == 0 && loss != NULL && json_array_insert(all, 0, loss) != 0)
        e = FAIL(-ENOMEM, "there is no memory for %s", o.name);
    text.bytes = 0;
    for (size_t i = 0; e == 0 && i < json_array_size(all); i++) {
        if (json_dump_callback(json_array_get(all, i), append, &text, JSON_COMPACT) != 0 ||
            append("\n", 1, &text) < 0)
            e = FAIL(-ENOMEM, "there is no memory for %s", o.name);
    }
    e = e ?: create(d, o, &text) ?: mark(d, day, edition);
    json_decref(all);
    free(text.data);
    return e;
}

int days_upload(struct days *d, uint64_t day, int edition, bool takes_short)
{
    return upload(d, day, edition, takes_short, NULL);
}

/* A node's oldest day may lack its beginning without saying so. -ENODATA: the bucket has an earlier
 * entry. If it begins with a loss, *ret_loss gets that, with an id before the node's entries. */
static int keep_beginning(const json_t *own, const json_t *uploaded, json_t **ret_loss)
{
    json_t *loss = json_array_get(uploaded, 0), *id;
    const bool has_loss = strcmp(lines_text(loss, "action"), TRAIL_LOSS) == 0;
    struct trail_id first, theirs;

    if (!lines_id(json_array_get(own, 0), &first) ||
        (lines_id(json_array_get(uploaded, has_loss), &theirs) && theirs.index < first.index))
        return -ENODATA;
    if (!has_loss)
        return 0;
    id = json_sprintf("%" PRIu64 "-%" PRIu64 "-0", first.epoch, first.index);
    *ret_loss = json_incref(loss);
    return json_object_set_new(loss, "id", id) == 0 ? 0 : -ENOMEM;
}

/* The bucket's day may be of another history: a clone was faster, or a failover has cut its end.
 * Returns 1 if it has all entries of this node's day, and no loss that this day disproves; 0; or an
 * error. */
static int has_entries(struct days *d, uint64_t day, bool is_oldest, json_t **ret_loss)
{
    struct buffer text = { 0 }, object = { 0 };
    json_t *own = NULL, *uploaded = NULL;
    int e = d->read(d, day, &text) ?: days_settle(d, day, &text, &own);
    bool has;

    e = e ?: days_read_bucket(d, day, &object) ?: days_settle(d, day, &object, &uploaded);
    has = e == 0 && d->marked <= d->edition &&
          (is_oldest || lines_loss(uploaded) == NULL || lines_loss(own) != NULL);
    for (size_t i = 0, k = 0; has && i < json_array_size(own); i++) {
        json_t *entry = json_array_get(own, i);

        if (strcmp(lines_text(entry, "action"), TRAIL_LOSS) == 0)
            continue;
        while (k < json_array_size(uploaded) && !json_equal(entry, json_array_get(uploaded, k)))
            k++;
        has = k++ < json_array_size(uploaded);
    }
    if (e == 0 && !has && is_oldest) /* a lost edition may have begun earlier, too */
        e = d->marked > d->edition ? -ENODATA : keep_beginning(own, uploaded, ret_loss);
    json_decref(own);
    json_decref(uploaded);
    free(text.data);
    free(object.data);
    return e ?: has;
}

int days_mend(struct days *d, uint64_t day, bool is_oldest)
{
    json_t *loss = NULL;
    int e = has_entries(d, day, is_oldest, &loss);

    if (e < 0)
        e = DAYS_LACKS;
    else if (e > 0) /* the edition's writer may have stopped before the mark */
        e = (d->marked < d->edition ? mark(d, day, d->edition) : 0) ?: DAYS_HAS;
    else
        e = (d->ring == NULL ? catalog_check_keyless(d->bucket, &d->call) : 0)
                ?: upload(d, day, MAX(d->edition + 1, d->marked), false, loss) ?: DAYS_ADDED;
    json_decref(loss);
    return e == -ENODATA ? DAYS_LACKS : e;
}
