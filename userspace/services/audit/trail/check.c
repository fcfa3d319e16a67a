/*
 * check.c - says what a day's file of the audit trail should have, and finds those that do not.
 */
#include "audit/trail/check.h"

#include <limits.h>
#include <pb_decode.h>
#include <stdlib.h>
#include <sys/param.h>

#include "audit/trail/list.h"
#include "base/file.h"
#include "cluster/disk/base.h"
#include "cluster/log/disk.h"
#include "proto/entry.pb.h"

int trail_pass_add(struct trail_pass *p, const struct log_record *r, const void *payload)
{
    if (p->first.index == 0)
        p->first = *r;
    p->last = r->index;
    p->lines = p->lines ?: json_object();
    return r->type != LOG_EVENTS ? trail_add_recent(p->lines, r, payload) : 0;
}

void trail_pass_days(const struct trail_pass *p, const struct day_digests *digests,
                     struct days_set *set)
{
    char key[TRAIL_KEY_BYTES];

    for (size_t i = 0; i < digests->n; i++)
        set->has[digests->at[i].day] = true;
    for (uint64_t day = 0; day < DAYS_MAX; day++)
        set->has[day] |= json_object_get(p->lines, trail_day_key(key, day)) != NULL;
}

/* Writes the older lines, or a loss in their place, and then those of the pass. */
static int put_day(const struct trail_pass *p, uint64_t day, const struct buffer *older,
                   struct buffer *ret)
{
    char key[TRAIL_KEY_BYTES], *text = NULL;
    const json_t *lines = json_object_get(p->lines, trail_day_key(key, day));
    struct log_record loss = p->first;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);

    if (out == NULL)
        return -ENOMEM;
    loss.time_ns = MIN(loss.time_ns, (day + 1) * TRAIL_DAY_NS - 1);
    if (older == NULL)
        lines_print_edit(out, &loss);
    else if (older->bytes > 0)
        (void)fwrite(older->data, 1, older->bytes, out);
    for (size_t i = 0; i < json_array_size(lines); i++)
        fputs(json_string_value(json_array_get(lines, i)), out);
    const bool is_written = fclose(out) == 0;

    free(ret->data);
    *ret = (struct buffer){ .at = text, .bytes = bytes, .room = bytes };
    return is_written ? 0 : -ENOMEM;
}

int trail_pass_day(const struct trail_pass *p, uint64_t day, const struct buffer *file,
                   const struct day_digest *digest, struct buffer *ret)
{
    const uint64_t from = p->first.index;
    const bool has_day = from == 1 || day > p->first.time_ns / TRAIL_DAY_NS;
    struct buffer older = { .data = file->data };
    int e;

    /* Number 0 is a loss in front of that record. */
    if (!has_day)
        older.bytes = lines_bytes_before((const char *)file->data, file->bytes, from, 1);
    if (digest != NULL && digest->index + 1 >= from)
        older.bytes = MIN(older.bytes, digest->bytes);
    e = put_day(p, day, &older, ret);
    if (e < 0 || has_day || digest == NULL || digests_fit(digest, file) || digests_fit(digest, ret))
        return e;
    return put_day(p, day, NULL, ret);
}

/* --- without a node --------------------------------------------------------------------------- */

struct checker {
    struct trail_check *check;
    struct days days;
    struct days_position position;
    struct day_digests digests;
    struct days_set set;
    struct log_reader *reader;
    struct trail_pass pass;
    uint64_t next;
    uint64_t local, local_day; /* the first record that is not archived, and its day */
    uint64_t begins;           /* retention has let the log begin here */
    bool has_position;         /* otherwise a failover has cut what the files were copied from */
    bool has_bucket;           /* the log says that it has archived a pack */
};

/* Reads on to the log's end, which moves while a node runs. */
static int read_on(struct checker *k)
{
    struct log_record r;
    const void *payload;
    int e;

    while ((e = log_reader_get(k->reader, k->next, NULL, LOG_RECORD_BYTES_MAX, &r, &payload)) ==
               0 &&
           (e = trail_pass_add(&k->pass, &r, payload)) == 0) {
        pb_istream_t in = pb_istream_from_buffer(payload, r.payload_bytes);
        sluice_v1_Begins b;

        if (r.type == LOG_BEGINS &&
            pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED)) {
            k->begins = MAX(k->begins, b.index);
            k->has_bucket |= b.archived != 0;
        }
        if (r.index == k->local)
            k->local_day = r.time_ns / TRAIL_DAY_NS;
        k->has_position |= r.index == k->position.index && r.term == k->position.term;
        k->next++;
    }
    /* A write that was never finished cannot be in the files. */
    return e == -ENOENT || (e == -EILSEQ && k->next > k->position.index && k->check->right == NULL)
               ? 0
               : e;
}

static int read_file(struct checker *k, uint64_t day, struct buffer *ret)
{
    const int e = k->days.dir >= 0 ? days_read_local(&k->days, day, ret) : -ENOENT;

    while (ret->bytes > 0 && ret->data[ret->bytes - 1] != '\n')
        ret->bytes--;
    return e;
}

/* A node may have come after records were removed which are still in their segment. So the pass
 * begins with the last loss that the files tell of. */
