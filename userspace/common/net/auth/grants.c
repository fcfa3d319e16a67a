/*
 * grants.c - see grants.h.
 */
#include "net/auth/grants.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/file.h"

#define ROLES_PER_HOLDER 3u /* an admin's */
#define HOLDERS_PER_NAME 5u /* the name, two tokens, rotation_mark() and the access key */
#define FILE_BYTES_MAX   (8 << 20)
#define FILE_MAGIC       "SLGRANT1"
#define COUNT_KIND_SHIFT 28
#define COUNT_SHIFT      4
#define COUNT_MASK       0xffffffu

struct grants_file {
    uint64_t check;
    char magic[8];
    uint64_t changes, held;
    uint64_t word[];
};
static_assert(sizeof(struct grants_file) == 32 && sizeof(struct grant_change) == 16, "stored");
static_assert(TOKENS_BYTES_MAX / 2 * sizeof(uint64_t) <= FILE_BYTES_MAX / 2, "all grants fit");
static_assert(TOKENS_BYTES_MAX <= COUNT_MASK && ROLE_ANY >> COUNT_SHIFT == 0,
              "a count has no role");

static uint64_t holder_of(const void *data, size_t bytes, uint64_t seed)
{
    return XXH3_64bits_withSeed(data, bytes, seed) & ~(uint64_t)ROLE_ANY;
}

uint64_t grants_holder_of_token(const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    return holder_of(digest, TOKEN_DIGEST_BYTES, 1);
}

uint64_t grants_holder_of_name(const char *name) { return holder_of(name, strlen(name), 0); }

uint64_t grants_holder_of_key(const struct identity_entry *e)
{
    return holder_of(e->secret_digest, TOKEN_DIGEST_BYTES, grants_holder_of_name(e->key_id));
}

uint64_t grants_ban_of_key(uint64_t key_mark) { return holder_of(&key_mark, sizeof key_mark, 2); }

/* A grant that permits nothing, and only records that a token is a `previous_token`. */
static uint64_t rotation_mark(const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    return holder_of(digest, TOKEN_DIGEST_BYTES, 3) | ROLE_PRODUCER;
}

static bool is_ban(uint64_t id) { return (id & ROLE_ANY) == 0; }

/* Also compares changes, which begin with their id. */
static int by_id(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;

    return (*x > *y) - (*x < *y);
}

bool grants_has(const struct grant_set *s, uint64_t id)
{
    return bsearch(&id, s->id, s->n, sizeof *s->id, by_id) != NULL;
}

unsigned grants_roles(const struct grant_set *s, uint64_t holder)
{
    unsigned roles = 0;

    assert((holder & ROLE_ANY) == 0);
    for (unsigned role = 1; role < ROLE_ANY; role *= 2)
        roles |= grants_has(s, holder | role) ? role : 0;
    return roles;
}

static struct grant_set *set_new(size_t room)
{
    return calloc(1, sizeof(struct grant_set) + room * sizeof(uint64_t));
}

static void add(struct grant_set *s, uint64_t holder, unsigned roles)
{
    assert((unsigned)__builtin_popcount(roles) <= ROLES_PER_HOLDER);
    for (unsigned role = 1; role < ROLE_ANY; role *= 2) {
        if ((roles & role) != 0)
            s->id[s->n++] = holder | role;
    }
}

/* The roles that the set gives to an identity's secrets or, if it has none, to its name. */
static unsigned roles_of_entry(const struct grant_set *s, const struct identity_entry *e)
{
    if (!identity_has_secret(e))
        return grants_roles(s, grants_holder_of_name(e->name));
    return (e->has_token ? grants_roles(s, grants_holder_of_token(e->token)) : 0) |
           (e->has_previous_token ? grants_roles(s, grants_holder_of_token(e->previous_token))
                                  : 0) |
           (e->key_id[0] != '\0' ? grants_roles(s, grants_holder_of_key(e)) : 0);
}

/* Counts the clients of the files to which the set gives at least one of their roles. */
static void count_clients(const struct grant_set *s, const struct token_list *tokens,
                          const struct identities *i, uint32_t ret[CLIENT_KINDS])
{
    memset(ret, 0, CLIENT_KINDS * sizeof *ret);
    for (size_t k = 0; tokens != NULL && k < tokens->n; k++) {
        if (k == 0 || memcmp(tokens->digest[k - 1], tokens->digest[k], TOKEN_DIGEST_BYTES) != 0)
            ret[CLIENT_LINE] += grants_roles(s, grants_holder_of_token(tokens->digest[k])) != 0;
    }
    for (size_t k = 0; i != NULL && k < i->n; k++) {
        const struct identity_entry *e = &i->at[k];

        if ((roles_of_entry(s, e) & (e->role ?: ROLE_ALL)) != 0)
            ret[identity_has_secret(e) ? CLIENT_SECRET : CLIENT_NAME]++;
    }
}

