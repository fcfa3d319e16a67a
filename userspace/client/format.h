/*
 * format.h - lets `sluice send` ask the server for one of the cluster's mappings, and for its
 * epoch. It is no part of the library's interface.
 */
#ifndef SLUICE_CLIENT_FORMAT_H
#define SLUICE_CLIENT_FORMAT_H

#include "client/sluice.h"

/* As sluice_open(). The name is borrowed until sluice_close(), and may be NULL. */
int sluice_open_for_format(struct sluice_client **ret, const struct sluice_options *options,
                           const char *name);
/* The YAML from the first welcome that had it, valid until sluice_close(); NULL: none had. */
const char *sluice_format_mapping(struct sluice_client *c);
/* As the last welcome said; 0: it did not. */
uint64_t sluice_welcome_epoch(struct sluice_client *c);

#endif
