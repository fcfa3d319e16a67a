/*
 * checkpoint.c - `sluice audit checkpoint` and `sluice audit keys`, which print what the node says.
 */
#include <stdio.h>

#include "cli/audit/audit.h"

static int print(void *out, const struct admin_response *r)
{
    if (r->which != ADMIN_BODY_SIGNED)
        return cli_unreadable();
    if (r->body_bytes > 0)
        fwrite(r->body, 1, r->body_bytes, out);
    return CLI_OK;
}

static int ask(const struct audit_options *o, bool keys, uint64_t index)
{
    const struct admin_request q = { .which = ADMIN_SIGNED,
                                     .signed_list = {
                                         .keys = keys, .json = o->common.json, .index = index } };

    return cli_finish(cli_answer(&o->common, &q, print, stdout));
}

int audit_checkpoint(const struct audit_options *o)
{
    uint64_t index = 0;

    if (o->common.words.args > 0 && !cli_number(o->common.words.arg[0], UINT64_MAX, &index))
        return cli_usage("checkpoint takes the index of a record, or nothing");
    return ask(o, false, index);
}

int audit_keys(const struct audit_options *o) { return ask(o, true, 0); }

int audit_keys_write(const struct audit_options *o, FILE *out)
{
    const struct admin_request q = { .which = ADMIN_SIGNED, .signed_list.keys = true };

    return cli_answer(&o->common, &q, print, out);
}
