/*
 * send_events.c - reads the events of `sluice send` from JSON lines, CSV, or the generator.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "base/text_fault.h"
#include "import/mapping/mapping_set.h"

int send_events_open(struct send_events *e, const struct send_options *o)
{
    int rc;

    e->options = o;
    e->fd = -1;
    e->next = o->start;
    e->form.base64_ids = o->base64_ids;
    e->form.numbers = o->numbers;
    e->form.round = o->round;
    if (o->from != SEND_FROM_GENERATOR)
        return send_files_check(e);
    rc = generate_open(&e->generate, &o->generate);
    if (rc < 0)
        fprintf(stderr, "sluice send: the generator cannot do that: %s\n", strerror(-rc));
    return rc < 0 ? SEND_USAGE : 0;
}

void send_events_close(struct send_events *e)
{
    free(e->own_schema);
    generate_close(e->generate);
    send_file_close(e);
    mapping_free(e->own_mapping);
    mapping_set_release(e->ready);
    mapper_close(e->mapper);
    free(e->own_text);
    free(e->plan);
    free(e->range);
    free(e->hidden);
    free(e->namesakes);
    digest_map_fini(&e->own_ids);
    digest_map_fini(&e->older_ids);
    digest_map_fini(&e->reversed);
    zone_close(e->namesake_zone);
    free(e->checked);
    send_kept_close(e->kept);
}

/* Appends the event that was written behind those of the batch, unless `bytes` is 0 or an error. */
static int written_take(struct send_batch *batch, int bytes)
{
    if (bytes <= 0)
        return bytes;
    batch->event[batch->n] = batch->data + batch->bytes;
    batch->event_bytes[batch->n++] = (size_t)bytes;
    batch->bytes += (size_t)bytes;
    return 1;
}

static int generated_next(struct send_events *e, struct send_batch *batch)
{
    ssize_t bytes = generate_event(e->generate, e->next, batch->data + batch->bytes);

    if (bytes < 0)
        return text_fail(e->error, sizeof(e->error), -EMSGSIZE,
                         "event %llu cannot be %u bytes long", (unsigned long long)e->next,
                         e->options->generate.event_bytes);
    e->place = e->next++;
    return written_take(batch, (int)bytes);
}

static int captured_next(struct send_events *e, struct send_batch *batch)
{
    batch->scaled[batch->n] = batch->keeps_old_ids = false;
    return written_take(batch, send_capture_next(e, batch->data + batch->bytes));
}

static int kept_next(struct send_events *e, struct send_batch *batch)
{
    uint8_t *to = batch->data + batch->bytes;
    const int bytes = send_kept_next(e, to, &batch->scaled[batch->n]);

    batch->keeps_old_ids = e->keeps_old_ids;
    if (bytes > 0 && e->mapped && e->tcp != NULL && !e->only_reads)
        send_trades_note(e, to, (size_t)bytes);
    return written_take(batch, bytes);
}

const char *send_missing_say(const struct send_events *e, unsigned missing, char ret[512])
{
    char *at = ret;

    *at = '\0';
    if ((missing & SEND_MISSING_SOURCE) != 0)
        at = stpcpy(at, "; and has no source (--source NAME gives one to all that have none)");
    if ((missing & SEND_MISSING_TIME) != 0)
        at = stpcpy(at, "; and has no timestamp (--now gives the present to all that have none)");
    if ((missing & SEND_MISSING_ID) != 0)
        snprintf(at, (size_t)(ret + 512 - at),
                 "; and has no id, so it could not be recognised if it were sent twice "
                 "(%s--allow-missing-ids sends it all the same)",
                 e->is_json ? "" : "--row-ids makes one of what the row says; ");
    return ret;
}

/* Adds the fields from the options to an event from a file, and checks the required ones. */
static int form_complete(struct send_events *e)
{
    const struct send_options *o = e->options;
    sluice_v1_Event *event = &e->form.event;
    char text[512];

    if (!event->source[0] && e->source)
        strcpy(event->source, e->source);
    if (event->id.size == 0 && e->ids)
        row_id_make(e->ids, event);
    if (event->timestamp_ns == 0 && o->now)
        event->timestamp_ns = clock_unix_ns();
    const unsigned missing = (!event->source[0] ? SEND_MISSING_SOURCE : 0) |
                             (event->timestamp_ns == 0 ? SEND_MISSING_TIME : 0) |
                             (event->id.size == 0 && !o->allow_missing_ids ? SEND_MISSING_ID : 0);

    return missing == 0
               ? 0
               : text_refuse(e->error, sizeof(e->error), "line %ju: %s", (uintmax_t)e->place,
                             send_missing_say(e, missing, text) + strlen("; and "));
}

