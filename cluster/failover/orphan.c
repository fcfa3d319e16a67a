/*
 * orphan.c - see orphan.h.
 */
#include "cluster/failover/orphan.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hex.h"
#include "base/protobuf/wire.h"
#include "base/report.h"
#include "base/utf8.h"
#include "cluster/raft/consensus.h"
#include "cluster/failover/failover.h"
#include "cluster/disk/packed.h"
#include "cluster/log/record.h"
#include "cluster/log/withdrawn_key.h"
#include "cluster/pack/pack_writer.h"

#define TURN_BYTES     (4u << 20)
#define PACK_BYTES_MAX (4 * TURN_BYTES) /* far more than records that do not compress */
#define OPEN           ORPHAN_PREFIX
#define DONE           ORPHAN_PREFIX_RECONCILED
#define NEW            "new"

static int path_of(const char *dir, const char *name, char ret[PATH_MAX])
{
    int n = snprintf(ret, PATH_MAX, "%s/orphans%s%s", dir, *name ? "/" : "", name);

    return n > 0 && n < PATH_MAX ? 0 : -ENAMETOOLONG;
}

static uint32_t head_crc(const struct orphan_head *h)
{
    const size_t skipped = offsetof(struct orphan_head, node);

    return crc32c(0, (const uint8_t *)h + skipped, sizeof *h - skipped);
}

static int read_head(int file, struct orphan_head *ret)
{
    int e = file_read(file, ret, sizeof *ret, 0);

    if (e < 0)
        return e;
    if (ret->magic != ORPHAN_MAGIC || ret->version < ORPHAN_VERSION ||
        ret->version > ORPHAN_VERSION_ENCRYPTED || ret->crc != head_crc(ret) || ret->first == 0 ||
        ret->last < ret->first || ret->last == UINT64_MAX)
        return -EILSEQ;
    return 0;
}

static uint32_t note_crc(const struct orphan_note *note)
{
    return crc32c(0, (const uint8_t *)note + sizeof note->crc, sizeof *note - sizeof note->crc);
}

/* Reads the first or the second note, and returns false if it is damaged. It counts as none then,
 * because it must not keep the events from being reconciled. */
static bool read_note(int file, unsigned place, struct orphan_note *ret)
{
    static const struct orphan_note none;
    const int e =
        file_read(file, ret, sizeof *ret, sizeof(struct orphan_head) + place * sizeof none);

    if (e == 0 && ret->crc == note_crc(ret) && ret->text[sizeof ret->text - 1] == '\0')
        return true;
    const bool is_none = e == 0 && memcmp(ret, &none, sizeof none) == 0;

    *ret = none;
    return is_none;
}

static struct keyring *ring_of(const struct orphan_head *h)
{
    return h->version == ORPHAN_VERSION_ENCRYPTED ? packed_access()->ring : NULL;
}

/* --- setting aside ------------------------------------------------------------------------------
 */

void orphan_name(const struct orphan_head *h, char ret[ORPHAN_NAME_BYTES])
{
    char half[SHA256_BYTES + 1];

    hex_put(half, h->after, SHA256_BYTES / 2);
    snprintf(ret, ORPHAN_NAME_BYTES, OPEN "%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%.16s", h->epoch,
             h->first, h->last, half);
}

/* The head of the file that holds just that already: made before the cut could follow, maybe by an
 * earlier process, which may have known better what was committed. */
static bool is_there(struct cluster *c, const struct orphan_head *wanted, struct orphan_head *ret)
{
    struct orphan_head h = *wanted;
    char name[ORPHAN_NAME_BYTES], path[PATH_MAX];
    int fd, e;

    assert(h.last == log_last_index(c->log));
    log_digest(c->log, h.after);
    orphan_name(&h, name);
    if (path_of(c->config.dir, name, path) < 0)
        return false;
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    e = read_head(fd, ret);
    close(fd);
    return e == 0 && memcmp(ret->after, h.after, SHA256_BYTES) == 0;
}

