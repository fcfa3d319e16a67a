/*
 * log_show.c - `sluice log show FILE`: the events that a node has set aside (orphan.h), as `tail`
 * prints them; no daemon needed.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/print/print_event.h"
#include "cluster/failover/orphan.h"
#include "cluster/disk/tiers.h"
#include "store/event_out.h"

static int print_one(const struct event_out *e, bool json)
{
    const size_t n = event_out_bytes(e);
    uint8_t *bytes = malloc(n);
    int rc = -ENOMEM;

    if (bytes != NULL) {
        event_out_write(e, bytes);
        rc = json ? event_print_json(stdout, bytes, n) : event_print_text(stdout, bytes, n);
    }
    free(bytes);
    return rc;
}

static int print_record(const struct log_record *record, const void *payload, bool json)
{
    struct block_view v;
    int rc;

    if (record->type != LOG_EVENTS)
        return 0;
    rc = block_view(&v, payload, record->payload_bytes);
    for (uint32_t slot = 0; rc == 0 && slot < v.header->events; slot++) {
        struct event_out e;

        event_out_init(&e, record, &v, slot);
        rc = print_one(&e, json);
    }
    return rc;
}

int log_show(const char *path, bool json)
{
    struct orphan_reader *r;
    struct log_record record;
    const void *payload;
    int e = orphan_reader_open(&r, NULL, path);

    if (e < 0)
        return cli_error(CLI_REFUSED, "%s: %s", path,
                         e == -EILSEQ ? "this is no file of orphans/, or it is damaged"
                                      : strerror(-e));
    while ((e = orphan_reader_next(r, &record, &payload)) == 1 &&
           (e = print_record(&record, payload, json)) == 0) {
    }
    orphan_reader_close(r);
    if (e == -EILSEQ || e == -EBADMSG)
        return cli_error(CLI_NEGATIVE, "%s: it is damaged behind what was printed", path);
    if (e == -ENOKEY)
        return cli_error(CLI_REFUSED, "%s: %s: give --config FILE, or set $SLUICE_KEYS_FILE", path,
                         tiers_error());
    return e < 0 ? cli_error(CLI_REFUSED, "%s: %s", path, strerror(-e)) : cli_finish(CLI_OK);
}
