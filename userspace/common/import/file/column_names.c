/*
 * column_names.c - the table of usual column names, and how a name is looked up in it.
 */
#include "import/file/column_names.h"

#include <ctype.h>
#include <string.h>

#include "import/csv/csv_header.h"

#define KEY_BYTES 40u

/* A bar lowers the rank of the names after it. */
static const struct {
    const char *field, *names;
} usual[] = {
    { "timestamp",
      " datetime datetimeutc timestamputc timestampms timestampus gmttime "
      "utctime timeutc localtime tradetime transacttime tsevent eventtime createdtime opentime | "
      "time ts unix unixtime unixtimestamp epoch quotetime executiontime | date "
      "tradedate | t " },
    { "day", " date tradedate dateutc dtyyyymmdd " },
    { "symbol", " ticker sym tickersymbol | instrument instrumentname product productid pair ric "
                "contract security stock | market " },
    { "price", " tradeprice lastprice last px lastpx executionprice fillprice " },
    { "size",
      " tradesize lastsize tradevolume lastqty qty quantity shares | volume vol | amount " },
    { "bid_price", " bid bestbid bidpx bestbidprice " },
    { "ask_price", " ask offer bestask bestoffer askpx offerprice bestaskprice " },
    { "bid_size", " bidqty bidquantity bidvolume bidvol bidsz bidamount bestbidqty bestbidsize " },
    { "ask_size", " askqty askquantity askvolume askvol asksz askamount offersize bestaskqty "
                  "bestasksize " },
    { "open", " open openprice | o " },
    { "high", " high highprice | h " },
    { "low", " low lowprice | l " },
    { "close", " close closeprice closelast | last price c " },
    { "volume", " volume vol totalvolume | qty v " },
    { "venue", " exchange exch ex mic " },
    { "conditions", " condition cond salecondition saleconditions tradecondition " },
    { "aggressor", " takerside aggressorside | side buysell direction " },
    { "trade_id", " tradeno tradenumber tid execid " },
    { "sequence", " seq seqno seqnum sequencenumber " },
    { "currency", " ccy " },
};

/* (USD), (UTC) and ($) leave the values as they are, but (cents) and (000s) do not. */
static size_t bracket_bytes(const char *at)
{
    if (*at != '(' && *at != '[')
        return 0;
    const size_t bytes = at[1] == '$' ? 1 : strspn(at + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");

    return (bytes == 3 || bytes == 4 || at[1] == '$') && at[1 + bytes] == (*at == '(' ? ')' : ']')
               ? bytes + 2
               : 0;
}

/* Writes the name between two blanks, as the table has it. */
static bool key_make(const char *name, char ret[KEY_BYTES])
{
    size_t n = 1;

    ret[0] = ' ';
    for (; *name != '\0' && n < KEY_BYTES - 2; name++) {
        if (n > 1 && bracket_bytes(name) > 0)
            name += bracket_bytes(name) - 1;
        else if (isalnum((unsigned char)*name) || *name == '%' || (unsigned char)*name > 127)
            ret[n++] = (char)tolower((unsigned char)*name);
    }
    strcpy(ret + n, " ");
    return *name == '\0' && n > 1;
}

unsigned column_name_rank(const char *name, const char *field)
{
    char key[KEY_BYTES];

    if (!key_make(name, key))
        return 0;
    for (size_t i = 0; i < sizeof usual / sizeof *usual; i++) {
        const char *at = strcmp(usual[i].field, field) == 0 ? strstr(usual[i].names, key) : NULL;
        unsigned rank = COLUMN_RANK_SYNONYM;

        if (at == NULL)
            continue;
        while (at > usual[i].names)
            rank += *at-- == '|';
        return rank;
    }
    key[strlen(key) - 1] = '\0';
    return csv_name_is(key, field);
}

/* Writes the next word of a name like TIME_M, ExecTime or bid1 between two blanks, in small
 * letters. Returns the rest of the name. */
static const char *word_take(const char *name, char ret[KEY_BYTES])
{
    const unsigned char *at = (const unsigned char *)name;
    size_t n = 1;

    while (*at != '\0' && !isalnum(*at))
        at++;
    for (ret[0] = ' '; isalnum(*at) && n < KEY_BYTES - 2; at++) {
        if (n > 1 && ((isupper(*at) && (islower(at[-1]) || islower(at[1]))) ||
                      !isdigit(*at) != !isdigit(at[-1])))
            break;
        ret[n++] = (char)tolower(*at);
    }
    strcpy(ret + n, " ");
    return (const char *)at;
}

bool column_name_has(const char *name, const char *words)
{
    char word[KEY_BYTES];

    while (*name != '\0') {
        name = word_take(name, word);
        if (word[1] != ' ' && strstr(words, word) != NULL)
            return true;
    }
    return false;
}

unsigned column_name_rank_loosely(const char *name, const char *field)
{
    /* pandas appends .1, _x and _y to repeated names. */
    static const char open_words[] =
        " trade traded trd exec executed execution fill filled deal done match matched transaction "
        "last sale avg average net gross unit actual real raw clean dirty best nbbo base local usd "
        "eur 1 x y ";
    const unsigned rank = column_name_rank(name, field);
    char word[KEY_BYTES], rest[2 * KEY_BYTES] = "", *end = rest;

    if (rank > 0 || strchr(name, '%') != NULL)
        return rank;
    while (*name != '\0' && end < rest + KEY_BYTES) {
        name = word_take(name, word);
        if (strstr(open_words, word) == NULL)
            end = stpcpy(end, word);
    }
    return column_name_rank(rest, field);
}

bool column_name_has_only(const char *name, const char *words)
{
    char word[KEY_BYTES];

    while (*name != '\0') {
        name = word_take(name, word);
        if (word[1] != ' ' && strstr(words, word) == NULL)
            return false;
    }
    return true;
}

#define QUANTITY_WORDS                                                                             \
    " size siz sz qty qnty quantity quantities shares units contracts volume vol q "
#define FILLER_WORDS " no of num number trade traded trd exec executed fill filled deal last 1 "

bool column_name_is_plain_size(const char *name, const char *field)
{
    static const struct {
        const char *field, *side, *words, *names;
    } sizes[] = {
        { "size", "", QUANTITY_WORDS FILLER_WORDS, " tradeqty tradedqty execqty fillqty trdqty " },
        { "volume", "", QUANTITY_WORDS FILLER_WORDS "total tot ttl ", " tottrdqty tradedqty " },
        { "bid_size", " bid b ", QUANTITY_WORDS "bid b best 1 ", " bidsiz bsize bsiz " },
        { "ask_size", " ask offer ofr a ", QUANTITY_WORDS "ask offer ofr a best 1 ",
          " asksiz ofrsiz asize asiz " },
    };
    char key[KEY_BYTES];

    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        if (strcmp(sizes[i].field, field) != 0 || !key_make(name, key))
            continue;
        return strstr(sizes[i].names, key) != NULL ||
               (column_name_has(name, QUANTITY_WORDS) &&
                column_name_has_only(name, sizes[i].words) && strpbrk(name, "%$") == NULL &&
                (*sizes[i].side == '\0' || column_name_has(name, sizes[i].side)));
    }
    return false;
}

