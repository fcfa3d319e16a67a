/*
 * mark.c - see mark.h. No row has a member `mark`.
 *
 *   {"mark":"live","position":"..."}
 *   {"mark":"withdrawal","position":"...","warning":"...","withdrawal":3}
 *   {"mark":"rollback","position":"...","error":"..."}
 */
#include "serve/http/mark.h"

#include <stdlib.h>

#include "base/json/json_make.h"
#include "query/answer/following.h"

int http_mark_write(struct export *x, const sluice_v1_QueryMark *mark)
{
    static const char *const name[] = { "history",  "warning",   "withdrawal", "retry",
                                        "rollback", "retention", "refused" };
    const bool ends = following_mark_ends(mark), is_plain = mark->message[0] == '\0';
    json_t *o = JSON_MAKE(
        MEMBER("mark", is_plain && mark->is_live ? "live" : name[mark->reason]),
        MEMBER_IF(mark->position[0] != '\0', "position", mark->position),
        MEMBER_IF(ends, "error", export_error(x)[0] != '\0' ? export_error(x) : mark->message),
        MEMBER_IF(!ends && !is_plain, "warning", mark->message),
        MEMBER_IF(mark->code[0] != '\0', "code", mark->code),
        MEMBER_IF(mark->withdrawal != 0, "withdrawal", mark->withdrawal));
    char *text = json_dumps(o, JSON_COMPACT);
    const int e = text != NULL ? export_mark(x, text) : -ENOMEM;

    static_assert(sizeof name / sizeof *name == _sluice_v1_QueryMark_Reason_ARRAYSIZE, "all");
    free(text);
    json_decref(o);
    return e;
}
