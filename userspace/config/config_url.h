/*
 * config_url.h - finds a url that names a directory, but seems to mean a bucket of S3.
 *
 * Such a url is valid, so callers only warn. Any thread; nothing is allocated.
 */
#ifndef SLUICE_CONFIG_URL_H
#define SLUICE_CONFIG_URL_H

#include "config/config.h"

/* Returns whether archive.url or table.url is of that kind, and then writes the warning. */
bool config_url_doubt(const struct config *c, char ret[CONFIG_ERROR_BYTES]);

#endif
