/*
 * quick_json_private.h - an event between quick_json.c, which reads it, and quick_json_put.c,
 * which writes it.
 */
#ifndef SLUICE_IMPORT_JSON_QUICK_JSON_PRIVATE_H
#define SLUICE_IMPORT_JSON_QUICK_JSON_PRIVATE_H

#include <string.h>

#include "base/json/json_tree.h"
#include "base/protobuf/event_details.h"
#include "import/json/quick_json.h"

#define MEMBER_OF(ID, name, json, KIND, if_time, turn, ...) ID = SIZE_SCALE + turn,
#define ONE_MORE(...)                                       +1

enum member {
    NO_MEMBER,
    TYPE,
    SOURCE,
    ID,
    TIMESTAMP,
    SYMBOL,
    ATTRIBUTES,
    TRACEPARENT,
    EXTRA,
    TRADE, /* these three are objects with the members of a detail */
    QUOTE,
    ORDERBOOK,

    ORDERS, /* from here on, the members of details */
    PRICE_SCALE,
    SIZE_SCALE,
    /* clang-format off */
    EVENT_DETAILS(MEMBER_OF)
    /* clang-format on */
    LENGTH = LENGTH_NS - 1, /* a text with a unit, of which quick_json_bar() makes LENGTH_NS */
    MEMBERS = SIZE_SCALE + 2 EVENT_DETAILS(ONE_MORE),

    /* Mappings do not have the others. */
    BODY_BASE64 = MEMBERS,
    CUSTOM,
    BAR,
    ENRICHMENT,
    EXTRA_IS_WHOLE,
    ENVELOPE,
    TIMESTAMP_ASSIGNED,
    INGESTION_ID, /* from here on, json_event_added() */
    ALL_MEMBERS = INGESTION_ID + 10,
};
static_assert(ALL_MEMBERS < 64, "seen has 64 bits");

enum place { TOP = 1, FLAT = 2, NESTED = 4, LEVEL = 8 };

#define BIT(member) (UINT64_C(1) << (member))

