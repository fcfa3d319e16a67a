/*
 * target.h - the places to which a rule delivers events. rules/targets.md describes them for users.
 *
 * A target makes one attempt to deliver a batch, and waits for the answer. Order, retries, rates
 * and positions belong to its caller (deliver/lane.c).
 *
 * Thread:  a struct target_spec never changes, so threads share it. A struct target has one owner,
 *          which may block in target_send().
 * Errors:  an attempt ends with a result and a sentence.
 */
#ifndef SLUICE_DELIVER_TARGET_TARGET_H
#define SLUICE_DELIVER_TARGET_TARGET_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "config/config.h"
#include "config/spec.h"
#include "deliver/target/retry.h"
#include "event/event_json.h"

#define TARGET_ERROR_BYTES   192u
#define TARGET_ADDRESS_BYTES 256u
#define TARGET_BATCH_MAX     1000u /* events */
#define TARGET_STEPS_MAX     16u   /* rules in a row whose target is the log */
/* The source of the events that a rule adds to the log: this, and the rule's name. */
#define TARGET_LOG_SOURCE "sluice.rule."
#define TARGET_RULE_BYTES 49u /* a rule's name and its NUL */
/* Of a thread that reads events: json_check() takes 128 KiB, and TSan about 1 MiB. */
#define TARGET_STACK_BYTES (2u << 20)

enum target_kind {
    TARGET_WEBHOOK,
    TARGET_MAIL,
    TARGET_FILE,
    TARGET_TCP,
    TARGET_UDP,
    TARGET_NATS,
    TARGET_KAFKA,
    TARGET_LOG,
    TARGET_KINDS,
};

/* The part that a target plays in its rule. */
enum target_role { ROLE_TARGET, ROLE_ON_SUCCESS, ROLE_ON_FAILURE, TARGET_ROLES };

/* --- definitions: target_spec.c --------------------------------------------------------------- */

struct target_spec {
    enum target_kind kind;
    /* For operators, like "webhook https://example.org/hook", without anything that may be secret.
     */
    char text[TARGET_ADDRESS_BYTES];
    const char *log_type;   /* TARGET_LOG: the name of the new events' type */
    struct key128 log_form; /* TARGET_LOG: a hash of the keys that shape the new events */
    enum event_shape shape; /* of events as JSON: the rule sets it */
    uint32_t batch;         /* events in one attempt at most: 1 to TARGET_BATCH_MAX */
    uint32_t wait_ms;       /* a batch that is not full waits so long for more events */
    bool digest;            /* a full batch waits, too, and only counts further events */
    bool serial;            /* it takes one attempt at a time: a rule's concurrency must be 1 */
    struct target_options *options; /* of its kind */
};

/* Reads a group like {webhook: "https://...", batch: 100}. Overlooks the keys "retry" and
 * "breaker", which are the rule's. Borrows texts from n's document. Returns 0, -EINVAL or -ENOMEM;
 * ret needs target_spec_fini() in every case. */
int target_spec_read(struct target_spec *ret, const struct yaml_node *n, struct text_fault *f);
void target_spec_fini(struct target_spec *s); /* accepts a zeroed one */

/* Does this node's configuration allow it: its hosts, its file, the lack of TLS? Are its secrets
 * there? Returns 0, or -EACCES with a sentence that names the key to change, or -EPERM with one if
 * this user may not read a secret. Sends nothing. */
int target_spec_check(const struct target_spec *s, const struct config_rules *config,
                      char error[TARGET_ERROR_BYTES]);

/* --- deliveries ------------------------------------------------------------------------------- */

struct delivery_event {
    const uint8_t *data; /* a sluice.v1.Event whose last enrichment_bytes are its enrichment */
    uint32_t bytes, enrichment_bytes;
    struct key128 key; /* the same whenever this rule delivers this event in this role */
    /* The attempt sets at most one of these two. */
    const char *refused; /* the target will never take this one: a text that outlives the attempt */
    bool delivered;      /* the target has confirmed it */
    /* JSON that a flow has made of the event. It takes the place of the event's own JSON, and of
     * its `extra`. NULL: there is none. */
    const char *result;
    uint32_t result_bytes;
};

