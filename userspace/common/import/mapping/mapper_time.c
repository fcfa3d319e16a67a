/*
 * mapper_time.c - reads a value as a time, or as the length of a bar. Only the mapping says what a
 * number counts, and from when.
 */
#include <errno.h>

#include "base/clock.h"
#include "import/csv/csv_notice.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"
#include "import/undefined.h"

/* A number in a wrong unit is a time in 1970, or after 2262. */
static int number_time_read(const struct field_value *r, const struct text_decimal *d,
                            uint64_t *ret)
{
    const int unit = r->f->unit;
    enum form_time_unit found;

    if (unit == MAPPING_UNIT_UNSAID)
        return mapper_misfit(r,
                             "is a number, and the mapping gives no unit for it (s, ms, us or ns)");
    if (unit != MAPPING_UNIT_AUTO &&
        form_time_ns((enum form_time_unit)unit, d->digits, d->scale, ret) == 0 &&
        *ret >= FORM_1971_NS && *ret < INT64_MAX)
        return 1;
    if (unit != MAPPING_UNIT_AUTO && (r->x->context == NULL || !r->x->context->may_change_unit))
        return mapper_misfit(r, "is no time between 1971 and 2262 in the mapping's unit");
    if (form_time_unit_find(d, FORM_2100_NS, &found))
        return form_time_ns(found, d->digits, d->scale, ret) == 0;
    return mapper_misfit(r, "is no time between 1980 and 2100 in any unit");
}

/* The vendor has fixed it, or the name of the column does, as "Gmt time". */
static bool has_own_zone(const struct field_value *r)
{
    return r->f->local.zone != NULL && (r->f->is_zone_fixed || local_name_has_utc(r->member));
}

static struct local_time local_of(const struct field_value *r)
{
    const struct mapping_context *c = r->x->context; /* NULL while constants are tried */
    struct local_time l = r->f->local;

    if (c != NULL) {
        l.zone = c->zone != NULL && !has_own_zone(r) ? r->x->zone : l.zone;
        l.order = c->date_order != DATE_ORDER_UNSAID ? c->date_order : l.order;
        l.date = c->date;
        l.recent = &r->x->recent;
    }
    return l;
}

static int local_result(const struct field_value *r, int rc, const uint64_t *ns)
{
    return rc < 0 ? mapper_misfit(r, "is in an hour that clocks there show twice or never")
           : *ns >= INT64_MAX ? mapper_misfit(r, "is after the year 2262")
                              : 1;
}

/* Refuses a time with this sentence, unless the name of its zone is the likelier cause. */
static int time_misfit(const struct field_value *r, const char *sentence)
{
    char advice[LOCAL_ADVICE_BYTES];

    return mapper_misfit(r, local_zone_advice(r->v.at, r->v.bytes, advice) ? advice : sentence);
}

/* --- times of day ----------------------------------------------------------------------------- */

/* Digits beyond nanoseconds are dropped: they are the noise of floating point. */
static int count_read(const struct field_value *r, uint64_t *ret)
{
    static const int decimals[] = { [FORM_TIME_US] = 3, [FORM_TIME_MS] = 6, [FORM_TIME_S] = 9 };
    struct text_decimal d;

    if (!form_time_number(r->v.at, r->v.bytes, &d))
        return -EINVAL;
    for (; d.scale > decimals[r->f->unit]; d.scale--)
        d.digits = (d.digits + (d.scale == decimals[r->f->unit] + 1 ? 5 : 0)) / 10;
    return form_time_ns((enum form_time_unit)r->f->unit, d.digits, d.scale, ret) == 0 &&
                   *ret < FORM_DAY_NS
               ? 0
               : -EINVAL;
}

/* Spreadsheets drop the zero before 9 o'clock, and all but one of midnight's. */
static int digits_or_clock_read(const struct field_value *r, const struct local_time *l,
                                int32_t day, uint64_t *ret)
{
    struct text v = r->v;
    char padded[LOCAL_PADDED_BYTES];

    if (v.bytes == 1 && v.at[0] == '0')
        v = mapping_text("000000");
    if (local_clock_pad(v.at, v.bytes, padded)) {
        /* 34200 may also count seconds, unless a vendor is known to write HHMMSS. */
        if (memcmp(v.at, "86400", 5) < 0 && r->x->mapping != NULL &&
            r->x->mapping->recognise == NULL)
            r->x->draft->notices |= CSV_NOTICE_SHORT_CLOCK;
        v = (struct text){ padded, v.bytes + 1 };
    }
    return local_clock_read(l, day, v.at, v.bytes, ret);
}