#define BIT_IF_PRICE(ID, name, json, KIND, ...)                                                    \
    | (EVENT_KIND_##KIND == EVENT_KIND_PRICE ? BIT(ID) : 0)
#define BIT_IF_SIZE(ID, name, json, KIND, ...)                                                     \
    | (EVENT_KIND_##KIND == EVENT_KIND_SIZE ? BIT(ID) : 0)

#define OHLC   (BIT(OPEN) | BIT(HIGH) | BIT(LOW) | BIT(CLOSE))
#define PRICES (0 EVENT_DETAILS(BIT_IF_PRICE))
#define SIZES  (0 EVENT_DETAILS(BIT_IF_SIZE))

#define OF_DETAILS (BIT(BODY_BASE64 + 1) - BIT(ORDERS))
#define DETAILS    (BIT(TRADE) | BIT(QUOTE) | BIT(ORDERBOOK) | BIT(CUSTOM) | BIT(BAR))
#define ADDED      (BIT(ALL_MEMBERS) - BIT(INGESTION_ID))

enum kind { TEXT, DECIMAL, WHOLE, TIME, SIDE, SWITCH, LEVELS };

extern const uint8_t quick_kind[MEMBERS]; /* enum kind */
extern const uint16_t quick_text_bytes_max[MEMBERS];

#define ROOM(message, field) (sizeof((message *)0)->field - 1)
#define LEVELS_MAX           (sizeof((sluice_v1_OrderBook *)0)->bids / sizeof(sluice_v1_Level))
#define ATTRIBUTES_MAX                                                                             \
    (sizeof((sluice_v1_Event *)0)->attributes / sizeof(sluice_v1_Event_AttributesEntry))
#define DETAIL_BYTES_MAX 59392u /* two full sides, with 29 bytes for a level */

struct text {
    const char *at;
    uint32_t bytes;
};

struct decimal {
    uint64_t digits;
    uint8_t scale;
    bool negative, point;
};

struct level {
    struct decimal price, size;
    uint32_t orders;
};

#define SLOT_BITS 10u /* of the table by which names are found */
#define NAMES_MAX (2u * ALL_MEMBERS)

struct quick_name {
    uint64_t head; /* its first eight characters */
    const char *text;
    uint8_t bytes, member, places;
};

struct quick_names {
    uint64_t multiplier;               /* with which no two names have the same slot */
    struct quick_name name[NAMES_MAX]; /* from 1 */
    uint8_t slot[1u << SLOT_BITS];     /* the number of a name */
};

struct quick_json {
    struct quick_names names;
    struct text source;                 /* of events that have none */
    struct form *spare;                 /* reads the rarer spellings of values */
    struct json_tree extra, other_tree; /* `extra`, and the last other object */

    /* The event that is being read. Values are valid if `seen` has their member. */
    const struct form *form;
    const char *at, *end;
    uint64_t seen, nulls;
    uint64_t undefined; /* seen, with a text that stands for no number */
    uint64_t at_top;    /* named in the event itself, also with null */
    uint64_t unknown;   /* json_name_bit() of the other names there, whose values are null */
    uint32_t type;
    pb_size_t detail;     /* its tag; 0: it has none */
    bool flat;            /* it has the form of docs/reference/events.md */
    bool printed;         /* as in struct form */
    bool unless_printed;  /* a value means something else in a printed event */
    bool only_if_printed; /* a level has no price */
    bool time_is_in_ns;   /* by its name */
    bool id_is_number;
    bool trace_is_decoded;
    struct text envelope, body_base64;
    bool is_whole, timestamp_assigned;
    struct text text[MEMBERS];
    struct decimal decimal[MEMBERS];
    uint64_t number[MEMBERS];
    uint8_t id[sizeof((sluice_v1_Event *)0)->id.bytes];
    size_t id_bytes;
    bool scaled, uuid; /* as in struct form */
    uint32_t levels[2], attributes;
    struct level level[2][LEVELS_MAX];
    struct text attribute[ATTRIBUTES_MAX][2];
    uint32_t unescaped_bytes;
    char unescaped[DETAIL_BYTES_MAX]; /* the texts that had escapes; not the last member */
    uint8_t written[DETAIL_BYTES_MAX];
};

/* quick_json_name.c */
void quick_names_init(struct quick_names *n);

/* The first eight characters, with zeros after a shorter text. Does not read from `end` on. */
static inline uint64_t quick_name_head(const char *text, size_t bytes, const char *end)
{
    uint64_t head = 0;

    if (end - text < 8) {
        memcpy(&head, text, bytes);
        return head;
    }
    memcpy(&head, text, sizeof head);
    return bytes < 8 ? head & ((UINT64_C(1) << 8 * bytes) - 1) : head;
}

static inline unsigned quick_name_slot(const struct quick_names *n, uint64_t head, size_t bytes)
{
    return (unsigned)(((head + bytes) * n->multiplier) >> (64 - SLOT_BITS));
}

/* quick_json_rare.c: each returns false if the event is for json_event.c. */
bool quick_rare_decimal(struct quick_json *q, unsigned m, struct text t, struct decimal *ret);
bool quick_rare_number(struct quick_json *q, unsigned m, struct text t, uint64_t *ret);
/* An id, a traceparent or a body. Its bytes are valid until the next event. */
bool quick_rare_bytes(struct quick_json *q, unsigned m, bool is_text, struct text *t);
bool quick_rare_type(struct quick_json *q, struct event_extra *extra);
bool quick_rare_extra(struct quick_json *q, struct event_extra *ret);

/* Lists the prices or the sizes of the event. Returns how many there are. */
#define QUICK_DECIMALS_MAX (8 + 2 * LEVELS_MAX)
unsigned quick_json_decimals(struct quick_json *q, bool prices,
                             struct decimal *ret[QUICK_DECIMALS_MAX]);

/* Writes the event that was read, as quick_json_read() says. Returns 0 if it is for
 * json_event.c. */
size_t quick_json_put(struct quick_json *q, const char *id, size_t id_bytes, uint8_t *to,
                      size_t cap);

/* Its two steps, for a caller that has filled in the event itself. The first gives all prices one
 * scale, and all sizes, and returns false if they do not fit. The second returns the bytes that it
 * wrote, or 0 for a wrong traceparent. It takes the id from q->id, and needs no detail. */
#define QUICK_EVENT_BYTES_MAX (DETAIL_BYTES_MAX + 4096u)
bool quick_json_scale(struct quick_json *q);
/* Between the two steps, for a bar. Returns NULL, or a sentence that says what is wrong. */
const char *quick_json_bar(struct quick_json *q);
size_t quick_json_write(struct quick_json *q, uint8_t *to);

#endif
