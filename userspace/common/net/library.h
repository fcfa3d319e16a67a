/*
 * library.h - loads a shared library when it is first needed, so that a node which has no use for
 * it needs neither the library nor its dependencies.
 *
 * The file that owns a library lists the functions that it calls, and calls them through a struct
 * of pointers. The pointers have the types of the library's header:
 *
 *   #define FUNCTIONS(F) F(x_open) F(x_close)
 *   static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
 *   struct library x_library = { "libx.so.1", "libx1", FUNCTIONS(LIBRARY_NAME), &lib };
 *
 * Thread:  any. A library that is loaded stays until the process ends.
 * Errors:  a sentence without a full stop, which names the package to install.
 */
#ifndef SLUICE_NET_LIBRARY_H
#define SLUICE_NET_LIBRARY_H

#include <stdatomic.h>
#include <stddef.h>

#define LIBRARY_POINTER(name) typeof(name) *name;
#define LIBRARY_NAME(name)    #name "\0"

struct library {
    const char *file, *package; /* its soname, and Debian's package */
    const char *names;          /* of the functions, each with a NUL; an empty one ends the list */
    void *functions;            /* a pointer for each name */
    bool (*init)(void);         /* runs before anybody else calls a function; may be NULL */
    _Atomic bool is_loaded;
};

/* Returns 0 or -ELIBACC. After a failure, the next call looks for the library again. */
int library_load(struct library *l, char *error, size_t error_bytes);

#endif
