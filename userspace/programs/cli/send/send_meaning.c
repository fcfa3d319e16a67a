/*
 * send_meaning.c - the doubts and warnings of `sluice send` about input that may not mean what its
 * sender thinks. A doubt stops the load. A warning is about values that are stored rightly.
 */
#include "cli/send/send.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/format_rest.h"
#include "base/protobuf/wire.h"
#include "base/text.h"

#define PIPE_JUDGED_MIN 64u /* records */
#define OVERRIDE_ADVICE(field)                                                                     \
    "--map COLUMN=- leaves the column out, and --map COLUMN=" field                                \
    " keeps the option for rows that have none"

int send_error(int code, const char *format, ...)
{
    va_list args;

    fputs("sluice send: ", stderr);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    return code;
}

void send_word_print(FILE *out, const char *word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./:,=+@";

    if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
        fputs(word, out);
        return;
    }
    fputc('\'', out);
    for (size_t left = strlen(word); left > 0;) {
        size_t n = utf8_bytes(word, left);

        if (n == 0 || utf8_is_control(word, n)) { /* a terminal must not get these as they are */
            fprintf(out, "'$'\\x%02x''", (uint8_t)*word);
            n = 1;
        } else if (*word == '\'') {
            fputs("'\\''", out);
        } else {
            fwrite(word, 1, n, out);
        }
        word += n;
        left -= n;
    }
    fputc('\'', out);
}

/* The end of a message that advises an option while the rows are being stored without it. */
static const char *send_advice_end(const struct send_events *e)
{
    return e->options->dry_run ? ""
                               : ". This run stores the rows as they are: a load with other "
                                 "options may store them a second time, "
                                 "unless it has --replace, or you withdraw this one first";
}

void send_uuid_say(struct send_events *e)
{
    const sluice_v1_Event_id_t *id = &e->form.event.id;

    if (e->uuid_said)
        return;
    e->uuid_said = true;
    fprintf(
        stderr,
        "sluice send: %s: line %ju: the id %.*s looks like a UUID and is taken as text. Earlier "
        "releases read it as base64: --base64-ids does so, for files that were sent with them%s\n",
        e->name, (uintmax_t)e->place, (int)id->size, (const char *)id->bytes, send_advice_end(e));
}

int send_doubt(struct send_events *e, const char *format, ...)
{
    size_t used = e->has_doubt ? strlen(e->error) : 0;

    if (used > sizeof e->error / 2) /* the next run names the others */
        return -EILSEQ;
    used = (size_t)(stpcpy(e->error + used, e->has_doubt ? "; and " : "") - e->error);
    FORMAT_REST(e->error + used, sizeof e->error - used, format);
    utf8_make_plain(e->error);
    e->has_doubt = true;
    return -EILSEQ;
}

/* Does --map name a column for this field? Then its option is only for rows that have no value. */
static bool is_mapped(const struct send_events *e, const char *field)
{
    const struct table_options *o = &e->options->table;

    for (unsigned i = 0; i < o->maps; i++) {
        if (csv_name_is(o->map[i].field, field))
            return true;
    }
    return false;
}

int send_source_check(struct send_events *e, const char *source, size_t bytes)
{
    const char *given = e->options->source;

    if (!given || (strlen(given) == bytes && memcmp(given, source, bytes) == 0) ||
        is_mapped(e, "source"))
        return 0;
    if (e->is_planned || !e->is_json)
        return send_doubt(e, "line %" PRIu64 ": the source \"%.*s\" contradicts --source %s: %s",
                          e->place, (int)bytes, source, given,
                          e->mapped && !e->is_planned
                              ? "leave the option out, or change the mapping"
                              : OVERRIDE_ADVICE("source"));
    /* A producer's own JSON says exactly what its events are. */
    if ((e->notices_said & CSV_NOTICE_OTHER_SOURCE) != 0)
        return 0;
    e->notices_said |= CSV_NOTICE_OTHER_SOURCE;
    fprintf(stderr, "sluice send: %s: line %" PRIu64 ": warning: the source \"", e->name, e->place);
    text_plain_print(stderr, source, bytes);
    fprintf(stderr, "\" overrides --source %s, which is only for events that have none\n", given);
    return 0;
}

