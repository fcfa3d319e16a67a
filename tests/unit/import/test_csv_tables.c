/*
 * test_csv_tables.c - tables as spreadsheets, exchanges and vendors write them: each is read as it
 * is meant, or refused with the cause and the option that helps.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/table_reader.h"

#define TABLE(text, ...) table_begin(&reader, text, strlen(text), ##__VA_ARGS__, NULL)
#define T0               1797847200000000000ull /* 2026-12-21T10:00:00Z */

static struct table_reader reader;

static void id_is(const sluice_v1_Event *e, const char *id)
{
    if (e->id.size != strlen(id) || memcmp(e->id.bytes, id, e->id.size) != 0)
        fail_msg("id %.*s, not %s", (int)e->id.size, (const char *)e->id.bytes, id);
}

/* --- ordinary tables ------------------------------------------------------------------------ */

static void ordinary_tables_say_the_same(void **state)
{
    static const char *const tables[] = {
        "type,source,id,timestamp,symbol,price,size,bid_price\n"
        "trade,s,1,2026-12-21T10:00:00Z,AAPL,187.5,100,\n"
        "quote,s,2,2026-12-21T10:00:01Z,AAPL,,,3\n",
        /* letter case, blanks in the header */
        "Type, SOURCE ,Id,TimeStamp,Symbol ,PRICE,size,Bid Price\n"
        "trade,s,1,2026-12-21T10:00:00Z,AAPL,187.5,100,\n"
        "quote,s,2,2026-12-21T10:00:01Z,AAPL,,,3\n",
        "type;source;id;timestamp;symbol;price;size;bidPrice\n"
        "trade;s;1;2026-12-21T10:00:00Z;AAPL;187.5;100;\n"
        "quote;s;2;2026-12-21T10:00:01Z;AAPL;;;3\n",
        "type\tsource\tid\ttimestamp_ns\tsymbol\tprice\tsize\tbid_price\n"
        "trade\ts\t1\t1797847200000000000\tAAPL\t187.5\t100\t\n"
        "quote\ts\t2\t1797847201000000000\tAAPL\t\t\t3\n",
        /* separators at the end, in some rows */
        "type|source|id|timestamp|symbol|price|size|bid_price\r\n"
        "trade|s|1|2026-12-21T10:00:00Z|AAPL|187.5|100||\r\n"
        "quote|s|2|2026-12-21T10:00:01Z|AAPL|||3|||\r\n",
        "sep=;\ntype;source;id;timestamp;symbol;price;size;bid_price;;\n"
        "trade;s;1;2026-12-21T10:00:00Z;AAPL;187.5;100;\n;;;;\n"
        "quote;s;2;2026-12-21T10:00:01Z;AAPL;;;3;;\n;;;;;;;\n  \n\n",
        /* blanks everywhere, no end of the last line */
        "\n\n type, source, id, timestamp, symbol, price, size, bid_price\n"
        " trade, s, 1, 2026-12-21T10:00:00Z, AAPL, 187.5, 100, \n   \n"
        " quote , s , 2 , \"2026-12-21T10:00:01Z\" , \"AAPL\" ,  , , 3 ",
        /* old Mac line ends, all in quotes */
        "\"type\",\"source\",\"id\",\"timestamp\",\"symbol\",\"price\",\"size\",\"bid_price\"\r"
        "\"trade\",\"s\",\"1\",\"2026-12-21T10:00:00Z\",\"AAPL\",\"187.5\",\"100\",\"\"\r"
        "\"quote\",\"s\",\"2\",\"2026-12-21T10:00:01Z\",\"AAPL\",\"\",\"\",\" 3 \"\r",
    };

    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        TABLE(tables[i]);
        const sluice_v1_Event *e = table_event(&reader);

        assert_int_equal(e->type, sluice_v1_EventType_TRADE);
        assert_string_equal(e->source, "s");
        id_is(e, "1");
        assert_true(e->timestamp_ns == T0);
        assert_string_equal(e->symbol, "AAPL");
        assert_int_equal(e->detail.trade.price, 1875);
        assert_int_equal(e->detail.trade.price_scale, 1);
        assert_int_equal(e->detail.trade.size, 100);
        e = table_event(&reader);
        assert_int_equal(e->type, sluice_v1_EventType_QUOTE);
        id_is(e, "2");
        assert_int_equal(e->detail.quote.bid_price, 3);
        table_is_over(&reader);
    }
}

