/*
 * wrap.h - replaces a function for the whole program, with the linker's --wrap.
 */
#ifndef SLUICE_TESTS_INSTRUCTIONS_WRAP_H
#define SLUICE_TESTS_INSTRUCTIONS_WRAP_H

/* Begins the definition. tests/link.mk finds the names by this macro, at the start of a line. */
#define WRAP(type, name, parameters)                                                               \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

#endif
