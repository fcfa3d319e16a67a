/*
 * format_change.c - lists, sets and deletes the cluster's own mappings, and lists its schemas.
 */
#include <errno.h>
#include <string.h>

#include "cluster/wire/peer_frame.h"
#include "daemon/answer/rule/asked.h"
#include "import/mapping/mapping_set.h"
#include "store/rules/formats.h"

static const char *own_text(const struct asked *a)
{
    return mapping_list_find(a->rules.formats, a->rules.formats_bytes, a->request->name);
}

static int refuse_unknown(struct asked *a)
{
    return asked_refuse(a, -ENOENT, "there is no format '%s'", a->request->name);
}

int format_list(struct asked *a)
{
    const bool of_schemas = a->request->kind == KIND(SCHEMA_LIST);
    const char *const only = of_schemas ? "" : a->request->name;
    const char *const list = of_schemas ? a->rules.schemas : a->rules.formats;
    const char *const end = list + (of_schemas ? a->rules.schemas_bytes : a->rules.formats_bytes);
    uint64_t i = 0;

    if (only[0] != '\0' && own_text(a) == NULL)
        return refuse_unknown(a);
    for (const char *name = list; name < end && !a->answer.has_next;
         name = mapping_list_next(name), i++) {
        sluice_v1_RuleListed listed = { .has_state = true };

        if (i < a->request->after.index || (only[0] != '\0' && strcmp(name, only) != 0))
            continue;
        snprintf(listed.state.name, sizeof listed.state.name, "%.*s", (int)MAPPING_NAME_MAX, name);
        snprintf(listed.definition, sizeof listed.definition, "%s", name + strlen(name) + 1);
        a->answer.next.index = i;
        a->answer.has_next =
            !asked_put(a, sluice_v1_RuleResponse_rules_tag, sluice_v1_RuleListed_fields, &listed);
    }
    return 0;
}

static int check_set(struct asked *a)
{
    const sluice_v1_RuleRequest *r = a->request;
    char error[MAPPING_ERROR_BYTES];
    struct mapping *m = NULL;
    int e;

    e = mapping_compile(&m, r->name, r->text, strlen(r->text), error);
    if (e < 0)
        return asked_refuse(a, e, "%s", error);
    mapping_free(m);
    if (!formats_have_room(a->rules.formats, a->rules.formats_bytes, r->name, strlen(r->text)))
        return asked_refuse(a, -ENOSPC, "a cluster has at most %u formats, with %u KiB together",
                            FORMATS_MAX, CLUSTER_FORMATS_BYTES >> 10);
    return 0;
}

static bool is_as_asked(const struct asked *a, bool sets)
{
    return sets ? own_text(a) != NULL && strcmp(own_text(a), a->request->text) == 0
                : own_text(a) == NULL;
}

int format_change(struct asked *a)
{
    const sluice_v1_RuleRequest *r = a->request;
    const bool sets = r->kind == KIND(FORMAT_SET);
    sluice_v1_RuleChange change = { .kind = sets ? sluice_v1_RuleChange_Kind_FORMAT_SET
                                                 : sluice_v1_RuleChange_Kind_FORMAT_DELETE };
    struct rule_entry entry;
    int64_t e;

    if (!mapping_name_is_good(r->name))
        return asked_refuse(a, -EINVAL, "that is no name of a format");
    if (own_text(a) == NULL &&
        (strcmp(r->name, MAPPING_STRICT) == 0 ||
         mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, r->name) != NULL))
        return asked_refuse(a, -EINVAL, "the format %s is built in, and cannot be changed",
                            r->name);
    if (!sets && own_text(a) == NULL)
        return refuse_unknown(a);
    if (sets && (e = check_set(a)) < 0)
        return (int)e;
    a->answer.unchanged = is_as_asked(a, sets);
    if (a->answer.unchanged)
        return 0;
    snprintf(change.definition, sizeof change.definition, "%.*s", sets ? MAPPING_TEXT_BYTES_MAX : 0,
             r->text);
    asked_begin_entry(a, &change, &entry);
    if ((e = asked_commit(a, &entry)) < 0 || (e = asked_look_again(a)) < 0)
        return (int)e;
    return is_as_asked(a, sets)
               ? 0
               : asked_refuse(a, -EAGAIN, "other operators are changing formats, too: ask again");
}
