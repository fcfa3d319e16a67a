/*
 * holdings.c - the kinds of objects in a bucket, and how one is listed, checked and copied.
 */
#include "archiver/holdings/holdings.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "archive/catalog.h"
#include "audit/trail/days.h"
#include "base/clock.h"
#include "base/crypto/encrypted_file.h"
#include "base/text_fault.h"
#include "audit/tree/note.h"
#include "audit/tree/span.h"

#define SIGNERS          "signers/"
#define OBJECT_BYTES_MAX (2ull << 30)
#define KEY_BYTES        128u /* an encrypted file names its key within so many */

#define FAIL(h, code, ...) text_fail((h)->call->why, BUCKET_WHY_BYTES, code, __VA_ARGS__)

static int damaged(struct holdings *h, const char *name, const char *why)
{
    return FAIL(h, -EILSEQ, "%s/%s is damaged: %s", bucket_url(h->bucket), name, why);
}

static int read_stored(struct holdings *h, const struct bucket_object *o, struct buffer *ret)
{
    free(ret->data);
    *ret = (struct buffer){ .data = o->bytes <= OBJECT_BYTES_MAX ? malloc(o->bytes + 1) : NULL,
                            .bytes = o->bytes,
                            .room = o->bytes + 1 };
    return ret->data != NULL ? bucket_read(h->bucket, h->call, o, ret->data, o->bytes, 0)
                             : FAIL(h, -ENOMEM, "there is no memory for %s", o->name);
}

static int convert(struct holdings *h, const char *name, struct buffer *b, bool encrypts)
{
    struct buffer result = { 0 };
    const struct byte_source from = byte_source_memory(b->data, b->bytes, name);
    const struct byte_sink to = byte_sink_memory(&result);
    const int e = (encrypts ? encrypted_file_write : encrypted_file_read)(h->ring, name, &from, &to,
                                                                          h->call->why);

    free(b->data);
    *b = result;
    return e;
}

static int decrypt(struct holdings *h, const struct holding *k, const char *name, struct buffer *b)
{
    return k->is_encrypted && encrypted_file_is(b->data, b->bytes) ? convert(h, name, b, false) : 0;
}

/* --- the kinds -------------------------------------------------------------------------------- */

/* A restored cluster finishes the day of its point itself. */
static bool day_is_within(const char *name, const struct holding_point *p)
{
    char day[DAYS_NAME_BYTES];

    days_name(p->time_s / (TRAIL_DAY_NS / NS_PER_S), day);
    return strcmp(name, day) < 0;
}

static int day_check(struct holdings *h, const char *name, const struct buffer *text)
{
    const char *mark = strstr(name, DAYS_MARK);
    size_t wrong = 0;
    json_t *entries = text->bytes > 0 ? lines_settle((const char *)text->data, text->bytes, &wrong)
                                      : json_array();

    if (entries == NULL)
        return FAIL(h, -ENOMEM, "there is no memory for %s", name);
    json_decref(entries);
    if (mark != NULL) {
        struct bucket_object edition = { 0 };

        snprintf(edition.name, sizeof edition.name, "%.*s.jsonl", (int)(mark - name), name);
        return bucket_stat(h->bucket, h->call, &edition);
    }
    return wrong > 0 || (text->bytes > 0 && text->data[text->bytes - 1] != '\n')
               ? damaged(h, name, "it has lines that are no entries")
               : 0;
}

static int key_check(struct holdings *h, const char *name, const struct buffer *text)
{
    struct note_keys *keys = calloc(1, sizeof *keys);
    const char *why;

    if (keys == NULL)
        return FAIL(h, -ENOMEM, "there is no memory for %s", name);
    why = note_keys_parse(keys, (const char *)text->data, text->bytes);
    why = why == NULL && keys->n == 0 ? "it has no key" : why;
    free(keys);
    return why != NULL ? damaged(h, name, why) : 0;
}

/* A damaged key is left out, and key_check() reports it. */
static int add_key(void *arg, const struct bucket_object *o)
{
    struct holdings *h = arg;
    struct buffer text = { 0 };
    const int e = read_stored(h, o, &text);

    if (e == 0)
        (void)note_keys_parse(h->keys, (const char *)text.data, text.bytes);
    free(text.data);
    return holding_fails_alone(e) ? 0 : e;
}

static bool index_is_within(const char *name, const struct holding_point *p)
{
    return strtoull(name, NULL, 10) <= p->index;
}

static int note_check(struct holdings *h, const char *name, const struct buffer *text)
{
    char why[NOTE_WHY_BYTES];
    struct note n;
    const char *wrong = note_parse(&n, (const char *)text->data, text->bytes);
    int e = 0;

    if (wrong != NULL || n.index != strtoull(strchr(name, '/') + 1, NULL, 10))
        return damaged(h, name, wrong ?: "it is of another record than its name says");
    if (h->keys == NULL) {
        h->keys = calloc(1, sizeof *h->keys);
        e = h->keys != NULL ? holding_each(h, holding_of(SIGNERS), add_key, h)
                            : FAIL(h, -ENOMEM, "there is no memory for the public keys");
    }
    if (e < 0 || note_verify(&n, h->keys->at, h->keys->n, why) > 0)
        return e;
    free(h->keys); /* the next attempt reads them again: a node may just have got a new one */
    h->keys = NULL;
    return FAIL(h, -EILSEQ, "%s/%s does not fit the keys in " SIGNERS ": %s", bucket_url(h->bucket),
                name, why);
}

static int span_check(struct holdings *h, const char *name, const struct buffer *plain)
{
    struct span span;

    return span_parse(&span, name, plain->data, plain->bytes) < 0
               ? damaged(h, name, "it does not have the hashes that its name says")
               : 0;
}