struct delivery {
    struct delivery_event *event;
    size_t n;         /* 1 to the spec's batch */
    uint64_t more;    /* of a digest: so many further events have matched behind these */
    unsigned attempt; /* from 1 */
    /* For ROLE_ON_FAILURE: the last error of the rule's target, and its number of attempts. */
    const char *error;
    unsigned attempts;
    /* The attempt has failed when the target has decided about no further event for so long. */
    uint64_t timeout_ns;
    uint64_t deadline_ns; /* target_send() keeps it: monotonic, the end of that time */
    /* The target may still be at work on an earlier attempt with these events. An attempt that gets
     * no answer sets it for the next ones. */
    bool unanswered;
    uint64_t placed; /* the index of the change that has last moved the rule: see RuleState */
    const uint8_t *hash_key;  /* the cluster's */
    const _Atomic bool *stop; /* true: nobody waits any more, so the attempt ends soon */
    const char *(*type_name)(unsigned type); /* for event_view_init() */
};

enum target_result {
    TARGET_DONE,    /* each event is marked as delivered or as refused */
    TARGET_REFUSED, /* it works, and will never take these events */
    TARGET_FAILED,  /* no event is marked, or some are delivered; it may have others, too */
};

struct target_outcome {
    enum target_result result;
    enum blame blame;        /* TARGET_FAILED */
    bool is_selective;       /* TARGET_FAILED: it may well take other events; see overtake.c */
    uint32_t retry_after_ms; /* TARGET_FAILED: the target asks for this pause; 0: for none */
    char error[TARGET_ERROR_BYTES]; /* unless TARGET_DONE: UTF-8 without control characters */
};

/* The node, as a target sees it. */
struct target_host {
    const struct config_rules *config;
    void *arg;
    /* The number of a user's type with this name, or -ENOENT. */
    int (*type_number)(void *arg, const char *name);
    /* Commits the events to this cluster's log, unless it has their ids already, and marks them as
     * delivered. An event stays unmarked if a different one has had its id since before d->placed.
     * It does not check the events. Returns 0, or a negative errno with a sentence. */
    int (*append)(void *arg, struct delivery *d, char error[TARGET_ERROR_BYTES]);
};

struct target;
struct library;

/* The library that a kind of target needs (net/library.h), or NULL. */
struct library *target_library(enum target_kind kind);
/* Loads it. Returns 0, or -ELIBACC with a sentence that names the package. */
int target_load(enum target_kind kind, char error[TARGET_ERROR_BYTES]);

/* Borrows all arguments, and connects to nothing yet. Returns 0 or -ENOMEM. */
int target_open(struct target **ret, const struct target_spec *spec, const char *rule,
                enum target_role role, const struct target_host *host);
/* Steps of target_send(): one loads the library, checks the hosts and reads the secrets, and the
 * other takes secrets and control characters out of a sentence. */
int target_prepare(struct target *t, char error[TARGET_ERROR_BYTES]);
void target_error_clean(const struct target *t, char *error);
/* Makes one attempt. Connections stay open for the next one. */
void target_send(struct target *t, struct delivery *d, struct target_outcome *ret);
void target_close(struct target *t); /* safe on NULL */

/* The event that a rule's target `log` makes has an id that begins with the key as 32 hexadecimal
 * digits, and ends with '.' and the number of rules in a row that have led to it, from 1. This
 * writes the id for the event that d describes, and returns its length. */
#define TARGET_LOG_ID_BYTES 40u
size_t target_log_id(const struct delivery_event *d, char ret[TARGET_LOG_ID_BYTES]);
/* A rule that is corrected and moved back makes a different event of the same original. The key of
 * that revision depends on the target's definition, too. */
struct key128 target_log_revision(const uint8_t hash_key[HASH_KEY_BYTES],
                                  const struct target_spec *spec, struct key128 key);

#endif
