/*
 * formats.h - the cluster's own mappings, by their names. They are changed by entries of the type
 * LOG_RULES and kept in struct cluster_rules, so checkpoints and backups have them as they have the
 * rules. The last change of a name wins.
 *
 *   formats:  name | NUL | YAML | NUL | name | NUL | YAML | NUL ...     in the order of the names
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_RULES_FORMATS_H
#define SLUICE_STORE_RULES_FORMATS_H

#include <stdbool.h>
#include <stddef.h>

#include "cluster/rules.h"

#define FORMATS_MAX 128u

/* Is there room to give this name a text of so many bytes? */
bool formats_have_room(const struct cluster_rules *t, const char *name, size_t bytes);
/* Applies a FORMAT_SET or a FORMAT_DELETE. Returns false for other changes, and for one that has no
 * room. */
bool formats_apply(struct cluster_rules *t, const sluice_v1_RuleChange *c);

#endif
