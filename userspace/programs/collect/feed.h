/*
 * feed.h - one feed of `sluice collect`, as its reader sees it. The reader adds events, and says
 * which ranges of the feed's streams they complete. Both pass through the spool in that order, and
 * a range is reported when its events have their receipts. So every loss leaves a gap.
 *
 * Thread:  each feed has one for its reader, which alone calls these functions.
 */
#ifndef SLUICE_COLLECT_FEED_H
#define SLUICE_COLLECT_FEED_H

#include <poll.h>
#include <stdio.h>

#include "base/output/buffer.h"
#include "client/feed_report.h"
#include "config/yaml.h"
#include "import/mapping/mapper.h"

struct feed;

/* The worst finding of a probe. QUIET: nothing has failed, but a channel has shown no event. */
enum feed_probed { FEED_PROBED_WORKS, FEED_PROBED_QUIET, FEED_PROBED_FAILED };

/* One kind of feed. Options on the command line become the same keys as a file has. */
struct feed_reader {
    const char *const *keys; /* its own, beside those of all feeds; NULL ends the list */
    bool can_wait;           /* the other side keeps its messages, so there is no spool */
    bool takes_refusals;     /* it calls feed_refusals_take() */
    bool can_slow_down;      /* the other side's messages wait in a connection for some seconds */
    /* Checks the keys, which outlive it, and connects nowhere. `from` names the exchange or the
     * protocol. Returns 0 or a negative errno. */
    int (*open)(void **ret, struct feed *f, const char *file, const struct yaml_node *keys,
                char error[YAML_ERROR_BYTES]);
    /* Reads, and connects again as needed, until the feed stops. Returns 0 then, or a negative
     * errno after feed_error() if trying again is of no use. */
    int (*run)(void *reader);
    void (*close)(void *reader);
    /* Optional. The reader's thread calls it about every 10 ms while a function of the feed waits
     * for the cluster. It must not call the feed. */
    void (*watch)(void *reader);
    /* Optional. Takes over the changes of `fresh`, a reader that was opened from the new file and
     * never runs. The main thread calls it while run() goes on, so the reader has to lock. */
    void (*reload)(void *reader, void *fresh);
    /* Optional. Tries each part of the other side once, in place of run() and without a spool or a
     * cluster, and prints the results. */
    enum feed_probed (*probe)(void *reader, FILE *out);
    /* Optional. Returns true if missing numbers cannot be fetched, so their gaps become permanent.
     * The reporting thread calls it, so it may read only what open() has set. */
    bool (*has_final_gaps)(const void *reader);
};

extern const struct feed_reader exchange_reader, multicast_reader, kafka_reader, nats_reader;

/* The source of its events: the key `source`, or else `from` without a folder and an ending. */
const char *feed_source(const struct feed *f);
/* The name of its spool and of its row in the status. No two feeds of a collector share it. */
const char *feed_name(const struct feed *f);
/* The folder of its spool, where a running reader may keep a small file; -1 with can_wait. */
int feed_folder_fd(const struct feed *f);
/* The key `silence`: a longer time without events is a problem. 0 allows any. */
uint64_t feed_silence_ms(const struct feed *f);
/* Compiles a ready format by its name, or a file. The feed owns it. Returns NULL after an error. */
const struct mapping *feed_mapping(struct feed *f, const char *name, char error[YAML_ERROR_BYTES]);
/* A context with the source and the cluster's names of types. */
struct mapping_context feed_mapping_context(struct feed *f);

/* With can_wait: the following events reached the broker at this Unix time. If the cluster refuses
 * one as too old, the time tells whether it was so from the start, or has aged while it waited. */
void feed_arrival(struct feed *f, uint64_t unix_ns);
/* Copies a serialized event, which has an id. It waits for the cluster only with can_wait. */
void feed_event(struct feed *f, const uint8_t *event, size_t bytes);
/* All events of this range have been added. The next range of a stream begins at last + 1, unless
 * something is missing. Call it after the events of each message, before any event or wait. */
void feed_cover(struct feed *f, const struct feed_range *range);
/* Takes the gaps that the cluster has named since the last call. Returns false if it has not. */
bool feed_gaps_take(struct feed *f, struct feed_gaps *ret);
/* With can_wait: counts the added events and ranges, and the first ones that are reported. */
uint64_t feed_added(const struct feed *f);
uint64_t feed_settled(struct feed *f);
/* Takes the events that the cluster has refused among the first `settled` of that count. Appends
 * their numbers, which begin at 1, to ret as ascending uint64_t. If ret fails, some are unknown. */
void feed_refusals_take(struct feed *f, uint64_t settled, struct buffer *ret);
/* Reports what is stored without the usual pause, because the other side waits for that. */
void feed_hurry(struct feed *f);
/* Is the spool more than half full? A reader that catches up or fills a gap then pauses. */
bool feed_is_behind(struct feed *f);
/* Takes the losses since the last call. Returns true if a book may have lost an event. */
bool feed_loss_take(struct feed *f);
/* Do the losses that were just taken concern this stream of books? It then needs a new snapshot. A
 * refused event concerns its own stream, and a full spool or a failover concerns all. */
bool feed_stream_has_loss(struct feed *f, const char *stream);

/* Sends what was added, and waits for up to 512 descriptors until a monotonic time, which may have
 * passed. Returns how many are ready, or -ECANCELED when the feed stops. */
int feed_wait(struct feed *f, struct pollfd *fd, unsigned n, uint64_t until_ns);
/* Waits the longer, the more attempts have failed, and at least ms_min. Returns as feed_wait(). */
int feed_back_off(struct feed *f, unsigned failures, uint64_t ms_min);

void feed_connected(struct feed *f, bool is_connected);
/* Prints the sentence, unless that would flood the log, and keeps it as the last error. It may have
 * any bytes from the other side. */
void feed_error(struct feed *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same, and counts a message that could not be read. */
void feed_lose(struct feed *f, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Says why one stream, line or other part of the feed does not work. Until feed_stream_recover(),
 * the metrics name it, and the status has a problem. It is shown as "STREAM: SENTENCE", and logged
 * once: further calls only replace the sentence. It opens no gap. */
void feed_stream_fail(struct feed *f, const char *stream, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The stream works, or is no longer read. This takes a lock while any stream of the feed fails. */
void feed_stream_recover(struct feed *f, const char *stream);
/* Logs an announcement of the other side, and keeps the last one for the status. */
void feed_notice(struct feed *f, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
