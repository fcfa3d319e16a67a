/*
 * skip.h - ends a case of cmocka that cannot run here, and says why.
 *
 * tests/run.sh counts the skipped cases, and fails on a reason that tests/skips.txt lacks.
 */
#ifndef SLUICE_TESTS_LIB_SKIP_H
#define SLUICE_TESTS_LIB_SKIP_H

/* Takes a literal format and its arguments, as printf() does. */
#define SKIP(format, ...)                                                                          \
    do {                                                                                           \
        print_message("skipped: " format "\n", ##__VA_ARGS__);                                     \
        skip();                                                                                    \
    } while (0)

#endif
