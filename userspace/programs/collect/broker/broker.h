/*
 * broker.h - what the readers of Kafka and NATS share: their keys, and the events of a message.
 *
 * Each message is an input of its own, so its events are the same wherever reading has begun.
 */
#ifndef SLUICE_COLLECT_BROKER_BROKER_H
#define SLUICE_COLLECT_BROKER_BROKER_H

#include "collect/broker/rollback.h"
#include "collect/feed.h"
#include "deliver/target/brokers.h"

#define BROKER_KEYS                                                                                \
    "topics", "servers", "consumer", "timeout", "format", "symbol", "offset_ids", "insecure",      \
        "secrets_dir", "server_ca", "client_cert", "client_key", "user", "password"
#define BROKER_STEP_MS 100 /* of a wait in a library, so that a stop and receipts are seen */

struct broker {
    struct feed *feed;
    const struct yaml_node *topics; /* the first one */
    const char *group;
    uint32_t timeout_ms;
    struct rollback rollback;

    struct config_rules config;
    struct target_host host;
    struct target_spec spec;
    struct target *target;

    const struct mapping *mapping; /* NULL: Sluice's own JSON */
    struct mapping_context context;
    struct mapper *mapper;
    struct quick_json *quick;
    struct form form;
    char id[65], why[FORM_ERROR_BYTES_MAX]; /* of the message */
    uint8_t event[UINT16_MAX];
};

/* b is zeroed. Returns 0 or -EINVAL; broker_fini() is due in any case. */
int broker_init(struct broker *b, struct library *l, struct feed *f, const char *file,
                const struct yaml_node *keys, char error[YAML_ERROR_BYTES]);
void broker_fini(struct broker *b);
/* Reports the words without any secret. Returns -EIO. */
int broker_fail(struct broker *b, const char *words);
/* Calls feed_stream_fail() with the words, but without any secret. */
void broker_stream_fail(struct broker *b, const char *stream, const char *words);
/* Names a stream SOURCE/TOPIC and the ending. A digest replaces the end of a long name. */
void broker_name(const struct broker *b, struct feed_range *r, const char *topic,
                 const char *ending);
/* Reports the numbers from r->first to before `end`, and goes on there. Those that are used again
 * after a rollback are reported as missing, which leaves their gaps and their coverage alone. */
void broker_cover(struct broker *b, struct feed_range *r, uint64_t end, bool is_missing);
/* Reports those numbers as lost between since_ns, which is 0 if it is unknown, and r->to_ns. */
void broker_miss(struct broker *b, struct feed_range *r, uint64_t end, uint64_t since_ns);
/* The group is done with the numbers from `first` to before `end` of r's stream. Those that the log
 * does not know, as after a restore, become a gap. */
void broker_expect(struct broker *b, const struct feed_range *r, uint64_t first, uint64_t end);
/* Returns the digest of a message, which is a part of its events' ids. */
uint64_t broker_digest(const char *topic, int partition, uint64_t time_ns, const char *text,
                       size_t bytes);
/* Takes the message with the number r->first and the time r->to_ns, and goes on behind it. */
void broker_take(struct broker *b, struct feed_range *r, uint64_t digest, const char *text,
                 size_t bytes);

#endif
