/*
 * decoder.h - makes events of the messages of one session of ITCH or IEX, in their order.
 *
 * A decoder that has missed something makes an event exactly as one that has missed nothing, or not
 * at all. Its only own events are the marks of interrupted books, which have other ids.
 *
 * Thread:  one decoder, one thread.
 * Memory:  grows with the symbols, and with ITCH's open orders and their levels.
 */
#ifndef SLUICE_IMPORT_MULTICAST_DECODER_H
#define SLUICE_IMPORT_MULTICAST_DECODER_H

#include <endian.h>

#include "import/orders.h"

#define DECODER_EVENT_BYTES_MAX 320u
#define DECODER_BOOKS_MAX       65536u
#define DECODER_WANTED_MAX      4096u

struct decoder_output {
    const char *source;     /* NULL: "itch" or "iex" */
    const uint64_t *symbol; /* the wanted ones, each padded with spaces as in a message */
    size_t symbols;         /* 0: all */
    int32_t day;            /* of ITCH's times, since 1970; 0: the time of arrival tells it */
    void (*on_event)(void *arg, const uint8_t *event, size_t bytes);
    void (*on_fault)(void *arg, const char *sentence);
    void *arg;
};

struct decoder_book {
    uint64_t symbol;
    uint64_t sequence, time_ns; /* of its last change */
    uint8_t symbol_bytes;       /* 0: its symbol is not known yet */
    bool is_wanted, is_interrupted;
    bool is_kept; /* the feed has its levels */
};

/* A session lists its symbols before it trades. */
enum decoder_directory { DIRECTORY_UNHEARD, DIRECTORY_BEGUN, DIRECTORY_WHOLE };

struct decoder {
    const struct decoder_output *out;
    bool is_iex, has_missed, has_ended;
    uint64_t number, time_ns; /* of the last message */
    uint64_t midnight_ns;
    uint64_t sent_ns;          /* of IEX: when the last message was sent */
    uint64_t resume_ns;        /* no lost message has a later time; 0: not known yet */
    struct decoder_book *book; /* by ITCH's locate code, or in the order of IEX's symbols */
    size_t books;
    struct orders orders;
    struct slots symbols;
    uint64_t second;                        /* with which the id in `event` begins */
    uint8_t id_at, second_end;              /* places in `event` */
    uint8_t event[DECODER_EVENT_BYTES_MAX]; /* keeps its beginning for the next one */
    enum decoder_directory directory;
    bool has_symbol[DECODER_WANTED_MAX]; /* a message has named this one of out->symbol */
};

/* Borrows `out`. Returns false without memory. decoder_fini() is due in any case. */
bool decoder_init(struct decoder *d, const struct decoder_output *out, bool is_iex);
void decoder_fini(struct decoder *d);
/* These take the next message. They return false if one of its events cannot be made. */
bool itch_decode(struct decoder *d, const uint8_t *m, size_t bytes);
bool iex_decode(struct decoder *d, const uint8_t *m, size_t bytes);
/* Passes over messages that are lost, which interrupts all books. */
void decoder_miss(struct decoder *d, uint64_t messages);
/* Makes each book doubtful until the log has its next change, or else its last one. They go on. */
void decoder_doubt(struct decoder *d, bool needs_next);
void decoder_fault(const struct decoder *d, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The length of this type's messages, or 0 if it is not known. */
size_t itch_bytes(uint8_t type);
/* Loads the cache for whole messages, each after its length, so that their misses overlap. */
void itch_prefetch(const struct decoder *d, const uint8_t *blocks, size_t bytes);
/* Sets midnight_ns by a day, or if that is 0, by a message and the Unix time of its arrival. */
void itch_day_set(struct decoder *d, int32_t day, const uint8_t *m, uint64_t arrival_ns);

static inline uint64_t decoder_little(const uint8_t *at, unsigned bytes)
{
    uint64_t n = 0;

    memcpy(&n, at, bytes);
    return n;
}

static inline uint64_t decoder_big(const uint8_t *at, unsigned bytes)
{
    return be64toh(decoder_little(at, bytes)) >> (64 - 8 * bytes);
}

/* --- for itch.c and iex.c; prices have four decimals ------------------------------------------ */

struct decoder_level {
    uint64_t price, size;
    uint32_t orders;
};

struct decoder_trade {
    uint64_t id, order, price, size;
    uint8_t aggressor;
    bool is_cancel;
    char conditions[8];
};

/* Reports a message that cannot be read, and interrupts all books. Returns false. */
bool decoder_refuse(struct decoder *d);
/* Notes that the session has a symbol. Returns whether the symbol is wanted. */
bool decoder_symbol_note(struct decoder *d, const uint8_t symbol[8]);
/* Trading has begun, so the directory is whole, unless messages were missed. */
void decoder_directory_end(struct decoder *d);
/* Gives a book its symbol. Returns false if that is no symbol, or the book has another one. */
bool decoder_name(struct decoder *d, struct decoder_book *b, const uint8_t symbol[8]);
void decoder_keep(struct decoder *d, struct decoder_book *b);
void decoder_interrupt(struct decoder *d, struct decoder_book *b);
void decoder_trade(struct decoder *d, const struct decoder_book *b, const struct decoder_trade *t);
void decoder_quote(struct decoder *d, const struct decoder_book *b, struct decoder_level bid,
                   struct decoder_level ask, const char *conditions);
/* These return false if a book is interrupted. */
bool decoder_change(struct decoder *d, struct decoder_book *b, bool is_ask,
                    const struct decoder_level *level, unsigned levels);
bool decoder_end_books(struct decoder *d);

#endif
