/*
 * exchange_file.c - reads an exchange's data file, and the keys of a feed. The assembler includes
 * the ready files as they are.
 */
#include "collect/exchange/exchange.h"

#include <ctype.h>
#include <fnmatch.h>

#include "base/file.h"
#include "collect/exchange/exchange_suffix.h"
#include "config/quantity.h"
#include "deliver/target/hosts.h"
#include "import/mapping/mapping_set.h"

#define FILE_BYTES_MAX 65536u
#define NUMBER_MAX     4000000000u

#define READY(name)                                                                                \
    ".asciz \"" #name "\"\n.incbin \"userspace/programs/collect/exchanges/" #name                  \
    ".yaml\"\n.byte 0\n"
#ifndef EXCHANGES /* the Makefile lists the files */
#define EXCHANGES ""
#endif
__asm__(".pushsection .rodata\nexchange_files:\n" EXCHANGES ".byte 0\n.popsection\n");
extern const char exchange_files[] __attribute__((visibility("hidden")));

const char *const exchange_channel_names[CHANNELS] = {
    "trades", "quotes", "books", "funding", "open_interest", "liquidations", "mark_prices",
};

/* The places of a description where a key may stand: a bit for each channel, and the top. */
enum {
    OF_TRADES = 1 << CHANNEL_TRADES,
    OF_BOOKS = 1 << CHANNEL_BOOKS,
    OF_FILE = 1 << CHANNELS,
    OF_CHANNELS = OF_FILE - 1,
    OF_DEFAULT_CHANNELS = OF_TRADES | 1 << CHANNEL_QUOTES | OF_BOOKS,
    OF_DERIVATIVES = OF_CHANNELS & ~OF_DEFAULT_CHANNELS,
    OF_ALL = OF_FILE | OF_CHANNELS,
};

// clang-format off
#define KEY(name, places) { #name, offsetof(struct exchange_keys, name), places, \
    _Generic((struct exchange_keys){ 0 }.name, bool: 'b', uint64_t: 'n', default: 't') }
static const struct key {
    const char *name;
    size_t offset;
    unsigned places;
    char type;
} known[] = {
    KEY(url, OF_ALL),          KEY(format, OF_ALL),        KEY(mapping, OF_ALL),
    KEY(subscribe, OF_ALL),    KEY(topic, OF_ALL),         KEY(topics_max, OF_ALL),
    KEY(send_ms, OF_ALL),      KEY(ping, OF_ALL),          KEY(ping_ms, OF_ALL),
    KEY(stall_ms, OF_ALL),     KEY(quiet_ms, OF_ALL),      KEY(renew_ms, OF_ALL),
    KEY(renew_on, OF_ALL),     KEY(overlap_ms, OF_ALL),    KEY(symbols_max, OF_FILE),
    KEY(upper, OF_FILE),       KEY(suffix, OF_FILE),       KEY(suffix_for, OF_FILE),
    KEY(rest_url, OF_FILE),    KEY(rest_header, OF_FILE),  KEY(rest_ms, OF_FILE),
    KEY(probe, OF_FILE),       KEY(fill, OF_TRADES),       KEY(fill_mapping, OF_TRADES),
    KEY(fill_max, OF_TRADES),  KEY(symbol, OF_ALL),        KEY(snapshot, OF_BOOKS),
    KEY(previous, OF_BOOKS),   KEY(first, OF_BOOKS),       KEY(depth, OF_BOOKS),
    KEY(checksum, OF_BOOKS),   KEY(checksum_of, OF_BOOKS), KEY(hold_ms, OF_FILE),
    KEY(numbered, OF_TRADES | OF_BOOKS), KEY(number, OF_TRADES | OF_BOOKS),
    KEY(timed, OF_BOOKS),      KEY(unsubscribe, OF_ALL),   KEY(channel, OF_CHANNELS),
    KEY(notice_on, OF_ALL),    KEY(documented, OF_FILE),   KEY(example, OF_FILE),
    KEY(list, OF_FILE),        KEY(list_body, OF_FILE),    KEY(list_each, OF_FILE),
    KEY(list_symbol, OF_FILE), KEY(list_when, OF_FILE),    KEY(list_next, OF_FILE),
    KEY(list_rename, OF_FILE), KEY(list_ms, OF_FILE),      KEY(fill_skips, OF_TRADES),
    KEY(unlisted, OF_FILE),
    KEY(connect_ms, OF_FILE),            KEY(connect_burst, OF_FILE),
    KEY(snapshot_ms, OF_BOOKS),          KEY(snapshot_levels, OF_BOOKS),
    KEY(poll, OF_DERIVATIVES),           KEY(poll_ms, OF_DERIVATIVES),
    KEY(poll_pause_ms, OF_DERIVATIVES),  KEY(whole_market, OF_CHANNELS),
    KEY(sparse, OF_CHANNELS),            KEY(fill_number, OF_TRADES),
    KEY(omits_empty, OF_BOOKS),          KEY(latest, OF_TRADES),
    KEY(with_trades, 1 << CHANNEL_QUOTES),
    KEY(depths, OF_BOOKS),               KEY(fill_recent, OF_TRADES),
    KEY(connections_max, OF_FILE),       KEY(subscriptions_max, OF_FILE),
    KEY(subscribe_ms, OF_FILE),          KEY(subscribe_burst, OF_FILE),
    KEY(counts_rest, OF_FILE),
    KEY(confirm_ms, OF_ALL),             KEY(confirm_list, OF_ALL),
    KEY(contract_size, 1 << CHANNEL_LIQUIDATIONS), KEY(contract_inverse, 1 << CHANNEL_LIQUIDATIONS),
    { NULL, 0, 0, 0 },
};