struct grant_set *grants_of_files(const struct token_list *tokens, const struct identities *i)
{
    const size_t lines = tokens != NULL ? tokens->n : 0, names = i != NULL ? i->n : 0;
    const size_t revoked = i != NULL ? i->revoked_n : 0;
    struct grant_set *s =
        set_new(lines + names * HOLDERS_PER_NAME * ROLES_PER_HOLDER + revoked + 1);

    if (s == NULL)
        return NULL;
    for (size_t k = 0; k < lines; k++)
        add(s, grants_holder_of_token(tokens->digest[k]), ROLE_PRODUCER);
    for (size_t k = 0; k < names; k++) {
        const struct identity_entry *e = &i->at[k];

        if (!e->is_network && k != i->others)
            add(s, grants_holder_of_name(e->name), e->role ?: ROLE_ALL);
        if (e->has_token)
            add(s, grants_holder_of_token(e->token), e->role);
        if (e->has_previous_token) {
            add(s, grants_holder_of_token(e->previous_token), e->role);
            s->id[s->n++] = rotation_mark(e->previous_token);
        }
        if (e->key_id[0] != '\0')
            add(s, grants_holder_of_key(e), e->role);
    }
    for (size_t k = 0; k < revoked; k++)
        s->id[s->n++] = grants_ban_of_key(i->revoked[k]);
    if (i != NULL && i->is_closed)
        s->id[s->n++] = GRANT_BAN_UNLISTED;
    qsort(s->id, s->n, sizeof *s->id, by_id);
    count_clients(s, tokens, i, s->clients);
    s->has_counts = true;
    return s;
}

struct grant_set *grants_join(const struct grant_set *s, const struct grant_set *more, bool bans)
{
    struct grant_set *all = set_new(s->n + more->n);

    if (all == NULL)
        return NULL;
    memcpy(all, s, sizeof *s + s->n * sizeof *s->id);
    for (size_t i = 0; i < more->n; i++) {
        if (is_ban(more->id[i]) == bans && !grants_has(s, more->id[i]))
            all->id[all->n++] = more->id[i];
    }
    qsort(all->id, all->n, sizeof *all->id, by_id);
    return all;
}

bool grants_equal(const struct grant_set *a, const struct grant_set *b)
{
    return a->n == b->n && memcmp(a->id, b->id, a->n * sizeof *a->id) == 0 &&
           memcmp(a->clients, b->clients, sizeof a->clients) == 0;
}

uint64_t grants_digest(const struct grant_set *s)
{
    uint64_t digest = 0;

    for (size_t i = 0; i < s->n; i++) {
        assert(i == 0 || s->id[i - 1] <= s->id[i]);
        if (i == 0 || s->id[i] != s->id[i - 1])
            digest = XXH3_64bits_withSeed(&s->id[i], sizeof *s->id, digest);
    }
    return digest;
}

/* --- changes ---------------------------------------------------------------------------------- */

static bool is_removal(uint64_t stamp) { return stamp % 2 == 1; }

/* Returns 0 for a grant that has never changed. */
static uint64_t stamp_of(const struct grant_changes *c, uint64_t id)
{
    const struct grant_change *known = bsearch(&id, c->at, c->n, sizeof *c->at, by_id);

    return known != NULL ? known->stamp : 0;
}

struct grant_set *grants_removed(const struct grant_changes *c)
{
    struct grant_set *s = set_new(c->n);

    assert(c->n <= GRANT_CHANGES_MAX);
    for (size_t i = 0; s != NULL && i < c->n; i++) {
        if (is_removal(c->at[i].stamp))
            s->id[s->n++] = c->at[i].id;
    }
    return s;
}

bool grants_are_outdated(const struct grant_set *held, const struct grant_set *removed)
{
    for (size_t i = 0; i < removed->n; i++) {
        const uint64_t id = removed->id[i];

        if (id != GRANT_BAN_UNLISTED && grants_has(held, id) != is_ban(id))
            return true;
    }
    return false;
}

/* The id breaks a tie, so that all members forget the same change. */
static bool is_older(struct grant_change a, struct grant_change b)
{
    return a.stamp != b.stamp ? a.stamp < b.stamp : a.id < b.id;
}