static void a_table_in_utf16_is_one(void **state)
{
    static const char text[] = "type\tsource\tsymbol\n64\tm\xfcller\tA\n";
    char utf16[2 * sizeof(text)];
    size_t at = 0;

    for (size_t i = 0; i < sizeof(text); i++) {
        unsigned unit = i == 0 ? 0xfeff : (unsigned char)text[i - 1];

        utf16[at++] = (char)unit;
        utf16[at++] = (char)(unit >> 8);
    }
    table_begin(&reader, utf16, at, NULL);
    assert_string_equal(table_event(&reader)->source, "m\u00fcller");
    table_is_over(&reader);
}

static void blanks_count_where_they_mean_something(void **state)
{
    TABLE("type,price,timestamp,conditions,attributes.a,attributes.b\n"
          "trade,1,2026-12-21T10:00:00Z, TI ,\" x \", y \n");
    const sluice_v1_Event *e = table_event(&reader);

    assert_string_equal(e->detail.trade.conditions, " TI ");
    assert_string_equal(e->attributes[0].value, " x ");
    assert_string_equal(e->attributes[1].value, "y");
    table_is_over(&reader);
    TABLE("type, price, timestamp, conditions\ntrade, 1, 2026-12-21T10:00:00Z, @\n");
    assert_string_equal(table_event(&reader)->detail.trade.conditions, "@");
    table_is_over(&reader);
}

/* --- headers -------------------------------------------------------------------------------- */

static void columns_that_mean_nothing_are_named_all_at_once(void **state)
{
    static const char table[] = "exchange,symbol,timestamp,side,price,amount\n"
                                "demo,A,2026-12-21T10:00:00Z,buy,1.5,2\n";

    TABLE(table);
    table_refuses(&reader,
                  "line 1, column 1: \"exchange\" is no field of an event; nor are \"side\", "
                  "\"amount\"");
    table_refuses(&reader, "--map exchange=venue --map side=aggressor --map amount=size");
    table_refuses(&reader, "--other-columns skip");
    table_end(&reader);
    TABLE(table, "type", "trade", "other-columns", "skip");
    const sluice_v1_Event *e = table_event(&reader);

    assert_int_equal(e->attributes_count, 0);
    assert_int_equal(e->detail.trade.size, 0);
    table_is_over(&reader);
    TABLE(table, "type", "trade", "other-columns", "keep", "map", "Amount=size");
    e = table_event(&reader);
    assert_int_equal(e->detail.trade.size, 2);
    assert_int_equal(e->attributes_count, 2);
    assert_string_equal(e->attributes[0].key, "exchange");
    assert_string_equal(e->attributes[0].value, "demo");
    assert_string_equal(e->attributes[1].key, "side");
    table_is_over(&reader);
}

static void headers_that_can_be_read_in_two_ways_are_refused(void **state)
{
    static const struct {
        const char *text, *name, *value, *words;
    } cases[] = {
        { "type,Price,price\n", "", "", "columns 2 and 3: \"Price\" and \"price\" mean the same" },
        { "type,timestamp,timestamp_ns\n", "", "", "mean the same" },
        { "type,price,last\n", "map", "last=price", "mean the same" },
        { "type,aggressor,is_buyer_maker\n", "", "", "mean the same" },
        { "type,price\n", "map", "px=price", "there is no column \"px\", which --map names" },
        { "type,px\n", "map", "px=prise", "\"prise\" is no field" },
        { "7001,0.2015,50.0,True\n", "", "", "no header, which names the columns: \"7001\" is a" },
        { "{\"type\":\"TRADE\"}\n", "", "", "this is JSON and no table" },
        { "type,symbol,asks[0].price\n", "other-columns", "skip", "one level of an order book" },
        { "type,symbol,bid_px_00\n", "", "", "one level of an order book" },
        { "a,b;c,d;e\n", "", "", "may be separated by \",\" or by \";\"" },
        { "timestamp,price\n", "", "", "no column \"type\"; --type trade says" },
        { "", "", "", "no header" },
        { "\n\n", "", "", "no header" },
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        if (*cases[i].name)
            TABLE(cases[i].text, cases[i].name, cases[i].value);
        else if (*cases[i].text)
            TABLE(cases[i].text);
        else
            table_begin(&reader, "\n", 1, NULL);
        table_refuses(&reader, cases[i].words);
        table_end(&reader);
    }
}

