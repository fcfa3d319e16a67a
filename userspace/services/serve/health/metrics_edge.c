/*
 * metrics_edge.c - see metrics_edge.h.
 */
#include "serve/health/metrics_edge.h"

#include <string.h>

void metrics_put_host_drops(struct writer *w, const sluice_v1_LedgerResponse *l)
{
    family(w, COUNTER, "host_packets_dropped",
           "Packets of all programs that an interface or IP reassembly has dropped.");
    for (pb_size_t i = 0; i < l->host_drops_count; i++) {
        fprintf(w->out, "sluice_%s_total{", w->name);
        put_label(w->out, "interface", l->host_drops[i].interface);
        fputc(',', w->out);
        put_label(w->out, "reason", l->host_drops[i].reason);
        fprintf(w->out, "} %" PRIu64 "\n", l->host_drops[i].count);
    }
}

static void put_interfaces(struct writer *w, const sluice_v1_XdpStatusResponse *x, const char *name,
                           const char *help, size_t offset)
{
    family(w, COUNTER, name, help);
    for (pb_size_t i = 0; i < x->interfaces_count; i++) {
        uint64_t n;

        memcpy(&n, (const char *)&x->interfaces[i] + offset, sizeof n);
        sample(w, "interface", x->interfaces[i].name, n);
    }
}

void metrics_put_xdp(struct writer *w, const sluice_v1_XdpStatusResponse *x)
{
#define PART(member) offsetof(sluice_v1_XdpInterface, member)
    family(w, GAUGE, "xdp_attached", "1 if the interface has the XDP program.");
    for (pb_size_t i = 0; i < x->interfaces_count; i++)
        sample(w, "interface", x->interfaces[i].name, x->interfaces[i].attached);
    put_interfaces(w, x, "xdp_datagrams", "UDP datagrams for us that the driver has seen.",
                   PART(arrived));
    put_interfaces(w, x, "xdp_dropped", "Of these, dropped there.", PART(dropped));
    put_interfaces(w, x, "xdp_redirected", "Of these, given to the workers by AF_XDP.",
                   PART(redirected));
    put_interfaces(w, x, "xdp_passed", "Of these, given to the kernel's sockets.", PART(passed));
    put_interfaces(w, x, "xdp_bytes", "Size of what has arrived, without headers.", PART(bytes));
#undef PART
    one(w, GAUGE, "xdp_bypassed",
        "1 if datagrams have bypassed the XDP program in the last minute.", x->bypassed);
}