const struct lines *send_events_lines(const struct send_events *e)
{
    return e->mapped ? e->mapped->lines : e->is_json ? &e->json.lines : &e->csv.row.lines;
}

bool send_events_ready(struct send_events *e)
{
    if (e->generate || e->unpack.is_file || (e->reversal.is_on && e->reversal.events_left == 0))
        return true;
    if (e->capture)
        return capture_is_ready(e->capture);
    if (e->mapped)
        return mapped_file_ready(e->mapped);
    return e->is_json ? read_json_ready(&e->json) : read_csv_ready(&e->csv);
}

uint64_t send_events_behind(const struct send_events *e)
{
    const struct csv_row *row = e->mapped ? &e->mapped->rows.row : &e->csv.row;

    if (e->kept_use == SEND_KEPT_READS)
        return e->place + e->kept_ends_line;
    return e->place +
           !(e->is_json ? send_events_lines(e)->number == e->place : row->tickers_left > 0);
}

bool send_events_skips(const struct send_events *e, int rc)
{
    return rc == -EINVAL && e->options->skip_bad && !e->form.ambiguous;
}

/* Counts a row that is no event if it is a total or a note. rc is the reader's error. The reader of
 * tables takes a sentence with several commas for the header of another table. */
static bool footer_take(struct send_events *e, int rc)
{
    if (!e->options->recognises || e->is_json || (rc != -EINVAL && (rc != -EILSEQ || e->mapped)))
        return false;
    struct csv_row *row = e->mapped ? &e->mapped->rows.row : &e->csv.row;
    const struct lines *l = &row->lines;
    const bool is_footer =
        (rc == -EINVAL && layout_is_remark(l->record, l->record_bytes, e->input.separator)) ||
        layout_is_closing_note(row);

    e->footers += is_footer;
    return is_footer;
}

/* An event that was read after a signal may be incomplete, so it is not sent. */
static bool is_cut(const struct send_events *e)
{
    return send_is_interrupted() && send_events_lines(e)->input_ended;
}

static bool last_row_is_cut(const struct send_events *e)
{
    return !e->is_json && (e->mapped ? &e->mapped->rows.row : &e->csv.row)->seems_cut &&
           !e->options->table.unended_last;
}

/* Reads the next event that is to be sent into e->form, or by a mapping into the batch. Returns as
 * send_events_next(). */
static int form_read(struct send_events *e, struct send_batch *batch)
{
    bool json = e->is_json;
    const char *error = e->mapped ? e->mapped->error : json ? e->json.error : e->csv.error;
    uint64_t from = e->options->from_line;
    int rc;

    do {
        rc = e->mapped ? send_format_next(e, batch)
             : json    ? read_json_next(&e->json, &e->form)
                       : read_csv_next(&e->csv, &e->form);
        e->filtered += e->csv.filtered;
        e->footers += e->csv.totals;
        e->csv.filtered = e->csv.totals = 0;
        if (is_cut(e) || (rc < 0 && send_is_interrupted()))
            return -ECANCELED;
        if (rc != 0)
            e->place = e->mapped ? e->mapped->line
                       : json    ? e->json.line_number
                                 : e->csv.row_line_number;
        if (e->is_planned && !e->is_checked && send_doubts_follow(e, rc) < 0)
            return -EILSEQ;
    } while (((rc > 0 || rc == -EINVAL) && e->place < from) || (rc < 0 && footer_take(e, rc)));
    if (rc > 0 && last_row_is_cut(e))
        return text_refuse(e->error, sizeof e->error,
                           "line %ju: has no line end and stops short of all other rows, so the "
                           "file seems to be cut off; --take-last-row says that it is whole",
                           (uintmax_t)e->place);
    if (rc == 0 && e->place + 1 < from)
        return text_fail(e->error, sizeof(e->error), -ERANGE,
                         "has no line %llu: its last event is on line %llu",
                         (unsigned long long)from, (unsigned long long)e->place);
    if (rc < 0)
        snprintf(e->error, sizeof(e->error), "%.*s", (int)sizeof(e->error) - 1,
                 rc == -EIO ? e->unpack.error : error);
    return rc;
}

