/*
 * target.h - the places to which a rule delivers events. docs/targets.md describes them for users.
 *
 * A target makes one attempt to deliver a batch, and waits for the answer. Order, retries, rates
 * and positions belong to its caller (bus/lane.c).
 *
 * Thread:  a struct target_spec never changes, so threads share it. A struct target has one owner,
 *          which may block in target_send().
 * Errors:  an attempt ends with a result and a sentence.
 */
#ifndef SLUICE_BUS_TARGET_H
#define SLUICE_BUS_TARGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/config/config.h"
#include "base/hash.h"
#include "bus/spec.h"

#define TARGET_ERROR_BYTES   192u
#define TARGET_ADDRESS_BYTES 256u
#define TARGET_BATCH_MAX     1000u /* events */
#define TARGET_STEPS_MAX     16u   /* rules in a row whose target is the log */
/* The source of the events that a rule adds to the log: this, and the rule's name. */
#define TARGET_LOG_SOURCE "sluice.rule."
#define TARGET_RULE_BYTES 49u /* a rule's name and its NUL */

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

/* --- definitions: target_spec.c, which needs none of the libraries that deliver --------------- */

struct target_spec {
    enum target_kind kind;
    /* For operators, like "webhook https://example.org/hook", without anything that may be secret.
     */
    char text[TARGET_ADDRESS_BYTES];
    const char *log_type; /* TARGET_LOG: the name of the new events' type */
    uint32_t batch;       /* events in one attempt at most: 1 to TARGET_BATCH_MAX */
    uint32_t wait_ms;     /* a batch that is not full waits so long for more events */
    bool digest;          /* a full batch waits, too, and only counts further events */
    bool serial;          /* it takes one attempt at a time: a rule's concurrency must be 1 */
    struct target_options *options; /* of its kind */
};

/* Reads a group like {webhook: "https://...", batch: 100}. Overlooks the keys "retry" and
 * "breaker", which are the rule's. Borrows texts from n's document. Returns 0, -EINVAL or -ENOMEM;
 * ret needs target_spec_fini() in every case. */
int target_spec_read(struct target_spec *ret, const struct yaml_node *n, struct text_fault *f);
void target_spec_fini(struct target_spec *s); /* accepts a zeroed one */

/* Does this node's configuration allow it: its hosts, its file, the lack of TLS? Are its secrets
 * there? Returns 0, or -EACCES with a sentence that names the key to change. Sends nothing. */
int target_spec_check(const struct target_spec *s, const struct config_rules *config,
                      char error[TARGET_ERROR_BYTES]);

/* --- deliveries ------------------------------------------------------------------------------- */

struct delivery_event {
    const uint8_t *data; /* a sluice.v1.Event whose last enrichment_bytes are its enrichment */
    uint32_t bytes, enrichment_bytes;
    struct key128 key; /* the same whenever this rule delivers this event in this role */
    /* Set by a target that has taken the others, and refuses this one for good: a constant text. */
    const char *refused;
};

struct delivery {
    struct delivery_event *event;
    size_t n;         /* 1 to the spec's batch */
    uint64_t more;    /* of a digest: so many further events have matched behind these */
    unsigned attempt; /* from 1 */
    /* For ROLE_ON_FAILURE: the last error of the rule's target, and its number of attempts. */
    const char *error;
    unsigned attempts;
    uint64_t deadline_ns;     /* monotonic: the attempt has failed by then */
    const _Atomic bool *stop; /* true: nobody waits any more, so the attempt ends soon */
    const char *(*type_name)(unsigned type); /* for event_view_init() */
};

enum target_result {
    TARGET_DONE,    /* the target has all events that are not marked as refused */
    TARGET_REFUSED, /* it works, and will never take these events */
    TARGET_FAILED,  /* it does not work now, and may have some of the events or none */
};

struct target_outcome {
    enum target_result result;
    uint32_t retry_after_ms;        /* TARGET_FAILED: the target asks for this pause; 0: for none */
    char error[TARGET_ERROR_BYTES]; /* unless TARGET_DONE: UTF-8 without control characters */
};

/* The node, as a target sees it. */
struct target_host {
    const struct config_rules *config;
    void *arg;
    /* The number of a user's type with this name, or -ENOENT. */
    int (*type_number)(void *arg, const char *name);
    /* Commits events to this cluster's log, unless it has their ids already. It does not check the
     * events. Returns 0, or a negative errno with a sentence. */
    int (*append)(void *arg, const struct delivery_event *event, size_t n, uint64_t deadline_ns,
                  const _Atomic bool *stop, char error[TARGET_ERROR_BYTES]);
};

struct target;

/* Borrows all arguments, and connects to nothing yet. Returns 0 or -ENOMEM. */
int target_open(struct target **ret, const struct target_spec *spec, const char *rule,
                enum target_role role, const struct target_host *host);
/* Makes one attempt. Connections stay open for the next one. */
void target_send(struct target *t, struct delivery *d, struct target_outcome *ret);
void target_close(struct target *t); /* safe on NULL */

/* The event that a rule's target `log` makes has an id that begins with the key as 32 hexadecimal
 * digits, and ends with '.' and the number of rules in a row that have led to it, from 1. This
 * writes the id for the event that d describes, and returns its length. */
#define TARGET_LOG_ID_BYTES 40u
size_t target_log_id(const struct delivery_event *d, char ret[TARGET_LOG_ID_BYTES]);

#endif
