/*
 * libraries.h - checks the libraries that a configuration needs from the start, and that the daemon
 * is not linked with.
 */
#ifndef SLUICE_DOCTOR_LIBRARIES_H
#define SLUICE_DOCTOR_LIBRARIES_H

#include "config/config.h"

/* Loads them. Returns 0, or -EINVAL with a sentence that names the key and the package. */
int libraries_check(const struct config *config, char *error, size_t error_bytes);

#endif