static const struct exchange_keys defaults = {
    .topic = "{symbol}", .suffix = "", .suffix_for = "*", .checksum_of = "digits",
    .symbols_max = 200, .topics_max = 1, .fill_max = 100, .send_ms = 250, .rest_ms = 1000,
    .ping_ms = 10000, .stall_ms = 30000, .quiet_ms = 300000, .renew_ms = 23 * 3600000,
    .overlap_ms = 3000, .hold_ms = 1000, .poll_ms = 10000, .list_ms = 600000,
    .connect_ms = 1000, .connect_burst = 30, .subscribe_burst = 1,
};
// clang-format on

/* The data file, or the keys of the feed. */
struct origin {
    const char *file;
    const struct yaml_node *root;
    char *error;
};

#define REFUSE(o, n, ...) yaml_refuse((o)->error, (o)->file, (n)->line, (n)->column, __VA_ARGS__)

static const char *text_of(const struct origin *o, const char *key)
{
    const struct yaml_node *n = yaml_child(o->root, key);

    return n != NULL ? n->text : NULL;
}

static unsigned channel_find(const char *name)
{
    unsigned kind = 0;

    while (kind < CHANNELS && strcmp(name, exchange_channel_names[kind]) != 0)
        kind++;
    return kind;
}

static int key_read(const struct origin *o, const struct yaml_node *n, unsigned place,
                    struct exchange_keys *to)
{
    const struct key *k = known;

    while (k->name != NULL && strcmp(k->name, n->name) != 0)
        k++;
    void *value = (char *)to + k->offset;

    if ((k->places & place) == 0)
        return REFUSE(o, n, "the key %s %s", n->name, k->name ? "belongs elsewhere" : "is unknown");
    if (k->type == 'b')
        return yaml_bool(n, value) ? 0 : REFUSE(o, n, "%s takes true or false", n->name);
    if (k->type == 'n')
        return quantity_read(n->name, n->text, value) == 0 && *(uint64_t *)value - 1 < NUMBER_MAX
                   ? 0
                   : REFUSE(o, n, "%s takes a number from 1 to %u", n->name, NUMBER_MAX);
    *(const char **)value = n->text;
    return *n->text != '\0' ? 0 : REFUSE(o, n, "%s takes a text; JSON needs quotes", n->name);
}

static int keys_read(const struct origin *o, const struct yaml_node *table, unsigned place,
                     struct exchange_keys *to)
{
    if (table->type != YAML_MAPPING)
        return REFUSE(o, table, "expected keys, such as url and subscribe");
    for (const struct yaml_node *n = table->first; n != NULL; n = n->next)
        if ((place != OF_FILE || channel_find(n->name) == CHANNELS) &&
            key_read(o, n, place, to) < 0)
            return -EINVAL;
    return 0;
}

