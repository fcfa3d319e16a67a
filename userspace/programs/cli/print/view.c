/*
 * view.c - see view.h.
 */
#include "cli/print/view.h"

#include <stdlib.h>

json_t *view_counts_json(const sluice_v1_LedgerDrop *list, pb_size_t n)
{
    json_t *o = json_object();

    for (pb_size_t i = 0; i < n; i++)
        json_object_set_new(o, list[i].reason, json_integer((json_int_t)list[i].count));
    return o;
}

int view_show(const struct view *v, const struct cli_options *o)
{
    void *answer = cli_alloc(v->answer_bytes);
    int rc;

    rc = cli_call(o, &v->request, v->which, v->fields, answer);
    if (rc == CLI_OK) {
        rc = v->judge != NULL ? v->judge(answer) : CLI_OK;
        if (o->json) {
            rc = cli_print_json(v->json(answer), rc);
        } else {
            v->print(answer);
            rc = cli_finish(rc);
        }
    }
    free(answer);
    return rc;
}

const struct flag view_heading[] = { { .help = "Options:" }, { .name = NULL } };

int view_main(int argc, char **argv, const struct command_line *command, const struct view *v)
{
    struct cli_options o = { 0 };
    int rc = cli_parse(command, argc, argv, NULL, &o);

    return rc >= 0 ? rc : view_show(v, &o);
}