bool grants_merge(struct grant_changes *c, struct grant_change change)
{
    struct grant_change *at = bsearch(&change.id, c->at, c->n, sizeof *c->at, by_id);

    assert(c->n <= GRANT_CHANGES_MAX);
    if (at == NULL && c->n == GRANT_CHANGES_MAX) {
        at = c->at;
        for (size_t i = 1; i < c->n; i++)
            at = is_older(c->at[i], *at) ? &c->at[i] : at;
    }
    if (at == NULL)
        at = &c->at[c->n++];
    else if (!is_older(*at, change))
        return false;
    /* Moves the free place to where the id belongs. */
    for (; at > c->at && at[-1].id > change.id; at--)
        at[0] = at[-1];
    for (; at + 1 < c->at + c->n && at[1].id < change.id; at++)
        at[0] = at[1];
    *at = change;
    return true;
}

/* The new stamp is above the known one even if this node's clock is behind. */
static void record(struct grant_changes *to, const struct grant_changes *c, uint64_t id,
                   bool removes, uint64_t now_unix_ns, bool was_stopped)
{
    const uint64_t at_ns = was_stopped && !removes ? 0 : now_unix_ns;
    const uint64_t known = stamp_of(c, id), stamp = MAX(known + 1, at_ns / 2 * 2 + removes);

    if (is_removal(known) == removes)
        return;
    assert(is_removal(stamp) == removes);
    (void)grants_merge(to, (struct grant_change){ id, stamp });
}

void grants_prepare(struct grant_changes *edit, const struct grant_changes *known,
                    const struct grant_set *before, const struct grant_set *after,
                    uint64_t now_unix_ns, bool was_stopped)
{
    for (size_t i = 0; before != NULL && i < before->n; i++) {
        if (!grants_has(after, before->id[i]))
            record(edit, known, before->id[i], !is_ban(before->id[i]), now_unix_ns, was_stopped);
    }
    for (size_t i = 0; i < after->n; i++) {
        if (before != NULL ? !grants_has(before, after->id[i]) : is_ban(after->id[i]))
            record(edit, known, after->id[i], is_ban(after->id[i]), now_unix_ns, was_stopped);
    }
}

void grants_record(struct grant_changes *c, const struct grant_set *before,
                   const struct grant_set *after, uint64_t now_unix_ns, bool was_stopped)
{
    grants_prepare(c, c, before, after, now_unix_ns, was_stopped);
}

bool grants_would_change(const struct grant_changes *known, const struct grant_changes *edit)
{
    for (const struct grant_change *c = edit->at; c < edit->at + edit->n; c++) {
        const uint64_t stamp = stamp_of(known, c->id);

        if (!is_ban(c->id) && c->stamp > stamp && is_removal(c->stamp) != is_removal(stamp))
            return true;
    }
    return false;
}

/* --- accidents -------------------------------------------------------------------------------- */

/* Does the edit bring back a removed grant, or make a previous token the current one again? */
static bool is_stale(const struct grant_changes *known, const struct grant_set *before,
                     const struct grant_set *after, const struct identities *i)
{
    for (const struct grant_change *c = known->at; c < known->at + known->n; c++) {
        if (!is_ban(c->id) && is_removal(c->stamp) && grants_has(after, c->id) &&
            !grants_has(before, c->id))
            return true;
    }
    for (size_t k = 0; i != NULL && k < i->n; k++) {
        const uint64_t mark = rotation_mark(i->at[k].token);

        if (i->at[k].has_token && grants_has(before, mark) && !grants_has(after, mark))
            return true;
    }
    return false;
}

/* Judges each file separately, so that a long file cannot hide the loss of a short one. */
static bool locks_out_most(const struct grant_set *before, const struct token_list *tokens,
                           const struct identities *i)
{
    const uint32_t *had = before->clients;
    uint32_t kept[CLIENT_KINDS];

    if (!before->has_counts) /* saved by release 0.5: any removal may be too large */
        return true;
    count_clients(before, tokens, i, kept);
    /* A name that has lost its token is still in the file, but its client is locked out. */
    kept[CLIENT_NAME] = MIN(kept[CLIENT_NAME], had[CLIENT_NAME]);
    return 2 * kept[CLIENT_LINE] < had[CLIENT_LINE] ||
           2 * (kept[CLIENT_SECRET] + kept[CLIENT_NAME]) < had[CLIENT_SECRET] + had[CLIENT_NAME];
}

sluice_v1_HeldEdit grants_judge(const struct grant_changes *known, const struct grant_set *before,
                                const struct grant_set *after, const struct token_list *tokens,
                                const struct identities *i)
{
    if (is_stale(known, before, after, i))
        return sluice_v1_HeldEdit_HELD_EDIT_STALE;
    if (locks_out_most(before, tokens, i))
        return sluice_v1_HeldEdit_HELD_EDIT_MOST_CLIENTS;
    /* `sluice deploy` writes this ban in the last line, so every truncation loses it. */
    if (grants_has(before, GRANT_BAN_UNLISTED) && !grants_has(after, GRANT_BAN_UNLISTED))
        return sluice_v1_HeldEdit_HELD_EDIT_TRUNCATED;
    return sluice_v1_HeldEdit_HELD_EDIT_NONE;
}