static void what_stands_above_a_header_is_told_from_it(void **state)
{
    static const char *const above[] = { "Report of May;;;\n;;;\n",
                                         "# Exported: 2026-12-21\n# by me\n", "```csv\n\n",
                                         "Details,,Values,\n\n" };
    char table[256];

    for (size_t i = 0; i < sizeof(above) / sizeof(above[0]); i++) {
        snprintf(table, sizeof(table), "%stype;source;timestamp;price\ntrade;s;;1\n", above[i]);
        TABLE(table);
        table_refuses(&reader,
                      "line 1: is no header; line 3 seems to be it. Leave out what is above: "
                      "tail -n +3 FILE");
        table_end(&reader);
    }
}

/* cat *.csv */
static void tables_behind_one_another_are_one_if_their_headers_are(void **state)
{
    TABLE("type,timestamp,price,id\ntrade,2026-12-21T10:00:00Z,1,a\n"
          "type,timestamp,price,id\ntrade,2026-12-21T10:00:00Z,2,b\n\n"
          "\ufeffType , timestamp,price,id\ntrade,2026-12-21T10:00:00Z,3,c\n"
          "type,timestamp,id,price\ntrade,2026-12-21T10:00:00Z,4,5\n");
    assert_int_equal(table_event(&reader)->detail.trade.price, 1);
    assert_int_equal(table_event(&reader)->detail.trade.price, 2);
    assert_int_equal(table_event(&reader)->detail.trade.price, 3);
    assert_int_equal(read_csv_next(&reader.csv, &reader.form), -EILSEQ);
    assert_non_null(strstr(reader.csv.error, "line 8: another header"));
    table_end(&reader);
}

static void a_row_without_a_type_is_named_for_that(void **state)
{
    TABLE("type,timestamp,price\n,,USD\ntrade,2026-12-21T10:00:00Z,1\n");
    table_refuses(&reader, "line 2, column 3 (price): the row has no type");
    table_event(&reader);
    table_is_over(&reader);
}

static void a_column_without_a_name_is_to_be_empty_or_left_out(void **state)
{
    static const char table[] = ",type,source\n,64,a\n0,64,b\n";

    TABLE(table);
    assert_string_equal(table_event(&reader)->source, "a");
    table_refuses(&reader,
                  "line 3, column 1 (): \"0\" is in a column without a name; --other-columns");
    table_is_over(&reader);
    TABLE(table, "other-columns", "skip");
    assert_string_equal(table_event(&reader)->source, "a");
    assert_string_equal(table_event(&reader)->source, "b");
    table_is_over(&reader);
}

static void one_column_may_be_two_fields(void **state)
{
    TABLE("exchange,price,timestamp\nXNAS,1,2026-12-21T10:00:00Z\n", "type", "trade", "map",
          "exchange=venue", "map", "exchange=source", "symbol", "MSFT");
    const sluice_v1_Event *e = table_event(&reader);

    assert_string_equal(e->source, "XNAS");
    assert_string_equal(e->detail.trade.venue, "XNAS");
    assert_string_equal(e->symbol, "MSFT");
    table_is_over(&reader);
}

/* --- values --------------------------------------------------------------------------------- */

static void a_comma_in_a_number_is_not_guessed_at(void **state)
{
    static const char table[] = "type;timestamp;price;size\n"
                                "trade;2026-12-21T10:00:00Z;187,50;1000\n"
                                "trade;2026-12-21T10:00:00Z;1.234;1\n";

    TABLE(table);
    table_refuses(&reader, "line 2, column 3 (price): \"187,50\" has a comma: if it is the decimal "
                           "point, --decimal-comma says so");
    table_refuses(&reader, "\"1.234\" may have a point between thousands");
    table_is_over(&reader);
    TABLE(table, "decimal-comma", "");
    assert_int_equal(table_event(&reader)->detail.trade.price, 18750);
    table_refuses(&reader, "\"1.234\" has a point, and --decimal-comma says");
    table_is_over(&reader);
}

/* As a German spreadsheet has it: 1.187 is 1187 there. */
static void a_decimal_comma_makes_points_doubtful(void **state)
{
    TABLE("type;timestamp;price;size\n"
          "trade;2026-12-21T10:00:00Z;187,50;100\n"
          "trade;2026-12-21T10:00:00Z;1.187;100\n"
          "trade;2026-12-21T10:00:00Z;188;1.000.000\n"
          "trade;2026-12-21T10:00:00Z;188;100\n"
          "trade;2026-12-21T10:00:00Z;187.5;100\n"
          "trade;2026-12-21T10:00:00Z;1.187;100\n");
    table_refuses(&reader, "\"187,50\" has a comma");
    table_refuses(&reader, "line 3, column 3 (price): \"1.187\" may have a point between");
    table_refuses(&reader, "line 4, column 4 (size): \"1.000.000\" may have a point between");
    assert_int_equal(table_event(&reader)->detail.trade.price, 188);
    assert_int_equal(table_event(&reader)->detail.trade.price, 1875);
    assert_int_equal(table_event(&reader)->detail.trade.price, 1187); /* one comma was a slip */
    table_is_over(&reader);
}

