/*
 * collect_reload.h - compares a collector's file with the one that it has started with. It applies
 * changes of symbols, and logs each other change as one that needs a restart.
 *
 * Thread:  the main one, while the feeds run.
 */
#ifndef SLUICE_CLI_COLLECT_COLLECT_RELOAD_H
#define SLUICE_CLI_COLLECT_COLLECT_RELOAD_H

#include "collect/feed_run.h"

/* A valid file. */
struct collect_file {
    const struct yaml_node *root;
    const struct feed *feed; /* one for each entry of its list `feeds` */
};

void collect_reload(const struct collect_file *running, const struct collect_file *fresh);

#endif