int orphan_create(struct cluster *c, uint64_t first, uint64_t last, uint64_t into)
{
    struct orphan *o = &c->recovery->orphan;
    struct member m[CLUSTER_MEMBERS_MAX];
    const struct member *self;
    struct orphan_head there, head = { .magic = ORPHAN_MAGIC,
                                       .version = ORPHAN_VERSION,
                                       .node = c->config.node,
                                       .region = c->config.region,
                                       .epoch = log_last_term(c->log) >> CLUSTER_EPOCH_SHIFT,
                                       .into = into,
                                       .first = first,
                                       .last = last,
                                       .committed = c->committed_before,
                                       .set_aside_ns = node_unix_ns(c) };
    char path[PATH_MAX];
    int members, e = path_of(c->config.dir, "", path);

    assert(o->file < 0 && first <= last && last == log_last_index(c->log));
    if (is_there(c, &head, &there)) {
        /* o->own is of that one, or of none: this process has set nothing aside. */
        if (there.into == into &&
            (o->head.magic == 0 || memcmp(&o->head, &there, sizeof there) == 0)) {
            o->head = there;
            e = e == 0 ? file_sync_path(AT_FDCWD, path)
                       : e; /* it may have its name since a moment */
            return e < 0 ? e : 1;
        }
        if (there.committed > head.committed)
            head.committed = there.committed;
    }
    if (e == 0 && mkdir(path, 0700) < 0 && errno != EEXIST)
        e = -errno;
    if (e == 0)
        e = file_sync_path(AT_FDCWD, c->config.dir);
    if (e == -EACCES) /* whoever made the data directory has synced it */
        e = 0;
    if (e == 0)
        e = path_of(c->config.dir, NEW, path);
    if (e < 0)
        return e;
    o->file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (o->file < 0)
        return -errno;
    o->next = first;
    o->offset = LOG_ALIGN;
    o->own = 0;
    o->head = head;
    o->withdrawals = o->schemas = (struct orphan_note){ 0 };
    if (packed_access()->ring != NULL)
        o->head.version = ORPHAN_VERSION_ENCRYPTED;
    else if (pack_marker_exists(c->disk))
        o->head.version = ORPHAN_VERSION_PACKED;
    memcpy(o->head.cluster_id, c->state.cluster_id, sizeof o->head.cluster_id);
    members = consensus_newest_members(c, m);
    self = members > 0 ? members_find(m, (unsigned)members, c->config.node) : NULL;
    if (self != NULL && self->role == MEMBER_VOTER)
        o->head.voters = (uint8_t)members_voters(m, (unsigned)members);
    return 0;
}

static int finish(struct cluster *c)
{
    struct orphan *o = &c->recovery->orphan;
    alignas(8) uint8_t page[LOG_ALIGN] = { 0 };
    char name[ORPHAN_NAME_BYTES], from[PATH_MAX], to[PATH_MAX];
    int e;

    assert(o->next == o->head.last + 1 && o->head.entries == o->head.last - o->head.first + 1);
    o->head.bytes = o->offset - LOG_ALIGN;
    o->head.crc = head_crc(&o->head);
    memcpy(page, &o->head, sizeof o->head);
    memcpy(page + sizeof o->head, &o->withdrawals, sizeof o->withdrawals);
    memcpy(page + sizeof o->head + sizeof o->withdrawals, &o->schemas, sizeof o->schemas);
    e = file_write(o->file, page, sizeof page, 0);
    if (e == 0 && fsync(o->file) < 0)
        e = -errno;
    orphan_name(&o->head, name);
    if (e == 0)
        e = path_of(c->config.dir, NEW, from);
    if (e == 0)
        e = path_of(c->config.dir, name, to);
    if (e == 0)
        e = file_rename_durably(AT_FDCWD, from, to);
    if (e < 0) {
        orphan_close(c);
        return e;
    }
    close(o->file);
    o->file = -1;
    return 0;
}

