/*
 * disk.h - the one table of operations through which the log touches storage.
 *
 * disk_real.c is the real one (O_DIRECT|O_DSYNC, one directory); tests/lib/test_disk.c loses,
 * tears, reorders, rots, stalls and refuses. Names are file names within the disk's directory.
 *
 * Contract: a write that has completed is durable (as after O_DSYNC), and so are names when
 * sync_dir() has returned. sync_dir() also makes all earlier writes durable that are still in the
 * device's cache, even those of an earlier process. Writes in flight may reach the medium in any
 * order, in part (512-byte pieces) or not at all. Buffers, lengths and offsets of reads and writes
 * are multiples of 4 KiB. A file stays open until its writes have completed.
 */
#ifndef SLUICE_CLUSTER_DISK_H
#define SLUICE_CLUSTER_DISK_H

#include <stddef.h>
#include <stdint.h>

struct disk;
struct tiers;

/* As the file of a write without bytes: when that has completed, the names are durable. */
#define DISK_NAMES (-1)

/* One asynchronous write; the caller's memory until done() ran (from disk_poll() only). */
struct disk_write {
    int file;
    bool may_join; /* the disk may copy it into one request with its neighbours */
    const void *buf;
    size_t bytes;
    uint64_t offset;
    void (*done)(struct disk_write *w,
                 int result); /* 0 or a negative errno; a short write is -EIO */
    void *owner;
    struct disk_write *next;
};

/* One read ahead. It belongs to the caller, and buf to the disk, until read_wait(). */
struct disk_read {
    int file;
    void *buf;
    size_t bytes;
    uint64_t offset;
    /* for the disk only */
    int64_t result;
    bool pending;
};

struct disk_ops {
    /* Opens (create: makes, failing with -EEXIST) a file for direct I/O. Returns a handle >= 0. */
    int (*open)(struct disk *d, const char *name, bool create);
    void (*close)(struct disk *d, int file);
    /* Returns bytes read (short only at the end of the file) or a negative errno. */
    int64_t (*read)(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset);
    /* Begins a read. read_wait() waits for it, runs no done(), and returns the result that read()
     * would have had at some time in between. A few reads may be under way. Each one needs a
     * read_wait(). */
    void (*read_begin)(struct disk *d, struct disk_read *r);
    int64_t (*read_wait)(struct disk *d, struct disk_read *r);
    int64_t (*size)(struct disk *d, int file);
    /* Queues a write for the next poll(). Never fails here: errors come to done(). */
    void (*write)(struct disk *d, struct disk_write *w);
    /* Submits the queued writes, and runs done() for completed ones. wait: blocks until one has
     * completed, if any is in flight. Returns the work done; 0: nothing is left to do but wait. */
    int (*poll)(struct disk *d, bool wait);
    /* Sets the file's length. Growing (by zeros that need not have space yet) is durable when it
     * returns. Shrinking need not be: a power cut may bring the old length and content back. */
    int (*truncate)(struct disk *d, int file, uint64_t bytes);
    /* Gives an empty file this length, of zeros that have disk space but are not written. The next
     * write makes the length durable. After an error, such as -EOPNOTSUPP, it may have a part. */
    int (*allocate)(struct disk *d, int file, uint64_t bytes);
    /* Durable when it returns. */
    int (*write_now)(struct disk *d, int file, const void *buf, size_t bytes, uint64_t offset);
    int (*rename)(struct disk *d, const char *from, const char *to);
    int (*remove)(struct disk *d, const char *name);
    int (*sync_dir)(struct disk *d);
    /* Reserves room in the directory for the names of so many more files, as far as possible, so
     * that a rename does not meet a full disk. */
    void (*reserve_names)(struct disk *d, unsigned names);
    /* Calls each() for every file name. A result other than 0 ends the walk and is returned. */
    int (*list)(struct disk *d, int (*each)(void *arg, const char *name), void *arg);
    /* The number of bytes that files may still take, or a negative errno. */
    int64_t (*free_bytes)(struct disk *d);
    /* A descriptor for the event loop. It is readable when poll() has completions to run; -1: there
     * is none. */
    int (*event_fd)(struct disk *d);
    void (*fini)(struct disk *d);
};

struct disk {
    const struct disk_ops *ops;
    struct tiers *tiers; /* every disk also shows packed segments: tiers.h */
    bool buffered; /* the file system (tmpfs) has no O_DIRECT: for tests, to be told in status */
};

/* The real disk: dir must exist. writes_max bounds the writes in flight. Returns 0, -EBUSY (another
 * process has this directory open, for a second now), -EOPNOTSUPP (the file system refuses O_DIRECT
 * and is not tmpfs) or another negative errno. */
int disk_real_open(struct disk **ret, const char *dir, unsigned writes_max);

/* For reading only: changes nothing, and every writing operation returns -EROFS. -EBUSY as
 * above. */
int disk_real_open_read(struct disk **ret, const char *dir);

/* For reading only, while another process has the directory open: takes no lock. */
int disk_real_open_shared(struct disk **ret, const char *dir);

/* The same, but it may also make, rename and remove files, and write with write_now(). */
int disk_real_open_beside(struct disk **ret, const char *dir);

/* As disk_real_open_shared(), but it reads through the page cache, and borrows the directory,
 * which is needed only to open and list files. */
int disk_real_open_at(struct disk **ret, int dir);

/* Is the open file still the one with that name? */
bool disk_real_is_named(struct disk *d, int file, const char *name);

/* The first offset from `offset` on for which the file has no disk space; `bytes`, its length, if
 * there is none or this is not the real disk. */
uint64_t disk_real_hole(const struct disk *d, int file, uint64_t offset, uint64_t bytes);

/* The descriptor of the directory, which stays the disk's; -1: this is not the real disk. */
int disk_real_dir(const struct disk *d);

#endif