static int file_parse(struct exchange *x, const struct origin *feed, const char *from)
{
    char text[FILE_BYTES_MAX];

    for (const char *at = exchange_files; *at != '\0'; at = mapping_list_next(at)) {
        const char *ready = at + strlen(at) + 1;

        if (strcmp(at, from) == 0)
            return yaml_parse_lines(&x->doc, from, ready, strlen(ready), feed->error);
        buffer_print(&x->text, "%s%s", at == exchange_files ? "" : ", ", at);
    }
    const ssize_t n = file_load(AT_FDCWD, from, text, sizeof text);

    if (n < 0 || n == sizeof text)
        return REFUSE(feed, feed->root, "%s is no ready exchange (%s), and no exchange's file: %s",
                      from, buffer_text(&x->text), strerror(n < 0 ? (int)-n : EFBIG));
    if (yaml_parse_lines(&x->doc, from, text, (size_t)n, feed->error) < 0)
        return -EINVAL;
    return x->doc.nodes > 0 ? 0 : REFUSE(feed, feed->root, "%s is empty", from);
}

int exchange_ready_suffix_for(const char *exchange, char ret[EXCHANGE_SUFFIX_FOR_BYTES])
{
    const char *at = exchange_files;
    char error[YAML_ERROR_BYTES];
    struct yaml_doc doc;

    while (*at != '\0' && strcmp(at, exchange) != 0)
        at = mapping_list_next(at);
    assert(*at != '\0');
    const char *text = at + strlen(at) + 1;
    const int e = yaml_parse_lines(&doc, exchange, text, strlen(text), error);

    if (e == 0)
        snprintf(ret, EXCHANGE_SUFFIX_FOR_BYTES, "%s", yaml_child(doc.node, "suffix_for")->text);
    yaml_fini(&doc);
    return e < 0 ? -ENOMEM : 0;
}

static int url_check(const struct origin *feed, const char *url, const char *scheme)
{
    const struct yaml_node *insecure = yaml_child(feed->root, "insecure");
    const char *rest = strncmp(url, scheme, strlen(scheme)) == 0 ? url + strlen(scheme) : "";
    bool is_allowed = false;
    struct host host;

    if (insecure != NULL && !yaml_bool(insecure, &is_allowed))
        return REFUSE(feed, insecure, "insecure takes true or false");
    if (strncmp(rest, "s://", 4) == 0)
        return 0;
    if (strncmp(rest, "://", 3) != 0)
        return REFUSE(feed, feed->root, "%s has to begin with %ss:// or %s://", url, scheme,
                      scheme);
    if (is_allowed ||
        (host_read(&host, rest + 3, strcspn(rest + 3, "/?")) == 0 && host.is_loopback))
        return 0;
    return REFUSE(feed, feed->root, "%s has no TLS; use %ss://, or allow it with `insecure`", url,
                  scheme);
}

static int mapping_read(struct mapping **ret, const struct origin *file, const char *key,
                        const char *text)
{
    char name[YAML_ERROR_BYTES / 2];

    snprintf(name, sizeof name, "%s, in %s", file->file, key);
    return text != NULL ? mapping_compile(ret, name, text, strlen(text), file->error) : 0;
}

/* Returns the URL if an entry of channel_url is for this channel, or else NULL. A file has
 * `CHANNEL: URL`, and the command line CHANNEL=URL. */
static const char *entry_url(const struct yaml_node *entry, enum channel_kind kind)
{
    const char *name = exchange_channel_names[kind];
    const size_t bytes = strlen(name);

    if (entry->name != NULL)
        return strcmp(entry->name, name) == 0 ? entry->text : NULL;
    if (strncmp(entry->text, name, bytes) != 0 || entry->text[bytes] != '=')
        return NULL;
    return entry->text + bytes + 1;
}

/* Gives each channel the address that the feed wants for it, and checks the result. */
static int addresses_read(struct exchange *x, const struct origin *feed)
{
    const struct yaml_node *list = yaml_child(feed->root, "channel_url");

    if (list != NULL && list->first == NULL)
        return REFUSE(feed, list, "channel_url takes a table, such as {trades: wss://HOST/PATH}");
    for (const struct yaml_node *n = list != NULL ? list->first : NULL; n != NULL; n = n->next) {
        unsigned kind = 0;

        while (kind < CHANNELS && entry_url(n, kind) == NULL)
            kind++;
        if (kind == CHANNELS)
            return REFUSE(
                feed, n,
                "channel_url takes a channel and its address, such as trades=wss://HOST/PATH");
        if (x->channel[kind].keys.poll != NULL)
            return REFUSE(feed, n, "%s comes over REST, so rest_url is its address",
                          exchange_channel_names[kind]);
        x->channel[kind].keys.url = entry_url(n, kind);
    }
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
        if (c->mapping != NULL && c->keys.poll == NULL && url_check(feed, c->keys.url, "ws") < 0)
            return -EINVAL;
    return 0;
}

