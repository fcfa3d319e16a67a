/*
 * event_details.h - the one list of the fields of trades, quotes, order books, bars and custom
 * events. Printing, comparing, mappings and columns make their tables from it. The decoders of
 * protobuf and JSON are written by hand, and the scales are not listed.
 *
 * The rows are in the order in which the fields are printed. A row has:
 *
 *   ID             the field in `enum member` and `enum event_column`
 *   name, suffix   its name in mappings and columns, and what event.proto adds to that
 *   json           its name in JSON
 *   KIND           TEXT, PRICE, SIZE, COUNT, FLAG, SIDE, TIME, LEVELS or BODY
 *   t, q, o, b, c  1 if it is in Trade, Quote, OrderBook, Bar and Custom
 *   is_appended    1 if its column in CSV comes after all others, as that of a new field must
 *   pair           a value of 0 is left out if this field of the same message is 0, too
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_DETAILS_H
#define SLUICE_BASE_PROTOBUF_EVENT_DETAILS_H

#include "proto/event.pb.h"

/* clang-format off */
#define EVENT_DETAIL_ROWS(R, X)                                                                    \
    R(X, PRICE, price, , "price", PRICE, 1, 0, 0, 0, 0, 0, 0)                                      \
    R(X, SIZE, size, , "size", SIZE, 1, 0, 0, 0, 0, 0, 0)                                          \
    R(X, BID_PRICE, bid_price, , "bidPrice", PRICE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, bid_size)) \
    R(X, BID_SIZE, bid_size, , "bidSize", SIZE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, bid_price))    \
    R(X, ASK_PRICE, ask_price, , "askPrice", PRICE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, ask_size)) \
    R(X, ASK_SIZE, ask_size, , "askSize", SIZE, 0, 1, 0, 0, 0, 0, EVENT_PAIR(Quote, ask_price))    \
    R(X, BIDS, bids, , "bids", LEVELS, 0, 0, 1, 0, 0, 0, 0)                                        \
    R(X, ASKS, asks, , "asks", LEVELS, 0, 0, 1, 0, 0, 0, 0)                                        \
    R(X, IS_SNAPSHOT, is_snapshot, , "isSnapshot", FLAG, 0, 0, 1, 0, 0, 0, 0)                      \
    R(X, OPEN, open, , "open", PRICE, 0, 0, 0, 1, 0, 1, 0)                                         \
    R(X, HIGH, high, , "high", PRICE, 0, 0, 0, 1, 0, 1, 0)                                         \
    R(X, LOW, low, , "low", PRICE, 0, 0, 0, 1, 0, 1, 0)                                            \
    R(X, CLOSE, close, , "close", PRICE, 0, 0, 0, 1, 0, 1, 0)                                      \
    R(X, VOLUME, volume, , "volume", SIZE, 0, 0, 0, 1, 0, 1, 0)                                    \
    R(X, LENGTH_NS, length_ns, , "lengthNs", COUNT, 0, 0, 0, 1, 0, 1, 0)                           \
    R(X, TRADES, trades, , "trades", COUNT, 0, 0, 0, 1, 0, 1, 0)                                   \
    R(X, VWAP, vwap, , "vwap", PRICE, 0, 0, 0, 1, 0, 1, EVENT_PAIR(Bar, vwap))                     \
    R(X, CURRENCY, currency, , "currency", TEXT, 1, 1, 1, 1, 0, 0, 0)                              \
    R(X, VENUE, venue, , "venue", TEXT, 1, 0, 1, 1, 0, 0, 0)                                       \
    R(X, BID_VENUE, bid_venue, , "bidVenue", TEXT, 0, 1, 0, 0, 0, 0, 0)                            \
    R(X, ASK_VENUE, ask_venue, , "askVenue", TEXT, 0, 1, 0, 0, 0, 0, 0)                            \
    R(X, CONDITIONS, conditions, , "conditions", TEXT, 1, 1, 0, 0, 0, 0, 0)                        \
    R(X, AGGRESSOR, aggressor, , "aggressor", SIDE, 1, 0, 0, 0, 0, 0, 0)                           \
    R(X, TRADE_ID, trade_id, , "tradeId", TEXT, 1, 0, 0, 0, 0, 0, 0)                               \
    R(X, CANCELS, cancels, , "cancels", TEXT, 1, 0, 0, 0, 0, 1, 0)                                 \
    R(X, CORRECTS, corrects, , "corrects", TEXT, 1, 0, 0, 0, 0, 1, 0)                              \
    R(X, SEQUENCE, sequence, , "sequence", COUNT, 1, 1, 1, 0, 0, 0, 0)                             \
    R(X, VENUE_TIMESTAMP, venue_timestamp, _ns, "venueTimestamp", TIME, 1, 1, 1, 0, 0, 0, 0)       \
    R(X, SCHEMA, schema, , "schema", TEXT, 0, 0, 0, 0, 1, 0, 0)                                    \
    R(X, BODY, body, , "body", BODY, 0, 0, 0, 0, 1, 0, 0)
/* clang-format on */

/* X(ID, "name", json, KIND, is_appended, pair, and its number in each of the five messages, or 0)
 * for all fields. */
#define EVENT_DETAILS(X) EVENT_DETAIL_ROWS(EVENT_ROW, X)
/* X(ID, json, KIND, number, pair, is it in Trade?) for the fields of one message. */
#define EVENT_DETAILS_OF(Message, X) EVENT_DETAIL_ROWS(EVENT_ROW_##Message, X)

/* What follows is for the macros above. */

#define EVENT_IF_0(...)
#define EVENT_IF_1(...)               __VA_ARGS__
#define EVENT_PAIR(Message, field)    sluice_v1_##Message##_##field##_tag
#define EVENT_TAG(in, Message, field) (0 EVENT_IF_##in(+sluice_v1_##Message##_##field##_tag))

#define EVENT_ROW(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)               \
    X(ID, #name, json, KIND, is_appended, pair, EVENT_TAG(t, Trade, name##suffix),                 \
      EVENT_TAG(q, Quote, name##suffix), EVENT_TAG(o, OrderBook, name##suffix),                    \
      EVENT_TAG(b, Bar, name##suffix), EVENT_TAG(c, Custom, name##suffix))
#define EVENT_ROW_Trade(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)         \
    EVENT_IF_##t(X(ID, json, KIND, sluice_v1_Trade_##name##suffix##_tag, pair, t))
#define EVENT_ROW_Quote(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)         \
    EVENT_IF_##q(X(ID, json, KIND, sluice_v1_Quote_##name##suffix##_tag, pair, t))
#define EVENT_ROW_OrderBook(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)     \
    EVENT_IF_##o(X(ID, json, KIND, sluice_v1_OrderBook_##name##suffix##_tag, pair, t))
#define EVENT_ROW_Bar(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)           \
    EVENT_IF_##b(X(ID, json, KIND, sluice_v1_Bar_##name##suffix##_tag, pair, t))
#define EVENT_ROW_Custom(X, ID, name, suffix, json, KIND, t, q, o, b, c, is_appended, pair)        \
    EVENT_IF_##c(X(ID, json, KIND, sluice_v1_Custom_##name##suffix##_tag, pair, t))

#endif