static void a_legacy_code_page_is_named(void **state)
{
    TABLE("type,source,id\n64,caf\xe9,1\n64,s,caf\xe9\n64,caf\u00e9,2\n");
    table_refuses(&reader,
                  "line 2, column 2 (source): is not UTF-8: the table may be in an old code");
    table_refuses(&reader, "line 3, column 3 (id): is not UTF-8");
    assert_string_equal(table_event(&reader)->source, "caf\u00e9");
    table_is_over(&reader);
}

static void sides_are_said_in_many_ways(void **state)
{
    static const struct {
        const char *field, *text;
        sluice_v1_Side side;
    } cases[] = {
        { "aggressor", "buy", sluice_v1_Side_BUY },
        { "aggressor", "Buy", sluice_v1_Side_BUY },
        { "aggressor", "B", sluice_v1_Side_BUY },
        { "aggressor", "SELL", sluice_v1_Side_SELL },
        { "aggressor", "s", sluice_v1_Side_SELL },
        { "aggressor", "A", sluice_v1_Side_SELL },
        { "aggressor", "N", 0 },
        { "aggressor", "", 0 },
        { "aggressor", "1", sluice_v1_Side_BUY },
        { "aggressor", "2", sluice_v1_Side_SELL },
        { "maker_side", "sell", sluice_v1_Side_BUY },
        { "maker_side", "buy", sluice_v1_Side_SELL },
        { "is_buyer_maker", "True", sluice_v1_Side_SELL },
        { "isBuyerMaker", "false", sluice_v1_Side_BUY },
        { "buyer_is_maker", "1", sluice_v1_Side_SELL },
    };
    char table[128];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        snprintf(table, sizeof(table), "type,timestamp,price,%s\ntrade,2026-12-21T10:00:00Z,1,%s\n",
                 cases[i].field, cases[i].text);
        TABLE(table);
        if (table_event(&reader)->detail.trade.aggressor != cases[i].side)
            fail_msg("%s %s", cases[i].field, cases[i].text);
        table_is_over(&reader);
    }
    TABLE("type,timestamp,price,side\ntrade,2026-12-21T10:00:00Z,1,true\n", "map",
          "side=aggressor");
    table_refuses(&reader, "\"true\" is no side; --map side=buyer_is_maker");
    table_is_over(&reader);
    /* Some write 0 for buy, some for sell; a column that event.proto names has it for neither. */
    TABLE("type,timestamp,price,side\ntrade,2026-12-21T10:00:00Z,1,0\n", "map", "side=aggressor");
    table_refuses(&reader, "\"0\" is no side: of numbers, 1 is buy and 2 is sell");
    table_is_over(&reader);
    TABLE("type,timestamp,price,aggressor\ntrade,2026-12-21T10:00:00Z,1,0\n");
    assert_int_equal(table_event(&reader)->detail.trade.aggressor, 0);
    table_is_over(&reader);
}

static void whole_prices_may_count_a_power_of_ten(void **state)
{
    TABLE("type,timestamp,price,size\n"
          "trade,2026-12-21T10:00:00Z,31550000000,200\n"
          "trade,2026-12-21T10:00:00Z,31.545000000,100\n"
          "trade,2026-12-21T10:00:00Z,-1,1\n"
          "trade,2026-12-21T10:00:00Z,0,1\n"
          "trade,2026-12-21T10:00:00Z,9223372036854775807,100\n",
          "price-unit", "1e-9");
    const sluice_v1_Trade *t = &table_event(&reader)->detail.trade;

    assert_int_equal(t->price, 3155);
    assert_int_equal(t->price_scale, 2);
    assert_int_equal(t->size, 200);
    table_event(&reader);
    assert_int_equal(t->price, 31545000000);
    assert_int_equal(t->price_scale, 9);
    table_event(&reader);
    assert_int_equal(t->price, -1);
    assert_int_equal(t->price_scale, 9);
    assert_int_equal(table_event(&reader)->detail.trade.price, 0);
    table_refuses(&reader, "line 6");
    table_is_over(&reader);
}

