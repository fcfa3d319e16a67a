/*
 * why_text.c - writes the sentences and texts of an answer, so that none has a control character.
 */
#include <stdlib.h>
#include <string.h>

#include "base/format_rest.h"
#include "daemon/answer/why.h"

void why_say(struct why *w, const char *topic, const char *format, ...)
{
    char text[1024];

    FORMAT_REST(text, sizeof text, format);
    utf8_make_plain(text);
    json_array_append_new(json_object_get(w->all, "story"),
                          json_pack("{s:s, s:s}", "topic", topic, "text", text));
}

const char *why_time(char ret[TEXT_TIME_BYTES_MAX], uint64_t ns)
{
    text_time_put(ret, ns);
    return ret;
}

json_t *why_id_json(const uint8_t *id, size_t bytes)
{
    char hex[4 + 2 * sizeof((sluice_v1_GetRequest *)0)->id.bytes] = "hex:";

    if (bytes == 0 || bytes > (sizeof hex - 4) / 2)
        return json_string("");
    return text_id_is_readable((const char *)id, bytes)
               ? json_stringn((const char *)id, bytes)
               : json_stringn(hex, 4 + text_hex_put(hex + 4, id, bytes));
}

json_t *why_bytes_json(const uint8_t *data, size_t bytes)
{
    char text[4 * CONFIG_REFUSED_BYTES_MAX + 1], *to = text;

    assert(bytes <= CONFIG_REFUSED_BYTES_MAX);
    for (size_t i = 0, n; i < bytes; i += n) {
        const char *at = (const char *)data + i;

        n = utf8_bytes(at, bytes - i);
        if (*at == '\\') {
            to = stpcpy(to, "\\\\");
        } else if (n > 0 && !utf8_is_control(at, n)) {
            to = mempcpy(to, at, n);
        } else {
            to = stpcpy(to, "\\x");
            to += text_hex_put(to, data + i, n = 1);
        }
    }
    return json_stringn(text, (size_t)(to - text));
}

void why_list_add(char list[WHY_LIST_BYTES], const char *format, ...)
{
    const size_t used = strlen(list);
    char entry[WHY_LIST_BYTES];

    FORMAT_REST(entry, sizeof entry, format);
    if (used + strlen(entry) + sizeof ", , ..." <= WHY_LIST_BYTES)
        strcpy(stpcpy(list + used, used > 0 ? ", " : ""), entry);
    else if (used + sizeof ", ..." <= WHY_LIST_BYTES && strstr(list, ", ...") == NULL)
        strcpy(list + used, ", ...");
}
