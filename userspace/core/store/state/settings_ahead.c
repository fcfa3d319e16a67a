/*
 * settings_ahead.c - see settings_ahead.h.
 */
#include "store/state/settings_ahead.h"

#include <errno.h>
#include <pb_decode.h>
#include <string.h>

#include "base/report.h"
#include "store/state/apply_private.h"

static int take_change(struct settings_ahead *a, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Setting change = sluice_v1_Setting_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Setting_fields, &change, PB_DECODE_NULLTERMINATED))
        return -EBADMSG;
    /* This skips withdrawals, and changes that an earlier change excludes. */
    if (settings_apply(&a->settings, change.key, change.value) < 0)
        return 0;
    a->index = r->index;
    a->term = r->term;
    return 0;
}

void settings_ahead_read(struct store *s)
{
    const uint64_t known = s->applied_index > s->loaded_index ? s->applied_index : s->loaded_index;
    struct log_reader *reader = NULL;
    int e;

    s->ahead.index = 0;
    s->ahead.is_read = true;
    if (s->config.log_dir == NULL || known >= s->log_end)
        return;
    s->ahead.settings = s->settings;
    rules_copy(s->ahead.rules, s->rules);
    e = log_reader_open(&reader, s->config.log_dir);
    if (e == 0)
        log_reader_bound(reader, s->log_end); /* only this thread cuts the log */
    for (uint64_t i = known + 1; e == 0 && i <= s->log_end; i++) {
        struct log_record r;
        const void *payload;

        e = log_reader_get(reader, i, NULL, LOG_RECORD_BYTES_MAX, &r, &payload);
        if (e == 0 && r.type == LOG_SETTING)
            e = take_change(&s->ahead, &r, payload);
        if (e == 0 && r.type == LOG_RULES && rules_apply(s->ahead.rules, &r, payload)) {
            s->ahead.index = r.index;
            s->ahead.term = r.term;
        }
    }
    log_reader_close(reader);
    if (e < 0)
        report_warn("settings_not_read",
                    "the end of the log cannot be read: %s; until there is a leader, this node may "
                    "admit events by older settings",
                    strerror(-e));
}

/* Terms never fall within a log. So an entry of a later term at a lower index proves that the last
 * change was cut, and that the store has applied all of the changes that were not. */
bool settings_ahead_expire(struct store *s, uint64_t index, uint64_t term)
{
    if (s->ahead.index == 0 || (index < s->ahead.index && term <= s->ahead.term))
        return false;
    s->ahead.index = 0;
    return true;
}

const struct settings *settings_ahead_get(const struct store *s)
{
    return s->ahead.index != 0 ? &s->ahead.settings : NULL;
}

const struct cluster_rules *settings_ahead_schemas(const struct store *s)
{
    return !s->ahead.is_read ? NULL : s->ahead.index != 0 ? s->ahead.rules : s->rules;
}
