/*
 * misread.h - checks a stored event before it is copied to where its type has another schema
 * (docs/design/schemas.md#copies).
 *
 * A schema *misreads* an event if it gives one of the event's values another meaning than the
 * event's own schema does. A value that it does not know, or that does not fit, is not misread.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_SCHEMA_MISREAD_H
#define SLUICE_SCHEMA_MISREAD_H

#include "base/protobuf/wire.h"
#include "config/settings/settings.h"
#include "schema/schema.h"

#define MISREAD_BYTES         240u
#define MISREAD_ERROR_BYTES   440u
#define MISREAD_DIVERT_BYTES  256u /* = max_size of RecoveryRequest.divert */
#define MISREAD_DIVERT_USAGE  "--divert takes TYPE=NEW, or several with commas between them"
#define MISREAD_SCHEMA_FORMAT "schema:" /* with a type's name: see Hello.format */

/* Would `other` misread a body of `own`? Then ret says how. Either schema may be NULL. */
bool misread_find(const struct schema *own, const struct schema *other, struct wire body,
                  char ret[MISREAD_BYTES]);

/* Where events are copied to. */
struct misread_target {
    /* Returns the schema that the type with this name has there, or NULL. */
    const struct schema *(*schema_of)(void *arg, const char *name);
    void *arg;
    /* A list like "fill=old_fill,order=old_order", or NULL. It names the types that get the events
     * which would be misread. */
    const char *divert;
};

/* Chooses the type for an event whose own type has this name and schema. The schema may be NULL,
 * and the body need not fit it. Returns 0, or -EINVAL and a text that names the field and says
 * what to do. */
int misread_choose(const struct misread_target *t, const char *name, const struct schema *own,
                   struct wire body, char ret[SETTINGS_NAME_BYTES],
                   char error[MISREAD_ERROR_BYTES]);

/* The bytes of an event's Custom.body, which are empty if it has none. */
struct wire misread_body_of(const uint8_t *event, uint32_t bytes);

bool misread_divert_is_valid(const char *list);
/* Finds the other type for a name. The list may be NULL. Returns false if it has none. */
bool misread_divert(const char *list, const char *name, char ret[SETTINGS_NAME_BYTES]);

#endif
