/*
 * attempt.h - the things that the files of all kinds share: the target, its errors, its time, and
 * events in the form in which they leave.
 *
 * Thread:  the target's owner.
 */
#ifndef SLUICE_DELIVER_TARGET_ATTEMPT_H
#define SLUICE_DELIVER_TARGET_ATTEMPT_H

#include "deliver/target/options.h"
#include "net/library.h"

#define ATTEMPT_KEY_BYTES 33u /* a key's hexadecimal digits, and a NUL */
#define ATTEMPT_STEP_MS   50  /* no wait is longer, so that `stop` is seen */

/* A kind of target. */
struct target_driver {
    size_t state_bytes; /* zeroed before the first attempt, and after disconnect() */
    /* ret begins as TARGET_DONE. The hosts are checked, and the secrets are read. A kind that
     * delivers a batch in parts marks the events of each part that the target has confirmed. */
    void (*send)(struct target *t, struct delivery *d, struct target_outcome *ret);
    /* Frees all that the state has: at the end, and when a secret has changed. May be NULL. */
    void (*disconnect)(struct target *t);
    struct library *library; /* it is loaded before either is called; NULL: none */
};

extern const struct target_driver webhook_driver, mail_driver, file_driver, tcp_driver, udp_driver,
    nats_driver, kafka_driver, log_driver;

struct target {
    const struct target_spec *spec;
    const struct target_options *o;
    const struct target_host *host;
    const char *rule;
    enum target_role role;
    void *state;                   /* its kind's */
    struct errands *errands;       /* see errand.h */
    struct buffer secret[SECRETS]; /* `at` is NULL for those that the target does not name */
    struct buffer out, text;       /* for the kind; empty when an attempt begins */

    /* The event that attempt_look() has come to. */
    struct event_view view;
    struct template_values values;
    char key[ATTEMPT_KEY_BYTES];
    struct buffer scratch, extra;
};

/* Ends the attempt as TARGET_FAILED. That is an outage, unless the kind sets ret->blame. Returns
 * -EIO. */
int attempt_fail(struct target_outcome *ret, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The same, because it is too late or nobody waits. `whom` has not answered. */
int attempt_give_up(struct target_outcome *ret, const struct delivery *d, const char *whom);
/* Fails if one of the target's buffers had no memory. Returns 0 or -EIO. */
int attempt_check_memory(const struct target *t, struct target_outcome *ret);
/* The target has decided about an event, so the attempt's time begins again. */
void attempt_renew(struct delivery *d);
/* The time for the next wait, up to ATTEMPT_STEP_MS; 0: the attempt is over. */
int attempt_step_ms(uint64_t deadline_ns, const _Atomic bool *stop);
/* The time until the deadline; at least 1. */
long attempt_left_ms(uint64_t deadline_ns);

const char *attempt_key(char ret[ATTEMPT_KEY_BYTES], struct key128 key);
/* The key of a single event, or a hash over the keys of several. */
const char *attempt_batch_key(char ret[ATTEMPT_KEY_BYTES], const struct delivery *d);
/* The file with the CAs of the server; NULL: those that this machine trusts. */
const char *attempt_ca(const struct target *t, char ret[SECRET_PATH_BYTES]);
/* Opens x for the target's server, with its TLS and without a proxy, unless it is open. Uses
 * t->text. Returns 0, or fails the attempt. */
struct transfer;
int attempt_open_transfer(struct target *t, struct transfer *x, struct target_outcome *ret);

/* The refusal of the event that attempt_look() has come to, after a template has failed. */
const char *attempt_why_unreadable(struct target *t);

/* Those of the following that return false have marked the event as refused, and added nothing. */

/* Sets view, values and key for an event of the delivery. */
bool attempt_look(struct target *t, struct delivery *d, size_t i);
bool attempt_render(struct target *t, struct delivery_event *e, const struct template *template,
                    struct buffer *out);
/* Appends the event that was looked at: as the body's template says, or in the target's format. */
bool attempt_put(struct target *t, struct delivery_event *e, struct buffer *out);
/* Appends it as protobuf for a place without headers. A compensation's event gets the attributes
 * rule, error and attempts. */
void attempt_put_marked(struct target *t, const struct delivery_event *e, bool with_enrichment,
                        struct buffer *out);

/* Calls put() for the headers that a message of HTTP, NATS or Kafka has besides its key. Uses
 * t->text. */
void attempt_headers(struct target *t, const struct delivery *d,
                     void (*put)(void *arg, const char *name, const char *value), void *arg);

#endif
