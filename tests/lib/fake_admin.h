/*
 * fake_admin.h - a daemon for tests of the admin server and the CLI: a log in memory, made-up
 * status; fake_xdp.c has the answers about XDP.
 *
 * Thread:  the test appends, the server's thread reads; fake_admin_commit() is the hand-over.
 */
#ifndef SLUICE_TESTS_FAKE_ADMIN_H
#define SLUICE_TESTS_FAKE_ADMIN_H

#include "serve/admin/admin.h"
#include "tests/lib/test_block.h"

#define FAKE_RECORDS_MAX 128u
#define FAKE_TERM        ((3ull << 20) | 5) /* epoch 3 */

/* The behaviour of the XDP part, and the requests that it has got. */
struct fake_xdp {
    _Atomic bool unbalanced, rings_differ, present;
    _Atomic unsigned looks; /* status requests so far; the counters grow with each */
    _Atomic bool tap_open;
    _Atomic unsigned tap_starts;
    _Atomic uint64_t tap_ready; /* samples to give; UINT64_MAX: without end */
    _Atomic uint64_t tap_given;
    _Atomic int tap_error;       /* tap_next() fails with this error */
    sluice_v1_TapSample sample;  /* number of samples given; reason and time are made up */
    sluice_v1_TapRequest tapped; /* the last request */
    sluice_v1_PolicyTestRequest tested;
};

/* The behaviour of operate(), and the requests that it has got. */
struct fake_cluster_state {
    _Atomic bool hold; /* operate() does not return */
    _Atomic unsigned calls;
    _Atomic int error;                      /* this error, with a sentence */
    sluice_v1_ClusterStatusResponse status; /* the answer to cluster_status */
    sluice_v1_ReadPoint point;
    struct admin_request asked; /* the last request; to be read when operate() has returned */
    struct admin_asker asker;
};

struct fake_admin {
    struct test_record *record[FAKE_RECORDS_MAX]; /* [index] */
    uint64_t last, first;
    _Atomic uint64_t commit;
    _Atomic(struct wake *) watcher;
    _Atomic bool unbalanced, watch_fails, rot;
    _Atomic bool refuse;     /* every setting */
    _Atomic bool query_hold; /* no query goes on, until it is told to stop */
    _Atomic uint64_t history, behind_ms, still_ns;
    _Atomic uint32_t leader;
    _Atomic unsigned query_slices, query_stops; /* begun; told to stop */
    _Atomic unsigned reads;
    _Atomic unsigned more_notes; /* in the status, after its first note */
    char set_key[64], set_value[128];
    uint32_t set_uid;
    char set_by[CERTIFICATE_NAME_BYTES];
    struct parts *parts; /* of no segments */
    struct expiry expiry;
    uid_t refused_uid; /* 0: none */
    bool policy;       /* the settings are a policy and a shadow */
    struct fake_cluster_state cluster;
    struct fake_xdp xdp;
};

void fake_admin_init(struct fake_admin *f);
void fake_admin_fini(struct fake_admin *f);

/* Fills in a table of functions over f. */
void fake_admin_source(struct fake_admin *f, struct admin_source *ret);

/* Stands in for query_answer() in programs that are linked with --wrap=query_answer, over the log
 * of the last fake_admin_source(). */
typeof(query_answer) __wrap_query_answer;

/* The same for questions about XDP, and the settings of a policy. */
void fake_xdp_source(struct admin_source *ret);
int fake_xdp_settings(admin_setting_fn each, void *each_arg);
/* For a LedgerResponse. */
void fake_xdp_ledger(const struct fake_admin *f, sluice_v1_XdpLedger *ret);

/* Begins the next record, which is still open; or one of another type, without a payload. */
struct test_record *fake_admin_append(struct fake_admin *f);
void fake_admin_append_other(struct fake_admin *f, uint32_t type);

/* Seals the appended events, makes them visible, and wakes the server. */
void fake_admin_commit(struct fake_admin *f);

/* Appends and commits a block of n trades: source "feed-<i % 2>", id "<index>-<i>", symbol "S<i %
 * 4>", type 1 + i % 3. */
void fake_admin_block(struct fake_admin *f, uint32_t n);

#endif
