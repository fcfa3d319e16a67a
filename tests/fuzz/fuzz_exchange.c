/*
 * fuzz_exchange.c - an exchange's data file, and its messages. The file is read or refused with a
 * sentence, and every event that a message gives is well-formed. It stands in for the feed, and
 * connects nowhere.
 *
 * The input is a data file or the name of a ready one, then a line "---", then one message in each
 * line for all channels. A line that begins with ">" is an answer of the REST API. A first
 * message that is the name of a channel chooses that one in place of the usual three.
 */
#include <assert.h>
#include <pb_decode.h>
#include <unistd.h>

#include "base/protobuf/event_extra.h"
#include "collect/exchange/exchange.h"
#include "import/mapping/mapping_set.h"

#define DIVIDER "\n---\n"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

const char *feed_source(const struct feed *f) { return "fuzz"; }
const char *feed_name(const struct feed *f) { return "fuzz"; }
int feed_folder_fd(const struct feed *f) { return -1; }
bool feed_gaps_take(struct feed *f, struct feed_gaps *ret) { return false; }
bool feed_is_behind(struct feed *f) { return false; }
void feed_hurry(struct feed *f) {}
bool feed_loss_take(struct feed *f) { return false; }
int feed_wait(struct feed *f, struct pollfd *fd, unsigned n, uint64_t until_ns) { abort(); }
void feed_connected(struct feed *f, bool is_connected) {}
void feed_error(struct feed *f, const char *format, ...) {}
void feed_lose(struct feed *f, const char *format, ...) {}
void feed_notice(struct feed *f, const char *format, ...) {}
void feed_stream_fail(struct feed *f, const char *stream, const char *format, ...) {}
void feed_stream_recover(struct feed *f, const char *stream) {}
bool feed_stream_has_loss(struct feed *f, const char *stream) { return false; }
uint64_t feed_silence_ms(const struct feed *f) { return 1; }
void feed_cover(struct feed *f, const struct feed_range *r) { assert(r->first <= r->last); }

struct mapping_context feed_mapping_context(struct feed *f)
{
    return (struct mapping_context){ "fuzz", .now_ns = 1800000000 * NS_PER_S };
}

const struct mapping *feed_mapping(struct feed *f, const char *name, char error[YAML_ERROR_BYTES])
{
    static struct mapping_set *ready;
    const struct named_mapping *m;

    ready = ready ?: mapping_set_make("", 0);
    m = mapping_set_find(ready, name);
    return m != NULL ? m->mapping : NULL;
}

void feed_event(struct feed *f, const uint8_t *event, size_t bytes)
{
    static sluice_v1_Event e;
    pb_istream_t in = pb_istream_from_buffer(event, bytes);
    const bool is_decoded = pb_decode(&in, sluice_v1_Event_fields, &e);

    /* A mapping may leave no room for the attribute `previous`. */
    assert(is_decoded || e.attributes_count == sizeof e.attributes / sizeof *e.attributes);
    assert(e.id.size > 0 && e.symbol[0] == 'A');
    assert(e.type != sluice_v1_EventType_OTHER ||
           event_extra_of(&(struct event_extra){ 0 }, event, bytes));
}

/* Takes the stream one step towards its subscription, as if that message had been sent. */
static void stream_advance(struct exchange_stream *s)
{
    if (s->state == STREAM_LEAVING) {
        exchange_stream_move(s, STREAM_DRAINING);
    } else if (s->state == STREAM_WAITING || s->state == STREAM_DRAINING) {
        exchange_stream_move(s, STREAM_ASKED);
        s->request = ++s->line->requests;
        s->is_alone = s->request > 1;
    }
}

static void channel_play(struct exchange_channel *c, const char *at, const char *end)
{
    struct exchange *x = c->exchange;
    struct exchange_link *k = &x->group->link[c->kind];
    const bool has_rest = c->keys.fill != NULL || c->keys.snapshot != NULL;

    x->now_ns = NS_PER_S;
    k->line = exchange_line_make(k);
    exchange_expand_names(&x->text, c, c->keys.subscribe ?: "", &(const char *){ "A" }, 1);
    for (const char *next; (next = memchr(at, '\n', (size_t)(end - at))) != NULL; at = next + 1) {
        stream_advance(k->line->stream);
        if (*at == '>' && c->keys.fill != NULL)
            (void)exchange_fill_take(k->line->stream,
                                     &(struct fill_range){ 1, UINT32_MAX, .gap_last = UINT32_MAX },
                                     at + 1, (size_t)(next - at - 1));
        else if (*at == '>' && (has_rest || c->keys.poll != NULL))
            (void)exchange_answer(k->line->stream, at + 1, (size_t)(next - at - 1));
        else if (c->keys.poll == NULL)
            exchange_message(k->line, at, (size_t)(next - at));
    }
    exchange_reply_close(k->line);
    exchange_line_close(&k->line);
}

/* Reads each line as a page of the list of symbols. */
static void list_play(struct exchange *x, const char *at, const char *end)
{
    struct exchange_list *list = &x->rest.list;
    char why[FEED_ERROR_BYTES];

    for (const char *next; (next = memchr(at, '\n', (size_t)(end - at))) != NULL; at = next + 1) {
        exchange_list_path(&x->text, list, &x->keys);
        const enum list_step step =
            exchange_list_read(list, &x->keys, at, (size_t)(next - at), why);

        assert(step != LIST_COMPLETE || exchange_list_has(list, list->name[0]));
        if (step != LIST_FAILED)
            exchange_contracts_read(&x->rest.contracts, &x->channel[CHANNEL_LIQUIDATIONS].keys, at,
                                    (size_t)(next - at));
        if (step != LIST_HAS_MORE)
            exchange_list_fini(list);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const char *text = (const char *)data, *divider = memmem(text, bytes, DIVIDER, strlen(DIVIDER));
    char from[32], error[YAML_ERROR_BYTES];
    struct yaml_node symbol = { .text = "A" };
    struct yaml_node symbols = { YAML_SEQUENCE, .name = "symbols", .first = &symbol };
    struct yaml_node first = { .name = "from", .text = from, .next = &symbols };
    const struct yaml_node keys = { YAML_MAPPING, .first = &first };
    struct yaml_node channel = { 0 };
    struct yaml_node channels = { YAML_SEQUENCE, .name = "channels", .first = &channel };
    void *reader;

    if (divider == NULL)
        return 0;
    for (unsigned kind = 0; kind < CHANNELS; kind++) {
        const char *name = exchange_channel_names[kind], *messages = divider + strlen(DIVIDER);

        if (memmem(messages, (size_t)(text + bytes - messages), name, strlen(name)) == messages) {
            channel.text = name;
            symbols.next = &channels;
        }
    }
    const int fd = memfd_create("exchange", MFD_CLOEXEC), n = (int)(divider - text);

    if (write(fd, text, (size_t)n) != n)
        abort();
    snprintf(from, sizeof from, "%.*s", n, text);
    if (!mapping_name_is_good(from))
        snprintf(from, sizeof from, "/proc/self/fd/%d", fd);
    if (exchange_reader.open(&reader, NULL, "fuzz", &keys, error) == 0) {
        struct exchange *x = reader;

        if (x->keys.list != NULL)
            list_play(x, divider + strlen(DIVIDER), text + bytes);
        for (struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
            if (c->mapping != NULL)
                channel_play(c, divider + strlen(DIVIDER), text + bytes);
        exchange_reader.close(reader);
    }
    close(fd);
    return 0;
}
