/*
 * prefilter_internal.h - struct prefilter, for prefilter.c (maps) and attach.c (programs).
 */
#ifndef SLUICE_INGEST_XDP_PREFILTER_INTERNAL_H
#define SLUICE_INGEST_XDP_PREFILTER_INTERNAL_H

#include <pthread.h>

#include "ingest/xdp/bypass.h"
#include "ingest/xdp/prefilter.h"

struct ingress;
struct ring_buffer;
struct xdp_program;

/* The contents of the tries of one slot (generation, shadow). */
struct slot_rules {
    uint32_t n;
    struct source_network at[ADMISSION_RULES_MAX];
};

struct attachment {
    struct ingress *program;   /* of this port; all share the maps of the first */
    struct xdp_program *multi; /* by the dispatcher */
    int link;                  /* alone; -1 */
    bool is_not_loaded;        /* the last try has failed before the driver was asked */
};

struct prefilter {
    const struct config *config;
    uint32_t ports;
    struct prefilter_port port[XDP_INTERFACES_MAX];
    struct attachment at[XDP_INTERFACES_MAX];
    struct ingress *maps; /* the first program that was loaded; NULL: none */
    struct xdp_control *control;
    int owner;              /* the socket in the map `owner`; -1 */
    uint64_t shadow_number; /* number of the shadow that counts (admission.h) */
    struct policy_cells *cells;
    uint32_t sockets[XDP_INTERFACES_MAX]; /* that were added */
    uint64_t again_until_ns;              /* prefilter_again(); 0: never asked */
    struct ring_buffer *samples;
    void (*sample_each)(void *arg, const struct drop_sample *s);
    void *sample_arg;
    int cpus;
    struct xdp_cpu *scratch; /* cpus of them */
    struct bypass bypass;

    pthread_mutex_t lock;
    struct slot_rules slot[4];
    struct xdp_counters total[XDP_INTERFACES_MAX];
};

/* attach.c: loads the program for a port and attaches it in the best mode that the config allows.
 * If there is none, port->mode stays PREFILTER_SOCKET, with a note. */
void attach_port(struct prefilter *f, uint32_t port);
void detach_port(struct prefilter *f, uint32_t port);
/* Only removes it from its dispatcher, if it is in one. */
int leave_dispatcher(const struct prefilter *f, uint32_t port);
void attach_silence(void); /* silences both libraries, because the notes have the reasons */
/* Is our program still there? Needs no privileges. */
bool attach_holds(const struct prefilter *f, uint32_t port);

#endif
