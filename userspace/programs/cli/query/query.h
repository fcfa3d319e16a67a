/*
 * query.h - shared by the files of `sluice query`.
 */
#ifndef SLUICE_CLI_QUERY_QUERY_H
#define SLUICE_CLI_QUERY_QUERY_H

#include "base/time/zone.h"
#include "cli/common/cli.h"
#include "cli/common/read_point.h"
#include "cli/query/query_print.h"
#include "event/event_json.h"
#include "serve/query_flags.h"
#include "store/event_out.h"

struct query_options {
    struct cli_options common;
    const char *dir; /* NULL: a node is asked */
    const char *zone;
    const struct zone *bar_zone; /* that of request.bar_zone, for bars of whole days */
    const char *from, *to, *as_of, *after, *where, *conditions, *times_file;
    const char *type[32];
    unsigned types;
    uint32_t timeout_s;
    enum query_format format;
    enum event_shape shape;
    enum query_order order;
    enum time_form times;
    bool verbatim, has_decimals;
    const char *columns;
    uint32_t decimals;
    struct export *export; /* owned; NULL: the format is for people */
    sluice_v1_QueryRequest request;
    struct watch_list watch;   /* beside the request */
    struct buffer times_table; /* the same */
    bool handles_doubt;        /* the caller has dealt with the log's warning about the position */
    /* Gets the events instead of stdout. Returns 0, 1 to end, or a negative errno. NULL: stdout. */
    int (*event)(void *arg, const struct event_out *event);
    void *arg;
    uint64_t events; /* the number of events from a node */
    uint64_t last;   /* the answer covers the log up to here; from a node, known at the end */
};

/* query_options.c. These are for FLAG_CALL, with a struct query_options. */
int query_take_symbol(void *options, const char *name, const char *value);
int query_take_symbols_file(void *options, const char *name, const char *path);
int query_take_source(void *options, const char *name, const char *value);
int query_take_type(void *options, const char *name, const char *value);
/* Refuses arguments that are no options. Returns as cli_parse(), whose result rc is. */
int query_refuse_arguments(const struct query_options *o, int rc);
/* Checks and combines all options, and waits for --barrier. Returns CLI_OK, or an exit code after
 * an error message. */
int query_options_end(struct query_options *o);

/* query_bars.c: checks the options of bars, after all of them. */
int query_bars_end(struct query_options *o);

/* Both print the answer or pass it to event(), and return an exit code. query_local.c: for a data
 * directory. */
int query_local(struct query_options *o);
/* query_node.c: for a running node. */
int query_node(struct query_options *o);

/* query_follow.c: checks the options that --follow excludes, and takes --after. */
int query_follow_options(struct query_options *o);
/* Asks until the query cannot go on, and passes each row's response to take(). Changes `ask`. */
int query_follow(const struct query_options *o, struct admin_request *ask, cli_take take,
                 void *arg);

struct query_doubt {
    uint64_t log_epoch; /* the present one; 0: it is not known */
    char warning[sizeof((sluice_v1_QueryEnd *)0)->warning]; /* "": the position is in no doubt */
};

/* query_doubt.c: asks about a position, whose index may be 0. Returns an exit code. */
int query_doubt_ask(const struct query_options *o, const struct ingestion_id *at,
                    struct query_doubt *ret);

/* After the last line: prints whether the answer is complete. is_written: the node has written
 * the file, with its end. */
int query_ended(const struct query_options *o, const sluice_v1_QueryEnd *end, bool is_written);

#endif
