/*
 * json_make.c - see json_make.h.
 */
#include "base/json/json_make.h"

#include <assert.h>
#include <string.h>

/* Takes the value. jansson refuses an object or a value that is NULL. */
static bool set(json_t *object, const struct json_row *row)
{
    char name[64], *to = name;

    assert(strlen(row->name) < sizeof name);
    for (const char *at = row->name; *at != '\0'; at++) {
        const bool joins = row->is_field && at[0] == '_' && at[1] >= 'a' && at[1] <= 'z';

        *to++ = joins ? (char)(*++at - 'a' + 'A') : *at;
    }
    *to = '\0';
    return json_object_set_new(object, name, row->value) == 0;
}

json_t *json_make(const struct json_row *rows)
{
    json_t *object = json_object();
    bool is_whole = true;

    assert(rows != NULL);
    for (; rows->name != NULL; rows++)
        is_whole &= set(object, rows) || rows->is_optional;
    if (is_whole)
        return object;
    json_decref(object);
    return NULL;
}

json_t *json_add(json_t *object, const struct json_row *rows)
{
    assert(object == NULL || json_is_object(object));
    for (; rows->name != NULL; rows++)
        (void)set(object, rows);
    return object;
}
