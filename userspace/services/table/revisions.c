/*
 * revisions.c - see revisions.h.
 */
#include "table/revisions.h"

#include <xxhash.h>

#include "table/iceberg/names.h"

/* It is stored, so it must stay the same in later releases. */
static uint64_t digest_of(const struct schema *s)
{
    uint64_t sum = s->reading;

    for (const struct schema_field *f = s->field; f < s->field + s->fields; f++) {
        const uint32_t facts[] = { f->id, f->number, f->kind, f->label, f->oneof };
        const uint64_t of_field = XXH3_64bits(facts, sizeof facts);

        sum += of_field;
        for (const struct schema_word *w = f->word; w != f->word + f->words; w++)
            sum += XXH3_64bits_withSeed(w->name, strlen(w->name), of_field + (uint32_t)w->number);
    }
    return sum;
}

static struct type_revision revision_of(const struct schema *s)
{
    return s != NULL ? (struct type_revision){ s->revision, s->reading, .digest = digest_of(s) }
                     : (struct type_revision){ 0 };
}

bool revisions_are_of(const struct revisions *r, const struct schemas *schemas)
{
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct type_revision now = revision_of(schemas->of[type]);

        if (now.number != r->of[type].number || now.digest != r->of[type].digest)
            return false;
    }
    return true;
}

void revisions_follow(struct revisions *r, const struct schemas *schemas, uint64_t version,
                      bool is_after_failover)
{
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct type_revision was = r->of[type];
        struct type_revision now = revision_of(schemas->of[type]);
        const bool is_same = now.digest == was.digest;
        const bool only_adds = !is_after_failover && was.number > 0 && now.number > was.number &&
                               now.reading == was.reading;

        now.all_since = is_same || only_adds ? was.all_since : version;
        now.unread_since = is_same ? was.unread_since : version;
        r->of[type] = now;
    }
}

void revisions_mark(const struct revisions *r, struct data_files *files)
{
    for (struct data_file *f = files->at; f < files->at + files->n; f++) {
        const struct type_revision *of = &r->of[f->type];
        const uint64_t since = f->has_unread ? of->unread_since : of->all_since;

        f->is_stale = since > 0 && iceberg_written_at(data_file_name(f)) < since;
    }
}
