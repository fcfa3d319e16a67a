/*
 * checkpoint.c - see checkpoint.h.
 */
#include "cluster/snapshot/checkpoint.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <string.h>

#include "base/hash.h"
#include "cluster/log/withdrawn_key.h"

#define CHECKPOINT_MAGIC   0x50434c53u /* "SLCP" */
#define CHECKPOINT_VERSION 1
/* A saved setting that is no withdrawal has only a key and a value of up to 127 bytes. */
#define PLAIN_SETTING_BYTES (2 + 63 + 2 + 127)

struct checkpoint_header {
    uint32_t magic, version, bytes, crc;
};
static_assert(sizeof(struct checkpoint_header) == 16, "stored");
/* Encoded, a field takes at most twice its place in the struct: a number of 8 bytes, with its tag,
 * up to 11; and a setting has a tag and a length of two bytes before it. */
static_assert(sizeof(struct checkpoint_header) + 2 * sizeof(sluice_v1_Checkpoint) +
                      WITHDRAWN_MAX * (3 + sluice_v1_Setting_size) +
                      (CLUSTER_SETTINGS_MAX - WITHDRAWN_MAX) * (3 + PLAIN_SETTING_BYTES) +
                      CLUSTER_POSITIONS_MAX * (3 + sluice_v1_NamedPosition_size) +
                      CLUSTER_RULES_MAX *
                          (4 + sluice_v1_RuleState_size - CLUSTER_UNFINISHED_BYTES) +
                      CLUSTER_UNFINISHED_ALL_BYTES + 8 + CLUSTER_RULES_TEXT_BYTES + 8 +
                      CLUSTER_FORMATS_BYTES + 8 + CLUSTER_SCHEMAS_BYTES +
                      CLUSTER_LETTER_ROWS_MAX * (3 + sluice_v1_RuleLetterRow_size) +
                      CLUSTER_FEEDS_MAX * (4 + sluice_v1_CollectedFeed_size) +
                      CLUSTER_ALL_RUNS_MAX * (4 + sluice_v1_ProducerRun_size) +
                      CLUSTER_SOURCES_MAX * (4 + sluice_v1_RunSource_size) +
                      CLUSTER_SPANS_MAX * (4 + sluice_v1_Span_size) +
                      CLUSTER_LOADS_MAX * (4 + sluice_v1_Load_size) + CLUSTER_LOADED_BYTES +
                      CLUSTER_GAPS_MAX * (3 + sluice_v1_Gap_size) +
                      CLUSTER_CLOSED_GAPS_MAX * (4 + sluice_v1_GapEntry_size) <=
                  CHECKPOINT_BYTES_MAX,
              "the largest checkpoint can be written and read");

/* A repeated field of the message, and the array that stands for it. */
struct list {
    const pb_msgdesc_t *fields;
    void *at;
    size_t item_bytes;
    uint32_t *n, max;
};

#define LIST(type, array, count)                                                                   \
    (struct list)                                                                                  \
    {                                                                                              \
        type##_fields, array, sizeof *(array), &(count), sizeof(array) / sizeof *(array)           \
    }

enum { LISTS = 15 };

static bool encode_list(pb_ostream_t *s, const pb_field_t *field, void *const *arg)
{
    const struct list *l = *arg;

    assert(*l->n <= l->max);
    for (uint32_t i = 0; i < *l->n; i++) {
        if (!pb_encode_tag_for_field(s, field) ||
            !pb_encode_submessage(s, l->fields, (char *)l->at + i * l->item_bytes))
            return false;
    }
    return true;
}

/* Called for each item. */
static bool decode_item(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    const struct list *l = *arg;

    return *l->n < l->max && pb_decode(s, l->fields, (char *)l->at + (*l->n)++ * l->item_bytes);
}

/* A list of characters is one field of bytes. */
static bool encode_text(pb_ostream_t *s, const pb_field_t *field, void *const *arg)
{
    const struct list *l = *arg;

    assert(*l->n <= l->max);
    return *l->n == 0 || (pb_encode_tag_for_field(s, field) && pb_encode_string(s, l->at, *l->n));
}

static bool decode_text(pb_istream_t *s, const pb_field_t *field, void **arg)
{
    const struct list *l = *arg;

    if (s->bytes_left > l->max)
        return false;
    *l->n = (uint32_t)s->bytes_left;
    return pb_read(s, l->at, *l->n);
}

