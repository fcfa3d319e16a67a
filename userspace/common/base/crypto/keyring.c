/*
 * keyring.c - loads the keys for encryption at rest, and finds them by id. One thread loads at a
 * time, and the others go on with the keys from before unless they lack theirs.
 */
#include "base/crypto/keyring.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"
#include "base/program.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "base/thread/second_try.h"

#define TEXT_BYTES_MAX (1u << 20)
#define COMMAND_MS_MAX 30000
#define RETRY_MS       1000u
#define SPACE          " \t\r"

struct keys {
    struct keyring_key *key;
    size_t n;
    size_t former; /* so many of the first ones are from earlier loads */
};

struct keyring {
    char *source;
    bool is_command;
    pthread_mutex_t loading; /* guards missed_ns; taken before `lock` */
    uint64_t missed_ns;      /* when an unknown id last made it load */
    _Atomic uint64_t loaded_ns;
    pthread_mutex_t lock; /* guards keys */
    struct keys keys;
};

static void keys_fini(struct keys *k)
{
    if (k->key != NULL)
        explicit_bzero(k->key, k->n * sizeof *k->key);
    free(k->key);
}

static const struct keyring_key *keys_find(const struct keys *k, const char *id)
{
    for (size_t i = k->n; i-- > 0;)
        if (id == NULL || strcmp(k->key[i].id, id) == 0)
            return &k->key[i];
    return NULL;
}

bool keyring_is_id(const char *id, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        char c = id[i], lower = c | 0x20;

        if (!(lower >= 'a' && lower <= 'z') && !(c >= '0' && c <= '9') && c != '.' && c != '_' &&
            c != '-')
            return false;
    }
    return bytes > 0 && bytes < KEYRING_ID_BYTES;
}

/* Returns NULL, or what is wrong with the line. */
static const char *add_line(struct keys *k, const char *line)
{
    size_t id_bytes = strcspn(line, SPACE);
    const char *hex = line + id_bytes + strspn(line + id_bytes, SPACE);
    struct keyring_key *key = &k->key[k->n++];
    const struct keys earlier = { .key = k->key, .n = k->n - 1 };

    if (!keyring_is_id(line, id_bytes))
        return "does not begin with an id of at most 31 letters, digits and ._-";
    memcpy(key->id, line, id_bytes);
    if (text_hex(hex, strnlen(hex, 2 * KEYRING_KEY_BYTES), key->secret, KEYRING_KEY_BYTES) !=
        KEYRING_KEY_BYTES)
        return "does not have 64 hex digits after the id";
    hex += 2 * KEYRING_KEY_BYTES;
    if (hex[strspn(hex, SPACE)] != '\0')
        return "has more than 64 hex digits after the id";
    return keys_find(&earlier, key->id) != NULL ? "repeats the id of an earlier line" : NULL;
}

/* Changes the text, which has a NUL after its bytes. */
static int parse(struct keys *k, char *text, size_t bytes, const char *name, char *error)
{
    const char *why = strlen(text) != bytes ? "is no text" : NULL;
    unsigned number = why != NULL;

    /* A line with a key is longer than its digits, and the first bad line ends the loop. */
    k->key = calloc(bytes / (2 * KEYRING_KEY_BYTES) + 1, sizeof *k->key);
    if (k->key == NULL)
        return text_fail(error, KEYRING_ERROR_BYTES, -ENOKEY,
                         "there is no memory for the keys of %s", name);
    text += strncmp(text, "\ufeff", 3) == 0 ? 3 : 0;
    while (why == NULL && text != NULL) {
        char *line = strsep(&text, "\n");

        number++;
        line += strspn(line, SPACE);
        if (*line != '\0' && *line != '#')
            why = add_line(k, line);
    }
    if (why != NULL)
        snprintf(error, KEYRING_ERROR_BYTES, "line %u of %s %s", number, name, why);
    else if (k->n == 0)
        snprintf(error, KEYRING_ERROR_BYTES, "%s has no key", name);
    return why != NULL || k->n == 0 ? -ENOKEY : 0;
}

static const char *name_of(const struct keyring *r)
{
    return r->is_command ? "the key command's output" : r->source;
}

static int read_command(const struct keyring *r, struct program_output *o, char *error)
{
    char why[KEYRING_ERROR_BYTES - 32];

    if (program_ask(o, r->source, COMMAND_MS_MAX, NULL, why, sizeof why) == 0)
        return 0;
    return text_fail(error, KEYRING_ERROR_BYTES, -ENOKEY, "the key command %s", why);
}

static int read_file(const struct keyring *r, struct program_output *o, char *error)
{
    ssize_t n;

    o->text = malloc(TEXT_BYTES_MAX + 1);
    n = o->text != NULL ? file_load(AT_FDCWD, r->source, o->text, TEXT_BYTES_MAX) : -ENOMEM;
    o->bytes = n > 0 ? (size_t)n : 0;
    if (n < 0 || n == TEXT_BYTES_MAX)
        return text_fail(error, KEYRING_ERROR_BYTES, -ENOKEY, "cannot read the key file %s: %s",
                         r->source, strerror(n < 0 ? (int)-n : EFBIG));
    o->text[n] = '\0';
    return 0;
}

