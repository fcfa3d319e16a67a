/*
 * survey_outer.c - notes the members of the object around a JSON list that may name a zone or a
 * unit for its records.
 *
 * The object may be of any length, so it is scanned byte by byte. All lists in it are passed over.
 */
#include <string.h>

#include "import/file/column_names.h"
#include "import/file/survey.h"

static void member_add(struct survey_outer *o)
{
    const struct survey_scan *s = &o->scan;
    struct survey_column *c = o->member;

    if (s->lists > 0 || (!column_name_is_zone(s->key) && !column_name_is_unit(s->key)))
        return;
    while (c < o->member + o->members && strcmp(c->name, s->key) != 0)
        c++;
    if (c == o->member + SURVEY_OUTER_MAX)
        return;
    if (c == o->member + o->members)
        strcpy(o->member[o->members++].name, s->key);
    survey_value_add(c, 0, s->word, s->word_bytes);
}

static void word_extend(struct survey_scan *s, char c)
{
    if (s->word_bytes + 1 < sizeof s->word)
        s->word[s->word_bytes++] = c;
    s->word[s->word_bytes] = '\0';
}

void survey_outer_byte_add(void *outer, char c)
{
    struct survey_outer *o = outer;
    struct survey_scan *s = &o->scan;

    if (s->in_text) {
        s->in_text = s->is_escaped || c != '"';
        s->is_escaped = !s->is_escaped && c == '\\';
        if (s->in_text && !s->is_escaped)
            word_extend(s, c);
    } else if (c == '"') {
        s->in_text = true;
    } else if (c != '\0' && strchr("{}[]:,", c) != NULL) {
        if (c == ',' || c == '}')
            member_add(o);
        s->lists += (unsigned)((c == '[') - (c == ']'));
        strcpy(s->key, c == ':' ? s->word : "");
        s->word[0] = '\0';
        s->word_bytes = 0;
    } else if ((unsigned char)c > ' ') {
        word_extend(s, c);
    }
}

void survey_outer_begin(struct survey_outer *o, const struct layout *l)
{
    for (size_t i = 0; i < l->bytes; i++)
        survey_outer_byte_add(o, l->text[i]);
    o->scan = (struct survey_scan){ .lists = 0 };
}
