/*
 * why.h - tells what has happened to an event, and lists refusals; for the files of this folder.
 *
 * The answer is JSON, the same for `sluice` and for HTTP. Its `story` has a sentence for each fact.
 * A fact that cannot be found out gets a sentence that says so, and does not fail the answer.
 *
 * Thread:  each request has one of its own.
 */
#ifndef SLUICE_DAEMON_ANSWER_WHY_H
#define SLUICE_DAEMON_ANSWER_WHY_H

#include <jansson.h>

#include "base/text.h"
#include "daemon/state/operate.h"

#define WHY_MEMBERS_NS (80 * NS_PER_MS) /* a silent node must not hold up the answer */

struct why {
    struct pipeline *p;
    const sluice_v1_WhyRequest *request;
    json_t *all;
    struct cluster_status node;
    struct committed *log;

    /* The event, once it is found. */
    struct ingestion_id at;
    char place[64]; /* the same as text */
    struct log_record record;
    struct block_view block;
    uint32_t symbol_hash;
    const struct withdrawal *withdrawal; /* that hides it, or NULL */

    /* Of the last question to all members. */
    int members;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
};

/* Adds a sentence to the story. Its control characters become question marks. */
__attribute__((format(printf, 3, 4))) void why_say(struct why *w, const char *topic,
                                                   const char *format, ...);
/* Takes value. */
static inline void why_set(struct why *w, const char *key, json_t *value)
{
    json_object_set_new(w->all, key, value);
}
/* Writes a Unix time, and returns ret. */
const char *why_time(char ret[TEXT_TIME_BYTES_MAX], uint64_t ns);
/* An event's id as `sluice get` takes it. */
json_t *why_id_json(const uint8_t *id, size_t bytes);
/* Any bytes as text: \\ for a backslash, and \xNN for all that cannot be printed. */
json_t *why_bytes_json(const uint8_t *data, size_t bytes);
/* Appends an entry to a list in a sentence. A list that gets too long ends with dots. */
#define WHY_LIST_BYTES 400u
__attribute__((format(printf, 2, 3))) void why_list_add(char list[WHY_LIST_BYTES],
                                                        const char *format, ...);

/* why_stored.c: where an event came from, and where it is kept. */
void why_received(struct why *w);
void why_durable(struct why *w);
void why_kept(struct why *w);

/* why_changed.c: returns "cancelled" or "corrected" if it has told so of a trade, or else NULL. */
const char *why_changed(struct why *w, const struct expiry *expiry);

/* why_readers.c: the rules and subscriptions that read it. */
void why_rules(struct why *w, const struct admin_asker *asker);
void why_subscriptions(struct why *w);

/* why_refused.c: sets `refused` to the newest rows of all nodes, and `more`, `nodes` and `silent`.
 */
void why_refused(struct why *w, const sluice_v1_RefusedFilter *filter, uint32_t limit,
                 uint64_t timeout_ns);

#endif