static void count_events(struct cluster *c, const struct log_record *r, const void *payload)
{
    struct orphan *o = &c->recovery->orphan;
    struct block_view v;

    o->head.entries++;
    if (r->type != LOG_EVENTS || block_view(&v, payload, r->payload_bytes) < 0)
        return;
    o->head.events += v.header->events;
    if (r->index <= o->head.committed)
        o->head.events_committed += v.header->events;
    if (v.header->node == c->config.node && r->index <= c->engine->own_counted &&
        v.header->receive_time_ns >= c->begun_unix_ns)
        o->own += v.header->events;
}

/* Counts an entry, and adds a line with two words if there is room. */
static void note_add(struct orphan_note *note, const char *first, const char *second)
{
    const size_t used = strlen(note->text), room = sizeof note->text - used;

    if ((size_t)snprintf(note->text + used, room, "%s %s\n", first, second) >= room)
        memset(note->text + used, 0, room);
    note->n++;
    note->crc = note_crc(note);
}

/* Names a withdrawal or an undo that the new epoch lacks, since only an operator can repeat it. */
static void note_withdrawal(struct orphan_note *w, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Setting s;

    if (r->type != LOG_SETTING ||
        !pb_decode_ex(&in, sluice_v1_Setting_fields, &s, PB_DECODE_NULLTERMINATED) ||
        !withdrawn_is_key(s.key))
        return;
    for (size_t n = strlen(s.value); n > 0 && s.value[n - 1] == ' '; n--)
        s.value[n - 1] = '\0'; /* a padded value would not fit */
    utf8_make_plain(s.value);
    if (s.value[0] == '\0')
        strcpy(s.value, "(undone)");
    report_warn("withdrawal_lost", "a failover has cut this change from the log: %s %s", s.key,
                s.value);
    note_add(w, s.key, s.value);
}

#define RULE_ENTRY_CHANGE 2u /* the number of RuleEntry.change */

bool orphan_schema_change(const struct log_record *r, const void *payload,
                          sluice_v1_RuleChange *ret)
{
    if (r->type != LOG_RULES)
        return false;
    const struct wire change = wire_find(wire_init(payload, r->payload_bytes), RULE_ENTRY_CHANGE);
    pb_istream_t in = pb_istream_from_buffer(change.at, wire_left(&change));

    return pb_decode(&in, sluice_v1_RuleChange_fields, ret) &&
           (ret->kind == sluice_v1_RuleChange_Kind_SCHEMA_SET ||
            ret->kind == sluice_v1_RuleChange_Kind_SCHEMA_DELETE);
}

static void note_schema(struct orphan_note *note, const struct log_record *r, const void *payload)
{
    sluice_v1_RuleChange change;

    if (!orphan_schema_change(r, payload, &change))
        return;
    const char *const verb = change.kind == sluice_v1_RuleChange_Kind_SCHEMA_SET ? "set" : "delete";

    utf8_make_plain(change.name);
    report_warn("schema_lost", "a failover has cut this change from the log: schema %s %s", verb,
                change.name);
    note_add(note, verb, change.name);
}

/* Begins the pack's only segment with this record. */
static int begin_pack(struct pack_writer *w, const struct record_header *h)
{
    const struct segment s = { .epoch = segment_epoch(h->agreed.term), .first = h->agreed.index };
    struct segment_header header;

    segment_encode(&header, &s, 0, 2 * TURN_BYTES, h->agreed.before);
    return pack_writer_segment(w, &header);
}

