/*
 * quick_json_rare.c - the rarer spellings of a value, such as a number of twenty digits or an id in
 * hexadecimal. A spare form reads that one value, so it means the same as in json_event.c.
 */
#include "import/json/json_extra.h"
#include "import/json/quick_json_private.h"

static struct form *spare_of(const struct quick_json *q)
{
    struct form *f = q->spare;

    f->base64_ids = q->form->base64_ids;
    f->round = q->form->round;
    f->time_unit = q->form->time_unit;
    f->type_of = q->form->type_of;
    f->type_arg = q->form->type_arg;
    return f;
}

static bool field_set(struct form *f, const struct form_message *m, const char *name, struct text t)
{
    void *message = m == &form_event ? (void *)&f->event : &f->event.detail;

    return form_set(f, form_find(m, name), message, t.at, t.bytes) == 0;
}

bool quick_rare_decimal(struct quick_json *q, unsigned m, struct text t, struct decimal *ret)
{
    struct form *f = spare_of(q);
    const struct form_decimal *d = f->decimal;

    f->decimals = 0;
    f->pointed[0][0] = f->pointed[1][0] = '.'; /* no sentence is wanted */
    f->event.which_detail = ret != &q->decimal[m]             ? sluice_v1_Event_orderbook_tag
                            : m >= BID_PRICE && m <= ASK_SIZE ? sluice_v1_Event_quote_tag
                                                              : sluice_v1_Event_trade_tag;
    if (!field_set(f, &form_level, (BIT(m) & PRICES) != 0 ? "price" : "size", t))
        return false;
    *ret = (struct decimal){ d->digits, (uint8_t)d->scale, d->negative, d->point };
    q->undefined |= d->undefined ? BIT(m) : 0;
    q->unless_printed |= d->undefined;
    return true;
}

bool quick_rare_number(struct quick_json *q, unsigned m, struct text t, uint64_t *ret)
{
    struct form *f = spare_of(q);
    const sluice_v1_Trade *trade = &f->event.detail.trade;
    const enum kind kind = quick_kind[m];
    const char *name = kind == TIME   ? "venue_timestamp_ns"
                       : kind == SIDE ? "aggressor"
                                      : "sequence";

    if (!field_set(f, &form_trade, name, t))
        return false;
    *ret = kind == TIME   ? trade->venue_timestamp_ns
           : kind == SIDE ? trade->aggressor
                          : trade->sequence;
    q->unless_printed |= kind == TIME;
    return true;
}

bool quick_rare_bytes(struct quick_json *q, unsigned m, bool is_text, struct text *t)
{
    struct form *f = spare_of(q);
    const sluice_v1_Event *e = &f->event;

    f->text_ids = is_text || q->form->text_ids;
    f->uuid = false;
    if (!(m == BODY ? field_set(f, &form_custom, "body", *t)
                    : field_set(f, &form_event, m == ID ? "id" : "traceparent", *t)))
        return false;
    q->uuid |= f->uuid;
    if (m == BODY)
        *t = (struct text){ (const char *)e->detail.custom.body.bytes, e->detail.custom.body.size };
    else if (m == ID)
        *t = (struct text){ (const char *)e->id.bytes, e->id.size };
    else
        *t = (struct text){ (const char *)e->traceparent.bytes, e->traceparent.size };
    return true;
}

bool quick_rare_type(struct quick_json *q, struct event_extra *extra)
{
    struct form *f = spare_of(q);
    const struct text t = q->text[TYPE];

    if (!q->flat && extra->is_whole && t.bytes == 5 && memcmp(t.at, "OTHER", 5) == 0) {
        q->type = sluice_v1_EventType_OTHER;
        return true;
    }
    f->extra = *extra;
    if (!field_set(f, &form_event, "type", t))
        return false;
    *extra = f->extra;
    q->type = f->event.type;
    return q->type != 0 && (q->type != sluice_v1_EventType_BAR || extra->type == NULL);
}

bool quick_rare_extra(struct quick_json *q, struct event_extra *ret)
{
    struct form *f = spare_of(q);

    f->extra = (struct event_extra){ 0 };
    f->event.type = 0;
    if (json_extra_take_message(f, &q->extra, &q->extra.node[1]) < 0)
        return false;
    *ret = f->extra;
    if ((q->seen & BIT(TYPE)) == 0)
        q->type = f->event.type;
    return true;
}
