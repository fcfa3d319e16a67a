/*
 * refusal_table.c - lays out refusals. The node has made their texts safe for a terminal.
 */
#include "cli/print/refusal_table.h"

#include <unistd.h>

#include "base/text.h"

void refusal_table(struct columns *t, const sluice_v1_LedgerResponse *l, unsigned rows_max)
{
    columns_init(t, "lllllrll", isatty(STDOUT_FILENO),
                 "refused as|member|sender|over|source|count|last|message");
    for (pb_size_t i = 0; i < l->refusals_count && i < rows_max; i++) {
        const sluice_v1_Refusal *r = &l->refusals[i];
        char last[TEXT_TIME_BYTES_MAX];

        text_time_put(last, r->last_ns);
        columns_pair(t, r->reason, r->member);
        columns_text(t, "%s%s%s", r->identity, r->identity[0] != '\0' ? " at " : "", r->address);
        columns_pair(t, r->transport, r->source);
        columns_number(t, r->count);
        columns_text(t, "%.19sZ", last);
        columns_text(t, "%s", r->message);
    }
}