/* A plan's mapping cannot tell an empty volume from a missing column, but the plan can. */
static unsigned mapped_notices(const struct send_events *e)
{
    /* DBN is binary, so no program has dropped the points of its prices. */
    const unsigned notices =
        e->mapped->notices & ~(e->unpack.dbn != NULL ? (unsigned)CSV_NOTICE_NEARLY_ZERO : 0);

    if ((notices & CSV_NOTICE_EMPTY_VOLUME) != 0 && e->is_planned &&
        plan_column(e->plan, "volume") == NULL && e->plan->options.volume_column == 0)
        return (notices & ~(unsigned)CSV_NOTICE_EMPTY_VOLUME) | CSV_NOTICE_NO_VOLUME;
    return notices;
}

/* Appends an event that the reader of JSON or CSV has written itself. */
static int complete_take(struct send_events *e, struct send_batch *batch, size_t bytes)
{
    const struct wire event = wire_init(batch->data + batch->bytes, bytes);
    const struct wire source = wire_find(event, sluice_v1_Event_source_tag);

    if (send_source_check(e, (const char *)source.at, wire_left(&source)) < 0 ||
        send_notices_check(e, e->csv.values.notices) < 0)
        return -EILSEQ;
    batch->scaled[batch->n] = e->is_json && quick_json_event(e->json.quick).scaled;
    return written_take(batch, (int)bytes);
}

static int event_append(struct send_events *e, struct send_batch *batch)
{
    if (e->generate)
        return generated_next(e, batch);
    if (e->capture)
        return captured_next(e, batch);
    e->json.to = e->csv.to = batch->data + batch->bytes;
    e->json.cap = SEND_EVENT_BYTES_MAX;
    e->json.takes_uuids = e->uuid_said;
    batch->keeps_old_ids = e->keeps_old_ids;
    int rc = form_read(e, batch);

    if (rc <= 0)
        return rc;
    if (e->json.written > 0 || e->csv.written > 0)
        return complete_take(e, batch, e->json.written + e->csv.written);
    if (e->mapped) {
        const struct quick_event event = mapped_file_event(e->mapped);

        if (send_source_check(e, event.source, event.source_bytes) < 0 ||
            (e->mapped->notices != 0 && send_notices_check(e, mapped_notices(e)) < 0))
            return -EILSEQ;
        send_left_out_say(e);
        if (e->tcp != NULL && !e->only_reads)
            send_trades_note(e, batch->data + batch->bytes, e->mapped_bytes);
        if (e->market != SEND_MARKET_PLAIN &&
            send_market_rename(e, batch->data + batch->bytes,
                               (size_t)((const uint8_t *)event.id - (batch->data + batch->bytes)),
                               event.id_bytes) < 0)
            return -EILSEQ;
        batch->scaled[batch->n] = false;
        return written_take(batch, (int)e->mapped_bytes);
    }
    rc = form_complete(e);
    if (rc < 0)
        return rc;
    ssize_t bytes = form_encode(&e->form, batch->data + batch->bytes, SEND_EVENT_BYTES_MAX);

    if (bytes < 0)
        return text_refuse(e->error, sizeof(e->error), "line %ju: longer than %u bytes as protobuf",
                           (uintmax_t)e->place, SEND_EVENT_BYTES_MAX);
    if (e->form.scaled && e->form.numbers == FORM_NUMBERS_UNSAID && !e->is_json &&
        !e->csv.header.is_export)
        return send_doubt(e,
                          "line %ju: whole numbers beside a scale are ambiguous: --numbers scaled "
                          "reads 187 beside a scale of 2 as 1.87, and --numbers value as 187",
                          (uintmax_t)e->place);
    if (e->form.uuid)
        send_uuid_say(e);
    if (send_source_check(e, e->form.event.source, strlen(e->form.event.source)) < 0 ||
        (e->csv.values.notices != 0 && send_notices_check(e, e->csv.values.notices) < 0))
        return -EILSEQ;
    batch->scaled[batch->n] = e->form.scaled;
    return written_take(batch, (int)bytes);
}