/* Takes the records of one turn: into the writer if there is one, and else into the file. */
static int write_records(struct cluster *c, struct pack_writer *w)
{
    struct orphan *o = &c->recovery->orphan;
    const struct record_header *h = c->read_buf;
    const void *payload;
    uint64_t done = 0;
    int e = 0;

    while (e == 0 && o->next <= o->head.last && done < TURN_BYTES) {
        uint32_t bytes;

        e = entry_read(c, o->next, &payload);
        if (e < 0)
            break;
        bytes = record_bytes(c->read_record.payload_bytes);
        if (o->next == o->head.first) {
            memcpy(o->head.before, h->agreed.before, SHA256_BYTES);
            o->head.first_time_ns = c->read_record.time_ns;
        }
        assert(h->agreed.index == o->next && bytes % LOG_ALIGN == 0);
        record_digest(h, o->head.after);
        o->head.last_time_ns = c->read_record.time_ns;
        count_events(c, &c->read_record, payload);
        note_withdrawal(&o->withdrawals, &c->read_record, payload);
        note_schema(&o->schemas, &c->read_record, payload);
        if (w != NULL) {
            e = (done == 0 ? begin_pack(w, h) : 0)
                    ?: pack_writer_record(w, &c->read_record, payload);
        } else {
            e = file_write(o->file, c->read_buf, bytes, o->offset);
            o->offset += bytes;
        }
        done += bytes;
        o->next++;
    }
    return e;
}

/* The log is cut next, so the pack is read back first. -EIO: it does not have the records. */
static int check_pack(const struct buffer *b, const struct orphan_head *h)
{
    const struct byte_source source = byte_source_memory(b->data, b->bytes, NEW);
    char error[PACK_ERROR_BYTES];
    struct pack *p = NULL;
    int e = pack_open(&p, &source, ring_of(h), error) ?: pack_verify(p, &source, error);

    if (e == -EILSEQ || (e == 0 && memcmp(p->range.after, h->after, SHA256_BYTES) != 0))
        e = -EIO;
    pack_close(p);
    return e;
}

/* The hash key only makes the pack smaller, so it need not be known yet. */
static int write_pack(struct cluster *c)
{
    struct orphan *o = &c->recovery->orphan;
    struct buffer b = { 0 };
    const struct byte_sink sink = byte_sink_memory(&b);
    char error[PACK_ERROR_BYTES];
    struct pack_writer *w = NULL;
    uint64_t bytes;
    int e = pack_writer_open(&w, &sink, c->genesis_hash_key, ring_of(&o->head), error);

    if (e == 0)
        e = write_records(c, w) ?: pack_writer_finish(w, NULL) ?: check_pack(&b, &o->head);
    pack_writer_close(w);
    bytes = b.bytes;
    assert(bytes <= PACK_BYTES_MAX);
    if (e == 0)
        e = file_write(o->file, &bytes, sizeof bytes, o->offset)
                ?: file_write(o->file, b.data, bytes, o->offset + sizeof bytes);
    o->offset += sizeof bytes + bytes;
    free(b.data);
    return e;
}

int orphan_write(struct cluster *c)
{
    struct orphan *o = &c->recovery->orphan;
    int e;

    assert(o->file >= 0);
    e = o->head.version >= ORPHAN_VERSION_PACKED ? write_pack(c) : write_records(c, NULL);
    if (e == 0 && o->next > o->head.last)
        return finish(c);
    if (e < 0)
        orphan_close(c);
    return e < 0 ? e : 1;
}

void orphan_forget_new(const char *dir)
{
    char path[PATH_MAX];

    if (path_of(dir, NEW, path) == 0)
        (void)unlink(path);
}

/* Removes an incomplete file: it is of no use, and its room may be needed. */
void orphan_close(struct cluster *c)
{
    struct orphan *o = &c->recovery->orphan;

    if (o->file < 0)
        return;
    close(o->file);
    o->file = -1;
    orphan_forget_new(c->config.dir);
}

/* --- reading ------------------------------------------------------------------------------------
 */

struct orphan_reader {
    int file;
    uint64_t next, offset;
    struct orphan_head head;
    uint8_t digest[SHA256_BYTES];
    void *buf;
    /* From version 2 on: the pack in buf, and its frame with the next record. */
    struct pack *pack;
    struct unpacker *unpacker;
    const struct pack_frame *frame;
    const struct pack_record *record;
};

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct orphan_file *)a)->name, ((const struct orphan_file *)b)->name);
}

