/*
 * library.c - opens a library with dlopen(3), and looks up all of its functions at once.
 */
#include "net/library.h"

#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

static bool find_functions(struct library *l, void *handle)
{
    char *to = l->functions;

    for (const char *name = l->names; *name != '\0'; name += strlen(name) + 1) {
        const void *function = dlsym(handle, name);

        if (function == NULL)
            return false;
        to = mempcpy(to, &function, sizeof function);
    }
    return true;
}

static void load(struct library *l, char *error, size_t error_bytes)
{
    /* RTLD_NOW: a symbol that is missing fails this call, and does not end the process later. */
    void *handle = dlopen(l->file, RTLD_NOW | RTLD_LOCAL);
    const bool found = handle != NULL && find_functions(l, handle);

    if (found && (l->init == NULL || l->init())) {
        atomic_store(&l->is_loaded, true);
        return;
    }
    snprintf(error, error_bytes, "%s cannot be loaded: install the package %s (%s)", l->file,
             l->package, found ? "the library does not start" : dlerror());
    if (handle != NULL) /* or dlopen() would return it again after an upgrade */
        dlclose(handle);
}

int library_load(struct library *l, char *error, size_t error_bytes)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    bool is_loaded;

    assert(l->functions != NULL && error_bytes > 0);
    if (atomic_load(&l->is_loaded))
        return 0;
    pthread_mutex_lock(&lock);
    if (!atomic_load(&l->is_loaded))
        load(l, error, error_bytes);
    is_loaded = atomic_load(&l->is_loaded);
    pthread_mutex_unlock(&lock);
    return is_loaded ? 0 : -ELIBACC;
}
