/*
 * parquet.c - reads a column of a data file, by Parquet's specification and with none of the
 * product's code. It knows what the table needs: one row group, zstd, pages of version 1, and
 * columns of 64-bit numbers or texts that have no nulls.
 */
#include "tests/sim/sim.h"

#include <string.h>
#include <zstd.h>

#define PAGES_BYTES (4u << 20)

enum { THRIFT_BYTE = 3, THRIFT_I64 = 6, THRIFT_BINARY = 8, THRIFT_LIST = 9, THRIFT_STRUCT = 12 };
enum { TYPE_INT64 = 2, PAGE_DICTIONARY = 2 };

static uint64_t varint(const uint8_t **at)
{
    uint64_t value = 0;

    for (unsigned shift = 0;; shift += 7) {
        value |= (uint64_t)(**at & 0x7f) << shift;
        if (*(*at)++ < 0x80)
            return value;
    }
}

/* --- Thrift's compact protocol ---------------------------------------------------------------- */

/* Returns the type of a struct's next field, or 0 at its end. */
static unsigned next_field(const uint8_t **at, uint64_t *id)
{
    const uint8_t head = *(*at)++;

    if (head != 0)
        *id = head >> 4 != 0 ? *id + (head >> 4) : varint(at) / 2;
    return head & 15;
}

static uint64_t list_length(const uint8_t **at)
{
    const uint8_t head = *(*at)++;

    return head >> 4 == 15 ? varint(at) : head >> 4;
}

static void skip(const uint8_t **at, unsigned type)
{
    uint64_t n = 0;

    if (type == THRIFT_BYTE) {
        ++*at;
    } else if (type > THRIFT_BYTE && type <= THRIFT_I64) {
        (void)varint(at);
    } else if (type == THRIFT_BINARY) {
        n = varint(at);
        *at += n;
    } else if (type == THRIFT_LIST) {
        type = **at & 15;
        for (n = list_length(at); n > 0; n--)
            skip(at, type);
    } else if (type == THRIFT_STRUCT) {
        while ((type = next_field(at, &n)) != 0)
            skip(at, type);
    } else if (type > THRIFT_BYTE) {
        violation("a data file has a value of Thrift's type %u", type);
    }
}

/* The value of a struct's field, or NULL. */
static const uint8_t *find(const uint8_t *at, uint64_t wanted)
{
    uint64_t id = 0;

    for (unsigned type; (type = next_field(&at, &id)) != 0; skip(&at, type)) {
        if (id == wanted)
            return at;
    }
    return NULL;
}

static const uint8_t *field(const uint8_t *at, uint64_t id)
{
    if ((at = find(at, id)) == NULL)
        violation("a data file lacks a required field");
    return at;
}

static uint64_t number(const uint8_t *at, uint64_t id)
{
    at = field(at, id);
    return varint(&at) / 2;
}

/* --- Parquet ---------------------------------------------------------------------------------- */

/* Returns its ColumnMetaData. */
static const uint8_t *find_column(const uint8_t *footer, const char *name)
{
    const uint8_t *at = field(footer, 4);

    if (list_length(&at) != 1)
        violation("a data file has more row groups than the simulator reads");
    at = field(at, 1);
    for (uint64_t n = list_length(&at); n > 0; n--, skip(&at, THRIFT_STRUCT)) {
        const uint8_t *column = field(at, 3), *path = field(column, 3);

        if (list_length(&path) == 1 && varint(&path) == strlen(name) &&
            memcmp(path, name, strlen(name)) == 0)
            return column;
    }
    violation("a data file lacks the column %s", name);
}

static void read_plain(const uint8_t *at, bool is_number, uint64_t *ret, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint32_t bytes;

        memcpy(&bytes, at, sizeof bytes);
        ret[i] = (uintptr_t)at;
        if (is_number)
            memcpy(&ret[i], at, sizeof *ret);
        at += is_number ? sizeof *ret : sizeof bytes + bytes;
    }
}

/* Runs and groups of packed bits, after their width. */
static void read_indexes(const uint8_t *at, const uint64_t *dictionary, uint64_t *ret, size_t n)
{
    const unsigned bits = *at++;

    for (size_t done = 0; done < n;) {
        const uint64_t head = varint(&at), is_packed = head & 1;

        for (uint64_t i = 0; i < head / 2 * (is_packed ? 8 : 1) && done < n; i++) {
            const uint64_t bit = is_packed * i * bits;
            uint32_t word;

            memcpy(&word, at + bit / 8, sizeof word);
            ret[done++] = dictionary[word >> bit % 8 & ((1u << bits) - 1)];
        }
        at += is_packed ? head / 2 * bits : (bits + 7) / 8;
    }
}

void parquet_read(const uint8_t *file, size_t bytes, const char *name, uint64_t *ret, size_t rows)
{
    static uint8_t pages[PAGES_BYTES + sizeof(uint64_t)];
    static uint64_t dictionary[1 << 16];
    const uint8_t *column, *at;
    bool has_dictionary;
    size_t used = 0;
    uint32_t length;

    if (bytes < 12 || memcmp(file, "PAR1", 4) != 0 || memcmp(file + bytes - 4, "PAR1", 4) != 0)
        violation("a data file is no Parquet file");
    memcpy(&length, file + bytes - 8, sizeof length);
    column = find_column(file + bytes - 8 - length, name);
    if (number(column, 5) != rows)
        violation("a data file does not have the %zu rows that its manifest says", rows);
    has_dictionary = find(column, 11) != NULL;
    at = file + number(column, has_dictionary ? 11 : 9);
    for (size_t done = 0; done < rows; at += length) {
        const bool is_dictionary = number(at, 1) == PAGE_DICTIONARY;
        const size_t n = number(field(at, is_dictionary ? 7 : 5), 1), plain = number(at, 2);
        const uint8_t *values = pages + used;
        uint32_t levels;

        length = (uint32_t)number(at, 3);
        skip(&at, THRIFT_STRUCT);
        if (ZSTD_decompress(pages + used, PAGES_BYTES - used, at, length) != plain ||
            n > (is_dictionary ? sizeof dictionary / sizeof *dictionary : rows - done))
            violation("a page of the column %s cannot be read", name);
        used += plain;
        memcpy(&levels, values, sizeof levels);
        values += is_dictionary ? 0 : sizeof levels + levels;
        if (is_dictionary || !has_dictionary)
            read_plain(values, number(column, 1) == TYPE_INT64,
                       is_dictionary ? dictionary : ret + done, n);
        else
            read_indexes(values, dictionary, ret + done, n);
        done += is_dictionary ? 0 : n;
    }
}
