/*
 * signed_list.h - the signed checkpoints and the public keys that a node has seen in its log. They
 * outlast retention. Both files are in the folder `signed` of the data directory, and are rows of
 * one size, little-endian, which never cross a sector:
 *
 *                0         4     8
 *   checkpoints: | version | crc | struct note | zeros to 256 |         by the record's index
 *   keys:        | version | crc | struct signed_key | zeros to 256 |   as they were announced
 *
 * While the archive is read for the checkpoints that a node lacks, they are collected in `earlier`.
 * The CRC32C covers the rest of the row.
 *
 * Thread:  any. Each call opens the file.
 * Errors:  a negative errno; -EILSEQ: a row is damaged.
 */
#ifndef SLUICE_AUDIT_TREE_SIGNED_LIST_H
#define SLUICE_AUDIT_TREE_SIGNED_LIST_H

#include <stdio.h>
#include <sys/types.h>

#include "audit/tree/signed_entry.h"

#define SIGNED_FOLDER   "signed"
#define SIGNED_NONE_YET "there is no such signed checkpoint yet: see docs/operate/proofs.md"

struct signed_key {
    struct note_key key;
    uint64_t time_ns; /* of the first record that has it */
};

/* Makes the folder if need be. Returns a descriptor. */
int signed_open_folder(const char *data_dir);

/* -ENOENT: there is none yet. */
int signed_newest(const char *data_dir, struct note *ret);
/* The first one that covers all events of this record. -ENOENT: there is none yet. */
int signed_covering(const char *data_dir, uint64_t index, struct note *ret);
/* That one and those after it, at most `room`. Returns their number. */
ssize_t signed_from(const char *data_dir, uint64_t index, struct note *ret, size_t room);
/* The newest `room` ones, oldest first. Returns their number. */
ssize_t signed_last(const char *data_dir, struct note *ret, size_t room);
/* The time from which all have only one signature; 0: the newest has two, or there is none. And the
 * record of the newest that has two, or 0. */
int signed_single_since(const char *data_dir, uint64_t *ret_ns, uint64_t *ret_both_index);
/* The last one that does not cover this record. -ENOENT: there is none. */
int signed_before(const char *data_dir, uint64_t index, struct note *ret);
/* The newest `room` keys, oldest first. Returns their number. */
ssize_t signed_keys(const char *data_dir, struct signed_key *ret, size_t room);
/* Returns 1 or 0. */
int signed_has_key(const char *data_dir, const struct note_key *key);
/* Prints them as a file for --key: a comment and a key for each. */
int signed_keys_print(FILE *out, const char *data_dir);

/* These are durable on return. Those that add return 1 if they have changed the list, or 0. */
/* Appends a checkpoint that is newer than all, or gives a known one its second signature. */
int signed_add(const char *data_dir, const struct note *n);
/* Appends a key, or gives a known one an earlier time. */
int signed_add_key(const char *data_dir, const struct signed_key *key);
/* The same for all keys of an entry, whose record has that time. */
int signed_add_keys_of(const char *data_dir, const struct signed_entry *entry, uint64_t time_ns);
/* Collects a checkpoint that the list may lack, unless a later one was collected. */
int signed_add_earlier(const char *data_dir, const struct note *n);
/* Gives the newest collected checkpoint. -ENOENT: there is none. */
int signed_newest_earlier(const char *data_dir, struct note *ret);
/* Removes the collected checkpoints that cover this record. */
int signed_cut_earlier(const char *data_dir, uint64_t index);
/* Puts the collected checkpoints into the list. */
int signed_merge_earlier(const char *data_dir);
/* Removes the checkpoints of the list that cover this record. */
int signed_cut(const char *data_dir, uint64_t index);

#endif