static void units_that_begin_like_a_limit_are_a_price(void **state)
{
    TABLE("type,timestamp,price\ntrade,2026-12-21T10:00:00Z,9223370000\ntrade,2026-12-21T10:00:00Z,"
          "$5\n",
          "price-unit", "1e-9");
    assert_int_equal(table_event(&reader)->detail.trade.price, 922337);
    table_refuses(&reader, "\"$5\" is not a number");
    table_is_over(&reader);
}

static void an_export_that_was_changed_is_not_misread(void **state)
{
    TABLE("type, price, conditions, isSnapshot, ingestionId\ntrade, 1, \"'@   \", , 1-2-0\n"
          "orderbook, , , true, 1-2-1\ntrade, , F, , 1-2-2\n");
    assert_string_equal(table_event(&reader)->detail.trade.conditions, "@   ");
    table_refuses(&reader, "no column for its levels");
    table_refuses(&reader, "has no price");
    table_is_over(&reader);
}

/* A table program makes doubles of a column in which one number is missing. */
static void a_whole_price_written_as_a_double_is_not_guessed_at(void **state)
{
    TABLE("type,timestamp,price\n"
          "trade,2026-12-21T10:00:00Z,31550000000.0\n"
          "trade,2026-12-21T10:00:00Z,3.155E+10\n"
          "trade,2026-12-21T10:00:00Z,32.0\n"
          "trade,2026-12-21T10:00:00Z,31550000.25\n"
          "trade,2026-12-21T10:00:00Z,1e-05\n"
          "trade,2026-12-21T10:00:00Z,33\n",
          "price-unit", "1e-9");
    table_refuses(&reader, "\"31550000000.0\" may be the price itself or count units of 1e-9");
    table_refuses(&reader, "\"3.155E+10\" may be the price itself");
    const sluice_v1_Trade *t = &table_event(&reader)->detail.trade;

    assert_int_equal(t->price, 320);
    assert_int_equal(t->price_scale, 1);
    table_refuses(&reader, "\"31550000.25\" may be the price itself");
    table_event(&reader);
    assert_int_equal(t->price, 1);
    assert_int_equal(t->price_scale, 5);
    table_refuses(&reader, "\"33\" is whole, and prices above it have a point");
    table_is_over(&reader);
}

/* --- times ---------------------------------------------------------------------------------- */

static void times_of_a_place_are_read_by_its_clocks(void **state)
{
    static const struct {
        const char *time;
        uint64_t s, ns;
    } cases[] = {
        { "2026-12-21 05:00:00", T0 / 1000000000, 0 },
        { "2026-12-21T05:00:00.5", T0 / 1000000000, 500000000 },
        { "2026-07-01 06:00:00", 1782900000, 0 },
        { "2026-12-21T10:00:00Z", T0 / 1000000000, 0 },
        { "1797847200000000001", T0 / 1000000000, 1 },
        { "2026-11-01 00:59:59", 1793509199, 0 },
        { "2026-11-01 02:00:00", 1793516400, 0 },
        { "2026-03-08 03:00:00", 1772953200, 0 },
    };
    char table[128];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        snprintf(table, sizeof(table), "type,timestamp\n64,%s\n", cases[i].time);
        TABLE(table, "time-zone", "America/New_York");
        uint64_t ns = table_event(&reader)->timestamp_ns;

        if (ns != cases[i].s * 1000000000 + cases[i].ns)
            fail_msg("%s is %llu", cases[i].time, (unsigned long long)ns);
        table_is_over(&reader);
    }
    TABLE("type,timestamp\n64,2026-11-01 01:30:00\n64,2026-03-08 02:30:00\n", "time-zone",
          "America/New_York");
    table_refuses(&reader,
                  "\"2026-11-01 01:30:00\" is in an hour that clocks there show twice or never");
    table_refuses(&reader, "\"2026-03-08 02:30:00\" is in an hour");
    table_is_over(&reader);
    TABLE("type,timestamp\n", "date", "2026-12-21");
    table_refuses(&reader, "--date also needs --time-zone");
    table_end(&reader);
    TABLE("type,timestamp\n", "time-zone", "Moon/Crater");
    table_refuses(&reader, "--time-zone: there is no time zone 'Moon/Crater'");
    table_end(&reader);
}

