/*
 * signed_answer.c - see signed_answer.h.
 */
#include "serve/http/signed_answer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "net/http/http_query.h"
#include "audit/tree/signed_json.h"
#include "serve/http/task_answer.h"

#define TEXT_TYPE "text/plain; charset=utf-8"
#define LIMIT_MAX 200u

static void refuse_unread(struct http_connection *c, int e)
{
    http_refuse(c, 503, "the list of signed checkpoints cannot be read: %s", strerror(-e));
}

void http_answer_checkpoint(struct http_answerer *a, struct http_connection *c)
{
    char text[NOTE_BYTES_MAX];
    struct note n;
    const int e = signed_newest(a->config->data_dir, &n);

    if (e == 0)
        http_answer(c, 200, TEXT_TYPE, text, note_put(text, &n));
    else if (e == -ENOENT)
        http_refuse(c, 404, SIGNED_NONE_YET);
    else
        refuse_unread(c, e);
}

static bool read_parameters(struct http_text query, uint64_t *from, uint64_t *limit)
{
    struct http_text name, value;

    while (http_query_next(&query, &name, &value)) {
        uint64_t *to = http_text_is(name, "from")    ? from
                       : http_text_is(name, "limit") ? limit
                                                     : NULL;

        if (to == NULL || text_uint64(value.at, value.bytes, to) < 0)
            return false;
    }
    return *limit >= 1 && *limit <= LIMIT_MAX;
}

void http_answer_checkpoints(struct http_answerer *a, struct http_connection *c)
{
    uint64_t from = UINT64_MAX, limit = 100;
    struct note n[LIMIT_MAX + 1];
    json_t *list, *all;
    ssize_t found;

    if (!read_parameters(c->request.query, &from, &limit)) {
        http_refuse(c, 400, "the parameters are from, a record's index, and limit, 1 to 200");
        return;
    }
    found = from == UINT64_MAX ? signed_last(a->config->data_dir, n, limit)
                               : signed_from(a->config->data_dir, from, n, limit + 1);
    list = json_array();
    for (ssize_t i = 0; i < found && i < (ssize_t)limit; i++)
        json_array_append_new(list, signed_note_json(&n[i]));
    all =
        json_pack("{s:o, s:o}", "checkpoints", list, "next",
                  found > (ssize_t)limit ? json_integer((json_int_t)n[limit].index) : json_null());
    http_answer_json(c, all, "the list of signed checkpoints", found < 0 ? (int)found : 0);
}

void http_answer_keys(struct http_answerer *a, struct http_connection *c)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    int e = out != NULL ? signed_keys_print(out, a->config->data_dir) : -ENOMEM;

    if (out != NULL && fclose(out) != 0)
        e = -ENOMEM;
    if (e == 0)
        http_answer(c, 200, TEXT_TYPE, text, bytes);
    else
        refuse_unread(c, e);
    free(text);
}