static const struct {
    enum csv_notice notice;
    bool is_doubt;
    const char *text;
} notices[] = {
    { CSV_NOTICE_OTHER_TYPE, true, "the type column contradicts --type: " OVERRIDE_ADVICE("type") },
    { CSV_NOTICE_OTHER_SYMBOL, true,
      "the symbol column contradicts --symbol: " OVERRIDE_ADVICE("symbol") },
    { CSV_NOTICE_OTHER_DAY, true, "the day column contradicts --date: " OVERRIDE_ADVICE("day") },
    { CSV_NOTICE_NO_SIZE, false,
      "no column gives the size, so trades are stored with size 0; --map "
      "COLUMN=size names one" },
    { CSV_NOTICE_NO_QUOTE_SIZE, false,
      "no column gives the size of a bid or an ask, so it is stored as 0; --map "
      "COLUMN=bid_size and --map COLUMN=ask_size name them" },
    { CSV_NOTICE_NO_VOLUME, false,
      "no column gives the volume, so bars are stored with volume 0; "
      "--map COLUMN=volume names one" },
    { CSV_NOTICE_EMPTY_VOLUME, false,
      "this bar has no volume, and such bars are stored with volume 0" },
    { CSV_NOTICE_SWAPPED, false,
      "the volume and its worth have changed places in this row, as its "
      "prices show; rows get the volume from the other column until one "
      "shows the usual order" },
    { CSV_NOTICE_OTHER_UNIT, false,
      "this time has another unit than the first one; each time is read "
      "in the unit that gives a year from 1980 until now" },
    { CSV_NOTICE_NEARLY_ZERO, true,
      "a price without a point counts the format's small units, and this one would be nearly 0: if "
      "the file has plain prices, send it as a plain table with --columns or --map. Otherwise give "
      "--format a mapping that has only `unit` for it" },
    { CSV_NOTICE_BOOK_UNBEGUN, false,
      "no clear or whole snapshot comes before this order. Such books are left out and are "
      "doubtful until they get one, but their trades are stored. New files of Databento have "
      "whole books if they begin at midnight UTC" },
    { CSV_NOTICE_CONSOLIDATED, false,
      "the trades of cmbp-1 and tcbbo have no sequence numbers, so they are not taken for "
      "duplicates of those in Databento's other schemas. If you also load trades, tbbo, mbp or "
      "mbo of the same symbols and time, each trade counts twice" },
    { CSV_NOTICE_BOOK_BROKEN, false,
      "this record contradicts its book, reports a gap or cannot be read. Such books are left "
      "out and are doubtful until their next clear or snapshot, but their trades are stored" },
    { CSV_NOTICE_BOOK_CUT, false,
      "the file ends within a snapshot or a message of the venue, so the book of this record "
      "is doubtful from here" },
    { CSV_NOTICE_GUARD, false,
      "a text begins with an apostrophe, as if guarded for spreadsheets, and is stored with "
      "it; only Sluice's own CSV, with its column ingestionId, loses such guards" },
    { CSV_NOTICE_32NDS, true,
      "a price like 110'165 is read as 110165, but may count 32nds: write such prices as decimals, "
      "or confirm the reading with --thousands \"'\"" },
    { CSV_NOTICE_SHORT_CLOCK, true,
      "a time like 34200 is read as 03:42:00, but may count from midnight: --time-unit, or `unit` "
      "in a mapping, says so, and a zero in front confirms the reading" },
    { CSV_NOTICE_TIME_PART, true,
      "the format reads only a date, but the row also has a time of day: --map COLUMN=timestamp "
      "reads that without a format, and so does a mapping with `date`; a mapping's `ignore` says "
      "that it is no time" },
    { CSV_NOTICE_RIVAL_COLUMN, true,
      "the record has different values under two names for one field, such as size and qty, and "
      "the format reads the one that it lists first: --format with a mapping of your own says "
      "which" },
};