static void days_and_months_are_not_mixed_up(void **state)
{
    static const char table[] = "type,timestamp\n64,12/21/2026 5:00\n64,21.12.2026 05:00:00.5\n"
                                "64,2026/12/21 5:00\n64,2026-12-21D05:00:00\n64,20261221 050000\n"
                                "64,2026-13-21 05:00:00\n64,2026-12-21 15:00:00 PM\n";
    const char *const orders[] = { "", "dmy", "mdy" };

    for (unsigned i = 0; i < 3; i++) {
        if (i == 0)
            TABLE(table, "time-zone", "America/New_York");
        else
            TABLE(table, "time-zone", "America/New_York", "date-order", orders[i]);
        if (i == 2)
            assert_true(table_event(&reader)->timestamp_ns == T0);
        else
            table_refuses(&reader, i ? "is not a time" : "--date-order dmy or mdy says");
        if (i == 1)
            assert_true(table_event(&reader)->timestamp_ns == T0 + 500000000);
        else
            table_refuses(&reader, i ? "is not a time" : "--date-order dmy or mdy says");
        for (unsigned j = 0; j < 3; j++)
            assert_true(table_event(&reader)->timestamp_ns == T0);
        table_refuses(&reader, "is not a time");
        table_refuses(&reader, "is not a time");
        table_is_over(&reader);
    }
}

static void times_of_day_have_the_date_of_the_user(void **state)
{
    static const struct {
        const char *time;
        uint64_t ns;
    } cases[] = {
        { "100000", 0 },
        { "10:00:00", 0 },
        { "100000.25", 250000000 },
        { "100000250", 250000000 },
        { "100000000000001", 1 },
        { "10:00:00.000000001", 1 },
    };
    static const char *const wrong[] = {
        "10",
        "1000",
        "250000",
        "1000000000000001",
        "10:61:00",
        "1609459200",     /* seconds since 1970, and no 16:09:45.92 */
        "20261221100000", /* nor is this 20:26:12.211 */
        "12345678901234", /* 01:23:45.678901234, of which a spreadsheet has dropped the nought */
    };
    char table[128];

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        snprintf(table, sizeof(table), "type,timestamp\n64,%s\n", cases[i].time);
        TABLE(table, "time-zone", "UTC", "date", "2026-12-21");
        if (table_event(&reader)->timestamp_ns != T0 + cases[i].ns)
            fail_msg("%s", cases[i].time);
        table_is_over(&reader);
    }
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        snprintf(table, sizeof(table), "type,timestamp\n64,%s\n", wrong[i]);
        TABLE(table, "time-zone", "UTC", "date", "2026-12-21");
        table_refuses(&reader, "line 2, column 2 (timestamp)");
        table_is_over(&reader);
    }
}

static void with_unit(const char *table, enum form_time_unit unit)
{
    TABLE(table, "time-zone", "UTC", "date", "2026-12-21");
    reader.csv.options.has_time_unit = true;
    reader.form.time_unit = unit;
}

static void a_table_counts_from_midnight_or_has_digits_but_not_both(void **state)
{
    with_unit("type,timestamp\n64,36000.000000001\n64,0\n64,86400\n64,100000\n64,1797933600\n",
              FORM_TIME_S);
    assert_true(table_event(&reader)->timestamp_ns == T0 + 1);
    assert_true(table_event(&reader)->timestamp_ns == T0 - 36000000000000);
    table_refuses(&reader, "\"86400\" is no time of 2026-12-21");
    table_refuses(&reader, "\"100000\" is not a time since midnight");
    table_refuses(&reader, "\"1797933600\" is no time of 2026-12-21");
    table_is_over(&reader);
    with_unit("type,timestamp\n64,080000000\n64,100000001\n64,080000000\n64,125738\n",
              FORM_TIME_MS);
    table_refuses(&reader, "\"080000000\" may be HHMMSS or count ms since midnight");
    assert_true(table_event(&reader)->timestamp_ns == T0 + 1000000);
    assert_true(table_event(&reader)->timestamp_ns == T0 - 7200000000000);
    table_refuses(&reader, "\"125738\" is not HHMMSS with the same decimals");
    table_is_over(&reader);
}