const struct holding holdings_all[] = {
    { "packs", "packs", CATALOG_PACKS, .form = HOLDING_CHAIN },
    { "trailDays", "days of the audit trail", DAYS_IN_BUCKET, HOLDING_OBJECTS, true, day_is_within,
      day_check },
    { "publicKeys", "public keys", SIGNERS, HOLDING_OBJECTS, .check = key_check },
    { "signedCheckpoints", "signed checkpoints", "checkpoints/", HOLDING_OBJECTS, false,
      index_is_within, note_check },
    { "treeSpans", "spans of the Merkle tree", SPAN_FOLDER, HOLDING_OBJECTS, true, NULL,
      span_check },
    { "tables", "tables", "_tables/", .form = HOLDING_DERIVED },
    { .name = NULL },
};

const struct holding *holding_of(const char *name)
{
    HOLDINGS_EACH (k) {
        if (strncmp(name, k->folder, strlen(k->folder)) == 0)
            return k;
    }
    return NULL;
}

/* --- lists ------------------------------------------------------------------------------------ */

struct walk {
    const struct holdings *h;
    const struct holding *kind;
    const char *after;
    bucket_list_fn each;
    void *arg;
};

/* A store may send earlier names all the same. Subfolders are of a table with the folder's name. */
static int visit(void *arg, const struct bucket_object *o)
{
    const struct walk *w = arg;
    const struct holding *k = w->kind;

    if (holding_of(o->name) != k || strcmp(o->name, w->after) <= 0 ||
        strcmp(o->name, k->folder) == 0 || strchr(o->name + strlen(k->folder), '/') != NULL ||
        (w->h->point != NULL && k->is_within != NULL &&
         !k->is_within(o->name + strlen(k->folder), w->h->point)))
        return 0;
    return w->each(w->arg, o);
}

static int walk(struct walk w)
{
    const struct bucket_listing l = { w.kind->folder, w.after[0] != '\0' ? w.after : NULL,
                                      .each = visit, .arg = &w };

    assert(w.kind->form != HOLDING_CHAIN);
    return bucket_list(w.h->bucket, w.h->call, &l);
}

int holding_each(struct holdings *h, const struct holding *k, bucket_list_fn each, void *arg)
{
    return walk((struct walk){ h, k, "", each, arg });
}

struct page {
    struct bucket_object *at;
    int n, room;
};

static int add_to_page(void *arg, const struct bucket_object *o)
{
    struct page *p = arg;

    assert(p->n < p->room);
    p->at[p->n++] = *o;
    return p->n == p->room;
}

int holding_list(struct holdings *h, const struct holding *k, const char *after,
                 struct bucket_object *ret, int room)
{
    struct page p = { ret, 0, room };
    const int e = walk((struct walk){ h, k, after, add_to_page, &p });

    return e < 0 ? e : p.n;
}

int holdings_has_objects(struct holdings *h)
{
    struct bucket_object o;
    int n = 0;

    HOLDINGS_EACH (k) {
        n = n == 0 && k->form == HOLDING_OBJECTS ? holding_list(h, k, "", &o, 1) : n;
    }
    return n;
}

/* --- one object ------------------------------------------------------------------------------- */

/* No node thaws these: Sluice's rule freezes only packs. */
static int name_thaw(struct holdings *h, const struct bucket_object *o, int e)
{
    return e == -ENOMEDIUM ? FAIL(h, e,
                                  "%s/%s is in an offline storage class: run `aws s3api "
                                  "restore-object` for it",
                                  bucket_url(h->bucket), o->name)
                           : e;
}

/* Bytes may be damaged on their way, so only a second failure counts. */
int holding_check(struct holdings *h, const struct holding *k, const struct bucket_object *o)
{
    struct buffer text = { 0 };
    int e = -EILSEQ;

    assert(k->form == HOLDING_OBJECTS);
    for (unsigned i = 0; i < 2 && e == -EILSEQ; i++) {
        e = read_stored(h, o, &text) ?: decrypt(h, k, o->name, &text);
        e = e == 0 && k->check != NULL ? k->check(h, o->name, &text) : e;
    }
    free(text.data);
    return name_thaw(h, o, e);
}

int holding_read_key(struct holdings *h, const struct bucket_object *o, struct cipher_key *ret)
{
    uint8_t begin[KEY_BYTES];
    const size_t bytes = o->bytes < sizeof begin ? o->bytes : sizeof begin;
    const int e = bucket_read(h->bucket, h->call, o, begin, bytes, 0);

    if (e == 0)
        encrypted_file_key(begin, bytes, ret);
    return name_thaw(h, o, e);
}

/* The copy is never replaced, so two reads must agree on it. */
int holding_copy(struct holdings *h, const struct holding *k, const struct bucket_object *o,
                 struct bucket *to)
{
    struct bucket_object copy = { .is_locked = true };
    struct buffer body = { 0 }, again = { 0 };
    int e = read_stored(h, o, &body) ?: read_stored(h, o, &again);

    assert(k->form != HOLDING_DERIVED && to != h->bucket);
    if (e == 0 && memcmp(body.data, again.data, o->bytes) != 0)
        e = FAIL(h, -EILSEQ, "two reads of %s/%s differ", bucket_url(h->bucket), o->name);
    free(again.data);
    e = e ?: decrypt(h, k, o->name, &body);
    if (e == 0 && k->is_encrypted && h->ring != NULL)
        e = convert(h, o->name, &body, true);
    memcpy(copy.name, o->name, sizeof copy.name);
    copy.bytes = body.bytes;
    e = e ?: bucket_create(to, h->call, &copy, body.bytes > 0 ? (void *)body.data : "");
    free(body.data);
    return e == 0 || e == -EEXIST ? bucket_stat(to, h->call, &copy) : name_thaw(h, o, e);
}
