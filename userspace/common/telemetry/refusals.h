/*
 * refusals.h - the latest refusals, by sender, reason and member at fault. The ledger's counters
 * say how much was refused; this table says whose it was, and why.
 *
 * A full table drops the row that was used least recently. One sender may have a quarter of the
 * rows, and datagrams, whose addresses can be forged, half of them. So neither displaces all
 * others.
 *
 * Thread:  one owner; the others get copies.
 * Memory:  the struct; nothing is allocated, except for JSON.
 * Limits:  texts are cut to the sizes of sluice.v1.Refusal. They are UTF-8 without control
 *          characters, whatever was sent.
 */
#ifndef SLUICE_TELEMETRY_REFUSALS_H
#define SLUICE_TELEMETRY_REFUSALS_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/admin.pb.h"

#define REFUSALS_MAX   64u
#define REFUSALS_RATES 32u /* senders share them by their hashes */

struct json_t;
struct refusal_sample;

/* A text may be NULL. */
struct refusal {
    const char *transport; /* "http", "tcp" or "udp" */
    struct in6_addr ip;
    const char *identity, *reason, *member;
    const char *message;         /* must not have a secret, or a value of an event */
    const uint8_t *source;       /* of the event, if it was decoded */
    const uint8_t *named_source; /* in place of that, for the sample alone: a JSON member */
    const uint8_t *id;
    const uint8_t *data; /* the event, body or datagram; never what may have a token or a header */
    uint32_t source_bytes, named_source_bytes, id_bytes, bytes;
    bool is_reported; /* the caller writes a line of its own to the node's log */
};

struct refusal_place {
    uint64_t sender; /* a hash of address and identity */
    uint64_t used;   /* the lowest is replaced first */
    bool is_datagram;
};

struct refusals {
    uint32_t n;
    struct refusal_sample *sample;             /* the node's; NULL: there is none */
    uint64_t sample_tat_ns[2][REFUSALS_RATES]; /* rates into it: of connections, and of datagrams */
    struct refusal_place place[REFUSALS_MAX];
    uint64_t key[REFUSALS_MAX];              /* hashes */
    uint64_t report_ns[REFUSALS_MAX];        /* the row is not reported before then */
    uint64_t report_tat_ns, datagram_tat_ns; /* rates of lines, and of new rows for UDP */
    sluice_v1_Refusal row[REFUSALS_MAX];
};

/* Counts it. Returns its row if that is due for the node's log, which is at most once a minute. */
const sluice_v1_Refusal *refusals_add(struct refusals *t, const struct refusal *r, uint64_t now_ns,
                                      uint64_t now_unix_ns);
/* Gives a new row one of max places, of which *n are in use, and returns its number. */
uint32_t refusal_place_take(struct refusal_place *place, uint32_t *n, uint32_t max,
                            struct refusal_place row);
/* Fills in all but count and last_ns. */
void refusal_row_begin(sluice_v1_Refusal *row, const struct refusal *r, uint64_t now_unix_ns);
/* Adds a worker's rows to the answer, which keeps the latest ones, the newest first. */
void refusals_merge(sluice_v1_LedgerResponse *to, const struct refusals *from);
/* An array for `sluice ledger`, `sluice top` and GET /refusals. */
struct json_t *refusals_json(const sluice_v1_LedgerResponse *l);

#endif