static void a_day_may_have_a_column_of_its_own(void **state)
{
    static const char table[] = "Time,Date,Price,Volume\n05:00:00.000000001,2026-12-21,1,1\n"
                                "050000,20261221,2,1\n05:00:00,2026/12/22,3,1\n"
                                "05:00:00,12/11/2026,4,1\n05:00:00,,5,1\n";

    TABLE(table, "type", "trade", "map", "Time=timestamp", "map", "Date=day", "map", "Volume=size",
          "time-zone", "America/New_York");
    assert_true(table_event(&reader)->timestamp_ns == T0 + 1);
    assert_true(table_event(&reader)->timestamp_ns == T0);
    assert_true(table_event(&reader)->timestamp_ns == T0 + 86400000000000ull);
    table_refuses(&reader, "line 5, column 2 (Date): \"12/11/2026\": --date-order dmy or mdy says");
    table_refuses(&reader, "line 6, column 1 (Time): \"05:00:00\" is a time of day; --date");
    table_is_over(&reader);
    TABLE(table, "type", "trade", "map", "Date=day", "other-columns", "skip");
    table_refuses(&reader, "a column of days also needs --time-zone");
    table_end(&reader);
    TABLE("type,timestamp\n64,2026-12-21 10:00:00\n");
    table_refuses(&reader, "\"2026-12-21 10:00:00\" has no time zone; --time-zone says that");
    table_is_over(&reader);
}

/* --- ends ----------------------------------------------------------------------------------- */

static void an_end_that_counts_is_checked(void **state)
{
    static const char head[] = "Time|Symbol|Price|timestamp\n";
    char table[256];

    for (unsigned said = 1; said <= 3; said++) {
        snprintf(table, sizeof(table),
                 "%s1|A|1|2026-12-21T10:00:00Z\n1|B|2|2026-12-21T10:00:00Z\n"
                 "END|20261221|%u|\n",
                 head, said);
        TABLE(table, "type", "trade", "map", "Time=-");
        table_event(&reader);
        assert_int_equal(table_event(&reader)->detail.trade.price, 2);
        if (said != 2)
            table_refuses(&reader, "rows, and 2 are above");
        table_is_over(&reader);
    }
}

/* What is left of a price may be a price, too. */
static void a_pipe_that_ends_within_a_row_keeps_it_back(void **state)
{
    static const char table[] = "type,source,timestamp,price\ntrade,s,2026-12-21T10:00:00Z,1\n"
                                "trade,s,2026-12-21T10:00:00Z,187";
    static const char *const ends[] = { "", "\n", " \n", "\n  " };
    static struct form form;

    for (unsigned taken = 0; taken < 2; taken++)
        for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
            struct table_options options = { .unended_last = taken };
            struct read_csv csv;
            int fd[2];

            assert_int_equal(pipe(fd), 0);
            assert_int_equal(write(fd[1], table, strlen(table)), strlen(table));
            assert_int_equal(write(fd[1], ends[i], strlen(ends[i])), strlen(ends[i]));
            close(fd[1]);
            FILE *in = fdopen(fd[0], "r");

            assert_int_equal(read_csv_init(&csv, &(struct input){ .file = in }, &options), 0);
            assert_int_equal(read_csv_next(&csv, &form), 1);
            assert_int_equal(read_csv_next(&csv, &form), taken || i > 0 ? 1 : -EINVAL);
            if (!taken && i == 0)
                assert_non_null(strstr(csv.error, "line 3: the input ends within this row"));
            assert_int_equal(read_csv_next(&csv, &form), 0);
            read_csv_fini(&csv);
            fclose(in);
        }
}

/* --- ids ------------------------------------------------------------------------------------ */

/* Ids of earlier releases are in logs: these do not change. */
static void ids_of_rows_are_the_same_for_ever(void **state)
{
    static const char *const tables[] = {
        "timestamp,symbol,price,size,attributes.b,attributes.a\n"
        "2026-12-21T10:00:00Z,AAPL,187.50,100,x,y\n",
        "symbol;attributes.a;attributes.b;source;size;price;timestamp\n"
        "AAPL;\"y\";x;other;1e2;187.5;1797847200000000000\n",
    };

    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        TABLE(tables[i], "type", "trade", "row-ids", "");
        id_is(table_event(&reader), "bbd3f32e-fae0-837e-a32a-4934cc9db07d");
        table_is_over(&reader);
    }
    TABLE("type,timestamp,bids,asks,sequence,is_snapshot\n"
          "orderbook,2026-12-21T10:00:00Z,1.50:2:1 1.25:4,1.75:1,7,true\n",
          "row-ids", "");
    id_is(table_event(&reader), "b8477a71-eced-8dba-b092-153aea1232af");
    table_is_over(&reader);
}

