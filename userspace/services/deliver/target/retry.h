/*
 * retry.h - decides when a target is tried again: the pauses between the attempts of one delivery,
 * and the circuit breaker that all deliveries to a target share.
 *
 *   closed --(failures in a row, or a share of the last attempts)--> open --(pause)--> half open
 *   half open: one attempt passes. Its success closes the breaker, and its failure opens it again.
 *
 * Thread:  one at a time. The caller passes in the time and random numbers.
 */
#ifndef SLUICE_DELIVER_TARGET_RETRY_H
#define SLUICE_DELIVER_TARGET_RETRY_H

#include <stdint.h>

#include "proto/rule.pb.h"

#define RETRY_AFTER_MS_MAX 86400000u /* a target that asks for a longer pause gets this one */
#define BREAKER_WINDOW_MAX 64u

#define RETRY_OUTAGE_MS_MAX                                                                        \
    30000u /* between two attempts in an outage, unless `interval` is longer */

/* The likely cause of a failed attempt. */
enum blame {
    BLAME_OUTAGE,  /* the target cannot be reached, or takes no events now */
    BLAME_SILENCE, /* no answer, to us or to a proxy: an outage, unless other events get through */
    BLAME_EVENT,   /* these events may fail however often they are sent */
};

/* Of an HTTP status that is no success. */
enum blame blame_of_status(long status, bool has_retry_after);

struct retry {
    uint32_t attempts; /* the first one included */
    uint32_t timeout_ms, interval_ms, delay_ms_max;
    double backoff;
    bool jitter;
    bool waits_out_outages; /* the rule states no `attempts`, so an outage uses none */
};

/* The pause behind so many failed attempts. With jitter it lies between 0 and that, by `random`. */
uint32_t retry_delay_ms(const struct retry *r, uint32_t failed, uint32_t random);

struct breaker_config {
    uint32_t failures; /* in a row; 0: any number may fail */
    double share;      /* of the last `window` attempts; 0: any share may fail */
    uint32_t window, pause_ms;
    uint32_t first_pause_ms; /* it doubles with each probe that fails, up to pause_ms; 0: none */
};

/* Zeroed, it is closed. */
struct breaker {
    sluice_v1_RuleHealth_Breaker state;
    uint32_t in_row, seen;
    uint32_t pause_ms; /* since it was last closed */
    uint64_t last;     /* a bit for each of the last attempts, set if it has failed */
    uint64_t until_ns; /* no attempt begins before */
};

/* May an attempt begin? Then it returns 0, and *ret_probe says whether the attempt is the one that
 * a half-open breaker lets pass. Otherwise it returns the time to ask again, or UINT64_MAX: when
 * that attempt has ended. */
uint64_t breaker_ask(struct breaker *b, uint64_t now_ns, bool *ret_probe);

/* An attempt has ended. retry_after_ms holds up all attempts. */
void breaker_tell(struct breaker *b, const struct breaker_config *c, uint64_t now_ns, bool probe,
                  bool failed, uint32_t retry_after_ms);
/* Keeps a pause that the target has asked for, and counts no failure. */
void breaker_hold(struct breaker *b, uint64_t now_ns, uint32_t ms);

#endif
