/*
 * json_times.c - adds times to JSON that every reader can read exactly.
 *
 * Unix nanoseconds have 61 bits, and numbers in JavaScript and jq are only exact to 53, so these
 * would read another time. So each number gets a text beside it.
 */
#include "base/json/json_times.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

#define SUFFIX "Ns"
#define YEAR_S 31556952ll

/* Times have names with this ending, and values in our century. Durations have not. */
static bool is_time(const char *key, const json_t *value)
{
    size_t n = strlen(key);

    return n > strlen(SUFFIX) && strcmp(key + n - strlen(SUFFIX), SUFFIX) == 0 &&
           json_is_integer(value) && json_integer_value(value) / 1000000000 > 30 * YEAR_S;
}

void json_times_add(json_t *document)
{
    char name[64], text[TEXT_TIME_BYTES_MAX];
    json_t *value, *texts;
    const char *key;
    size_t i;

    json_array_foreach(document, i, value) { json_times_add(value); }
    if (!json_is_object(document))
        return;
    texts = json_object(); /* members must not be added during the iteration */
    json_object_foreach(document, key, value)
    {
        json_times_add(value);
        if (!is_time(key, value) || strlen(key) >= sizeof name)
            continue;
        snprintf(name, sizeof name, "%.*s", (int)(strlen(key) - strlen(SUFFIX)), key);
        text_time_put(text, (uint64_t)json_integer_value(value));
        json_object_set_new(texts, name, json_string(text));
    }
    json_object_update_missing(document, texts);
    json_decref(texts);
}
