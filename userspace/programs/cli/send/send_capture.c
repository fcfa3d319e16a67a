/*
 * send_capture.c - reads packet captures and ITCH's day files. Their events count as their lines.
 */
#include "cli/send/send.h"

#include "base/date.h"
#include "base/text_fault.h"
#include "config/config_table.h"

#define DIGITS "0123456789"

static int32_t day_of(int32_t year, int32_t month_day)
{
    const int32_t month = month_day / 100, day = month_day % 100;

    return year >= 2000 && year < 2100 && month >= 1 && month <= 12 && day >= 1 &&
                   day <= date_month_days(year, month)
               ? date_to_days(year, month, day)
               : 0;
}

/* MMDDYYYY, as Nasdaq names its files, or YYYYMMDD. No number is both. Returns 0 without a day. */
static int32_t day_in_name(const char *name)
{
    int32_t day = 0;

    for (; day == 0 && (name = strpbrk(name, DIGITS)) != NULL; name += strspn(name, DIGITS)) {
        const int32_t n = strspn(name, DIGITS) == 8 ? atoi(name) : 0;

        day = day_of(n % 10000, n / 10000) + day_of(n / 10000, n % 10000);
    }
    return day;
}

int send_capture_groups_take(void *choice, const char *name, const char *value)
{
    const struct config_key key = { .path = name,
                                    .type = TYPE_ENDPOINT,
                                    .bytes = sizeof(struct config_endpoint),
                                    .value_default = "-" };
    char text[CONFIG_ENDPOINT_BYTES], error[CONFIG_ERROR_BYTES];
    const struct yaml_node node = { .type = YAML_SCALAR, .text = text };
    struct capture_choice *c = choice;

    for (;;) {
        const size_t bytes = strcspn(value, ",");

        if (bytes == 0 || bytes >= sizeof text || c->n == CAPTURE_GROUPS_MAX)
            return -EINVAL;
        *(char *)mempcpy(text, value, bytes) = '\0';
        const int rc = config_value_set(&c->group[c->n++], &key, &node, "", error);

        if (rc < 0 || value[bytes] == '\0')
            return rc;
        value += bytes + 1;
    }
}

static void on_warning(void *events, const char *sentence)
{
    const struct send_events *e = events;

    if (!e->is_checked)
        send_error(0, "%s: warning: %s", e->name, sentence);
}

int send_capture_open(struct send_events *e)
{
    const struct send_options *o = e->options;
    const enum capture_kind kind = capture_kind_of(e->unpack.head, e->unpack.head_end);
    int32_t day = kind == CAPTURE_DAY ? day_in_name(basename(e->name)) : 0;
    bool unsaid;

    if (kind != CAPTURE_PACKETS && o->choice.n > 0)
        return text_refuse(e->error, sizeof e->error,
                           "is no packet capture: send it without --group");
    if (kind == CAPTURE_NONE)
        return 0;
    const char *what =
        kind == CAPTURE_DAY ? "a day file of TotalView-ITCH 5.0" : "a packet capture (pcap)";

    if (!o->recognises || o->format != NULL || o->table.symbol != NULL)
        return text_refuse(e->error, sizeof e->error,
                           "is %s: send it without --json, --csv, --format and --symbol", what);
    if (o->table.date != NULL && day != 0 && e->named_day != 0 && day != e->named_day)
        return text_refuse(e->error, sizeof e->error,
                           "is of another day than the file before it, and --date names only one");
    e->named_day = day ?: e->named_day;
    if (o->table.date != NULL)
        local_day_read(DATE_ORDER_UNSAID, o->table.date, strlen(o->table.date), &day, &unsaid);
    if (kind == CAPTURE_DAY && day == 0)
        return text_refuse(e->error, sizeof e->error,
                           "is %s, whose name has no date: --date YYYY-MM-DD says it", what);
    strcpy(e->kind, what);
    e->is_planned = false;
    e->csv.row.lines = (struct lines){ .record = "" }; /* for --rejects */
    e->capture = capture_open(&e->input, kind, o->source, day, e->error, sizeof e->error);
    if (e->capture == NULL)
        return text_refuse(e->error, sizeof e->error, "%s", strerror(ENOMEM));
    capture_choose(e->capture, &o->choice, on_warning, e);
    return 1;
}

int send_capture_next(struct send_events *e, uint8_t *to)
{
    int rc;

    do
        rc = capture_next(e->capture, to);
    while (rc != 0 && ++e->place < e->options->from_line && rc > 0);
    if (rc < 0 && e->unpack.error[0] != '\0')
        strcpy(e->error, e->unpack.error);
    return send_is_interrupted() ? -ECANCELED : rc;
}
