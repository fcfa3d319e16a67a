/*
 * set_private.h - the decision network of pattern_set.h, for its files:
 *
 *   set_test.c      a test from each field of a pattern
 *   set_clause.c    clauses from a pattern, and the order of their tests
 *   set_network.c   nodes from the clauses of all patterns
 *   set_sieve.c     the types and symbols that any clause wants
 *   set_match.c     leads an event through the nodes
 *   pattern_set.c   the set and its memory
 *
 * A pattern matches if one of its clauses does, and a clause if all its tests hold. A node has a
 * branch for each member of the event by which it tells clauses apart, and a branch has an edge for
 * each text, prefix, suffix or range that they want there. The clauses that are left at a node are
 * its candidates, with the tests that the way to it has not answered:
 *
 *   root -- symbol -- "AAPL" ---- price -- above 190 -- rule 1
 *        |         |                    `- above 200 -- rule 2, if type is "trade"
 *        |         `- "MS"... --- rule 3
 *        `- type ---- "trade" --- size --- ...
 *
 * A clause is in one branch of a node, and the event takes all branches. So patterns do not
 * multiply one another. Lists and $or multiply within a pattern, and SET_GROWTH limits that.
 */
#ifndef SLUICE_PATTERN_SET_PRIVATE_H
#define SLUICE_PATTERN_SET_PRIVATE_H

#include "pattern/pattern_private.h"
#include "pattern/pattern_set.h"
#include "pattern/text_table.h"

/* A pattern with n values and operators has at most SET_GROWTH * n + SET_GROWTH_FREE edges. */
#define SET_GROWTH      4u
#define SET_GROWTH_FREE 32u
#define SET_DEPTH_MAX   6u /* edges from the root to a node */
#define SET_FEW         3u /* so many are tried faster than looked up */

/* Numbers are counted in units of 10^-EVENT_SCALE_MAX, which is exact for those of events. */
#define SET_NUMBER_ABSENT (-2 * DECIMAL_UNITS_MAX)

#define SET_SIEVE_BYTES    8192u
#define SET_MADE_BYTES_MAX 136u /* the longest id in hexadecimal */

enum key_kind { KEY_TEXT, KEY_NUMBER, KEY_ATTRIBUTE };

/* A member of events, or an attribute, and its value in the event that is matched. */
struct set_key {
    uint64_t round; /* the value is that of this match */
    enum key_kind kind;
    uint32_t id;          /* the member's number; attributes follow */
    struct text_key text; /* its text is NULL if the event has none */
    __int128 number;
    struct set_key *next_present; /* of the attributes that the event has */
    uint32_t distinct;            /* how many values the patterns name */
    char *made;                   /* for a text that the view would overwrite */
};

struct set_range {
    __int128 low, high; /* both belong to it */
};

/* Texts, of which a value has to be one. */
struct set_texts {
    uint32_t n, owner;     /* more than SET_FEW are in the set's table */
    struct text_key *text; /* else here */
};

/* Any other condition on a text. */
struct set_other {
    const struct condition *condition;
    struct set_texts but; /* of anything-but, if it has texts alone */
};

enum test_kind {
    TEST_TEXT,
    TEST_NUMBER,
    TEST_FIELD,  /* match.h answers: levels, bodyBase64, attributes with an $or, JSON */
    TEST_EITHER, /* and for an $or that would grow too much */
};

struct set_test {
    uint64_t round; /* `holds` is the answer in this match */
    enum test_kind kind;
    bool holds, may_be_absent;
    struct set_key *key;
    union {
        struct {
            struct set_texts texts;
            struct set_other *other;
            uint32_t others;
        };
        struct {
            struct set_range *range; /* sorted, and apart */
            uint32_t ranges;
        };
        const struct pattern_either *either;
    };
    const struct pattern_field *field;
    /* For the making of the network: */
    uint32_t edges;          /* 0: no branch can stand for it */
    bool is_sure;            /* it holds for each value that takes one of its edges */
    float share;             /* a guess: for so much of all events it holds */
    struct set_test *before; /* in its clauses */
};

struct set_candidate {
    uint32_t pattern, tests;
    struct set_test **test;
};

enum way_kind { WAY_WHOLE, WAY_PREFIX, WAY_SUFFIX };

/* The part of a text that is looked up. */
struct set_way {
    uint8_t kind;
    bool is_folded;
    uint32_t bytes; /* 0 for the whole */
    uint32_t owner; /* of its edges in the set's table, which lead to nodes */
};

/* The edges of a branch are sorted by their low ends. They are a search tree, too: the middle one
 * of each part is its root. */
struct set_range_edge {
    struct set_range range;
    __int128 highest; /* in the part */
    struct set_node *to;
};

struct set_branch {
    struct set_key *key;
    uint32_t n;
    union {
        struct set_way *way; /* short ones first */
        struct set_range_edge *edge;
    };
};

struct set_node {
    uint32_t candidates, member_branches, attribute_branches;
    struct set_candidate *candidate;
    struct set_branch *branch; /* by the ids of their keys */
};

struct pattern_set {
    uint64_t round;  /* counts the matches */
    uint64_t *found; /* for each pattern: the last round in which it matched */
    struct set_node *root;
    struct text_table table;
    uint32_t owners;
    struct set_key *member; /* by its number */
    uint32_t keys;
    unsigned attributes_member;
    bool needs_enrichment;
    struct set_chunk *chunk;
    uint8_t sieve[SET_SIEVE_BYTES]; /* by a symbol's hash: a bit for each type */

    /* The match that runs: */
    struct event_view *view;
    uint32_t *matched, matches;
    uint64_t attributes_round;
    struct set_key *present;
};

#define SET_OWNER_ATTRIBUTES 1u /* from names to keys */

/* --- pattern_set.c ---------------------------------------------------------------------------- */

/* Zeroed, and freed with the set; NULL without memory. */
void *set_memory(struct pattern_set *s, size_t n, size_t bytes);

/* --- set_test.c ------------------------------------------------------------------------------- */

/* An edge that a test needs. */
struct set_edge {
    struct set_way way;
    struct text_key text;
    struct set_range range;
};

/* Makes the test for a field at the top of an event, or for an attribute. `seen` has the values of
 * all tests so far, and counts them for each key. NULL without memory. */
struct set_test *set_test_make(struct pattern_set *s, const struct pattern_field *f,
                               struct text_table *seen);
/* Writes t->edges of them. */
void set_test_edges(const struct set_test *t, struct set_edge *ret);
/* Sets t->share, once all tests are made. */
void set_test_guess(struct set_test *t);

/* --- set_clause.c ----------------------------------------------------------------------------- */

struct set_clause {
    struct set_clause *next;
    uint32_t pattern, tests;
    struct set_test **test;
    uint32_t path;      /* the first so many tests may become edges, in their order */
    uint32_t sure;      /* and the first so many of these are answered by that */
    uint32_t edges_max; /* its part of the pattern's */
};

/* The clauses of all patterns, as a list. Returns how many there are, or -ENOMEM. */
int set_clauses_make(struct pattern_set *s, const struct pattern *const *pattern, uint32_t n,
                     struct set_clause **ret);

/* --- set_network.c ---------------------------------------------------------------------------- */

/* Sets s->root. Returns 0 or -ENOMEM. */
int set_network_make(struct pattern_set *s, const struct set_clause *first, uint32_t n);

/* --- set_sieve.c ------------------------------------------------------------------------------ */

void set_sieve_make(struct pattern_set *s, const struct pattern *const *pattern,
                    const struct set_clause *first);

#endif
