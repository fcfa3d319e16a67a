/*
 * exchange_template.c - fills in the templates of a description, and looks for its texts in
 * messages. A symbol may come from the exchange's own list, so it is always escaped or encoded.
 */
#include "collect/exchange/exchange.h"

#include <ctype.h>

/* A template may use the templates of later levels only, so no expansion is endless. */
enum nesting { LEVEL_MESSAGE, LEVEL_TOPIC, LEVEL_CHANNEL };

struct expansion {
    struct buffer *to;
    const struct exchange_channel *channel;
    const char *const *name;
    size_t names;
    bool is_address;
};

static void symbol_put(const struct expansion *e, const char *name, bool is_lower)
{
    for (const char *at = name; *at != '\0'; at++) {
        const uint8_t byte = is_lower ? (uint8_t)tolower((uint8_t)*at) : (uint8_t)*at;

        if (e->is_address && !isalnum(byte) && strchr("-._~", byte) == NULL)
            buffer_print(e->to, "%%%02X", byte);
        else if (byte == '"' || byte == '\\')
            buffer_print(e->to, "\\%c", byte);
        else if (byte < ' ')
            buffer_print(e->to, "\\u%04x", byte);
        else
            buffer_put(e->to, &byte, 1);
    }
}

static bool begins_with(const char *text, const char *word)
{
    return strncmp(text, word, strlen(word)) == 0;
}

/* Returns false if the text does not begin with the placeholder of a number. */
static bool number_put(const struct expansion *e, const char *text)
{
    const struct exchange_rest *r = &e->channel->exchange->rest;
    const struct {
        const char *word;
        uint64_t value;
    } numbers[] = {
        { "{depth}", e->channel->keys.depth },
        { "{first}", r->first },
        { "{last}", r->last },
        { "{next}", r->last + 1 },
        { "{count}", r->last + 1 - r->first },
        { "{time}", clock_unix_ns() / NS_PER_S },
    };

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        if (begins_with(text, numbers[i].word)) {
            buffer_print(e->to, "%" PRIu64, numbers[i].value);
            return true;
        }
    }
    return false;
}

const char *exchange_depth_text(const struct exchange_keys *k)
{
    char head[24];

    snprintf(head, sizeof head, "%" PRIu64 "=", k->depth);
    for (const char *word = k->depths; *word != '\0'; word += strspn(word, " ")) {
        if (begins_with(word, head))
            return word + strlen(head);
        word += strcspn(word, " ");
    }
    return NULL;
}

static void expand(const struct expansion *e, const char *template, enum nesting level,
                   const char *name)
{
    const struct exchange_keys *k = &e->channel->keys;

    for (const char *at = template; *at != '\0'; at++) {
        bool is_placeholder = true;

        if (*at != '{') {
            is_placeholder = false;
        } else if (level < LEVEL_TOPIC && begins_with(at, "{topics}")) {
            for (size_t i = 0; i < e->names; i++) {
                buffer_put(e->to, ",", i > 0);
                expand(e, k->topic, LEVEL_TOPIC, e->name[i]);
            }
        } else if (level < LEVEL_CHANNEL && k->channel != NULL && begins_with(at, "{channel}")) {
            expand(e, k->channel, LEVEL_CHANNEL, name);
        } else if (begins_with(at, "{symbol}") || begins_with(at, "{lower}")) {
            symbol_put(e, name, begins_with(at, "{lower}"));
        } else if (k->depths != NULL && begins_with(at, "{depth}")) {
            const char *text = exchange_depth_text(k) ?: "";

            buffer_put(e->to, text, strcspn(text, " "));
        } else {
            is_placeholder = number_put(e, at);
        }
        if (is_placeholder)
            at = strchr(at, '}');
        else
            buffer_put(e->to, at, 1);
        assert(at != NULL);
    }
}

void exchange_expand_names(struct buffer *to, const struct exchange_channel *c,
                           const char *template, const char *const *name, size_t n)
{
    const struct expansion e = { to, c, name, n, .is_address = false };

    expand(&e, template, LEVEL_MESSAGE, n > 0 ? name[0] : "");
}

void exchange_expand_address(struct buffer *to, const struct exchange_channel *c,
                             const char *template, const struct exchange_symbol *symbol)
{
    const char *name = symbol != NULL ? symbol->name : "";
    const struct expansion e = { to, c, &name, 1, .is_address = true };

    expand(&e, template, LEVEL_MESSAGE, name);
}

bool exchange_text_has(const char *message, size_t bytes, const char *wanted)
{
    for (const char *line = wanted ?: ""; *line != '\0'; line += strspn(line, "\n")) {
        const size_t line_bytes = strcspn(line, "\n");

        if (line_bytes > 0 && memmem(message, bytes, line, line_bytes) != NULL)
            return true;
        line += line_bytes;
    }
    return false;
}
