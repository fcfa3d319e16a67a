/*
 * pack_chain.h - reads an archive without a node: finds the packs that continue each other, and
 * lays them out as a log's directory.
 *
 * Names and catalog entries only say which pack is tried first. A pack counts if its directory
 * begins with the digest at which the one before it ends. One that no node has verified is read
 * whole.
 *
 *   pack_chain.c        chooses the packs
 *   pack_chain_first.c  finds out where the log begins
 *   pack_chain_files.c  writes them into a directory
 *
 * Thread:  one, which may wait and does all writing. `threads` more fetch and check packs.
 * Memory:  the catalog, the links, and what prefetch.h allows.
 * Errors:  those of object.h, with the sentence in the call. -EXDEV: the bucket has the packs of
 *          two logs.
 */
#ifndef SLUICE_ARCHIVE_PACK_CHAIN_H
#define SLUICE_ARCHIVE_PACK_CHAIN_H

#include <errno.h>
#include <stdio.h>
#include <sys/types.h>

#include "archive/object.h"
#include "cluster/disk/pack_file.h"

struct pack_chain_link {
    struct catalog_object object;
    struct pack_range range;
    uint64_t new_first, new_time_ns; /* of its first record that the link before it lacks */
    bool has_base;                   /* it has the state before it, or needs none */
    bool cuts_segment;               /* its segments do not continue those of the link before it */
    bool is_frozen;
    /* The chain keeps these facts of the object, so that one request can open it again. A chain
     * has many links, so an unusually long version is looked up again instead. */
    char version[128];
    bool lacks_version;
    uint64_t bytes, sections_offset, directory_offset;
};

struct pack_chain {
    struct bucket *bucket;
    struct keyring *ring;
    struct bucket_call call;
    void (*progress)(void *arg, uint64_t done, uint64_t all); /* in packs; may be NULL */
    void *arg;
    size_t links_max;  /* it stops after so many, as if the next were damaged; 0: no limit */
    bool is_selection; /* the packs were picked by hand, so they may begin anywhere */
    uint64_t point_index, point_ns; /* no later record is needed; both 0: all are */
    unsigned threads;               /* see prefetch.h; 0: one request at a time */
    /* Sees the packs that are checked whole, on several threads at once. May be NULL. */
    const struct pack_visitor *visitor;

    struct pack_chain_link *at;
    size_t n, room;
    /* Why the chain ends before the bucket does; "": it does not. */
    char problem[BUCKET_WHY_BYTES];
    bool is_broken;   /* else only an upload that no node has verified is left out */
    bool is_cut;      /* it is broken, because a failover has cut the packs that follow */
    uint64_t resumes; /* the first record of the next pack after the break; 0: there is none */
    uint64_t lost;    /* the log has records from this one on before the chain; 0: it has none */
};

/* Begins with the best pack that has the record `since`, or a later one. A gap, a damaged pack or
 * a cut one ends the chain, and is no error. If that is in front of the log's first record, the
 * chain begins there instead, unless it has the point. `stubs` gets a stub of each pack that is not
 * recent, whose sections stay in the bucket. It may be NULL. */
int pack_chain_read(struct pack_chain *c, uint64_t since, struct disk *stubs);
/* Does it certainly have all records up to the point? */
bool pack_chain_has_point(const struct pack_chain *c);
void pack_chain_fini(struct pack_chain *c);

/* The first link that a log which ends in the link `last` has to hold itself. */
size_t pack_chain_first_local(const struct pack_chain *c, size_t last);
/* The state before `link` is folded from that of the link returned, if that has one. */
size_t pack_chain_state_link(const struct pack_chain *c, size_t link);
/* Makes a log of the links first..last, as local packs after a base. The base says that the links
 * before them are archived. */
[[nodiscard]] int pack_chain_write_log(struct pack_chain *c, struct disk *d, size_t first,
                                       size_t last);

struct pack_chain_stub {
    size_t link;
    bool check;                       /* the whole pack is read and checked first */
    const struct pack_name *replaces; /* the link's existing stub, which is removed; or NULL */
};
/* Writes the stubs that a node needs, in this order, each durably before the next. The stub of a
 * recent pack has all its frames, because a cluster that still runs removes that pack soon. */
[[nodiscard]] int pack_chain_write_stubs(struct pack_chain *c, struct disk *d,
                                         const struct pack_chain_stub *stubs, size_t n);
/* The link below `end` for which this stub was written, or -1. */
ssize_t pack_chain_find_stub(const struct pack_chain *c, struct disk *d, const char *file,
                             size_t end);

/* For pack_chain.c: the log's first record, as far as the bucket knows. It looks no further once
 * that is `enough`. */
int pack_chain_find_first(struct pack_chain *c, const struct catalog *catalog, uint64_t enough,
                          uint64_t *ret);
/* For pack_chain.c: closes a struct object_reader, as the release() of a prefetch_list. */
void pack_chain_release(void *reader);
/* For pack_chain.c: writes the bytes of an open pack from held_from on. */
[[nodiscard]] int pack_chain_write_file(struct pack_chain *c, struct disk *d,
                                        struct object_reader *r, uint64_t held_from);

#endif
