/*
 * condition.h - one condition on one value: equals, prefix, numeric, cidr, ...
 *
 * Thread:  any; a condition does not change.
 * Memory:  borrows its texts.
 */
#ifndef SLUICE_PATTERN_CONDITION_H
#define SLUICE_PATTERN_CONDITION_H

#include <stdint.h>
#include <stdio.h>

#include "base/value.h"
#include "base/json/json_number.h"
#include "pattern/wildcard.h"

enum condition_kind {
    CONDITION_TEXT,
    CONDITION_NUMBER,
    CONDITION_WORD, /* null, true, false */
    CONDITION_PREFIX,
    CONDITION_SUFFIX,
    CONDITION_FOLDED, /* the same three in any letter case */
    CONDITION_FOLDED_PREFIX,
    CONDITION_FOLDED_SUFFIX,
    CONDITION_WILDCARD,
    CONDITION_RANGE,
    CONDITION_CIDR,
    CONDITION_EXISTS,
    CONDITION_ABSENT,
    CONDITION_BUT, /* anything but what its own conditions take */
};

/* An address, and how many of its first bits count. */
struct net {
    uint8_t address[16];
    uint8_t bytes; /* 4, 16, or 0: there is none */
    uint8_t bits;
};

/* A text in small and in capital letters, with the same number of characters. */
struct folded {
    const char *small, *capital;
    uint32_t small_bytes, capital_bytes, characters;
};

struct condition {
    enum condition_kind kind;
    struct condition *next;
    struct value value; /* as the pattern has it; of CONDITION_RANGE the lower end */
    union {
        struct net net; /* also of a text that is an address */
        struct folded folded;
        struct wildcard *wildcard;
        struct condition *but;
        struct {
            struct decimal low, high;
            struct value high_value;
            bool has_low, has_high, with_low, with_high;
        } range; /* low is also the value of CONDITION_NUMBER */
    };
};

/* value is a text, a number, null, true or false. */
bool condition_holds(const struct condition *c, const struct value *value);

/* "begins with \"a\"", "is above 5", to be read behind a name. */
void condition_describe(const struct condition *c, FILE *out);

/* Text in quotes and escaped, and not longer than a line bears. */
void condition_value_print(const struct value *value, FILE *out);

/* False when text is no IPv4 or IPv6 address. As in EventBridge, ::ffff:a00:1 is the IPv4 address
 * 10.0.0.1, and an IPv6 address with points in it is none. */
bool net_read(struct net *ret, const char *text, uint32_t bytes);

#endif
