/*
 * event_details.h - the one list of the fields of trades, quotes, order books, bars and custom
 * events. The readers of JSON, printing, comparing, mappings and columns make their tables from it.
 * The scales are not listed.
 *
 * The rows are in the order in which the fields are printed, and the body is the last. A row has:
 *
 *   ID             the field in `enum member` and `enum event_column`
 *   turn           mappings read the fields in this order; a new field takes the next number. A
 *                  cancel needs no price, so it comes first. 15 is a bar's length with a unit.
 *   name, suffix   its name in mappings and columns, and the _ns that event.proto adds for a time
 *   json           its name in JSON
 *   KIND           one of `enum event_kind`
 *   t, q, o, b, c  1 if it is in Trade, Quote, OrderBook, Bar and Custom
 *   is_appended    1 if its column in CSV comes after all others, as that of a new field must
 *   pair           a value of 0 is left out if this field of the same message is 0, too
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_DETAILS_H
#define SLUICE_BASE_PROTOBUF_EVENT_DETAILS_H

#include "proto/event.pb.h"

enum event_kind {
    EVENT_KIND_TEXT,   /* string */
    EVENT_KIND_PRICE,  /* sint64 */
    EVENT_KIND_SIZE,   /* uint64 */
    EVENT_KIND_COUNT,  /* uint64 */
    EVENT_KIND_FLAG,   /* bool */
    EVENT_KIND_SIDE,   /* Side */
    EVENT_KIND_TIME,   /* fixed64 */
    EVENT_KIND_LEVELS, /* repeated Level */
    EVENT_KIND_BODY,   /* bytes */
};

/* clang-format off */
#define EVENT_DETAIL_ROWS(R, X)                                                                    \
    R(X, PRICE, 3, price, , "price", PRICE, 1, 0, 0, 0, 0, 0, 0)                                   \
    R(X, SIZE, 4, size, , "size", SIZE, 1, 0, 0, 0, 0, 0, 0)                                       \
    R(X, BID_PRICE, 5, bid_price, , "bidPrice", PRICE, 0, 1, 0, 0, 0, 0,                           \
      EVENT_PAIR(Quote, bid_size))                                                                 \
    R(X, BID_SIZE, 6, bid_size, , "bidSize", SIZE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, bid_price)) \
    R(X, ASK_PRICE, 7, ask_price, , "askPrice", PRICE, 0, 1, 0, 0, 0, 0,                           \
      EVENT_PAIR(Quote, ask_size))                                                                 \
    R(X, ASK_SIZE, 8, ask_size, , "askSize", SIZE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, ask_price)) \
    R(X, BIDS, 27, bids, , "bids", LEVELS, 0, 0, 1, 0, 0, 0, 0)                                    \
    R(X, ASKS, 28, asks, , "asks", LEVELS, 0, 0, 1, 0, 0, 0, 0)                                    \
    R(X, IS_SNAPSHOT, 29, is_snapshot, , "isSnapshot", FLAG, 0, 0, 1, 0, 0, 0, 0)                  \
    R(X, OPEN, 9, open, , "open", PRICE, 0, 0, 0, 1, 0, 1, 0)                                      \
    R(X, HIGH, 10, high, , "high", PRICE, 0, 0, 0, 1, 0, 1, 0)                                     \
    R(X, LOW, 11, low, , "low", PRICE, 0, 0, 0, 1, 0, 1, 0)                                        \
    R(X, CLOSE, 12, close, , "close", PRICE, 0, 0, 0, 1, 0, 1, 0)                                  \
    R(X, VOLUME, 13, volume, , "volume", SIZE, 0, 0, 0, 1, 0, 1, 0)                                \
    R(X, LENGTH_NS, 16, length_ns, , "lengthNs", COUNT, 0, 0, 0, 1, 0, 1, 0)                       \
    R(X, TRADES, 17, trades, , "trades", COUNT, 0, 0, 0, 1, 0, 1, 0)                               \
    R(X, VWAP, 14, vwap, , "vwap", PRICE, 0, 0, 0, 1, 0, 1, EVENT_PAIR(Bar, vwap))                 \
    R(X, CURRENCY, 25, currency, , "currency", TEXT, 1, 1, 1, 1, 0, 0, 0)                          \
    R(X, VENUE, 18, venue, , "venue", TEXT, 1, 0, 1, 1, 0, 0, 0)                                   \
    R(X, BID_VENUE, 19, bid_venue, , "bidVenue", TEXT, 0, 1, 0, 0, 0, 0, 0)                        \
    R(X, ASK_VENUE, 20, ask_venue, , "askVenue", TEXT, 0, 1, 0, 0, 0, 0, 0)                        \
    R(X, CONDITIONS, 21, conditions, , "conditions", TEXT, 1, 1, 0, 0, 0, 0, 0)                    \
    R(X, AGGRESSOR, 24, aggressor, , "aggressor", SIDE, 1, 0, 0, 0, 0, 0, 0)                       \
    R(X, TRADE_ID, 23, trade_id, , "tradeId", TEXT, 1, 0, 0, 0, 0, 0, 0)                           \
    R(X, CANCELS, 1, cancels, , "cancels", TEXT, 1, 0, 0, 0, 0, 1, 0)                              \
    R(X, CORRECTS, 2, corrects, , "corrects", TEXT, 1, 0, 0, 0, 0, 1, 0)                           \
    R(X, SEQUENCE, 22, sequence, , "sequence", COUNT, 1, 1, 1, 0, 0, 0, 0)                         \
    R(X, VENUE_TIMESTAMP, 26, venue_timestamp, _ns, "venueTimestamp", TIME, 1, 1, 1, 0, 0, 0, 0)   \
    R(X, SCHEMA, 30, schema, , "schema", TEXT, 0, 0, 0, 0, 1, 0, 0)                                \
    R(X, BODY, 31, body, , "body", BODY, 0, 0, 0, 0, 1, 0, 0)
