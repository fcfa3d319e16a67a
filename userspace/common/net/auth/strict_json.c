/*
 * strict_json.c - see strict_json.h.
 */
#include "net/auth/strict_json.h"

#include <assert.h>

#define DEPTH_MAX 8u /* tokens and key sets have 2 to 4 */

/* jansson itself allows a depth of 2,048, each of which takes some stack. */
static bool is_shallow(const char *text, size_t bytes)
{
    bool quoted = false;
    unsigned depth = 0;

    for (size_t i = 0; i < bytes; i++) {
        if (quoted && text[i] == '\\') {
            i++;
        } else if (text[i] == '"') {
            quoted = !quoted;
        } else if (!quoted && (text[i] == '{' || text[i] == '[')) {
            if (++depth > DEPTH_MAX)
                return false;
        } else if (!quoted && (text[i] == '}' || text[i] == ']') && depth > 0) {
            depth--;
        }
    }
    return true;
}

json_t *strict_json_object(const char *text, size_t bytes)
{
    json_error_t ignored;
    json_t *o;

    assert(text != NULL);
    if (!is_shallow(text, bytes))
        return NULL;
    o = json_loadb(text, bytes, JSON_REJECT_DUPLICATES, &ignored);
    if (o != NULL && !json_is_object(o)) {
        json_decref(o);
        o = NULL;
    }
    return o;
}