/* --- the file --------------------------------------------------------------------------------- */

static size_t file_bytes(uint64_t changes, uint64_t held)
{
    return sizeof(struct grants_file) + (2 * changes + held) * sizeof(uint64_t);
}

static uint64_t file_check(const struct grants_file *f)
{
    return XXH3_64bits((const char *)f + sizeof f->check,
                       file_bytes(f->changes, f->held) - sizeof f->check);
}

/* Leaves the temporary file of the next save with room for 1,000 more changes. That save empties
 * the file and so gets its blocks, which lets a removal outlast a restart with a full disk. */
static void keep_room(const char *temporary, size_t bytes)
{
    const int fd = file_create(AT_FDCWD, temporary);

    if (fd < 0)
        return;
    if (file_allocate(fd, bytes + 1000 * sizeof(struct grant_change)) < 0)
        (void)file_allocate(fd, bytes);
    close(fd);
}

int grants_save(const char *dir, const struct grant_changes *c, const struct grant_set *held)
{
    const size_t counts = held->has_counts ? CLIENT_KINDS : 0;
    const size_t bytes = file_bytes(c->n, counts + held->n);
    struct grants_file *f = malloc(bytes);
    char path[PATH_MAX], temporary[PATH_MAX];
    int e;

    assert(bytes <= FILE_BYTES_MAX);
    if (f == NULL)
        return -ENOMEM;
    memcpy(f->magic, FILE_MAGIC, sizeof f->magic);
    f->changes = c->n;
    f->held = counts + held->n;
    memcpy(f->word, c->at, c->n * sizeof *c->at);
    for (size_t k = 0; k < counts; k++)
        f->word[2 * c->n + k] = (k + 1) << COUNT_KIND_SHIFT | held->clients[k] << COUNT_SHIFT;
    memcpy(f->word + 2 * c->n + counts, held->id, held->n * sizeof *held->id);
    f->check = file_check(f);
    snprintf(path, sizeof path, "%s/grants", dir);
    snprintf(temporary, sizeof temporary, "%s/grants.new", dir);
    e = file_replace(AT_FDCWD, temporary, path, f, bytes, true);
    keep_room(temporary, bytes);
    free(f);
    return e;
}

/* Moves the counts of clients out of the ids that were read, if the file has them. */
static void take_counts(struct grant_set *s)
{
    for (size_t k = 0; k < CLIENT_KINDS; k++) {
        if (k == s->n || s->id[k] >> COUNT_KIND_SHIFT != k + 1)
            return;
    }
    for (size_t k = 0; k < CLIENT_KINDS; k++)
        s->clients[k] = s->id[k] >> COUNT_SHIFT & COUNT_MASK;
    s->has_counts = true;
    s->n -= CLIENT_KINDS;
    memmove(s->id, s->id + CLIENT_KINDS, s->n * sizeof *s->id);
}

static int file_take(const struct grants_file *f, size_t bytes, struct grant_changes *ret_changes,
                     struct grant_set **ret_held)
{
    struct grant_set *held;

    if (bytes < sizeof *f || memcmp(f->magic, FILE_MAGIC, sizeof f->magic) != 0 ||
        f->changes > GRANT_CHANGES_MAX || f->held > bytes ||
        bytes != file_bytes(f->changes, f->held) || f->check != file_check(f))
        return -EILSEQ;
    held = set_new(f->held);
    if (held == NULL)
        return -ENOMEM;
    held->n = f->held;
    memcpy(held->id, f->word + 2 * f->changes, held->n * sizeof *held->id);
    take_counts(held);
    *ret_held = held;
    if (ret_changes != NULL) {
        ret_changes->n = f->changes;
        memcpy(ret_changes->at, f->word, f->changes * sizeof *ret_changes->at);
    }
    return 0;
}

int grants_load(const char *dir, struct grant_changes *ret_changes, struct grant_set **ret_held)
{
    struct grants_file *f = malloc(FILE_BYTES_MAX);
    char path[PATH_MAX];
    ssize_t bytes;
    int e;

    if (f == NULL)
        return -ENOMEM;
    snprintf(path, sizeof path, "%s/grants", dir);
    bytes = file_load(AT_FDCWD, path, f, FILE_BYTES_MAX);
    e = bytes < 0 ? (int)bytes : file_take(f, (size_t)bytes, ret_changes, ret_held);
    free(f);
    return e;
}
