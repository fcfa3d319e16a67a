/*
 * unread.c - keeps a table of sale conditions from doing nothing in silence. A table reads only a
 * trade's field `conditions`, but a file's column of conditions may have become an attribute.
 */
#include <errno.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "query/bars/making.h"

#define KEY_TAG       1u /* of an entry of a map */
#define KEY_BYTES_MAX 64u

/* Returns 1 if the request or the setting has a table, 0, or an error. */
static int has_table(struct making *m)
{
    if (m->request->bar_conditions[0] != '\0')
        return 1;
    const int e = making_conditions(m);

    return e == -ERESTART ? 1 : MIN(e, 0);
}

int unread_may_matter(struct making *m, uint32_t source, bool is_cold)
{
    if (m->names_table || m->facts[source].is_exchange)
        return m->names_table;
    if (m->asks_conditions && m->choices.setting.is_slow && !m->choices.is_read && !is_cold)
        return 1;
    return has_table(m);
}

bool unread_is_ruled_out(struct making *m)
{
    return (m->choices.is_read || !m->asks_conditions) && has_table(m) == 0;
}

/* Is this a name such as condition, TR_SCOND or "Sale Cond", and none such as milliseconds? */
static bool names_conditions(const uint8_t *key, uint32_t bytes)
{
    char name[KEY_BYTES_MAX + 1];

    *(char *)mempcpy(name, key, MIN(bytes, KEY_BYTES_MAX)) = '\0';
    return strcasestr(name, "cond") != NULL && strcasestr(name, "second") == NULL;
}

static int refuse(struct making *m, const struct detail *d, const struct event_out *trade,
                  const uint8_t *key, uint32_t key_bytes)
{
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, trade->time_ns);
    return text_refuse(m->error, MAKING_ERROR_BYTES,
                       "a trade of %.80s at %.19sZ has no sale conditions that a table can read, "
                       "but the attribute \"%.*s\": give --conditions none to count all trades in "
                       "full, or load them again with the tape's letters in the field conditions",
                       m->symbols.at[d->symbol].text, time, (int)MIN(key_bytes, KEY_BYTES_MAX),
                       key);
}

int unread_check(struct making *m, const struct detail *d, const struct event_out *trade)
{
    struct wire w = wire_init(trade->event, trade->event_bytes);
    uint32_t field, bytes, entry_field, key_bytes;
    const uint8_t *value, *key;
    const int matters = unread_may_matter(m, d->source, false);

    while (matters == 1 && wire_next_bytes(&w, &field, &value, &bytes)) {
        struct wire entry = wire_init(value, field == sluice_v1_Event_attributes_tag ? bytes : 0);

        m->facts[d->source].has_attributes |=
            field == sluice_v1_Event_attributes_tag || field == sluice_v1_Event_extra_tag;
        while (wire_next_bytes(&entry, &entry_field, &key, &key_bytes)) {
            if (entry_field != KEY_TAG || !names_conditions(key, key_bytes))
                continue;
            const int e = has_table(m);

            return e == 1 ? refuse(m, d, trade, key, key_bytes) : e;
        }
    }
    return MIN(matters, 0);
}

/* The setting applies to all markets. So its table is expected to do nothing for a source without
 * conditions, unless that source has attributes, of which one may hold them. */
int unread_warn(struct making *m)
{
    for (uint32_t i = 0; i < m->facts_n; i++) {
        const struct name_facts *f = &m->facts[i];

        if (!f->has_trades || f->has_conditions || (!m->names_table && !f->has_attributes))
            continue;
        const int e = has_table(m);

        if (e == 1)
            making_warn(m, BARS_NO_CONDITIONS);
        return MIN(e, 0);
    }
    return 0;
}
