/*
 * parameters.h - what the parameters of queries, /gaps and /subscribe ask for.
 *
 * They have the names and values of the options of `sluice query` (serve/query_flags.h), so
 * --time-zone is time-zone. A parameter that is not known is refused, because the answer would not
 * be what the client wants.
 *
 * Thread:  any.
 * Memory:  the caller's, and 64 KiB of the stack.
 * Errors:  -EINVAL with a sentence.
 */
#ifndef SLUICE_SERVE_HTTP_PARAMETERS_H
#define SLUICE_SERVE_HTTP_PARAMETERS_H

#include "event/event_json.h"
#include "net/http/http_request.h"
#include "net/watch_list.h"
#include "proto/admin.pb.h"
#include "proto/wire.pb.h"
#include "table/export/export.h"

#define PARAMETERS_ERROR_BYTES 400u
#define PARAMETERS_LIMIT       1000u /* events in a page of JSON, without `limit` */

#define PARAMETERS_TYPES "trade, quote, orderbook, bar, or the name or number of a type of your own"

enum http_format {
    FORMAT_ANY,
    FORMAT_JSON,
    FORMAT_NDJSON,
    FORMAT_CSV,
    FORMAT_PARQUET,
    FORMAT_ARROW,
    FORMAT_SSE
};

struct admin_source;

/* type_name: of the users' own types. now_ns: Unix time, for "15m ago". accepted: the
 * format of a query's answer if no parameter names one. */
struct parameters_from {
    struct http_text query;
    const char *(*type_name)(unsigned type);
    uint64_t now_ns;
    enum http_format accepted;
    bool (*expects_other_types)(void *arg); /* that of `node`; NULL: none are expected */
    const struct admin_source *node;        /* has the cluster's time zone; NULL: there is none */
    struct http_text body;                  /* of a POST */
};

/* May the name of an unknown type be meant? This waits for the cluster thread. */
bool parameters_expect_other_types(const struct parameters_from *from);

/* How current the answer is, and how it is written. */
struct http_output {
    sluice_v1_ReadPointRequest read_point;
    uint64_t log_epoch;   /* the suffix of a query's `after`; 0: it has none */
    uint32_t heartbeat_s; /* of /subscribe; 0: not given */
    uint32_t changes;     /* so many changed trades are listed; 0: they are not counted */
    enum http_format format;
    enum event_shape shape;
    enum time_form times;
    bool verbatim; /* CSV has no guard for spreadsheets */
    bool has_columns, has_decimals;
    bool allows_doubt; /* a doubtful book, or a body that does not fit, is wanted in any format */
    unsigned decimals;
    char columns[EXPORT_COLUMNS_BYTES];
};

enum query_route { ROUTE_EVENTS, ROUTE_BARS, ROUTE_LATEST, ROUTE_BOOK, ROUTE_COVERAGE };

/* A type that is not known is taken for the name of an unknown type. The caller owns *ret_watch
 * and *ret_times, which begins empty, also after an error. */
int parameters_query(sluice_v1_QueryRequest *ret, struct watch_list *ret_watch,
                     struct buffer *ret_times, struct http_output *ret_output,
                     const struct parameters_from *from, enum query_route route,
                     char error[PARAMETERS_ERROR_BYTES]);
/* For one event, by its path. Parameters that are not known are ignored, as they always were. */
int parameters_event(struct http_output *ret_output, struct http_text query,
                     char error[PARAMETERS_ERROR_BYTES]);
int parameters_subscribe(sluice_v1_Subscribe *ret, struct http_output *ret_output,
                         const struct parameters_from *from, char error[PARAMETERS_ERROR_BYTES]);

struct gaps_parameters {
    sluice_v1_GapsRequest request;
    sluice_v1_QueryRequest query; /* only its sources, symbols and types */
    bool has_kind;                /* `show` was given */
    uint64_t skip, limit;
};
int parameters_gaps(struct gaps_parameters *ret, const struct parameters_from *from,
                    char error[PARAMETERS_ERROR_BYTES]);

/* /events/1-42-7, or /events/SOURCE/ID as in `sluice get`; the same below /why/. */
struct event_path {
    char source[65]; /* "": the place counts */
    uint8_t id[64];
    size_t id_bytes;
    struct ingestion_id place;
};
int event_path_read(struct event_path *ret, struct http_text path,
                    char error[PARAMETERS_ERROR_BYTES]);

#endif