/* Those of one kind, behind the n that there are. Returns how many there are then. */
static int list_of(DIR *at, const char *kind, struct orphan_file *ret, int n, int max)
{
    struct dirent *d;

    rewinddir(at);
    while (n < max && (d = readdir(at)) != NULL) {
        struct orphan_file *f = &ret[n];
        int file;

        if (strncmp(d->d_name, kind, strlen(kind)) != 0 || strlen(d->d_name) >= sizeof f->name)
            continue;
        *f = (struct orphan_file){ .reconciled = kind[0] == DONE[0] };
        memcpy(f->name, d->d_name, strlen(d->d_name) + 1);
        file = openat(dirfd(at), d->d_name, O_RDONLY | O_CLOEXEC);
        f->error = file < 0 ? -errno : read_head(file, &f->head);
        if (f->error == 0) {
            (void)read_note(file, 0, &f->withdrawals);
            f->may_have_schemas = !read_note(file, 1, &f->schemas) || f->schemas.n > 0;
        }
        if (file >= 0)
            close(file);
        n++;
    }
    return n;
}

uint64_t orphan_open_events(const char *dir)
{
    struct orphan_file file[16];
    char path[PATH_MAX];
    DIR *at = path_of(dir, "", path) == 0 ? opendir(path) : NULL;
    uint64_t events = 0;

    if (at == NULL)
        return 0;
    for (int n = list_of(at, OPEN, file, 0, sizeof file / sizeof *file); n-- > 0;) {
        assert(!file[n].reconciled);
        events += file[n].error == 0 ? file[n].head.events : 0;
    }
    closedir(at);
    return events;
}

int orphan_list(const char *dir, struct orphan_file *ret, int max)
{
    char path[PATH_MAX];
    DIR *at;
    int n, e = path_of(dir, "", path);

    if (e < 0)
        return e;
    at = opendir(path);
    if (at == NULL)
        return errno == ENOENT ? 0 : -errno;
    n = list_of(at, OPEN, ret, 0, max);
    n = list_of(at, DONE, ret, n, max);
    closedir(at);
    qsort(ret, (size_t)n, sizeof *ret, by_name);
    return n;
}

int orphan_reader_open(struct orphan_reader **ret, const char *dir, const char *name)
{
    struct orphan_reader *r = calloc(1, sizeof *r);
    char path[PATH_MAX];
    int e = 0;

    if (r == NULL)
        return -ENOMEM;
    if (dir != NULL)
        e = strchr(name, '/') != NULL ? -EINVAL : path_of(dir, name, path);
    else if (snprintf(path, sizeof path, "%s", name) >= (int)sizeof path)
        e = -ENAMETOOLONG;
    r->file = -1;
    r->buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (e == 0 && r->buf == NULL)
        e = -ENOMEM;
    if (e == 0 && (r->file = open(path, O_RDONLY | O_CLOEXEC)) < 0)
        e = -errno;
    if (e == 0)
        e = read_head(r->file, &r->head);
    if (e < 0) {
        orphan_reader_close(r);
        return e;
    }
    r->next = r->head.first;
    r->offset = LOG_ALIGN;
    memcpy(r->digest, r->head.before, SHA256_BYTES);
    *ret = r;
    return 0;
}

/* Reads the bytes of the next pack. */
static int load_pack(struct orphan_reader *r, struct byte_source *ret)
{
    uint64_t bytes;
    int e = file_read(r->file, &bytes, sizeof bytes, r->offset);

    if (e < 0 || bytes == 0 || bytes > PACK_BYTES_MAX)
        return e < 0 ? e : -EILSEQ;
    pack_close(r->pack);
    r->pack = NULL;
    free(r->buf);
    r->buf = malloc(bytes);
    *ret = byte_source_memory(r->buf, bytes, "the file");
    e = r->buf != NULL ? file_read(r->file, r->buf, bytes, r->offset + sizeof bytes) : -ENOMEM;
    r->offset += sizeof bytes + bytes;
    return e;
}