int send_notices_check(struct send_events *e, unsigned of_row)
{
    if ((of_row & ~e->row_notices_said) == 0)
        return 0;
    const struct lines *l = send_events_lines(e);
    const unsigned settled = (is_mapped(e, "type") ? CSV_NOTICE_OTHER_TYPE : 0) |
                             (is_mapped(e, "symbol") ? CSV_NOTICE_OTHER_SYMBOL : 0) |
                             (is_mapped(e, "day") ? CSV_NOTICE_OTHER_DAY : 0);
    const unsigned unsaid = of_row & ~e->row_notices_said & ~settled;

    for (size_t i = 0; unsaid && i < sizeof notices / sizeof *notices; i++) {
        if ((unsaid & notices[i].notice) != 0 && notices[i].is_doubt)
            return send_doubt(e, "line %" PRIu64 " (%.*s): %s", e->place,
                              (int)(l->record_bytes < 100 ? l->record_bytes : 100), l->record ?: "",
                              notices[i].text);
    }
    e->row_notices_said |= unsaid;
    e->notices_said |= unsaid;
    for (size_t i = 0; unsaid && i < sizeof notices / sizeof *notices; i++)
        if (unsaid & notices[i].notice)
            fprintf(stderr, "sluice send: %s: line %" PRIu64 ": warning: %s\n", e->name, e->place,
                    notices[i].text);
    return 0;
}

int send_symbol_check(struct send_events *e, const struct row_fields *f)
{
    if (f->type > sluice_v1_EventType_BAR)
        return 0;
    struct wire symbol = wire_init(f->symbol.at, f->symbol.n);

    while (wire_left(&symbol) > 0 && *symbol.at == ' ')
        symbol.at++;
    const bool has_symbol = wire_left(&symbol) > 0;
    const struct table_options *o = &e->options->table;

    /* The reader of tables notices this itself. */
    if (e->is_planned && e->is_json && o->symbol != NULL && o->symbol_parts == 0 && has_symbol &&
        (wire_left(&symbol) != strlen(o->symbol) ||
         memcmp(symbol.at, o->symbol, strlen(o->symbol)) != 0))
        return send_notices_check(e, CSV_NOTICE_OTHER_SYMBOL);

    /* A producer's own JSON and an export say exactly what their events are. */
    if (!has_symbol && e->expects_symbols &&
        (e->is_planned || (!e->is_json && !e->csv.header.is_export)))
        return text_refuse(e->error, sizeof e->error,
                           "line %" PRIu64 ": this row has no symbol: write it in the file, or "
                           "give --symbol NAME with --map COLUMN=symbol",
                           e->place);
    e->expects_symbols |= has_symbol;
    if (!has_symbol && e->symbolless_line == 0)
        e->symbolless_line = e->place;
    if (!e->expects_symbols || e->symbolless_line == 0 ||
        (e->notices_said & CSV_NOTICE_NO_SYMBOL) != 0)
        return 0;
    e->notices_said |= CSV_NOTICE_NO_SYMBOL;
    return send_error(0,
                      "%s: line %" PRIu64 ": warning: this row has no symbol, so no query by "
                      "symbol finds it",
                      e->name, e->symbolless_line);
}

/* Returns the event's trade, quote or bar, which usually follows its symbol. */
static inline struct wire detail_find(const struct row_fields *f)
{
    const uint32_t field = f->type == sluice_v1_EventType_TRADE   ? sluice_v1_Event_trade_tag
                           : f->type == sluice_v1_EventType_QUOTE ? sluice_v1_Event_quote_tag
                           : f->type == sluice_v1_EventType_BAR   ? sluice_v1_Event_bar_tag
                                                                  : 0;
    const uint8_t *end = f->event.at + f->event.n,
                  *at = f->symbol.n > 0 ? f->symbol.at + f->symbol.n : end;

    if (field == 0)
        return wire_init(NULL, 0);
    if (end - at >= 2 && at[0] == (field << 3 | WIRE_LENGTH) && at[1] < 128 &&
        at[1] <= end - at - 2)
        return wire_init(at + 2, at[1]);
    return wire_find(wire_init(f->event.at, f->event.n), field);
}

/* Reads the number of this field if it comes next. Otherwise the number is 0. */
static inline uint64_t number_take(struct wire *w, uint8_t field)
{
    uint64_t number = 0;

    if (wire_left(w) == 0 || *w->at != field << 3)
        return 0;
    w->at++;
    return wire_varint(w, &number) ? number : 0;
}

