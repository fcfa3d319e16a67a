/*
 * send_times.h - turns the time limits of `sluice send` into those of libsluice, and reports
 * a wait without a limit.
 */
#ifndef SLUICE_CLI_SEND_SEND_TIMES_H
#define SLUICE_CLI_SEND_SEND_TIMES_H

#include "base/clock.h"
#include "cli/send/send.h"
#include "client/sluice.h"

#define SEND_PING_MS_MAX 1000
#define SEND_STALL_S     30

/* The addresses share the user's limit for connecting, so silent ones leave the others a turn. */
static inline void send_times_set(struct sluice_options *to, const struct send_options *o)
{
    unsigned addresses = 1;

    for (const char *c = o->address; *c != '\0'; c++)
        addresses += *c == ',';
    const double turn_ms = o->connect_timeout_s * 1000 / addresses;

    if (o->limits_connecting && addresses > 1 && turn_ms < to->connect_timeout_ms)
        to->connect_timeout_ms = (uint32_t)turn_ms + 1;
    to->retry_ms_max =
        o->retry_s >= SEND_FOREVER_S ? SLUICE_RETRY_FOREVER : (uint32_t)(o->retry_s * 1000);
    to->ping_ms = SEND_PING_MS_MAX;
    if (o->give_up_s > 0 && o->give_up_s * 1000 / 3 < SEND_PING_MS_MAX)
        to->ping_ms = (uint32_t)(o->give_up_s * 1000 / 3) + 1;
}

/* Sets what every connection of a run has. */
static inline void send_client_options(struct sluice_options *ret, const struct send_options *o)
{
    sluice_options_init(ret);
    ret->token_file = o->token_file;
    ret->insecure = o->insecure_token;
    ret->addresses = o->address;
    send_times_set(ret, o);
    ret->ca = o->tls.ca;
    ret->cert = o->tls.cert;
    ret->key = o->tls.key;
    ret->producer = o->producer;
}

struct send_stall {
    uint64_t answered, since_ns; /* the count of answered events, and when it last changed */
    bool is_reported;
};

/* Reports once for each outage that libsluice is retrying refused credentials. The report ignores
 * --quiet, because only the user can end such an outage. */
static inline void send_refusal_check(bool *is_reported, bool is_refused)
{
    if (is_refused && !*is_reported)
        fprintf(stderr, "sluice: the cluster no longer accepts the token or the certificate; still "
                        "trying, and reading their files again for each attempt\n");
    *is_reported = is_refused;
}

/* Reports once that events have got no final answer for a long time, if no limit will end that. */
static inline void send_stall_check(struct send_stall *s, const struct send_options *o,
                                    const struct send_totals *t)
{
    const uint64_t now_ns = clock_monotonic_ns();

    if (t->answered >= t->events)
        return;
    if (s->since_ns == 0 || t->answered != s->answered)
        *s = (struct send_stall){ .answered = t->answered, .since_ns = now_ns };
    if (o->retry_s < SEND_FOREVER_S || o->quiet || s->is_reported ||
        now_ns - s->since_ns < SEND_STALL_S * NS_PER_S)
        return;
    s->is_reported = true;
    fprintf(stderr,
            "sluice: the cluster has accepted nothing for %d s; still trying (retry forever). "
            "`sluice cluster status` shows its problems\n",
            SEND_STALL_S);
}

#endif