static int read_pack(struct orphan_reader *r)
{
    const bool is_encrypted = r->head.version == ORPHAN_VERSION_ENCRYPTED;
    struct byte_source source;
    const int e =
        load_pack(r, &source) ?: pack_open(&r->pack, &source, ring_of(&r->head), packed_error());

    return (e == -ENOKEY && !is_encrypted) || e == -EPROTONOSUPPORT ? -EILSEQ : e;
}

static int read_frame(struct orphan_reader *r)
{
    char error[PACK_ERROR_BYTES];
    const struct pack_frame *f;
    struct byte_source source;
    int e = r->unpacker == NULL ? unpacker_open(&r->unpacker) : 0;

    r->frame = NULL;
    if (e == 0 && (r->pack == NULL || r->next > r->pack->range.last))
        e = read_pack(r);
    if (e < 0)
        return e;
    f = pack_frame_of(r->pack, r->next);
    if (f == NULL || f->range.first != r->next || f->range.last > r->head.last ||
        memcmp(f->range.before, r->digest, SHA256_BYTES) != 0)
        return -EILSEQ;
    source = byte_source_memory(r->buf, r->pack->bytes, OPEN);
    e = pack_read_frame(r->pack, &source, f, r->unpacker, &r->record, error);
    if (e < 0)
        return e;
    r->frame = f;
    memcpy(r->digest, f->range.after, SHA256_BYTES);
    return 0;
}

static int next_packed(struct orphan_reader *r, struct log_record *ret, const void **ret_payload)
{
    const int e = r->frame == NULL || r->next > r->frame->range.last ? read_frame(r) : 0;
    const struct pack_record *at;

    if (e < 0)
        return e;
    at = &r->record[r->next++ - r->frame->range.first];
    *ret = at->record;
    *ret_payload = at->payload;
    return 1;
}

int orphan_reader_next(struct orphan_reader *r, struct log_record *ret, const void **ret_payload)
{
    struct record_header *h = r->buf;
    uint32_t bytes;
    int e;

    assert(r->next >= r->head.first);
    if (r->next > r->head.last)
        return memcmp(r->digest, r->head.after, SHA256_BYTES) == 0 ? 0 : -EILSEQ;
    if (r->head.version >= ORPHAN_VERSION_PACKED)
        return next_packed(r, ret, ret_payload);
    e = file_read(r->file, r->buf, LOG_HEADER_BYTES, r->offset);
    if (e < 0)
        return e;
    if (h->magic != RECORD_MAGIC || h->agreed.index != r->next ||
        h->agreed.payload_bytes > LOG_RECORD_BYTES_MAX - LOG_HEADER_BYTES ||
        memcmp(h->agreed.before, r->digest, SHA256_BYTES) != 0)
        return -EILSEQ;
    bytes = record_bytes(h->agreed.payload_bytes);
    e = file_read(r->file, r->buf, bytes, r->offset);
    if (e == 0 && record_check_payload(h) != NULL)
        e = -EILSEQ;
    if (e < 0)
        return e;
    record_digest(h, r->digest);
    record_decode(h, ret);
    *ret_payload = (const uint8_t *)r->buf + LOG_HEADER_BYTES;
    r->offset += bytes;
    r->next++;
    return 1;
}

void orphan_reader_name(const struct orphan_reader *r, const struct log_record *last,
                        char ret[ORPHAN_NAME_BYTES])
{
    const bool is_within_frame = r->frame != NULL && r->next <= r->frame->range.last;
    struct orphan_head h = { .epoch = last->term >> CLUSTER_EPOCH_SHIFT,
                             .first = r->head.first,
                             .last = last->index };

    assert(last->index + 1 == r->next);
    memcpy(h.after, is_within_frame ? r->record[r->next - r->frame->range.first].before : r->digest,
           SHA256_BYTES);
    orphan_name(&h, ret);
}