/* Connects the message with its arrays, as long as `list` exists. */
static void connect_lists(struct cluster_checkpoint *k, struct list list[LISTS], bool encodes)
{
    sluice_v1_Checkpoint *m = &k->message;
    struct cluster_rules *r = &k->rules;
    pb_callback_t *field[LISTS] = {
        &m->settings, &m->positions, &m->rules,       &m->rule_letters, &m->rule_definitions,
        &m->formats,  &m->runs,      &m->gaps,        &m->closed_gaps,  &m->feeds,
        &m->loads,    &m->schemas,   &m->run_sources, &m->spans,        &m->load_spans
    };

    list[0] = LIST(sluice_v1_Setting, k->setting, k->settings);
    list[1] = LIST(sluice_v1_NamedPosition, k->position, k->positions);
    list[2] = LIST(sluice_v1_RuleState, k->rules.rule, k->rules.n);
    list[3] = LIST(sluice_v1_RuleLetterRow, k->rules.row, k->rules.rows);
    list[4] = (struct list){ NULL, r->text, 1, &r->text_bytes, sizeof r->text };
    list[5] = (struct list){ NULL, r->formats, 1, &r->formats_bytes, sizeof r->formats };
    list[6] = LIST(sluice_v1_ProducerRun, k->gaps.run, k->gaps.runs);
    list[7] = LIST(sluice_v1_Gap, k->gaps.gap, k->gaps.n);
    list[8] = LIST(sluice_v1_GapEntry, k->gaps.closed, k->gaps.closed_n);
    list[9] = LIST(sluice_v1_CollectedFeed, k->gaps.feed, k->gaps.feeds);
    list[10] = LIST(sluice_v1_Load, k->loads.at, k->loads.n);
    list[11] = (struct list){ NULL, r->schemas, 1, &r->schemas_bytes, sizeof r->schemas };
    list[12] = LIST(sluice_v1_RunSource, k->gaps.source, k->gaps.sources);
    list[13] = LIST(sluice_v1_Span, k->gaps.span, k->gaps.spans);
    list[14] = LIST(sluice_v1_LoadSpan, k->gaps.load, k->gaps.loads);
    for (unsigned i = 0; i < LISTS; i++) {
        field[i]->arg = &list[i];
        if (encodes)
            field[i]->funcs.encode = list[i].fields != NULL ? encode_list : encode_text;
        else
            field[i]->funcs.decode = list[i].fields != NULL ? decode_item : decode_text;
    }
}

int checkpoint_encode(struct cluster_checkpoint *k, uint8_t *buf, size_t *ret_bytes)
{
    struct checkpoint_header h = { .magic = CHECKPOINT_MAGIC, .version = CHECKPOINT_VERSION };
    pb_ostream_t s = pb_ostream_from_buffer(buf + sizeof h, CHECKPOINT_BYTES_MAX - sizeof h);
    struct list list[LISTS];

    connect_lists(k, list, true);
    k->message.has_rule_table = k->rules.table.change_index != 0;
    k->message.rule_table = k->rules.table;
    k->message.has_gap_counts = k->gaps.counts.runs != 0 || k->gaps.counts.streams_untracked != 0;
    k->message.gap_counts = k->gaps.counts;
    k->message.gaps_are_wide = k->gaps.is_wide;
    k->message.gaps_removed_ns = k->gaps.removed_ns;
    if (!pb_encode(&s, sluice_v1_Checkpoint_fields, &k->message))
        return -EMSGSIZE;
    h.bytes = (uint32_t)s.bytes_written;
    h.crc = crc32c(0, buf + sizeof h, h.bytes);
    memcpy(buf, &h, sizeof h);
    *ret_bytes = sizeof h + h.bytes;
    return 0;
}

/* Do the rules' definitions add up to the text? */
static bool definitions_are_whole(const struct cluster_rules *r)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < r->n; i++) {
        if (r->rule[i].definition_bytes >= sizeof((sluice_v1_RuleChange *)0)->definition)
            return false;
        bytes += r->rule[i].definition_bytes;
    }
    return bytes == r->text_bytes;
}

/* Has each name its text, and each of them its end? */
static bool pairs_are_whole(const char *list, uint32_t bytes)
{
    uint32_t texts = 0;

    for (uint32_t i = 0; i < bytes; i++)
        texts += list[i] == '\0';
    return texts % 2 == 0 && (bytes == 0 || list[bytes - 1] == '\0');
}

bool checkpoint_trail_is_whole(const sluice_v1_Checkpoint *m)
{
    pb_size_t n = m->trail_index_count;

    if (n != m->trail_term_count || (n == 0) != (m->trail_first == 0))
        return false;
    if (n == 0)
        return true;
    for (pb_size_t i = 1; i < n; i++) {
        if (m->trail_index[i] <= m->trail_index[i - 1] || m->trail_term[i] <= m->trail_term[i - 1])
            return false;
    }
    return m->trail_first <= m->trail_index[0] && m->trail_index[n - 1] == m->index &&
           m->trail_term[n - 1] == m->term;
}

int checkpoint_decode(const void *bytes, size_t n, struct cluster_checkpoint *k)
{
    sluice_v1_Checkpoint *m = &k->message;
    struct checkpoint_header h;
    const uint8_t *body = (const uint8_t *)bytes + sizeof h;
    struct list list[LISTS];
    pb_istream_t s;

    if (n < sizeof h || n > CHECKPOINT_BYTES_MAX) /* a pack's section may be longer */
        return -EILSEQ;
    memcpy(&h, bytes, sizeof h);
    if (h.magic != CHECKPOINT_MAGIC || h.version != CHECKPOINT_VERSION || h.bytes != n - sizeof h ||
        h.crc != crc32c(0, body, h.bytes))
        return -EILSEQ;
    s = pb_istream_from_buffer(body, h.bytes);
    memset(m, 0, sizeof *m);
    connect_lists(k, list, false);
    k->settings = k->positions = k->loads.n = 0;
    cluster_rules_clear(&k->rules);
    cluster_gaps_clear(&k->gaps);
    if (!pb_decode(&s, sluice_v1_Checkpoint_fields, m))
        return -EILSEQ;
    k->rules.table = m->rule_table;
    k->gaps.counts = m->gap_counts;
    k->gaps.is_wide = m->gaps_are_wide;
    k->gaps.removed_ns = m->gaps_removed_ns;
    return m->has_genesis && definitions_are_whole(&k->rules) &&
                   pairs_are_whole(k->rules.formats, k->rules.formats_bytes) &&
                   pairs_are_whole(k->rules.schemas, k->rules.schemas_bytes) &&
                   checkpoint_trail_is_whole(m) && m->events_by_type_count == BLOCK_TYPES &&
                   m->configuration.size > 0
               ? 0
               : -EILSEQ;
}
