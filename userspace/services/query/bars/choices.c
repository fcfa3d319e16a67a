/*
 * choices.c - see choices.h.
 */
#include "query/bars/choices.h"

#include <errno.h>
#include <string.h>

#include "base/text_fault.h"

int choices_read(struct choices *c)
{
    const int e =
        c->is_read || c->setting.read == NULL ? 0 : c->setting.read(c->setting.arg, &c->chosen);

    c->is_read = e == 0;
    if (e == 0)
        return 0;
    return text_fail(c->error, CHOICES_ERROR_BYTES, -EAGAIN,
                     "the settings bars.* and " SETTINGS_PREFER_KEY " cannot be read, so give "
                     "--conditions, --calendar, --time-zone or --source in their place, or list "
                     "events with --as-sent: %s",
                     strerror(-e));
}
