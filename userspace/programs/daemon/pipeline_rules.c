/*
 * pipeline_rules.c - connects the rules (deliver/bus.h) with the node: its types, and its counts.
 */

#include "daemon/state/operate.h"

void pipeline_on_rules(void *arg)
{
    struct bus_signal *signal = &((struct pipeline *)arg)->bus_signal;

    atomic_store(&signal->changed, true);
    wake_up(&signal->wake);
}

int pipeline_rules_start(struct pipeline *p)
{
    const struct bus_config config = {
        .cluster = p->cluster,
        .store = p->store,
        .config = p->config,
        .log_dir = p->log_dir,
        .link = &p->link[p->workers],
        .link_number = p->workers,
        .signal = &p->bus_signal,
        .arg = p,
        .type_names = pipeline_type_names,
        .type_number = pipeline_type_number,
        .figures = pipeline_figures,
    };

    return bus_start(&p->bus, &config);
}