static int time_of_day_read(const struct field_value *r, uint64_t *ret)
{
    const struct local_time l = local_of(r);
    const struct json_node *n = NULL;
    const struct mapping_path *p = mapper_try(r->x, r->x->scope.record, r->f->date, &n);
    struct field_value date = { r->x, r->f, p != NULL ? p->text : r->f->date.at->text, { "", 0 } };
    bool unsaid = false;
    uint64_t ns;
    int32_t day;
    int rc;

    if (p != NULL && !mapper_is_nested(n))
        date.v = mapper_scalar(n);
    if (date.v.bytes == 0) {
        const bool is_of_file =
            r->f->date.end[-1].base == BASE_FILE || r->f->date.at->base == BASE_FILE;

        rc = mapper_refuse(r->x, date.member, "is missing, and the event needs it for its date%s",
                           is_of_file ? "; --date gives one" : "");
        r->x->fault.lacks = is_of_file ? MAPPING_LACKS_DATE : 0;
        return rc;
    }
    if (local_day_read(l.order, date.v.at, date.v.bytes, &day, &unsaid) !=
        local_float_date_bytes(date.v.at, date.v.bytes))
        return mapper_misfit(&date, unsaid ? "needs date_order: dmy or mdy, or --date-order"
                                           : "is not a date such as 2026-12-21");
    mapper_use(r->x, n);
    if (r->f->unit == MAPPING_UNIT_UNSAID)
        rc = digits_or_clock_read(r, &l, day, ret);
    else if (l.zone != NULL && count_read(r, &ns) == 0)
        rc = local_moment(&l, day, ns, ret) < 0 ? -EINVAL : 1;
    else
        return mapper_misfit(r, "is not a time since midnight in the mapping's unit");
    return rc != 0 ? local_result(r, rc, ret)
                   : time_misfit(r, "is not a time of day, such as 09:30:00.25 or 093000250");
}

/* --- the whole -------------------------------------------------------------------------------- */

int mapper_time_read(const struct field_value *r, uint64_t *ret)
{
    struct text_decimal d = { 0 };
    struct local_time l;
    bool unsaid;
    int32_t day;
    int rc;

    if (mapper_has_bar_ends(r->x) && r->f->member == TIMESTAMP) {
        l = local_of(r);
        r->x->draft->zone = l.zone;
        r->x->draft->has_only_date =
            r->f->date.at == NULL &&
            local_day_read(l.order, r->v.at, r->v.bytes, &day, &unsaid) == r->v.bytes;
    }
    if (r->f->date.at != NULL)
        return time_of_day_read(r, ret);
    if (r->f->unit != MAPPING_UNIT_UNSAID && text_uint64(r->v.at, r->v.bytes, &d.digits) == 0 &&
        d.digits > 0 && d.digits < INT64_MAX)
        return number_time_read(r, &d, ret);
    if (text_time(r->v.at, r->v.bytes, ret) == 0)
        return *ret != 0 && *ret / NS_PER_S != FORM_NO_TIME_S;
    l = local_of(r);
    if (d.digits == 0 && (rc = local_time_ns(&l, r->v.at, r->v.bytes, ret)) != 0)
        return local_result(r, rc, ret);
    if (is_undefined_time(r->v.at, r->v.bytes))
        return 0;
    if (local_day_read(l.order, r->v.at, r->v.bytes, &day, &unsaid) > 0 && day < 0)
        return mapper_misfit(r, "is before 1970, which no event can be");
    if (unsaid)
        return mapper_misfit(r, "needs date_order: dmy or mdy, or --date-order");
    if (!form_time_number(r->v.at, r->v.bytes, &d))
        return time_misfit(r, "is not a time: RFC 3339, a number, or a local time with the "
                              "mapping's zone and date_order");
    return d.digits == 0 ? 0 : number_time_read(r, &d, ret);
}

/* Vendors give the last millisecond of a bar as its end, so a length is in whole seconds. */
int mapper_length_read(const struct field_value *r, uint64_t *ret)
{
    const struct quick_json *q = &r->x->draft->event;
    struct text_decimal d;
    uint64_t end;
    int rc;

    if (!r->f->is_end)
        return form_time_number(r->v.at, r->v.bytes, &d) &&
                       form_time_ns((enum form_time_unit)r->f->unit, d.digits, d.scale, ret) == 0 &&
                       *ret < INT64_MAX
                   ? 1
                   : mapper_misfit(r, "is not a length in the mapping's unit");
    if ((rc = mapper_time_read(r, &end)) <= 0)
        return rc;
    if ((q->seen & BIT(TIMESTAMP)) == 0 || end <= q->number[TIMESTAMP])
        return mapper_misfit(r, "is not after the bar's timestamp");
    *ret = (end - q->number[TIMESTAMP] + NS_PER_S - 1) / NS_PER_S * NS_PER_S;
    return 1;
}