static void equal_rows_are_events_of_their_own_each_time(void **state)
{
    static const char table[] = "type,timestamp,price,id\n"
                                "trade,2026-12-21T10:00:00Z,1,\ntrade,2026-12-21T10:00:00Z,1.0,\n"
                                "trade,2026-12-21T10:00:00Z,2,\ntrade,2026-12-21T10:00:00Z,1,\n"
                                "trade,2026-12-21T10:00:00Z,1,mine\n";
    char id[2][5][64] = { 0 };

    for (unsigned time = 0; time < 2; time++) {
        TABLE(table, "row-ids", "");
        for (unsigned i = 0; i < 5; i++) {
            const sluice_v1_Event *e = table_event(&reader);

            memcpy(id[time][i], e->id.bytes, e->id.size);
            for (unsigned j = 0; j < i; j++)
                assert_string_not_equal(id[time][i], id[time][j]);
        }
        table_is_over(&reader);
    }
    assert_memory_equal(id[0], id[1], sizeof(id[0]));
    assert_string_equal(id[0][4], "mine");
}

/* More rows than are kept at once: near ones are still told apart. */
static void a_long_table_keeps_its_equal_rows_apart(void **state)
{
    struct row_ids *ids = calloc(1, sizeof(*ids));
    static sluice_v1_Event e;
    uint8_t first[36];

    assert_non_null(ids);
    assert_int_equal(row_ids_init(ids), 0);
    for (uint64_t i = 1; i < 3 * ROW_IDS_KEPT; i++) {
        e.timestamp_ns = i;
        row_id_make(ids, &e);
        memcpy(first, e.id.bytes, sizeof(first));
        row_id_make(ids, &e);
        assert_memory_not_equal(first, e.id.bytes, sizeof(first));
    }
    row_ids_fini(ids);
    free(ids);
}

static void errors_hold_no_control_characters(void **state)
{
    TABLE("type,price\x1b[31m\n");
    table_refuses(&reader, "\"price?[31m\"");
    table_end(&reader);
    TABLE("type,price\ntrade,\x1b]0;x\x07\xc2\x85\n");
    table_refuses(&reader, "?]0;x?");
    for (const char *c = reader.csv.error; *c; c++)
        assert_true((unsigned char)*c >= 0x20 && (unsigned char)*c < 0x7f);
    table_is_over(&reader);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ordinary_tables_say_the_same),
        cmocka_unit_test(a_table_in_utf16_is_one),
        cmocka_unit_test(blanks_count_where_they_mean_something),
        cmocka_unit_test(columns_that_mean_nothing_are_named_all_at_once),
        cmocka_unit_test(headers_that_can_be_read_in_two_ways_are_refused),
        cmocka_unit_test(what_stands_above_a_header_is_told_from_it),
        cmocka_unit_test(tables_behind_one_another_are_one_if_their_headers_are),
        cmocka_unit_test(a_row_without_a_type_is_named_for_that),
        cmocka_unit_test(a_column_without_a_name_is_to_be_empty_or_left_out),
        cmocka_unit_test(one_column_may_be_two_fields),
        cmocka_unit_test(a_comma_in_a_number_is_not_guessed_at),
        cmocka_unit_test(a_decimal_comma_makes_points_doubtful),
        cmocka_unit_test(a_legacy_code_page_is_named),
        cmocka_unit_test(sides_are_said_in_many_ways),
        cmocka_unit_test(whole_prices_may_count_a_power_of_ten),
        cmocka_unit_test(units_that_begin_like_a_limit_are_a_price),
        cmocka_unit_test(an_export_that_was_changed_is_not_misread),
        cmocka_unit_test(a_whole_price_written_as_a_double_is_not_guessed_at),
        cmocka_unit_test(times_of_a_place_are_read_by_its_clocks),
        cmocka_unit_test(days_and_months_are_not_mixed_up),
        cmocka_unit_test(times_of_day_have_the_date_of_the_user),
        cmocka_unit_test(a_table_counts_from_midnight_or_has_digits_but_not_both),
        cmocka_unit_test(a_day_may_have_a_column_of_its_own),
        cmocka_unit_test(an_end_that_counts_is_checked),
        cmocka_unit_test(a_pipe_that_ends_within_a_row_keeps_it_back),
        cmocka_unit_test(ids_of_rows_are_the_same_for_ever),
        cmocka_unit_test(equal_rows_are_events_of_their_own_each_time),
        cmocka_unit_test(a_long_table_keeps_its_equal_rows_apart),
        cmocka_unit_test(errors_hold_no_control_characters),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
