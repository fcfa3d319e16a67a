/*
 * book_saver.h - keeps the file `books` (book_memo.h) up to date. It counts the events of each
 * symbol's books in new segments. After some thousands, it asks for the book as a user would who
 * names neither source nor venue, and saves the states that this leaves in its own parts.
 *
 * Thread:  one owner.
 * Memory:  that of book_memo.h, and 110 bytes for each symbol that has had a book since the start.
 * Errors:  as latest_file_save().
 */
#ifndef SLUICE_STORE_MARKET_BOOK_SAVER_H
#define SLUICE_STORE_MARKET_BOOK_SAVER_H

#include "query/index/format/names.h"
#include "query/market/book_memo.h"

/* It begins as zeros and parts, which no other thread uses. */
struct book_saver {
    struct parts *parts;
    /* As of struct query; called for the events of a book, and has to return 1. May be NULL. */
    int (*on_event)(void *arg, const struct event_out *event);
    void *arg;
    unsigned *frames;     /* as of struct latest_saver */
    struct names symbols; /* `uses` is signed, and counts the events since a book was asked for */
    uint64_t history;
    uint64_t counted;          /* up to this record; 0: it has not begun */
    uint64_t events;           /* of the books that were asked for since the file was written */
    uint64_t bytes, index_min; /* of the file's body, and of its events */
};

int book_saver_run(struct book_saver *s, const struct query *q);

#endif
