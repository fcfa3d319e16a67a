/*
 * grants.h - what a node's files of tokens and identities grant, and which grants any member has
 * removed (docs/design/removals.md).
 *
 * A grant is one role of one token, access key or name. It is known only by a hash of 64 bits.
 * A ban is the opposite: it counts as a removal from when it enters a member's files until it
 * leaves them. Its id has no role.
 *
 * The file `grants` in the data directory has, as little-endian numbers of 64 bits:
 *
 *   | XXH3 of the rest | "SLGRANT1" | C | H | C times: id, stamp | H ids that the files have |
 *
 * The first CLIENT_KINDS of the H ids are counts: (kind + 1) << 28 | clients << 4. A file of
 * release 0.5 has none.
 *
 * Thread:  any; the caller guards what it shares.
 * Memory:  a set is allocated, and free() frees it.
 * Limits:  GRANT_CHANGES_MAX.
 * Errors:  a negative errno, or NULL without memory.
 */
#ifndef SLUICE_NET_AUTH_GRANTS_H
#define SLUICE_NET_AUTH_GRANTS_H

#include "net/auth/identities.h"
#include "proto/node.pb.h"

#define GRANT_CHANGES_MAX 4096u /* the oldest one makes room */
/* The ban `certificates: refused`. With it, a removed name loses its certificates, too. */
#define GRANT_BAN_UNLISTED (~(uint64_t)ROLE_ANY)

enum client_kind {
    CLIENT_LINE,   /* a line of the tokens file */
    CLIENT_SECRET, /* an identity with a token or an access key */
    CLIENT_NAME,   /* an identity with neither */
    CLIENT_KINDS,
};

struct grant_set {
    bool has_counts;
    uint32_t clients[CLIENT_KINDS]; /* in the files that the set was made from */
    uint64_t n;
    uint64_t id[]; /* ascending */
};

/* The last time that a grant left a member's files, or came back into them. */
struct grant_change {
    uint64_t id;
    uint64_t stamp; /* the higher one counts; it is odd for a removal */
};

struct grant_changes {
    uint64_t n;
    struct grant_change at[GRANT_CHANGES_MAX]; /* by ascending id */
};

/* These return a holder. Its grants have the ids `holder | role`. */
uint64_t grants_holder_of_token(const uint8_t digest[TOKEN_DIGEST_BYTES]);
uint64_t grants_holder_of_key(const struct identity_entry *e);
uint64_t grants_holder_of_name(const char *name);
/* The ban of a key in `revoked`. */
uint64_t grants_ban_of_key(uint64_t key_mark);
bool grants_has(const struct grant_set *s, uint64_t id);
/* The roles that the set has for a holder. */
unsigned grants_roles(const struct grant_set *s, uint64_t holder);

/* All that the files grant or ban. Each may be NULL. */
struct grant_set *grants_of_files(const struct token_list *tokens, const struct identities *i);
/* The grants and bans whose last change is a removal. */
struct grant_set *grants_removed(const struct grant_changes *c);
/* A copy of s, with the bans or else the grants of `more` added. */
struct grant_set *grants_join(const struct grant_set *s, const struct grant_set *more, bool bans);
/* Do these files still have a removed grant, or lack the ban of a key? */
bool grants_are_outdated(const struct grant_set *held, const struct grant_set *removed);
/* A hash of the set, in which a repeated id counts once. */
uint64_t grants_digest(const struct grant_set *s);
bool grants_equal(const struct grant_set *a, const struct grant_set *b);

/* Records the difference between two versions of this node's files. If before is NULL, only the
 * bans are recorded. With was_stopped, the edit may be of any age, so a return undoes only the
 * removal that this node knows of. */
void grants_record(struct grant_changes *c, const struct grant_set *before,
                   const struct grant_set *after, uint64_t now_unix_ns, bool was_stopped);
/* As grants_record(), but leaves `known` as it is, and adds the changes to `edit`. */
void grants_prepare(struct grant_changes *edit, const struct grant_changes *known,
                    const struct grant_set *before, const struct grant_set *after,
                    uint64_t now_unix_ns, bool was_stopped);
/* Would merging the edit remove or bring back any grant? Bans do not count. */
bool grants_would_change(const struct grant_changes *known, const struct grant_changes *edit);
/* Says which accident an edit looks like, if any. `after` is made from tokens and i. */
sluice_v1_HeldEdit grants_judge(const struct grant_changes *known, const struct grant_set *before,
                                const struct grant_set *after, const struct token_list *tokens,
                                const struct identities *i);
/* Takes a change unless a later one is known. Returns whether it did. */
bool grants_merge(struct grant_changes *c, struct grant_change change);

[[nodiscard]] int grants_save(const char *dir, const struct grant_changes *c,
                              const struct grant_set *held);
/* ret_changes may be NULL. -EILSEQ: the file is damaged. */
int grants_load(const char *dir, struct grant_changes *ret_changes, struct grant_set **ret_held);

#endif
