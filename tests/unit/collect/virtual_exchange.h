/*
 * virtual_exchange.h - runs the real exchange reader on a virtual clock, against trades in Bybit's
 * format. It defines the functions of feed.h and websocket.h, so the linker leaves out the real
 * ones, and no socket is opened. Include it after cmocka's header.
 */
#ifndef SLUICE_TESTS_UNIT_COLLECT_VIRTUAL_EXCHANGE_H
#define SLUICE_TESTS_UNIT_COLLECT_VIRTUAL_EXCHANGE_H

#include <fcntl.h>
#include <unistd.h>

#include "collect/exchange/exchange.h"
#include "import/mapping/mapping_set.h"

#define TURN_MS     (EXCHANGE_TURN_NS / NS_PER_MS)
#define SILENCE_MS  10000u
#define SOCKETS_MAX 16u
#define RUN_MS_MAX  2000000u

enum symbol { FIRST, SECOND, SYMBOLS };
static const char *const symbol_names[SYMBOLS] = { "AAAUSDT", "BBBUSDT" };

struct websocket {
    bool is_open, is_frozen; /* a frozen connection neither sends nor responds */
    bool is_subscribed[SYMBOLS];
    struct buffer inbox; /* the messages for the reader, each with its NUL */
    size_t read_bytes;
    uint64_t pinged_ns, answered_ns;
};

struct market {
    uint64_t period_ms; /* between two trades; 0: nobody trades */
    unsigned subscriptions, alarms;
    bool is_failing, has_missing;
    bool is_covered[RUN_MS_MAX]; /* by the milliseconds since the start */
};

static struct {
    struct exchange *reader;
    struct yaml_doc keys;
    struct mapping *mapping;
    char directory[32];
    int directory_fd;
    uint64_t start_ns, start_unix_ms, elapsed_ms, silence_ms;
    struct websocket socket[SOCKETS_MAX];
    unsigned sockets, errors;
    struct market market[SYMBOLS];
} rig;

static uint64_t now_ns(void) { return rig.start_ns + rig.elapsed_ms * NS_PER_MS; }
static uint64_t unix_ms(void) { return rig.start_unix_ms + rig.elapsed_ms; }

/* --- the exchange ----------------------------------------------------------------------------- */

static void deliver(struct websocket *w, const char *text)
{
    if (w->is_open && !w->is_frozen)
        buffer_put(&w->inbox, text, strlen(text) + 1);
}

/* Sends the reply of an exchange that names the symbols which it has accepted. */
static inline void confirm(struct websocket *w, enum symbol symbol)
{
    char text[128];

    snprintf(text, sizeof text, "{\"op\":\"subscribe\",\"success\":true,\"accepted\":[\"%s\"]}",
             symbol_names[symbol]);
    deliver(w, text);
}

static void trade(enum symbol symbol)
{
    char text[256];

    snprintf(text, sizeof text,
             "{\"topic\":\"publicTrade.%s\",\"data\":[{\"T\":%" PRIu64 ",\"s\":\"%s\","
             "\"S\":\"Buy\",\"v\":\"1\",\"p\":\"2\",\"i\":\"%" PRIu64 "\"}]}",
             symbol_names[symbol], unix_ms(), symbol_names[symbol], rig.elapsed_ms);
    for (unsigned i = 0; i < rig.sockets; i++)
        if (rig.socket[i].is_subscribed[symbol])
            deliver(&rig.socket[i], text);
}

int websocket_open(struct websocket **ret, const struct websocket_options *o,
                   struct websocket_fault *fault)
{
    assert_true(rig.sockets < SOCKETS_MAX);
    *ret = &rig.socket[rig.sockets++];
    return 0;
}

void websocket_close(struct websocket *w)
{
    w->is_open = false;
    buffer_fini(&w->inbox);
}

int websocket_next(struct websocket *w, const char **ret, size_t *ret_bytes,
                   struct websocket_fault *fault)
{
    if (!w->is_open) {
        w->is_open = true;
        return WEBSOCKET_OPENED;
    }
    if (w->read_bytes < w->inbox.bytes) {
        *ret = w->inbox.at + w->read_bytes;
        *ret_bytes = strlen(*ret);
        w->read_bytes += *ret_bytes + 1;
        return WEBSOCKET_MESSAGE;
    }
    if (w->is_frozen || w->answered_ns == w->pinged_ns)
        return WEBSOCKET_WAIT;
    w->answered_ns = w->pinged_ns;
    return WEBSOCKET_ALIVE;
}

int websocket_send(struct websocket *w, const char *text, size_t bytes)
{
    if (text == NULL) {
        w->pinged_ns = now_ns();
        return 0;
    }
    for (unsigned i = 0; i < SYMBOLS; i++) {
        if (memmem(text, bytes, symbol_names[i], strlen(symbol_names[i])) == NULL)
            continue;
        w->is_subscribed[i] = memmem(text, bytes, "unsubscribe", strlen("unsubscribe")) == NULL;
        rig.market[i].subscriptions += w->is_subscribed[i];
    }
    deliver(w, "{\"op\":\"subscribe\",\"success\":true}");
    return 0;
}

struct pollfd websocket_poll(struct websocket *w, uint64_t *until_ns)
{
    return (struct pollfd){ .fd = -1 };
}

uint64_t websocket_answered_ns(const struct websocket *w) { return w->answered_ns; }