static uint64_t find_loss(struct checker *k, uint64_t *ret_day)
{
    uint64_t index = 0;

    for (uint64_t day = 0; day < DAYS_MAX; day++) {
        struct buffer file = { 0 };
        struct trail_id id;
        json_t *all = NULL;

        if (k->set.has[day] && read_file(k, day, &file) == 0 &&
            days_settle(&k->days, day, &file, &all) == 0 && lines_id(lines_loss(all), &id) &&
            id.index > index) {
            index = id.index;
            *ret_day = day;
        }
        json_decref(all);
        free(file.data);
    }
    return index;
}

static void tell(const struct checker *k, uint64_t day, const char *what)
{
    char name[DAYS_NAME_BYTES], sentence[200];

    days_name(day, name);
    snprintf(sentence, sizeof sentence, DAYS_FOLDER "/%s %s", name, what);
    k->check->edited(k->check->arg, sentence);
}

static int find_local(struct checker *k, uint64_t first)
{
    struct disk *d;
    uint64_t base = 0;
    int e = disk_real_open_beside(&d, k->check->log);

    if (e < 0)
        return e;
    e = base_read_index(d, &base);
    d->ops->fini(d);
    k->local = MAX(first, base + 1);
    return e == -ENOENT || e == -EILSEQ ? 0 : e;
}

static int pass_from(struct checker *k, uint64_t index)
{
    json_decref(k->pass.lines);
    k->pass = (struct trail_pass){ 0 };
    k->next = index;
    return read_on(k);
}

static int make_pass(struct checker *k)
{
    const struct trail_check *c = k->check;
    uint64_t first = 0, from, day = 0;
    uint64_t loss = find_loss(k, &day);
    int e = log_reader_open(&k->reader, c->log) ?: log_reader_first(k->reader, &first);

    e = e ?: find_local(k, first);
    if (e < 0)
        return e;
    from = c->reach == TRAIL_ALL        ? first
           : c->reach == TRAIL_UNCOPIED ? MAX(first, MIN(k->local, k->position.index + 1))
                                        : k->local;
    k->check->lost_before = first > k->position.index + 1 ? first : 0;
    /* A full disk or a crash may have left a true loss in the files, and the position before it. */
    if (loss > MAX(from, k->position.index)) {
        e = pass_from(k, loss);
        k->has_position = true;
        if (e < 0 || loss <= k->begins)
            return e;
    }
    loss = MAX(from, MIN(loss, k->position.index));
    k->has_position = k->position.index < loss;
    e = pass_from(k, loss);
    if (e < 0 || k->pass.first.index <= MAX(from, k->begins))
        return e;
    tell(k, day, "was edited: it says that records were removed which the log has");
    return pass_from(k, from);
}

/* The file has to have the right lines up to the position, and may have later ones. */
static bool is_right(const struct checker *k, const struct buffer *file, const struct buffer *right)
{
    return file->bytes <= right->bytes &&
           (file->bytes == 0 || memcmp(file->data, right->data, file->bytes) == 0) &&
           lines_bytes_before((const char *)right->data + file->bytes, right->bytes - file->bytes,
                              k->position.index + 1, 0) == 0;
}

static int check_day(struct checker *k, uint64_t day)
{
    struct buffer file = { 0 }, right = { 0 };
    char key[TRAIL_KEY_BYTES];
    int e = read_file(k, day, &file);
    const bool is_missing = e == -ENOENT, is_old = day + DAYS_LOCAL < k->position.day;
    /* A crash may leave the digest of a day that was removed. */
    const struct day_digest *digest =
        is_missing && is_old && k->has_bucket ? NULL : digests_find(&k->digests, day);
    /* A node removes old days that the bucket has, and begins its copy with its own records. */
    const bool is_spared = is_missing && digest == NULL && (is_old || day < k->local_day);

    e = (is_missing ? 0 : e) ?: read_on(k) ?: trail_pass_day(&k->pass, day, &file, digest, &right);
    if (e == 0 && !is_spared &&
        ((k->has_position && !is_right(k, &file, &right)) ||
         (digest != NULL && !digests_fit(digest, &file))))
        tell(k, day, is_missing ? "is missing" : "was edited: it is not a true copy of the log");
    if (e == 0 && k->check->right != NULL &&
        json_object_set_new(
            k->check->right, trail_day_key(key, day),
            json_pack("[o]", json_stringn_nocheck((const char *)right.data, right.bytes))) != 0)
        e = -ENOMEM;
    free(file.data);
    free(right.data);
    return e;
}

int trail_check(struct trail_check *c)
{
    struct checker *k = calloc(1, sizeof *k);
    char path[PATH_MAX + 16];
    int e;

    if (k == NULL)
        return -ENOMEM;
    snprintf(path, sizeof path, "%s/../" DAYS_FOLDER, c->log);
    k->check = c;
    k->days.dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    e = k->days.dir < 0 && errno != ENOENT ? -errno : 0;
    if (e == 0 && (k->days.dir >= 0 || c->right != NULL)) {
        k->position = days_position_read(k->days.dir);
        (void)digests_load(&k->digests, k->days.dir);
        e = days_list_local(&k->days, &k->set) ?: make_pass(k);
        trail_pass_days(&k->pass, &k->digests, &k->set);
    }
    for (uint64_t day = 0; e == 0 && day < DAYS_MAX; day++)
        e = k->set.has[day] ? check_day(k, day) : 0;
    if (k->days.dir >= 0)
        close(k->days.dir);
    log_reader_close(k->reader);
    json_decref(k->pass.lines);
    free(k->digests.at);
    free(k);
    return e;
}
