/*
 * exchange_file.h - the description of an exchange, as its YAML file gives it.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_FILE_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_FILE_H

#include "base/output/buffer.h"
#include "config/yaml.h"

struct exchange;
struct exchange_channel;
struct exchange_symbol;

enum channel_kind {
    CHANNEL_TRADES,
    CHANNEL_QUOTES,
    CHANNEL_BOOKS,
    /* The channels of derivatives (exchange_derivative.h), which a feed has to ask for. */
    CHANNEL_FUNDING,
    CHANNEL_OPEN_INTEREST,
    CHANNEL_LIQUIDATIONS,
    CHANNEL_MARK_PRICES,
    CHANNELS
};

/* A description's keys for one channel (exchange-file.md). Texts that it lacks are NULL. */
struct exchange_keys {
    const char *documented; /* the date and the name of the source that the description follows */

    /* The connection. A channel with `poll` has none, and its url is NULL. */
    const char *url, *ping;
    const char *renew_on, *notice_on; /* for exchange_text_has() */
    uint64_t send_ms, ping_ms, stall_ms, quiet_ms, renew_ms, overlap_ms;
    uint64_t connect_ms, connect_burst;

    /* The limits for all connections of an IP address. 0 means no limit. */
    uint64_t connections_max, subscriptions_max, subscribe_ms, subscribe_burst;
    bool counts_rest; /* REST connections count towards connections_max */

    /* Subscriptions. */
    const char *subscribe, *unsubscribe, *topic, *channel;
    uint64_t topics_max; /* the symbols that one message covers */
    /* The exchange names each symbol that it accepts within this time. 0: it names none. */
    uint64_t confirm_ms;
    const char *confirm_list; /* marks a reply that names all accepted symbols of its request */
    bool whole_market;        /* one subscription brings all symbols, also those of no feed */
    bool sparse;              /* events may be rare, so a silence counts only after a busy time */
    bool with_trades; /* a quote comes only with a trade, or at the start of a subscription */

    /* Symbols, and the exchange's list of them. */
    const char *unlisted; /* a pattern; other symbols are subscribed only if the list has them */
    const char *suffix, *suffix_for, *example;
    const char *list, *list_body, *list_each, *list_symbol, *list_when, *list_next, *list_rename;
    uint64_t symbols_max, list_ms;
    bool upper;

    /* Messages. */
    const char *format, *mapping, *symbol, *number;
    bool numbered;

    /* The REST API. A request costs a pause of rest_ms, unless its kind has a pause above 0. */
    const char *rest_url, *rest_header, *probe, *snapshot, *fill, *fill_mapping, *poll;
    uint64_t rest_ms, snapshot_ms, poll_pause_ms, poll_ms, fill_max;
    uint64_t fill_recent;    /* `fill` returns only so many of the newest trades; 0: any trades */
    const char *latest;      /* the path of a symbol's last trade */
    const char *fill_number; /* the member with the number of a record that the mapping skips */
    bool fill_skips;         /* an answer leaves out numbers that are no trades */

    /* Liquidations: the fields of the list's entries that describe a contract. */
    const char *contract_size, *contract_inverse;

    /* Books. */
    const char *previous, *first, *checksum, *checksum_of;
    const char *depths; /* words of the form DEPTH=TEXT, whose text replaces {depth} */
    uint64_t depth, hold_ms;
    uint64_t snapshot_levels; /* a side of a snapshot that has so many may lack the deeper ones */
    bool timed;
    bool omits_empty; /* an update without levels has no lists of them either */
};

extern const char *const exchange_channel_names[CHANNELS];

/* Reads the feed's keys, and the data file that they name. */
int exchange_configure(struct exchange *x, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES]);

/* --- exchange_template.c ---------------------------------------------------------------------- */

/* Appends a message's template for n symbols, which it escapes for a JSON string. */
void exchange_expand_names(struct buffer *to, const struct exchange_channel *c,
                           const char *template, const char *const *name, size_t n);
/* Appends the template of a path and query, and encodes the symbol for it. `symbol` may be NULL. */
void exchange_expand_address(struct buffer *to, const struct exchange_channel *c,
                             const char *template, const struct exchange_symbol *symbol);
/* Returns the text that k->depths has for k->depth, which ends at a space, or NULL. */
const char *exchange_depth_text(const struct exchange_keys *k);
/* Has the message one of the lines of `wanted`, which may be NULL? */
bool exchange_text_has(const char *message, size_t bytes, const char *wanted);

#endif