/* --- the feed --------------------------------------------------------------------------------- */

static struct market *market_of(const char *stream)
{
    return &rig.market[strstr(stream, symbol_names[FIRST]) != NULL ? FIRST : SECOND];
}

void feed_cover(struct feed *f, const struct feed_range *range)
{
    struct market *m = market_of(range->stream);

    m->has_missing |= range->is_missing;
    if (range->is_missing)
        return;
    assert_in_range(range->first, rig.start_unix_ms, range->last);
    assert_true(range->last <= unix_ms());
    memset(&m->is_covered[range->first - rig.start_unix_ms], true, range->last - range->first + 1);
}

void feed_stream_fail(struct feed *f, const char *stream, const char *format, ...)
{
    market_of(stream)->is_failing = true;
    market_of(stream)->alarms++;
}

void feed_stream_recover(struct feed *f, const char *stream)
{
    market_of(stream)->is_failing = false;
}

const struct mapping *feed_mapping(struct feed *f, const char *name, char error[YAML_ERROR_BYTES])
{
    const char *text = mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, name);

    if (rig.mapping == NULL)
        assert_int_equal(mapping_compile(&rig.mapping, name, text, strlen(text), error), 0);
    return rig.mapping;
}

struct mapping_context feed_mapping_context(struct feed *f)
{
    return (struct mapping_context){ .source = "test", .now_ns = unix_ms() * NS_PER_MS };
}

const char *feed_source(const struct feed *f) { return "test"; }
const char *feed_name(const struct feed *f) { return "test"; }
int feed_folder_fd(const struct feed *f) { return rig.directory_fd; }
uint64_t feed_silence_ms(const struct feed *f) { return rig.silence_ms; }
void feed_event(struct feed *f, const uint8_t *event, size_t bytes) {}
bool feed_gaps_take(struct feed *f, struct feed_gaps *ret) { return false; }
bool feed_is_behind(struct feed *f) { return false; }
void feed_hurry(struct feed *f) {}
bool feed_loss_take(struct feed *f) { return false; }
bool feed_stream_has_loss(struct feed *f, const char *stream) { return false; }
int feed_wait(struct feed *f, struct pollfd *fd, unsigned n, uint64_t until_ns) { return 0; }
void feed_connected(struct feed *f, bool is_connected) {}
void feed_error(struct feed *f, const char *format, ...) { rig.errors++; }
void feed_lose(struct feed *f, const char *format, ...) { fail_msg("a lost message: %s", format); }
void feed_notice(struct feed *f, const char *format, ...) {}

/* --- the clock -------------------------------------------------------------------------------- */

/* Lets time pass and the markets trade, while the reader's process is suspended. */
static void pass_suspended(uint64_t ms)
{
    for (uint64_t turns = ms / TURN_MS; turns > 0; turns--) {
        rig.elapsed_ms += TURN_MS;
        assert_true(rig.elapsed_ms < RUN_MS_MAX);
        for (unsigned i = 0; i < SYMBOLS; i++)
            if (rig.market[i].period_ms != 0 && rig.elapsed_ms % rig.market[i].period_ms == 0)
                trade(i);
    }
}

/* Lets time pass, the markets trade, and the reader work. */
static void pass(uint64_t ms)
{
    for (uint64_t turns = ms / TURN_MS; turns > 0; turns--) {
        pass_suspended(TURN_MS);
        assert_int_equal(exchange_do_work(rig.reader, now_ns(), unix_ms() * NS_PER_MS), 0);
    }
}

static int rig_open(void **state)
{
    /* With `url` and no `rest_url`, the reader sends no REST requests. */
    static const char keys[] = "{from: bybit-spot, url: 'ws://127.0.0.1:1/', channels: [trades], "
                               "symbols: [AAAUSDT, BBBUSDT]}";
    /* The process's rate limits outlive a reader, so each case continues the last one's clock. */
    const uint64_t start_ns = now_ns() + 3600 * NS_PER_S;
    char error[YAML_ERROR_BYTES];
    void *reader = NULL;

    memset(&rig, 0, sizeof rig);
    rig.start_ns = start_ns;
    /* The reader distrusts events that are ahead of the real clock, so a run lies in the past. */
    rig.start_unix_ms = clock_unix_ns() / NS_PER_MS - RUN_MS_MAX;
    rig.silence_ms = SILENCE_MS;
    strcpy(rig.directory, "/tmp/sluice-timers-XXXXXX");
    assert_non_null(mkdtemp(rig.directory));
    rig.directory_fd = open(rig.directory, O_DIRECTORY | O_CLOEXEC);
    assert_int_equal(yaml_parse(&rig.keys, "keys", keys, strlen(keys), error), 0);
    assert_int_equal(exchange_reader.open(&reader, NULL, "keys", rig.keys.node, error), 0);
    rig.reader = reader;
    assert_null(rig.reader->keys.rest_url);
    return 0;
}

static int rig_close(void **state)
{
    struct exchange_link *link = &rig.reader->group[0].link[CHANNEL_TRADES];
    char command[64];

    exchange_line_close(&link->old);
    exchange_line_close(&link->line);
    exchange_reader.close(rig.reader);
    mapping_free(rig.mapping);
    yaml_fini(&rig.keys);
    close(rig.directory_fd);
    snprintf(command, sizeof command, "rm -r %s", rig.directory);
    return system(command);
}

#endif