/* clang-format on */

/* For all fields: X(ID, "name", json, KIND, if_time, turn, bytes, is_appended, pair, and its number
 * in each of the five messages, or 0). `bytes` is its size in nanopb's structs. if_time(...) gives
 * its arguments for a time, and nothing for another field. */
#define EVENT_DETAILS(X) EVENT_DETAIL_ROWS(EVENT_ROW, X)
/* For the fields of one message: X(ID, json, KIND, number, pair, is it in Trade?, if_time). */
#define EVENT_DETAILS_OF(Message, X) EVENT_DETAIL_ROWS(EVENT_ROW_##Message, X)

/* What follows is for the macros above. */

#define EVENT_IF_0(...)
#define EVENT_IF_1(...)                    __VA_ARGS__
#define EVENT_IF_SUFFIX                    EVENT_IF_0
#define EVENT_IF_SUFFIX_ns                 EVENT_IF_1
#define EVENT_PAIR(Message, field)         sluice_v1_##Message##_##field##_tag
#define EVENT_TAG(in, Message, field)      (0 EVENT_IF_##in(+sluice_v1_##Message##_##field##_tag))
#define EVENT_SIZE(op, in, Message, field) EVENT_IF_##in(op sizeof((sluice_v1_##Message *)0)->field)
/* clang-format off */
#define EVENT_SIZES(op, field, t, q, o, b, c)                                                      \
    EVENT_SIZE(op, t, Trade, field) EVENT_SIZE(op, q, Quote, field)                                \
    EVENT_SIZE(op, o, OrderBook, field) EVENT_SIZE(op, b, Bar, field)                              \
    EVENT_SIZE(op, c, Custom, field)
/* clang-format on */

#define EVENT_ROW(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)         \
    X(ID, #name, json, KIND, EVENT_IF_SUFFIX##suffix, turn,                                        \
      (0 EVENT_SIZES(|, name##suffix, t, q, o, b, c)), is_appended, pair,                          \
      EVENT_TAG(t, Trade, name##suffix), EVENT_TAG(q, Quote, name##suffix),                        \
      EVENT_TAG(o, OrderBook, name##suffix), EVENT_TAG(b, Bar, name##suffix),                      \
      EVENT_TAG(c, Custom, name##suffix))
#define EVENT_ROW_Trade(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, appended, pair)      \
    EVENT_IF_##t(                                                                                  \
        X(ID, json, KIND, EVENT_TAG(1, Trade, name##suffix), pair, t, EVENT_IF_SUFFIX##suffix))
#define EVENT_ROW_Quote(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, appended, pair)      \
    EVENT_IF_##q(                                                                                  \
        X(ID, json, KIND, EVENT_TAG(1, Quote, name##suffix), pair, t, EVENT_IF_SUFFIX##suffix))
#define EVENT_ROW_OrderBook(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, appended, pair)  \
    EVENT_IF_##o(X(ID, json, KIND, EVENT_TAG(1, OrderBook, name##suffix), pair, t,                 \
                   EVENT_IF_SUFFIX##suffix))
#define EVENT_ROW_Bar(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, appended, pair)        \
    EVENT_IF_##b(                                                                                  \
        X(ID, json, KIND, EVENT_TAG(1, Bar, name##suffix), pair, t, EVENT_IF_SUFFIX##suffix))
#define EVENT_ROW_Custom(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, appended, pair)     \
    EVENT_IF_##c(                                                                                  \
        X(ID, json, KIND, EVENT_TAG(1, Custom, name##suffix), pair, t, EVENT_IF_SUFFIX##suffix))

/* Numbers are all the same if they have all their bits in common. */
#define EVENT_ROW_CHECK(X, ID, turn, name, suffix, json, KIND, t, q, o, b, c, ...)                 \
    static_assert((0 EVENT_SIZES(|, name##suffix, t, q, o, b, c)) ==                               \
                      (~0u EVENT_SIZES(&, name##suffix, t, q, o, b, c)),                           \
                  #name " has one limit in all messages");
EVENT_DETAIL_ROWS(EVENT_ROW_CHECK, )

/* Its preprocessor expands nested pastes wrongly, and it would then skip the whole file. */
#ifdef __CPPCHECK__
#undef EVENT_DETAILS
#undef EVENT_DETAILS_OF
#define EVENT_DETAILS(X)
#define EVENT_DETAILS_OF(Message, X)
#endif

#endif
