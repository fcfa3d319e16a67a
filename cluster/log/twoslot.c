/*
 * twoslot.c - two copies of a small value; see twoslot.h.
 */
#include "cluster/log/twoslot.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"

#define SLOT_BYTES   4096u
#define SLOT_VERSION 1u

struct slot {
    uint32_t magic;
    uint32_t crc; /* of the whole slot, this field as zero */
    uint32_t version;
    uint32_t bytes;
    uint64_t sequence;
    uint8_t payload[SLOT_BYTES - 24];
};
static_assert(sizeof(struct slot) == SLOT_BYTES, "stored");
static_assert(TWOSLOT_PAYLOAD_MAX <= SLOT_BYTES - 24, "fits");

static uint32_t slot_crc(struct slot *s)
{
    uint32_t stored = s->crc, crc;

    s->crc = 0;
    crc = crc32c(0, s, sizeof *s);
    s->crc = stored;
    return crc;
}

static void slot_fill(struct slot *s, uint32_t magic, uint64_t sequence, const void *payload,
                      size_t bytes)
{
    memset(s, 0, sizeof *s);
    s->magic = magic;
    s->version = SLOT_VERSION;
    s->bytes = (uint32_t)bytes;
    s->sequence = sequence;
    memcpy(s->payload, payload, bytes);
    s->crc = slot_crc(s);
}

/* Returns the slot's sequence, or 0 if the slot is bad. Fills ret_payload if it is good. */
static uint64_t slot_read(struct twoslot *t, int which, uint32_t magic, void *ret_payload,
                          size_t bytes)
{
    struct slot *s = t->page;
    int64_t n = t->disk->ops->read(t->disk, t->file, s, SLOT_BYTES, (uint64_t)which * SLOT_BYTES);

    if (n != SLOT_BYTES || s->magic != magic || s->version != SLOT_VERSION ||
        s->crc != slot_crc(s) || s->bytes != bytes)
        return 0;
    if (s->sequence > INT64_MAX) /* never written; 0 could follow it */
        return 0;
    memcpy(ret_payload, s->payload, bytes);
    return s->sequence;
}

static int slot_write(struct twoslot *t, int which)
{
    return t->disk->ops->write_now(t->disk, t->file, t->page, SLOT_BYTES,
                                   (uint64_t)which * SLOT_BYTES);
}

static int write_both(struct twoslot *t)
{
    int e = slot_write(t, 0);

    return e < 0 ? e : slot_write(t, 1);
}

/* Creates the file under its name only when it is complete. */
static int create(struct twoslot *t, const char *name, uint32_t magic, const void *payload,
                  size_t bytes)
{
    struct disk *d = t->disk;
    char tmp[80];
    int e = snprintf(tmp, sizeof tmp, "%s.tmp", name);

    assert(e > 0 && (size_t)e < sizeof tmp);
    e = d->ops->remove(d, tmp);
    if (e < 0 && e != -ENOENT)
        return e;
    t->file = d->ops->open(d, tmp, true);
    if (t->file < 0)
        return t->file;
    t->sequence = 1;
    slot_fill(t->page, magic, t->sequence, payload, bytes);
    e = write_both(t);
    if (e == 0)
        e = d->ops->rename(d, tmp, name);
    return e < 0 ? e : d->ops->sync_dir(d);
}

/* Reads both slots and makes them equal again. */
static int load(struct twoslot *t, uint32_t magic, void *payload, size_t bytes)
{
    uint8_t value[2][TWOSLOT_PAYLOAD_MAX];
    uint64_t sequence[2];
    int best, e;

    for (int i = 0; i < 2; i++)
        sequence[i] = slot_read(t, i, magic, value[i], bytes);
    best = sequence[1] > sequence[0];
    if (sequence[best] == 0)
        return -EILSEQ;
    memcpy(payload, value[best], bytes);
    t->sequence = sequence[best];
    slot_fill(t->page, magic, t->sequence, payload, bytes);
    if (sequence[0] == sequence[1])
        return 0;
    e = slot_write(t, !best);
    return e < 0 ? e : 1;
}

int twoslot_open(struct twoslot *t, struct disk *d, const char *name, uint32_t magic, void *payload,
                 size_t bytes)
{
    int e;

    assert(bytes > 0 && bytes <= TWOSLOT_PAYLOAD_MAX && magic != 0);
    *t = (struct twoslot){ .disk = d, .file = -1 };
    t->page = aligned_alloc(SLOT_BYTES, SLOT_BYTES);
    if (t->page == NULL)
        return -ENOMEM;
    t->file = d->ops->open(d, name, false);
    if (t->file >= 0)
        e = load(t, magic, payload, bytes);
    else if (t->file == -ENOENT)
        e = create(t, name, magic, payload, bytes);
    else
        e = t->file;
    if (e < 0)
        twoslot_close(t);
    return e;
}

static void fill_next(struct twoslot *t, const void *payload, size_t bytes)
{
    struct slot *s = t->page;

    assert(t->file >= 0 && s->bytes <= bytes && bytes <= TWOSLOT_PAYLOAD_MAX && s->magic != 0);
    assert(!t->writing);
    t->sequence++;
    slot_fill(s, s->magic, t->sequence, payload, bytes);
}

int twoslot_write(struct twoslot *t, const void *payload, size_t bytes)
{
    fill_next(t, payload, bytes);
    return write_both(t);
}

static void on_slot_written(struct disk_write *w, int result)
{
    struct twoslot *t = w->owner;

    t->error = result;
    t->writing = result == 0 && w->offset == 0;
    w->offset = SLOT_BYTES;
    if (t->writing)
        t->disk->ops->write(t->disk, w);
}

void twoslot_begin(struct twoslot *t, const void *payload, size_t bytes)
{
    assert(t->error == 0);
    fill_next(t, payload, bytes);
    t->io = (struct disk_write){
        .file = t->file, .buf = t->page, .bytes = SLOT_BYTES, .done = on_slot_written, .owner = t
    };
    t->writing = true;
    t->disk->ops->write(t->disk, &t->io);
}

void twoslot_close(struct twoslot *t)
{
    if (t->file >= 0)
        t->disk->ops->close(t->disk, t->file);
    free(t->page);
    t->file = -1;
    t->page = NULL;
}

/* For the offline check: reads the value without changing anything. */
int twoslot_peek(struct disk *d, const char *name, uint32_t magic, void *payload, size_t bytes)
{
    struct twoslot t = { .disk = d, .file = -1 };
    uint8_t value[TWOSLOT_PAYLOAD_MAX];
    uint64_t best = 0, other;
    int bad = 0;

    assert(bytes > 0 && bytes <= TWOSLOT_PAYLOAD_MAX);
    t.page = aligned_alloc(SLOT_BYTES, SLOT_BYTES);
    if (t.page == NULL)
        return -ENOMEM;
    t.file = d->ops->open(d, name, false);
    if (t.file < 0) {
        free(t.page);
        return t.file;
    }
    for (int i = 0; i < 2; i++) {
        other = slot_read(&t, i, magic, value, bytes);
        if (other > best)
            memcpy(payload, value, bytes);
        bad += other == 0;
        best = other > best ? other : best;
    }
    twoslot_close(&t);
    return bad == 2 ? -EILSEQ : bad;
}
