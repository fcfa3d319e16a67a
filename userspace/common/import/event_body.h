/*
 * event_body.h - the members and columns that are fields of a type's schema, and make Custom.body.
 *
 * A name is a *path* if it begins with its type's name, as execution.qty does. It is *bare* if it
 * only has the field's name. A row has bare names only if it has no path.
 *
 * These functions ask for the schemas only if a type is not built in or a name looks like a path,
 * because `sluice send` then has to connect.
 *
 * Thread:  one form, one thread.
 * Errors:  -EINVAL and form.error, unless there is a parameter for the sentence.
 */
#ifndef SLUICE_IMPORT_EVENT_BODY_H
#define SLUICE_IMPORT_EVENT_BODY_H

#include "import/event_form.h"

/* The schema of a type by its name or number, or NULL. */
const struct schema *event_body_schema(const char *type, size_t bytes);
/* Is the name of a type with a schema anywhere in this text? */
bool event_body_is_named(const char *text, size_t bytes);
/* Returns 1 and the field of a path, 0 if the name is no path, or -EINVAL. `own` may be NULL; its
 * name alone is the path of the whole message. */
int event_body_path(const struct schema *own, const char *name, const struct schema_field **ret,
                    char error[SCHEMA_ERROR_BYTES]);
/* The field with this bare name, or NULL. `s` may be NULL. */
const struct schema_field *event_body_bare(const struct schema *s, const char *name);
/* If a bare name is also that of this field of all events, does its value belong to both? */
bool event_body_shares(const struct form_field *field);

/* The event's type has to be set. The value is borrowed until form_finish(). */
int event_body_add(struct form *f, const struct schema_field *field, struct body_given given);
/* For form_finish(), if there are values. A body that was given beside them stays as it is, since
 * it may have unknown fields, but it has to have the same values. */
int event_body_finish(struct form *f);

#endif
