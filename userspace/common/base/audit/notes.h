/*
 * notes.h - takes notes of who did what, from any thread, until the audit trail writes them.
 *
 * Notes wait in a table for each class. Equal ones share a row, which counts them. When a table is
 * full, one more row counts all others, so every attempt is counted. Except for changes, a class
 * gives at most AUDIT_MINUTE_LINES lines and AUDIT_MINUTE_BYTES bytes a minute.
 *
 * Thread:  any. The lock is held only while a table is changed. One thread takes the lines.
 * Memory:  static. Nothing is noted before audit_notes_open().
 * Limits:  texts are cut, and become UTF-8 without control characters.
 */
#ifndef SLUICE_BASE_AUDIT_NOTES_H
#define SLUICE_BASE_AUDIT_NOTES_H

#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>

#define AUDIT_MINUTE_LINES 60u
#define AUDIT_MINUTE_BYTES (32u << 10)
#define AUDIT_LINE_BYTES   2048u

enum audit_class { AUDIT_CHANGE, AUDIT_REFUSAL, AUDIT_LOGIN, AUDIT_READ, AUDIT_CLASSES };

/* No text may have a secret. */
struct audit_note {
    char actor[72], action[32], result[8], detail[256], message[256];
    char from[64]; /* an address, or "uid N" */
    uint32_t pid;  /* 0: none. Notes that differ only from here on are equal */
    /* A change that leaves an entry of this type in the log, after this index; 0: none. */
    uint32_t entry_type;
    uint64_t since_index;
    uint64_t time_ns; /* Unix; 0: now */
};

#define AUDIT_SET(member, ...) ((void)!snprintf(member, sizeof member, __VA_ARGS__))

struct job;

/* job: it takes the lines; NULL ends the noting. run: unique to this process. */
void audit_notes_open(struct job *job, uint32_t node, uint64_t run);
/* Until the noting ends, the key of a change's line ends with "@" and the epoch of its answer. */
void audit_notes_follow(const _Atomic uint64_t *epoch);
void audit_record_reads(bool on);
bool audit_records_reads(void);

void audit_note(enum audit_class class, const struct audit_note *n);
void audit_address(struct audit_note *n, const struct in6_addr *ip);
/* A refused login, and a read of events. actor may be empty. */
void audit_login(const char *actor, const struct in6_addr *ip, const char *port, const char *why);
void audit_read(const char *actor, const struct in6_addr *ip, const char *what);

enum audit_take {
    AUDIT_TAKE_DUE, /* as far as the limits allow */
    AUDIT_TAKE_ALL, /* for a node that stops */
    AUDIT_COPY_ALL, /* they stay */
};

/* Prints rows as JSON lines (audit/trail/lines.h). now_ns is monotonic. */
void audit_notes_print(FILE *out, enum audit_take how, uint64_t now_ns);
/* The taker's turns. audit_turn_end() returns true if it has to come again in a while, because
 * notes wait or keep coming. Otherwise the next note wakes it. */
uint64_t audit_turn_begin(void);
bool audit_turn_end(uint64_t turn);
/* Waits, for a second at most, until the taker has had a whole turn. */
void audit_turn_wait(void);
/* The number of notes so far. */
uint64_t audit_notes_count(void);

#endif