bool column_name_is_known(const char *name)
{
    for (size_t i = 0; i < sizeof usual / sizeof *usual; i++) {
        if (column_name_rank(name, usual[i].field) > 0)
            return true;
    }
    return csv_name_field(name) != NULL;
}

bool column_name_is_instrument(const char *name)
{
    static const char *const names[] = {
        "series",         "sctysrs",       "expiry",        "expirydt", "expirydate", "expiration",
        "expirationdate", "expiredate",    "expdate",       "exdate",   "xprydt",     "maturity",
        "maturitydate",   "contractmonth", "deliverymonth", "strike",   "strikepr",   "strikeprice",
        "strkpric",       "optiontype",    "optiontyp",     "optntp",   "putcall",    "putorcall",
        "callput",        "cpflag",        "right",         "isin",     "cusip",
    };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (csv_name_is(name, names[i]))
            return true;
    }
    return false;
}

bool column_name_is_zone(const char *name)
{
    return column_name_has(name, " timezone tz utcoffset gmtoffset ") ||
           (column_name_has(name, " time ") && column_name_has(name, " zone ")) ||
           (column_name_has(name, " utc gmt ") && column_name_has(name, " offset "));
}

bool column_name_is_unit(const char *name)
{
    static const char *const alone[] = { "exponent", "expo",       "decimals",     "decimalplaces",
                                         "scale",    "unit",       "units",        "scalefactor",
                                         "divisor",  "pricescale", "displayfactor" };

    for (size_t i = 0; i < sizeof alone / sizeof *alone; i++) {
        if (csv_name_is(name, alone[i]))
            return true;
    }
    return column_name_has(name, " price prices px " COLUMN_SIZE_WORDS) &&
           column_name_has(name, " exponent expo exp decimals decimal digits precision scale unit "
                                 "units factor multiplier divisor denominator ");
}

bool column_name_has_price_unit(const char *text)
{
    return column_name_has(text, " cent cents pence pennies gbx zac ticks pips bps sats satoshi "
                                 "satoshis ") ||
           strstr(text, "GBp") != NULL || strstr(text, "\u00a2") != NULL;
}