/* Settles how a channel gets its messages: by polling, or by a subscription. */
static int transport_read(struct exchange_keys *k, const struct origin *feed,
                          const struct origin *file, const struct yaml_node *channel)
{
    if (k->confirm_list != NULL && k->confirm_ms == 0)
        return REFUSE(file, channel, "confirm_list needs confirm_ms");
    if (k->poll != NULL || k->whole_market) /* no subscription names a symbol */
        k->confirm_ms = 0;
    if (k->poll != NULL) {
        k->url = NULL;
        if (k->rest_url == NULL)
            return REFUSE(feed, feed->root, "%s gives %s over REST: give rest_url beside url",
                          file->file, channel->name);
        return 0;
    }
    k->url = text_of(feed, "url") ?: k->url;
    if (k->url == NULL || k->subscribe == NULL)
        return REFUSE(file, channel, "%s need url, subscribe, and format or mapping",
                      channel->name);
    if (k->whole_market) {
        k->topics_max = k->symbols_max;
        k->unsubscribe = NULL; /* it would end the other symbols, too */
    } else if (strstr(k->subscribe, "{topics}") == NULL) {
        k->topics_max = 1;
    }
    if (k->topics_max > 1 && k->unsubscribe != NULL && strstr(k->unsubscribe, "{topics}") == NULL)
        return REFUSE(file, channel, "unsubscribe needs {topics}, as subscribe has it");
    return 0;
}

/* Returns the levels that a snapshot's path asks for, or 0 if it does not say. */
static uint64_t snapshot_levels_of(const struct exchange_keys *k)
{
    static const char *const parameters[] = { "limit=", "depth=", "sz=" };

    for (size_t i = 0; k->snapshot != NULL && i < sizeof parameters / sizeof *parameters; i++) {
        const char *found = strstr(k->snapshot, parameters[i]);

        if (found != NULL)
            return strtoull(found + strlen(parameters[i]), NULL, 10);
    }
    return 0;
}

/* Refuses a depth that the key `depths` lacks, and lists the depths that it has. */
static int depth_refuse(const struct exchange_channel *c, const struct origin *o,
                        const struct yaml_node *n)
{
    struct buffer *offered = &c->exchange->text;

    buffer_reset(offered);
    for (const char *word = c->keys.depths; *word != '\0'; word += strspn(word, " ")) {
        buffer_print(offered, "%s%.*s", offered->bytes > 0 ? " or " : "", (int)strcspn(word, "= "),
                     word);
        word += strcspn(word, " ");
    }
    return REFUSE(o, n, "depth takes %s for this exchange", buffer_text(offered));
}

static int channel_read(struct exchange_channel *c, const struct origin *feed,
                        const struct origin *file)
{
    const char *name = exchange_channel_names[c->kind];
    const struct yaml_node *n = yaml_child(file->root, name);
    const struct yaml_node *depth =
        c->kind == CHANNEL_BOOKS ? yaml_child(feed->root, "depth") : NULL;
    struct exchange_keys *k = &c->keys;

    if (n == NULL)
        return REFUSE(feed, feed->root, "%s has no %s", file->file, name);
    if (keys_read(file, n, 1u << c->kind, k) < 0 || transport_read(k, feed, file, n) < 0)
        return -EINVAL;
    if (k->format == NULL && k->mapping == NULL)
        return REFUSE(file, n, "%s need url, subscribe, and format or mapping", name);
    if (!k->numbered && (k->fill || k->snapshot || k->number || k->previous || k->first))
        return REFUSE(file, n, "fill, snapshot, number, previous and first need numbered: true");
    if (k->contract_size != NULL && k->list == NULL)
        return REFUSE(file, n, "contract_size needs list");
    if (k->checksum != NULL && k->depth == 0)
        return REFUSE(file, n, "checksum needs depth");
    if (strcmp(k->checksum_of, "digits") != 0 && strcmp(k->checksum_of, "pairs") != 0)
        return REFUSE(file, n, "checksum_of takes digits or pairs");
    if (k->snapshot != NULL && k->rest_url == NULL)
        return REFUSE(feed, feed->root,
                      "the books of %s begin over REST: give rest_url beside url, "
                      "or leave them out of channels",
                      file->file);
    if (depth != NULL && !strstr(k->topic, "{depth}") && !strstr(k->subscribe, "{depth}") &&
        !strstr(k->channel ?: "", "{depth}"))
        return REFUSE(feed, depth, "the books of %s have no choice of depth", file->file);
    if ((depth != NULL && key_read(feed, depth, OF_BOOKS, k) < 0) ||
        mapping_read(&c->own_mapping, file, "mapping", k->mapping) < 0 ||
        mapping_read(&c->fill_mapping, file, "fill_mapping", k->fill_mapping) < 0)
        return -EINVAL;
    if (k->depths != NULL && k->depth != 0 && exchange_depth_text(k) == NULL)
        return depth != NULL ? depth_refuse(c, feed, depth) : depth_refuse(c, file, n);
    k->snapshot_levels = k->snapshot_levels ?: snapshot_levels_of(k);
    k->notice_on = k->notice_on ?: k->renew_on;
    if (k->omits_empty && c->own_mapping == NULL)
        return REFUSE(file, n, "omits_empty needs mapping");
    if (k->omits_empty)
        mapping_allow_no_levels(c->own_mapping);
    c->mapping = c->own_mapping ?: feed_mapping(c->exchange->feed, k->format, file->error);
    if (c->mapping == NULL)
        return -EINVAL;
    return mapping_is_for_csv(c->mapping) || mapping_is_for_csv(c->fill_mapping ?: c->mapping)
               ? REFUSE(file, n, "%s need a mapping of JSON", name)
               : 0;
}

