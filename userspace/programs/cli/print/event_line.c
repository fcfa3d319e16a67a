/*
 * event_line.c - see event_line.h.
 */
#include "cli/print/event_line.h"

#include <errno.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/common/type_names.h"
#include "cli/print/print_event.h"

int event_line_put(const uint8_t *event, size_t bytes, bool json)
{
    return json ? event_print_json(stdout, event, bytes)
                : event_print_named(stdout, event, bytes, type_name);
}

int event_line_print(const struct admin_response *response, bool json)
{
    struct admin_event e;
    int rc = -EBADMSG;

    if (response->which == ADMIN_BODY_EVENT)
        rc = admin_event_decode(&e, response->body, response->body_bytes);
    if (rc == 0)
        rc = event_line_put(e.event, e.event_bytes, json);
    if (rc == -EBADMSG)
        return cli_unreadable();
    if (rc < 0)
        return cli_error(CLI_REFUSED, "the output cannot be written: %s", strerror(-rc));
    return CLI_OK;
}