void send_batch_suffix(struct send_batch *batch, size_t i, uint8_t *event, size_t id_at,
                       const char *suffix)
{
    const size_t id_bytes = event[id_at - 1], id_end = id_at + id_bytes, more = strlen(suffix);

    static_assert(SEND_ID_BYTES_MAX < 128, "an id's length is one byte");
    assert(id_bytes + more <= SEND_ID_BYTES_MAX && id_end <= batch->event_bytes[i]);
    memmove(event + id_end + more, event + id_end, batch->event_bytes[i] - id_end);
    memcpy(event + id_end, suffix, more);
    event[id_at - 1] = (uint8_t)(id_bytes + more);
    batch->event[i] = event;
    batch->event_bytes[i] += more;
    batch->bytes += more;
}

/* Appends ~GENERATION to the id of the batch's last event, or takes the event out again if that
 * does not fit. Cancels and corrections need no change, because they name a trade_id. */
static int generation_append(struct send_events *e, struct send_batch *batch)
{
    const size_t i = batch->n - 1, bytes = batch->event_bytes[i];
    uint8_t *event = batch->data + batch->bytes - bytes;
    const struct wire id = wire_find(wire_init(event, bytes), sluice_v1_Event_id_tag);
    char suffix[24] = "~";
    const size_t more = (size_t)(text_uint64_put(suffix + 1, e->options->generation) - suffix);

    suffix[more] = '\0';
    if (wire_left(&id) == 0) /* the node assigns a new one */
        return 1;
    if (wire_left(&id) + more > SEND_ID_BYTES_MAX || bytes + more > SEND_EVENT_BYTES_MAX) {
        batch->n--;
        batch->bytes -= bytes;
        return text_refuse(e->error, sizeof e->error,
                           "line %ju: with the generation %.*s, the id is longer than %u bytes, or "
                           "the event longer than %u",
                           (uintmax_t)e->place, (int)more, suffix, SEND_ID_BYTES_MAX,
                           SEND_EVENT_BYTES_MAX);
    }
    assert(batch->bytes + more <= sizeof batch->data);
    send_batch_suffix(batch, i, event, (size_t)(id.at - event), suffix);
    batch->keeps_old_ids = false;
    return 1;
}

int send_events_next_listed(struct send_events *e, struct send_batch *batch)
{
    const bool is_kept = e->kept_use == SEND_KEPT_READS;
    int rc = is_kept ? kept_next(e, batch) : event_append(e, batch);

    if (e->kept != NULL && !is_kept)
        send_kept_follow(e, batch, rc);
    if (rc > 0 && e->options->generation > 0)
        rc = generation_append(e, batch);
    if ((rc == 0 || rc == -EIO) && !e->generate && send_order_end(e, UINT64_MAX) < 0)
        return -EILSEQ;
    if (rc <= 0 || e->hidden == NULL || (e->is_checked && !e->options->skip_bad))
        return rc;
    const uint8_t *event = batch->event[batch->n - 1]; /* it begins with the tag of its type */
    const size_t bytes = batch->event_bytes[batch->n - 1];
    struct row_fields f;
    const bool is_valid = row_fields_read(&f, event, bytes);

    rc = e->capture == NULL ? send_symbol_check(e, &f) : 0;
    rc = rc ?: send_price_check(e, &f);
    rc = rc ?: send_id_check(e, event, bytes);
    if (rc == 0 && is_valid && !e->is_checked && e->capture == NULL)
        rc = send_row_check(e, &f);
    if (rc == 0 && !e->is_checked && (event[1] == sluice_v1_EventType_BAR || e->compares_all))
        rc = send_hidden_check(e, event, bytes);
    if (rc == 0)
        return 1;
    batch->n--;
    batch->bytes -= bytes;
    return rc;
}

int send_events_next(struct send_events *e, struct send_batch *batch)
{
    return e->reversal.is_on ? written_take(batch, send_reversed_next(e, batch))
                             : send_events_next_listed(e, batch);
}
