/*
 * prefilter.h - controls the program in the driver (bpf/): its interfaces, its policy, and its
 * counters.
 *
 * It is opened while the process still has its privileges. Later calls only access maps, which
 * needs no privileges (Linux >= 6.1). If an interface cannot have the program, that is no error: it
 * uses the kernel's sockets, and its note says why.
 *
 *   attach.c     loads the program, and attaches it: with libxdp's dispatcher if the kernel
 *                supports that, or alone, with a link that ends with the process
 *   prefilter.c  policy, addresses, counters, samples
 *   afxdp.c      the AF_XDP sockets that it sends datagrams to
 *
 * Thread:  prefilter_open() to prefilter_go() and prefilter_close() main; prefilter_push(),
 *          _refresh() and _count() any, one at a time (a lock); the sampling functions the admin
 *          thread. The program itself runs beside all of them.
 * Memory:  allocated in prefilter_open(); maps are the kernel's.
 * Limits:  XDP_INTERFACES_MAX, XDP_QUEUES_MAX, XDP_ADDRESSES_MAX; ingest.sources_max.
 */
#ifndef SLUICE_INGEST_XDP_PREFILTER_H
#define SLUICE_INGEST_XDP_PREFILTER_H

#include "bpf/shared.h"
#include "config/config.h"
#include "ingest/stages/admission.h"
#include "ingest/xdp/card.h"
#include "telemetry/ledger.h"

#define PREFILTER_NOTE_BYTES 300u
#define PREFILTER_NOTE_END   "; " /* between two reasons */

struct prefilter;

enum prefilter_mode { PREFILTER_SOCKET, PREFILTER_GENERIC, PREFILTER_NATIVE };

/* One of ingest.xdp.interfaces. */
struct prefilter_port {
    char name[CONFIG_INTERFACE_BYTES];
    uint32_t ifindex;    /* 0: the interface does not exist */
    uint32_t program_id; /* id of our program there */
    struct card card;
    struct card_plan plan;
    uint32_t queues;             /* receive queues, at most XDP_QUEUES_MAX */
    uint32_t zero_copy;          /* for these, the kernel reports zero copy */
    bool was_missing;            /* the interface did not exist at the start */
    bool dispatcher;             /* attached beside other programs */
    bool rings;                  /* it has AF_XDP sockets in all queues */
    _Atomic bool attached;       /* as of the last prefilter_refresh() */
    _Atomic bool has_new_queues; /* the same: it has more than at the start */
    enum prefilter_mode mode;
    char note[PREFILTER_NOTE_BYTES]; /* the reason why the mode is not better, or empty */
};

/* Loads and attaches the program, by ingest.xdp. It takes no datagrams before prefilter_go(). *ret
 * is NULL when no interface is named or the mode is `socket`. Returns 0 or -ENOMEM. */
int prefilter_open(struct prefilter **ret, const struct config *config);
/* Detaches the program. Only a process with privileges can remove it from a dispatcher. Safe on
 * NULL. */
void prefilter_close(struct prefilter *f);

/* Is the program in a dispatcher? Leaving that means making a new one, which needs CAP_SYS_ADMIN
 * and CAP_NET_ADMIN. */
bool prefilter_in_dispatcher(const struct prefilter *f);
/* Leaves all dispatchers. The prefilter's own files may be closed. Returns 0 or a negative
 * errno. */
int prefilter_leave_dispatchers(const struct prefilter *f);

/* Lends the port's link if the program is attached alone and in native mode. Else returns -1. */
int prefilter_native_link(const struct prefilter *f, uint32_t port);

uint32_t prefilter_ports(const struct prefilter *f);
struct prefilter_port *prefilter_port(struct prefilter *f, uint32_t port);
/* Adds to the reasons why a port is not better. */
__attribute__((format(printf, 2, 3))) void prefilter_note(struct prefilter_port *port,
                                                          const char *format, ...);
/* The port's note as of now: an interface that was missing at the start may have appeared, and
 * queues may have been added. */
const char *prefilter_current_note(const struct prefilter_port *port,
                                   char ret[PREFILTER_NOTE_BYTES]);
/* Says which multicast lines miss the program, because they are joined on other interfaces. Returns
 * false, and writes nothing, if none does. Safe on NULL. */
bool prefilter_lines_note(const struct prefilter *f, char *ret, size_t bytes);

/* The program's cells for sampling and rates; NULL if it runs on no interface. */
struct policy_cells *prefilter_cells(struct prefilter *f);

/* After EBUSY, when a resource may still belong to a process of ours that has just died: is it
 * worth another try? Waits a moment. Returns false three seconds after the first call. */
bool prefilter_again(struct prefilter *f);

/* Registers the AF_XDP socket of (port, queue, class). Returns 0 or a negative errno. */
int prefilter_add_socket(struct prefilter *f, uint32_t port, uint32_t queue, uint32_t class,
                         int fd);

/* Makes the program take the datagrams of a multicast group, or leave them to the kernel again.
 * Returns 0 or a negative errno. */
int prefilter_set_group(struct prefilter *f, const struct group_key *group, bool is_ours);

/* The most descriptors that its ports need with all their sockets. */
uint32_t prefilter_descriptors(const struct prefilter *f);

/* From now on the program handles datagrams to this UDP port, and passes them to the rings, on
 * ports that have rings. prefilter_stop() gives all back to the kernel's sockets, and waits until
 * no packet is on its way to a ring. */
void prefilter_go(struct prefilter *f, uint16_t udp_port);
void prefilter_stop(struct prefilter *f);

/* Puts a policy in force. Every packet sees either the old one or the new one as a whole. After a
 * negative errno, the old policy stays. */
int prefilter_push(struct prefilter *f, const struct admission *a);

/* To be called about once a second: updates addresses and MAC addresses, and checks whether the
 * program is still there. */
void prefilter_refresh(struct prefilter *f);

/* The exact counts since prefilter_open(), by port, as they were between two packets. */
void prefilter_count(struct prefilter *f, struct xdp_counters ret[XDP_INTERFACES_MAX]);

/* Adds the counts to a ledger: the program's terms, and its drops to those of datagrams. */
void prefilter_ledger(const struct xdp_counters *c, struct ledger *l);

/* Lists the sources with rates, most datagrams first. Returns how many there are. */
struct prefilter_source {
    struct in6_addr ip;
    uint64_t taken, dropped;
};
size_t prefilter_sources(struct prefilter *f, struct prefilter_source *ret, size_t max);

/* Selects the reasons (bits of enum drop_reason) of which drops are sampled. */
void prefilter_sample(struct prefilter *f, uint32_t reasons);
/* Calls each() for the new samples. SAMPLE_INTERVAL_NS limits their number. */
void prefilter_samples(struct prefilter *f, void (*each)(void *arg, const struct drop_sample *s),
                       void *arg);

/* The ledger's drop for a reason of the program. */
enum datagram_drop prefilter_drop(enum drop_reason reason);
const char *prefilter_mode_name(enum prefilter_mode mode);

#endif