const struct orphan_head *orphan_reader_head(const struct orphan_reader *r) { return &r->head; }

void orphan_reader_close(struct orphan_reader *r)
{
    if (r == NULL)
        return;
    if (r->file >= 0)
        close(r->file);
    pack_close(r->pack);
    unpacker_close(r->unpacker);
    free(r->buf);
    free(r);
}

/* The key may have been rotated while the file was written. */
static int tell_keys(struct orphan_reader *r, const char *name, log_keys_fn each, void *arg)
{
    struct cipher_key key = { 0 }, before = { 0 };
    char error[PACK_ERROR_BYTES];
    struct byte_source source;
    int e = 0;

    if (r->head.version != ORPHAN_VERSION_ENCRYPTED)
        return each(arg, &key, name, r->head.last);
    while (e == 0 && r->offset - LOG_ALIGN < r->head.bytes) {
        e = load_pack(r, &source) ?: pack_read_key(&source, &key, error);
        if (e == 0 && strcmp(key.id, before.id) != 0)
            e = each(arg, &key, name, r->head.last);
        before = key;
    }
    return e;
}

static bool has_record(const char *dir, const struct orphan_file *f, const struct log_record *of)
{
    struct orphan_reader *reader;
    struct log_record r = { 0 };
    const void *payload;
    int e = 1;

    if (of->index < f->head.first || of->index > f->head.last ||
        orphan_reader_open(&reader, dir, f->name) < 0)
        return false;
    while (e > 0 && r.index < of->index)
        e = orphan_reader_next(reader, &r, &payload);
    orphan_reader_close(reader);
    return e > 0 && (of->term ?: r.term) == r.term && (of->time_ns ?: r.time_ns) == r.time_ns;
}

int orphan_first_cut(const struct cluster *c, uint64_t epoch, const struct log_record *of,
                     uint64_t *ret_index)
{
    struct orphan_file *f = malloc(ORPHANS_MAX * sizeof *f);
    const int n = f != NULL ? orphan_list(c->config.dir, f, ORPHANS_MAX) : -ENOMEM;

    *ret_index = UINT64_MAX;
    for (int i = 0; i < n; i++) {
        const struct orphan_head *h = &f[i].head;

        if (f[i].error == 0 && epoch <= h->epoch && epoch < h->into && h->first < *ret_index &&
            (of == NULL || has_record(c->config.dir, &f[i], of)))
            *ret_index = h->first;
    }
    free(f);
    return n < 0 ? n : 0;
}

int orphan_keys_each(const char *dir, log_keys_fn each, void *arg)
{
    struct orphan_file *file = calloc(ORPHANS_MAX, sizeof *file);
    const int n = file != NULL ? orphan_list(dir, file, ORPHANS_MAX) : -ENOMEM;
    int e = n < 0 ? n : 0;

    for (int i = 0; e == 0 && i < n; i++) {
        struct orphan_reader *r = NULL;

        e = orphan_reader_open(&r, dir, file[i].name) ?: tell_keys(r, file[i].name, each, arg);
        e = e == -EILSEQ || e == -ENOENT ? 0 : e;
        orphan_reader_close(r);
    }
    free(file);
    return e;
}

int orphan_mark_reconciled(const char *dir, const char *name)
{
    char from[PATH_MAX], to[PATH_MAX], done[ORPHAN_NAME_BYTES + sizeof DONE];
    int e;

    if (strchr(name, '/') != NULL || strlen(name) >= ORPHAN_NAME_BYTES)
        return -EINVAL;
    if (strncmp(name, DONE, strlen(DONE)) == 0)
        return 0;
    if (strncmp(name, OPEN, strlen(OPEN)) != 0)
        return -EINVAL;
    snprintf(done, sizeof done, DONE "%s", name + strlen(OPEN));
    e = path_of(dir, name, from);
    if (e == 0)
        e = path_of(dir, done, to);
    return e == 0 ? file_rename_durably(AT_FDCWD, from, to) : e;
}