/* All readers write the fields in the order of their numbers. */
int send_price_check(struct send_events *e, const struct row_fields *f)
{
    char option[PLAN_OPTION_BYTES];

    if (e->price_floor == 0 || e->capture != NULL || f->type != sluice_v1_EventType_TRADE)
        return 0;
    struct wire trade = detail_find(f);
    const int64_t digits = wire_unzigzag(number_take(&trade, sluice_v1_Trade_price_tag));
    const unsigned scale = (unsigned)number_take(&trade, sluice_v1_Trade_price_scale_tag);
    const double price = (double)digits / (double)decimal_power(scale);

    if (price != 0 && price != -1) {
        e->price_floor = price < e->price_floor ? 0 : e->price_floor;
        return 0;
    }
    const struct wire cancels = wire_find(trade, sluice_v1_Trade_cancels_tag);

    if (number_take(&trade, sluice_v1_Trade_size_tag) == 0 || wire_left(&cancels) > 0)
        return 0;
    return text_refuse(e->error, sizeof e->error,
                       "line %" PRIu64 ": the price %.0f is far from the others, and seems to "
                       "stand for none; %s says that it is real",
                       e->place, price,
                       plan_map_put(option, plan_column(e->plan, "price")->name, "price"));
}

/* People write EST for New York's time in any season, but a few vendors mean UTC-5 all year. */
static const struct namesake {
    const char *name, *zone, *offset;
    int32_t offset_s;
} namesakes[] = { { "EST", "America/New_York", "-05:00", -5 * 3600 },
                  { "MST", "America/Denver", "-07:00", -7 * 3600 } };

static int zone_check(struct send_events *e, uint64_t ns)
{
    const char *zone = e->options->table.time_zone;
    const struct namesake *n = strcmp(zone, namesakes[0].name) == 0   ? &namesakes[0]
                               : strcmp(zone, namesakes[1].name) == 0 ? &namesakes[1]
                                                                      : NULL;
    char error[ZONE_ERROR_BYTES], time[TEXT_TIME_BYTES_MAX];

    if (n == NULL ||
        (e->namesake_zone == NULL && zone_open(&e->namesake_zone, n->zone, error) < 0) ||
        zone_offset_s(e->namesake_zone, (int64_t)(ns / NS_PER_S)) == n->offset_s)
        return 0;
    text_time_put(time, ns);
    return send_doubt(e,
                      "line %" PRIu64
                      ": --time-zone %s is ambiguous on %.10s, in summer: --time-zone %s follows "
                      "the clocks there, and --time-zone %s stays the same all year",
                      e->place, zone, time, n->zone, n->offset);
}

static void on_doubt(void *events, const char *sentence) { send_doubt(events, "%s", sentence); }

/* A doubt about the columns may have the same cause, and then names it better. */
static void on_row_doubt(void *events, const char *sentence)
{
    if (send_doubts_check(events) == 0)
        on_doubt(events, sentence);
}

int send_row_check(struct send_events *e, const struct row_fields *f)
{
    const uint64_t series = XXH3_64bits_withSeed(f->symbol.at, f->symbol.n, f->type) ?: 1;

    row_order_expect(&e->order, series);
    if (e->is_planned) {
        const struct plan_row row = { .fields = f,
                                      .series = series,
                                      .detail = detail_find(f),
                                      .line = e->place,
                                      .cells = e->is_json ? NULL : &e->csv.row,
                                      .tree = e->is_json ? mapper_tree(e->mapped->mapper) : NULL };

        plan_row_add(e->plan, &row, on_row_doubt, e);
    }
    if (e->has_doubt || (e->options->table.time_zone != NULL && zone_check(e, f->ns) < 0))
        return -EILSEQ;
    return send_order_add(e, f, series);
}

int send_doubts_check(struct send_events *e)
{
    plan_doubts_find(e->plan, &e->layout, &e->options->table, on_doubt, e);
    return e->has_doubt ? -EILSEQ : 0;
}

/* All records of a list may be in one line, so there the message also counts them. */
static void on_stray(void *events, const char *sentence)
{
    struct send_events *e = events;
    char record[32] = "";

    if (e->layout.is_list || e->input.list_depth > 0)
        snprintf(record, sizeof record, ", record %" PRIu64, e->records + 1);
    send_doubt(e, "line %" PRIu64 "%s: %s", e->mapped->json.line_number, record, sentence);
}

/* A file is judged again at its end, when all evidence is there. A pipe may never end, so it
 * is judged at each new kind of value, and whenever its rows have doubled. */
