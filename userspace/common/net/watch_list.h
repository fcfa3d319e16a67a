/*
 * watch_list.h - the symbols of a query, as users write them and as the node looks them up.
 *
 * A QueryRequest has room for a few symbols. Options and requests first collect all of theirs in a
 * list. watch_list_end() then moves a short list into the request, and leaves a long one beside it.
 *
 * Thread:  one owner; after watch_list_end(), any number of readers.
 * Memory:  81 bytes for each symbol. A zeroed list is empty.
 * Errors:  -EINVAL: no symbol can have this name; -E2BIG: too many; -ENOMEM.
 */
#ifndef SLUICE_NET_WATCH_LIST_H
#define SLUICE_NET_WATCH_LIST_H

#include <stddef.h>

#include "base/protobuf/event_bounds.h"
#include "proto/admin.pb.h"

#define WATCH_LIST_MAX         20000u
#define WATCH_LIST_BYTES_MAX   (2u << 20) /* as a file, or within a request */
#define WATCH_LIST_ERROR_BYTES 200u
#define WATCH_LIST_SHORT_MAX   pb_arraysize(sluice_v1_QueryRequest, symbols)

/* The parameters that mark a POST as a query, whose body is the list or a table of times. */
#define WATCH_LIST_PARAMETER "symbols-file"
#define TIMES_PARAMETER      "times-file"
#define TIMES_BYTES_MAX      (16u << 20) /* as a body, or as QueryRequest.times */
/* An error about --symbols or --symbol uses these texts to describe a valid value. */
#define WATCH_LIST_COMMAS "1 to 20000 symbols with commas between them, like AAPL,MSFT"
#define WATCH_LIST_ONE    "a symbol of at most 80 bytes, up to 20000 times"

struct query_name {
    char text[EVENT_SYMBOL_BYTES_MAX + 1]; /* a source is shorter */
};

struct watch_list {
    struct query_name *at; /* each filled up with zeros */
    unsigned n, room;
};

void watch_list_fini(struct watch_list *w); /* leaves it empty */

int watch_list_add(struct watch_list *w, const char *text, size_t bytes);

/* For FLAG_CALL: one symbol, which is never split, because a symbol may have a comma. */
int watch_list_take_one(void *list, const char *name, const char *symbol);
/* For FLAG_CALL: AAPL,MSFT, or {AAPL,MSFT} as Grafana writes a variable with several values. */
int watch_list_take(void *list, const char *name, const char *symbols);

/* Adds the symbols of a file, which has one on each line. Returns 0, or an error with a sentence if
 * the file has no symbol, or seems to have anything else. */
int watch_list_read(struct watch_list *w, const char *text, size_t bytes,
                    char error[WATCH_LIST_ERROR_BYTES]);

/* Sorts the list as an index sorts its symbols, and drops repetitions. */
void watch_list_sort(struct watch_list *w);
/* Sorts it, and moves it into the request if it fits there. The request has no symbols yet. */
void watch_list_end(struct watch_list *w, sluice_v1_QueryRequest *request);

/* Looks a symbol up in a sorted list. */
bool watch_list_has(const struct watch_list *w, const void *text, size_t bytes);

#endif
