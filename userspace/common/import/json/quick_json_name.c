/*
 * quick_json_name.c - the names of an event's members, their kinds, and the table that finds them.
 */
#include <assert.h>

#include "import/json/json_event.h"
#include "import/json/quick_json_private.h"

/* The names of members, by the places where they mean that. A name may have several rows. */
#define NAME(text, member, places)                                                                 \
    {                                                                                              \
        0, (text), sizeof(text) - 1, (member), (places)                                            \
    }
#define NAMES_OF(ID, name, json, KIND, if_time, ...)                                               \
    NAME(json, ID, FLAT), NAME(json if_time("Ns"), ID, NESTED),                                    \
        NAME(name if_time("_ns"), ID, FLAT | NESTED),

static const struct quick_name names[] = {
    EVENT_DETAILS(NAMES_OF) /* and those that are not in that list: */
    NAME("type", TYPE, TOP),
    NAME("source", SOURCE, TOP),
    NAME("id", ID, TOP),
    NAME("timestamp", TIMESTAMP, TOP),
    NAME("timestampNs", TIMESTAMP, TOP),
    NAME("timestamp_ns", TIMESTAMP, TOP),
    NAME("symbol", SYMBOL, TOP),
    NAME("attributes", ATTRIBUTES, TOP),
    NAME("traceparent", TRACEPARENT, TOP),
    NAME("extra", EXTRA, TOP),
    NAME("trade", TRADE, TOP),
    NAME("quote", QUOTE, TOP),
    NAME("orderbook", ORDERBOOK, TOP),
    NAME("price", PRICE, LEVEL),
    NAME("size", SIZE, LEVEL),
    NAME("orders", ORDERS, LEVEL),
    NAME("length", LENGTH, FLAT | NESTED),
    NAME("priceScale", PRICE_SCALE, NESTED),
    NAME("price_scale", PRICE_SCALE, NESTED),
    NAME("sizeScale", SIZE_SCALE, NESTED),
    NAME("size_scale", SIZE_SCALE, NESTED),
    NAME("bodyBase64", BODY_BASE64, FLAT),
    NAME("custom", CUSTOM, TOP),
    NAME("bar", BAR, TOP),
    NAME("enrichment", ENRICHMENT, TOP),
    NAME("extraIsWhole", EXTRA_IS_WHOLE, TOP),
    NAME("envelope", ENVELOPE, TOP),
    NAME("timestampAssigned", TIMESTAMP_ASSIGNED, TOP),
};

/* How the kinds of event_details.h are read. */
#define READ_TEXT                          TEXT
#define READ_PRICE                         DECIMAL
#define READ_SIZE                          DECIMAL
#define READ_COUNT                         WHOLE
#define READ_FLAG                          SWITCH
#define READ_SIDE                          SIDE
#define READ_TIME                          TIME
#define READ_LEVELS                        LEVELS
#define READ_BODY                          TEXT
#define KIND_OF(ID, name, json, KIND, ...) [ID] = READ_##KIND,

const uint8_t quick_kind[MEMBERS] = {
    EVENT_DETAILS(KIND_OF) /* and the others: */
        [SOURCE] = TEXT,
    [ID] = TEXT,
    [TIMESTAMP] = TIME,
    [SYMBOL] = TEXT,
    [TRACEPARENT] = TEXT,
    [ORDERS] = WHOLE,
    [PRICE_SCALE] = WHOLE,
    [SIZE_SCALE] = WHOLE,
    [LENGTH] = TEXT,
};

#define BODY_BYTES_MAX sizeof((sluice_v1_Custom *)0)->body.bytes
#define ROOM_OF(ID, name, json, KIND, if_time, turn, bytes, ...)                                   \
    [ID] = EVENT_KIND_##KIND == EVENT_KIND_TEXT   ? bytes - 1                                      \
           : EVENT_KIND_##KIND == EVENT_KIND_BODY ? BODY_BYTES_MAX                                 \
                                                  : 0,

const uint16_t quick_text_bytes_max[MEMBERS] = {
    EVENT_DETAILS(ROOM_OF) /* and the others: */
        [SOURCE] = ROOM(sluice_v1_Event, source),
    [ID] = sizeof((sluice_v1_Event *)0)->id.bytes,
    [SYMBOL] = ROOM(sluice_v1_Event, symbol),
    [TRACEPARENT] = 55,
    [LENGTH] = FORM_LENGTH_BYTES_MAX,
};

/* No multiplier could give different slots to two names with the same head and length. */
static void name_add(struct quick_names *n, struct quick_name name)
{
    struct quick_name *at = &n->name[1];

    name.head = quick_name_head(name.text, name.bytes, name.text + name.bytes);
    while (at->text != NULL && at->head + at->bytes != name.head + name.bytes)
        at++;
    assert(at < &n->name[NAMES_MAX - 1]); /* the last one stays empty */
    assert(at->text == NULL || (strcmp(at->text, name.text) == 0 && at->member == name.member));
    name.places |= at->places;
    *at = name;
}

static bool slots_fill(struct quick_names *n)
{
    memset(n->slot, 0, sizeof n->slot);
    for (unsigned i = 1; n->name[i].text != NULL; i++) {
        uint8_t *slot = &n->slot[quick_name_slot(n, n->name[i].head, n->name[i].bytes)];

        if (*slot != 0)
            return false;
        *slot = (uint8_t)i;
    }
    return true;
}

void quick_names_init(struct quick_names *n)
{
    *n = (struct quick_names){ 0 };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        name_add(n, names[i]);
    for (unsigned m = INGESTION_ID; m < ALL_MEMBERS; m++) {
        const char *text = json_event_added(m - INGESTION_ID);

        name_add(n, (struct quick_name){ 0, text, (uint8_t)strlen(text), (uint8_t)m, FLAT });
    }
    assert(json_event_added(ALL_MEMBERS - INGESTION_ID) == NULL);
    /* Any odd number may do: the constant's multiples are tried until one does. */
    do
        n->multiplier += UINT64_C(0x9e3779b97f4a7c15) * 2;
    while (!slots_fill(n));
}
