/*
 * descriptor.h - makes the tree of a schema from a FileDescriptorSet, as protoc or buf writes it.
 *
 * Thread:  any; no state.
 * Limits:  those of schema.h, which also end the expansion of a message that has too many fields.
 */
#ifndef SLUICE_SCHEMA_DESCRIPTOR_H
#define SLUICE_SCHEMA_DESCRIPTOR_H

#include "schema/schema.h"

#define DESCRIPTOR_BYTES_MAX (8u << 20)

/* Makes a draft (evolve.h) for the type with this name. `message` is a full name, or the end of
 * only one; NULL stands for the set's only message. Returns 0, -ENOMEM, or -EINVAL and a
 * sentence. */
int descriptor_read(struct schema **ret, const void *set, size_t bytes, const char *name,
                    const char *message, char error[SCHEMA_ERROR_BYTES]);

#endif