/* Puts the keys that the new text lacks before its own. Files may still need them, and a node that
 * cannot read its packs has to stop. */
static int keep_former(struct keys *k, const struct keyring *r, char *error)
{
    struct keys all = { calloc(r->keys.n + k->n, sizeof *all.key), 0, 0 };

    if (all.key == NULL)
        return text_fail(error, KEYRING_ERROR_BYTES, -ENOKEY,
                         "there is no memory for the keys of %s", name_of(r));
    for (size_t i = 0; i < r->keys.n; i++) {
        const struct keyring_key *key = &r->keys.key[i];

        if (keys_find(k, key->id) != NULL)
            continue;
        all.key[all.n++] = *key;
        if (i >= r->keys.former)
            report_warn("key_removed",
                        "%s no longer has the key %s: it stays in use until this process ends; "
                        "`sluice log keys` says whether files still need it",
                        name_of(r), key->id);
    }
    all.former = all.n;
    memcpy(all.key + all.n, k->key, k->n * sizeof *k->key);
    all.n += k->n;
    keys_fini(k);
    *k = all;
    return 0;
}

/* The caller holds r->loading. */
static int load(struct keyring *r, char *error)
{
    struct program_output o = { 0 };
    struct keys keys = { 0 };
    int e = r->is_command ? read_command(r, &o, error) : read_file(r, &o, error);

    if (e == 0)
        e = parse(&keys, o.text, o.bytes, name_of(r), error);
    if (e == 0)
        e = keep_former(&keys, r, error);
    if (e == 0) {
        struct keys old = r->keys;

        assert(keys.n > 0);
        pthread_mutex_lock(&r->lock);
        r->keys = keys;
        pthread_mutex_unlock(&r->lock);
        keys = old;
    }
    r->loaded_ns = clock_monotonic_ns();
    keys_fini(&keys);
    if (o.text != NULL)
        explicit_bzero(o.text, o.bytes);
    program_fini(&o);
    return e;
}

int keyring_reload(struct keyring *r, char error[KEYRING_ERROR_BYTES])
{
    int e;

    pthread_mutex_lock(&r->loading);
    e = load(r, error);
    pthread_mutex_unlock(&r->loading);
    return e;
}

int keyring_open(struct keyring **ret, const char *file, const char *command,
                 char error[KEYRING_ERROR_BYTES])
{
    struct keyring *r = calloc(1, sizeof *r);
    bool is_command = command != NULL && *command != '\0';
    int e;

    assert(is_command != (file != NULL && *file != '\0'));
    if (r == NULL || (r->source = strdup(is_command ? command : file)) == NULL) {
        free(r);
        return text_fail(error, KEYRING_ERROR_BYTES, -ENOKEY, "there is no memory for the keys");
    }
    r->is_command = is_command;
    pthread_mutex_init(&r->loading, NULL);
    pthread_mutex_init(&r->lock, NULL);
    e = keyring_reload(r, error);
    for (unsigned n = 1; e < 0 && is_command && second_try_wait(n, NULL); n++)
        e = keyring_reload(r, error);
    if (e < 0)
        keyring_close(r);
    else
        *ret = r;
    return e;
}

void keyring_close(struct keyring *r)
{
    if (r == NULL)
        return;
    keys_fini(&r->keys);
    pthread_mutex_destroy(&r->loading);
    pthread_mutex_destroy(&r->lock);
    free(r->source);
    free(r);
}

static bool copy_key(struct keyring *r, const char *id, struct keyring_key *ret)
{
    const struct keyring_key *key;

    pthread_mutex_lock(&r->lock);
    key = keys_find(&r->keys, id);
    if (key != NULL)
        *ret = *key;
    pthread_mutex_unlock(&r->lock);
    return key != NULL;
}

int keyring_find(struct keyring *r, const char *id, struct keyring_key *ret,
                 char error[KEYRING_ERROR_BYTES])
{
    uint64_t loaded_ns = r->loaded_ns, now_ns = clock_monotonic_ns();
    int e = 0;

    /* Only a writer looks for a newer key, because the cluster thread reads packs, too. */
    if (id == NULL && now_ns - loaded_ns > KEYRING_AGE_MS * NS_PER_MS &&
        pthread_mutex_trylock(&r->loading) == 0) {
        (void)load(r, error);
        pthread_mutex_unlock(&r->loading);
    }
    if (copy_key(r, id, ret))
        return 0;
    assert(id != NULL);
    pthread_mutex_lock(&r->loading);
    if (r->missed_ns == 0 || now_ns > r->missed_ns + RETRY_MS * NS_PER_MS) {
        e = load(r, error);
        r->missed_ns = r->loaded_ns;
    }
    pthread_mutex_unlock(&r->loading);
    if (copy_key(r, id, ret))
        return 0;
    if (e == 0)
        snprintf(error, KEYRING_ERROR_BYTES, "%s does not have that key", name_of(r));
    return -ENOKEY;
}
