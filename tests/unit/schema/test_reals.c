/*
 * test_reals.c - the text of a body's floats and doubles, compared with printf() and strtod().
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "schema/body.h"

static const char *text_of(double x, bool is_float)
{
    static char made[BODY_NUMBER_BYTES];
    const struct schema_field f = { .kind = is_float ? SCHEMA_FLOAT : SCHEMA_DOUBLE };
    uint64_t wire = 0;

    if (is_float)
        memcpy(&wire, &(float){ (float)x }, sizeof(float));
    else
        memcpy(&wire, &x, sizeof x);
    const struct value v = body_number_value(&f, wire, made);

    assert_int_equal(v.kind, VALUE_NUMBER);
    made[v.bytes] = '\0';
    return made;
}

static double read_back(const char *text, bool is_float)
{
    return is_float ? strtof(text, NULL) : strtod(text, NULL);
}

static int significant_digits(const char *text)
{
    int n = 0, zeros = 0;

    for (text += strspn(text, "-0."); *text != '\0' && *text != 'e'; text++) {
        n += *text != '.';
        zeros = *text == '0' ? zeros + 1 : *text == '.' ? zeros : 0;
    }
    return n - zeros;
}

/* The text is read back as x, and has the digits of printf(). With one digit fewer it is not x. */
static void check(double x, bool is_float)
{
    char same[2 * DBL_MAX_10_EXP], shorter[sizeof same];

    x = is_float ? (float)x : x;
    const char *text = text_of(x, is_float);
    const int digits = significant_digits(text);

    snprintf(same, sizeof same, "%.*g", digits, x);
    snprintf(shorter, sizeof shorter, "%.*g", digits - 1, x);
    if (read_back(text, is_float) != x || strtold(text, NULL) != strtold(same, NULL) ||
        (digits > 1 && read_back(shorter, is_float) == x))
        fail_msg("%a is written as %s", x, text);
}

static void known_numbers_have_their_usual_texts(void **state)
{
    assert_string_equal(text_of(187.5, false), "187.5");
    assert_string_equal(text_of(0.1 + 0.2, false), "0.30000000000000004");
    assert_string_equal(text_of(-1.2345678901234567e-6, false), "-0.0000012345678901234567");
    assert_string_equal(text_of(0.00041299999999999996, false), "0.00041299999999999996");
    assert_string_equal(text_of(1.2e-7, false), "0.00000012");
    assert_string_equal(text_of(1e12, false), "1000000000000");
    assert_string_equal(text_of(1e300, false), "1e+300");
    assert_string_equal(text_of(12345.67, true), "12345.67");
    assert_string_equal(text_of(2097152.25, true), "2097152.2"); /* half to even */
}

/* Below a power of two, the neighbour is nearer than above it. */
static void the_edges_of_each_exponent_are_shortest(void **state)
{
    for (int exponent = -80; exponent <= 80; exponent++) {
        const double edges[] = { ldexp(1, exponent), pow(10, exponent / 3) };

        for (unsigned i = 0; i < 4; i++) {
            const double x = edges[i / 2], to = i % 2 == 0 ? 0 : INFINITY;

            check(x, i % 2 == 0);
            check(nextafter(x, to), false);
            check(nextafterf((float)x, (float)to), true);
        }
    }
}

static void random_numbers_are_shortest(void **state)
{
    unsigned short seed[3] = { 1 };
    char rounded[BODY_NUMBER_BYTES];

    for (int i = 0; i < 50000; i++) {
        const double x = (erand48(seed) - 0.5) * pow(10, erand48(seed) * 28 - 9);

        snprintf(rounded, sizeof rounded, "%.*g", 1 + i % 17, x);
        check(strtod(rounded, NULL), false);
        check(strtod(rounded, NULL), true);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(known_numbers_have_their_usual_texts),
        cmocka_unit_test(the_edges_of_each_exponent_are_shortest),
        cmocka_unit_test(random_numbers_are_shortest),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
