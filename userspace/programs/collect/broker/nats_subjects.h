/*
 * nats_subjects.h - the key `subjects` of a feed: which messages it wants, which of its patterns
 * match nothing, and whether a removed message can have been a wanted one.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_BROKER_NATS_SUBJECTS_H
#define SLUICE_COLLECT_BROKER_NATS_SUBJECTS_H

#include "collect/broker/nats_api.h"

/* A zeroed one wants all messages. */
struct nats_subjects {
    struct broker *broker;
    struct nats_pattern *pattern;
    size_t n, unmatched; /* patterns; and those that no message has matched yet */
    uint32_t digest;     /* the same for any order of the patterns; 0 only without any */
    uint64_t first_ns;   /* the monotonic time of the first message, or 0 */
};

/* Borrows the list that begins with `first`. Returns 0 or -ENOMEM. */
int nats_subjects_init(struct nats_subjects *s, struct broker *b, const struct yaml_node *first);
void nats_subjects_fini(struct nats_subjects *s);
/* A message has come. Returns true if the feed wants it. */
bool nats_subjects_take(struct nats_subjects *s, const char *subject);
/* Reports the patterns that seem mistyped. The last answer is about the stream, and is replaced. */
void nats_subjects_check(struct nats_subjects *s, struct nats_api *a);
/* Returns the number from which the removed messages are explained by limits and roll-ups of
 * unwanted subjects, or any number from `end` on if none before `end` is. The messages were
 * published after since_ns. The last answer is about the stream, and is replaced. */
uint64_t nats_subjects_whole_from(const struct nats_subjects *s, struct nats_api *a, uint64_t end,
                                  uint64_t since_ns);

#endif
