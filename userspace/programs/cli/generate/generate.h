/*
 * generate.h - generates realistic market data.
 *
 * Symbols whose prices wander, quotes around the price, trades at bid or ask, order books below and
 * above; venues, sale conditions, sequence numbers, now and then attributes. Event n depends only
 * on the options and n (its time too, if options.time_from_ns is set), so a run can be repeated
 * from any n, with the same bytes under the same ids.
 * Thread:  one generator, one thread.
 * Memory:  one serialized detail; nothing is allocated per event.
 * Errors:  -EINVAL: invalid options; -EMSGSIZE: an event cannot have options.event_bytes.
 */
#ifndef SLUICE_CLI_GENERATE_H
#define SLUICE_CLI_GENERATE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define GENERATE_EVENT_BYTES_MAX 16600u /* a custom event with the longest body */
#define GENERATE_SYMBOLS_MAX     10000u
#define GENERATE_ID_BYTES_MAX    40u
/* Ends every synthetic symbol, so that its prices never mix with those of a real one. A shell and a
 * URL need no quotes for it. */
#define GENERATE_SYMBOL_END '~'

struct generate_options {
    const char *source; /* at most 64 bytes */
    uint64_t seed;
    uint64_t run;          /* part of every id: "<run in hex>-<n>" */
    uint64_t time_from_ns; /* 0: now; else event n is at time_from_ns + n microseconds */
    uint32_t event_bytes;  /* 0: any size; otherwise, every event has exactly this size */
    uint32_t symbols;      /* 1 to GENERATE_SYMBOLS_MAX */
    uint32_t trades, quotes, books, customs, bars; /* the mix, as shares of their sum */
    uint32_t custom_type;                          /* 64 to 127 */
    int without_ids;
};

/* The defaults: source "generate", 100 symbols, 30 trades to 60 quotes to 10 books. */
void generate_options_init(struct generate_options *o);
/* Reads "trade:3,quote:6,book:1,bar:1" into o's mix. Types that are not named get no share. */
int generate_parse_mix(struct generate_options *o, const char *text);

struct generate;

int generate_open(struct generate **ret, const struct generate_options *options);
void generate_close(struct generate *g);
/* Changes options.custom_type (64 to 127). */
void generate_set_custom_type(struct generate *g, uint32_t type);
/* Serializes event n, and returns the number of bytes. buf has room for
 * GENERATE_EVENT_BYTES_MAX. */
ssize_t generate_event(struct generate *g, uint64_t n, uint8_t *buf);
/* Writes the id of event n, terminated, and returns its length. */
size_t generate_id(const struct generate *g, uint64_t n, char ret[GENERATE_ID_BYTES_MAX]);

#endif
