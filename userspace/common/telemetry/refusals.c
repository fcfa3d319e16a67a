/*
 * refusals.c - keeps the table of refusals, decides which are logged, and merges those of workers.
 */
#include "telemetry/refusals.h"

#include <assert.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "base/text.h"
#include "config/config.h"
#include "telemetry/refusal_sample.h"

#define REPORT_ROW_NS      (60 * NS_PER_S)
#define REPORT_INTERVAL_NS (10 * NS_PER_S) /* of all rows together ... */
#define DATAGRAM_ROW_NS    NS_PER_MS /* a flood from forged addresses makes no more rows ... */
#define BURST              16u       /* ... each after so many at once */
#define SAMPLE_NS          (10 * NS_PER_MS) /* between two of a sender's rows in the sample ... */
#define SAMPLE_BURST       (REFUSAL_SAMPLE_MAX / 4) /* ... after its whole part of it at once */

static_assert(pb_arraysize(sluice_v1_LedgerResponse, refusals) == REFUSALS_MAX, "one size");
static_assert(pb_membersize(sluice_v1_Refusal, address) >= INET6_ADDRSTRLEN, "an address fits");

static bool rate_allows(uint64_t *tat_ns, uint64_t now_ns, uint64_t interval_ns, uint32_t burst)
{
    if (*tat_ns >= now_ns + burst * interval_ns)
        return false;
    *tat_ns = (*tat_ns > now_ns ? *tat_ns : now_ns) + interval_ns;
    return true;
}

static uint64_t hash_more(uint64_t hash, const char *text)
{
    return XXH3_64bits_withSeed(text, text != NULL ? strlen(text) : 0, hash);
}

static void plain_copy(char *to, size_t cap, const void *text, size_t bytes)
{
    bytes = bytes < cap ? bytes : cap - 1;
    if (bytes > 0)
        memcpy(to, text, bytes);
    to[bytes] = '\0';
    utf8_make_plain(to);
}

#define COPY(to, text) plain_copy((to), sizeof(to), (text), (text) != NULL ? strlen(text) : 0)

uint32_t refusal_place_take(struct refusal_place *place, uint32_t *n, uint32_t max,
                            struct refusal_place row)
{
    enum { ALL, SENDER, DATAGRAMS, GROUPS };
    uint32_t rows[GROUPS] = { 0 }, oldest[GROUPS] = { 0 }, at;

    for (uint32_t i = 0; i < *n; i++) {
        const bool is_in[GROUPS] = { true, place[i].sender == row.sender,
                                     row.is_datagram && place[i].is_datagram };

        for (unsigned g = 0; g < GROUPS; g++) {
            if (is_in[g] && (rows[g]++ == 0 || place[i].used < place[oldest[g]].used))
                oldest[g] = i;
        }
    }
    at = rows[SENDER] >= max / 4      ? oldest[SENDER]
         : rows[DATAGRAMS] >= max / 2 ? oldest[DATAGRAMS]
         : *n == max                  ? oldest[ALL]
                                      : (*n)++;
    place[at] = row;
    return at;
}

void refusal_row_begin(sluice_v1_Refusal *row, const struct refusal *r, uint64_t now_unix_ns)
{
    *row = (sluice_v1_Refusal){ .first_ns = now_unix_ns };
    config_address_text(&r->ip, row->address);
    COPY(row->transport, r->transport);
    COPY(row->identity, r->identity);
    COPY(row->reason, r->reason);
    COPY(row->member, r->member);
    COPY(row->message, r->message);
    plain_copy(row->source, sizeof row->source, r->source, r->source_bytes);
}

const sluice_v1_Refusal *refusals_add(struct refusals *t, const struct refusal *r, uint64_t now_ns,
                                      uint64_t now_unix_ns)
{
    const uint64_t sender = hash_more(XXH3_64bits(&r->ip, sizeof r->ip), r->identity);
    uint64_t key = XXH3_64bits_withSeed(r->source, r->source_bytes, sender);
    const bool is_datagram = strcmp(r->transport, "udp") == 0;
    uint32_t i = 0;

    assert(r->transport != NULL && r->reason != NULL && t->n <= REFUSALS_MAX);
    if (t->sample != NULL && rate_allows(&t->sample_tat_ns[is_datagram][sender % REFUSALS_RATES],
                                         now_ns, SAMPLE_NS, SAMPLE_BURST))
        refusal_sample_add(t->sample, r, sender, now_unix_ns);
    key = hash_more(hash_more(hash_more(key, r->transport), r->reason), r->member);
    while (i < t->n && t->key[i] != key)
        i++;
    if (i == t->n) {
        if (is_datagram && !rate_allows(&t->datagram_tat_ns, now_ns, DATAGRAM_ROW_NS, BURST))
            return NULL;
        i = refusal_place_take(t->place, &t->n, REFUSALS_MAX,
                               (struct refusal_place){ sender, 0, is_datagram });
        t->key[i] = key;
        t->report_ns[i] = 0;
        refusal_row_begin(&t->row[i], r, now_unix_ns);
    }
    t->row[i].count++;
    t->place[i].used = t->row[i].last_ns = now_unix_ns;
    COPY(t->row[i].message, r->message);
    if (r->is_reported || now_ns < t->report_ns[i] ||
        !rate_allows(&t->report_tat_ns, now_ns, REPORT_INTERVAL_NS, BURST))
        return NULL;
    t->report_ns[i] = now_ns + REPORT_ROW_NS;
    return &t->row[i];
}

static bool is_same(const sluice_v1_Refusal *a, const sluice_v1_Refusal *b)
{
    return strcmp(a->address, b->address) == 0 && strcmp(a->reason, b->reason) == 0 &&
           strcmp(a->member, b->member) == 0 && strcmp(a->identity, b->identity) == 0 &&
           strcmp(a->source, b->source) == 0 && strcmp(a->transport, b->transport) == 0;
}

void refusals_merge(sluice_v1_LedgerResponse *to, const struct refusals *from)
{
    sluice_v1_Refusal *all = to->refusals;

    for (uint32_t k = 0; k < from->n; k++) {
        sluice_v1_Refusal row = from->row[k];
        uint32_t i = 0;

        while (i < to->refusals_count && !is_same(&all[i], &row))
            i++;
        if (i < to->refusals_count) {
            const uint64_t count = all[i].count + row.count;
            const uint64_t first_ns =
                all[i].first_ns < row.first_ns ? all[i].first_ns : row.first_ns;

            if (all[i].last_ns > row.last_ns)
                row = all[i];
            row.count = count;
            row.first_ns = first_ns;
        } else if (i < REFUSALS_MAX) {
            to->refusals_count++;
        } else if (all[--i].last_ns >= row.last_ns) {
            continue;
        }
        for (; i > 0 && all[i - 1].last_ns < row.last_ns; i--)
            all[i] = all[i - 1];
        all[i] = row;
    }
    assert(to->refusals_count <= REFUSALS_MAX);
}

static json_t *refusal_json(const sluice_v1_Refusal *r)
{
    char first[TEXT_TIME_BYTES_MAX], last[TEXT_TIME_BYTES_MAX];

    text_time_put(first, r->first_ns);
    text_time_put(last, r->last_ns);
    return JSON_MAKE(
        FIELDS(r, transport, address, identity, source, reason, member, message, count),
        MEMBER("first", first), MEMBER("last", last));
}

json_t *refusals_json(const sluice_v1_LedgerResponse *l)
{
    return JSON_LIST(r, l->refusals, refusal_json(r));
}
