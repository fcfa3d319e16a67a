/*
 * unknown.c - see unknown.h.
 */
#include "serve/http/unknown.h"

#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "net/auth/sigv4.h"

void unknown_add_headers(const sluice_v1_QueryEnd *end, struct http_connection *c)
{
    static const char name[] = "Sluice-Unknown-Symbols";
    char text[sizeof c->access.headers], symbol[3 * sizeof *end->unknown_symbols];
    size_t used = 0;

    if (end->unknown_count == 0)
        return;
    snprintf(text, sizeof text, "%" PRIu32, end->unknown_count);
    http_add_header(c, "Sluice-Unknown-Count", text);
    text[0] = '\0';
    for (pb_size_t i = 0; i < end->unknown_symbols_count; i++) {
        (void)sigv4_escape(end->unknown_symbols[i], true, symbol, sizeof symbol);
        if (strlen(c->access.headers) + sizeof name + used + strlen(symbol) + sizeof ": ,\r\n" <=
            sizeof text)
            used += (size_t)snprintf(text + used, sizeof text - used, "%s%s", used > 0 ? "," : "",
                                     symbol);
    }
    http_add_header(c, name, text);
}

void unknown_put_members(const sluice_v1_QueryEnd *end, struct http_connection *c)
{
    char text[64 + 6 * sizeof *end->unknown_symbols];

    if (end->unknown_count == 0)
        return;
    snprintf(text, sizeof text, ",\"unknownCount\":%" PRIu32 ",\"unknownSymbols\":[",
             end->unknown_count);
    http_put(c, text, strlen(text));
    for (pb_size_t i = 0; i < end->unknown_symbols_count; i++) {
        const char *symbol = end->unknown_symbols[i];

        http_put(c, text, text_json_put(text, symbol, strlen(symbol)));
        http_put(c, i + 1 < end->unknown_symbols_count ? "," : "]", 1);
    }
}