int send_doubts_follow(struct send_events *e, int rc)
{
    struct survey *s = &e->plan->survey;
    bool is_new = false;

    if (rc > 0)
        is_new = e->is_json ? survey_late_json(s, e->records, mapper_tree(e->mapped->mapper))
                            : survey_late_row(s, e->records, &e->csv.row);
    if (rc > 0 && s->has_stray)
        plan_strays_find(e->plan, &e->options->table, mapper_tree(e->mapped->mapper), on_stray, e);
    e->records++;
    const bool is_due = e->records >= PIPE_JUDGED_MIN && (e->records & (e->records - 1)) == 0;

    if (rc == 0 || ((is_new || is_due) && !e->unpack.is_file))
        (void)send_doubts_check(e);
    e->doubts_batch |= e->has_doubt && (rc == 0 || is_due);
    return e->has_doubt ? -EILSEQ : 0;
}

/* Only BitMEX writes times like 2024-01-02D09:30:00, calls bitcoin XBT, or has a column trdType. */
bool send_is_bitmex(const struct send_events *e)
{
    bool is_bitmex = false;

    if (e->options->format_name != NULL || e->options->source != NULL || e->plan == NULL ||
        e->mapping_name == NULL || strcmp(e->mapping_name, "bybit-trades") != 0)
        return false;
    SURVEY_EACH (c, &e->plan->survey)
        is_bitmex |= (c->hours != 0 && strchr(c->first, 'D') != NULL) ||
                     strncmp(c->first, "XBT", 3) == 0 || strcmp(c->name, "trdType") == 0;
    return is_bitmex;
}

void send_ticks_say(struct send_events *e)
{
    const struct plan *p = e->plan;
    const struct survey_column *ticks = NULL;
    bool has_zeros = false;

    for (const struct survey_column *c = p->survey.column; c < p->survey.column + p->survey.columns;
         c++) {
        if (strcasestr(c->name, "vol") == NULL)
            continue;
        if ((c->kinds & SURVEY_SET) == 0)
            has_zeros = true;
        else if (strcasestr(c->name, "tick") != NULL)
            ticks = c;
        else
            return;
    }
    if (ticks == NULL || !has_zeros || (e->notices_said & CSV_NOTICE_ONLY_TICKS) != 0 ||
        (e->is_planned ? plan_column(p, "volume") == ticks : e->mapping_name == NULL))
        return;
    e->notices_said |= CSV_NOTICE_ONLY_TICKS;
    send_error(0, "%s: warning: the first bars only count ticks, and are stored with volume 0%s",
               e->name, e->is_planned ? "; --map COLUMN=volume takes the ticks instead" : "");
}

int send_types_open(struct send_events *e, struct send_tcp *t)
{
    const char *name = e->options->custom_type;
    int type;

    if (t) {
        e->form.type_of = send_tcp_type;
        e->form.type_arg = e->tcp = t;
    }
    if (e->mapped) {
        e->mapped->context.type_of = e->form.type_of;
        e->mapped->context.type_arg = t;
    }
    if (!name || isdigit((unsigned char)*name) || !e->generate)
        return 0;
    type = t ? send_tcp_type(t, name) : -ENOENT;
    if (type >= 64) {
        generate_set_custom_type(e->generate, (uint32_t)type);
        return 0;
    }
    fprintf(stderr, "sluice send: --custom-type: %s\n",
            t ? "the server names no such type (`sluice schema set` or `sluice config set "
                "type.NAME NUMBER` does)"
              : "names are for TCP, where the server tells them: give the type's number");
    return SEND_USAGE;
}

size_t send_batch_cut(struct send_batch *batch)
{
    size_t n = 0, cut;

    while (n < batch->n && !batch->scaled[n])
        n++;
    cut = batch->n - n;
    for (size_t i = n; i < batch->n; i++)
        batch->bytes -= batch->event_bytes[i];
    batch->n = n;
    return cut;
}

void send_scaled_say(const struct send_events *e, const struct send_totals *t)
{
    const struct send_options *o = e->options;

    if (t->scaled == 0)
        fprintf(stderr, "sluice send: %s: no whole number beside a scale was %s before that line\n",
                e->name, o->udp ? "sent" : "stored");
    else
        fprintf(stderr,
                "sluice send: %s: %" PRIu64 " events before that line have whole numbers beside a "
                "scale, and are %s as multiples of it (187 beside a scale of 2 as 1.87). With "
                "another meaning the same events are refused (ID_CONFLICT)\n",
                e->name, t->scaled, o->udp ? "sent" : "stored");
}