/* Only a probe may lack symbols. It then tries all channels that it has an address for. */
static unsigned default_channels(const struct exchange *x, const struct origin *feed,
                                 const struct origin *file)
{
    unsigned all = 0;

    if (yaml_child(feed->root, "symbols") != NULL)
        return OF_DEFAULT_CHANNELS;
    for (unsigned i = 0; i < CHANNELS; i++) {
        const struct yaml_node *channel = yaml_child(file->root, exchange_channel_names[i]);

        if (x->keys.rest_url != NULL || yaml_child(channel, "poll") == NULL)
            all |= 1u << i;
    }
    return all;
}

static int channels_read(struct exchange *x, const struct origin *feed, const struct origin *file)
{
    const struct yaml_node *list = yaml_child(feed->root, "channels");
    unsigned wanted = 0;

    for (const struct yaml_node *n = (list ?: file->root)->first; n != NULL; n = n->next)
        wanted |= 1u << channel_find(list != NULL ? n->text : n->name);
    if (list != NULL && (wanted == 0 || wanted >> CHANNELS != 0))
        return REFUSE(feed, list,
                      "channels takes a list of trades, quotes, books, funding, open_interest, "
                      "liquidations and mark_prices");
    if (list == NULL)
        wanted &= default_channels(x, feed, file);
    if (wanted == 0)
        return REFUSE(file, file->root, "an exchange needs trades, quotes or books");
    for (unsigned i = 0; i < CHANNELS; i++) {
        x->channel[i] = (struct exchange_channel){ x, i, .keys = x->keys };
        if ((wanted >> i & 1) != 0 && channel_read(&x->channel[i], feed, file) < 0)
            return -EINVAL;
    }
    return addresses_read(x, feed);
}

int exchange_configure(struct exchange *x, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES])
{
    const struct origin feed = { file, keys, error };
    struct origin data = { text_of(&feed, "from") ?: "", NULL, error };

    x->keys = defaults;
    if (file_parse(x, &feed, data.file) < 0)
        return -EINVAL;
    data.root = x->doc.node;
    if (keys_read(&data, data.root, OF_FILE, &x->keys) < 0)
        return -EINVAL;
    const struct yaml_node *list_ms = yaml_child(keys, "list_ms");

    if (list_ms != NULL && key_read(&feed, list_ms, OF_FILE, &x->keys) < 0)
        return -EINVAL;
    /* Another address may be another market, whose gaps the usual one must not fill. */
    if (text_of(&feed, "url") != NULL || text_of(&feed, "rest_url") != NULL)
        x->keys.rest_url = text_of(&feed, "rest_url");
    x->proxy = text_of(&feed, "proxy");
    x->ca = text_of(&feed, "server_ca");
    if (x->ca != NULL && access(x->ca, R_OK) < 0)
        return REFUSE(&feed, keys, "cannot read %s: %s", x->ca, strerror(errno));
    if (x->keys.rest_url != NULL && url_check(&feed, x->keys.rest_url, "http") < 0)
        return -EINVAL;
    const int e = channels_read(x, &feed, &data) ?: exchange_quota_join(x);

    if (e == -EDQUOT)
        return REFUSE(&feed, keys,
                      "the other feeds use all %" PRIu64 " connections that an IP address may have",
                      x->keys.connections_max);
    return e ?: exchange_choice_read(x, file, keys, error);
}
