/*
 * host_drops.c - see host_drops.h.
 */
#include "telemetry/host_drops.h"

#include <limits.h>
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"

#define LINE_BYTES 1024
#define BLANKS     " \t\n"
/* Columns of /proc/net/dev. The first also has the missed frames, and the second the overruns. */
#define DEV_DROP  3u
#define DEV_FRAME 5u

enum interface_kind { INTERFACE_NAMED, INTERFACE_CARD, INTERFACE_OTHER };

static void add_row(sluice_v1_LedgerResponse *r, const char *interface, const char *reason,
                    const char *count)
{
    sluice_v1_HostDrop *row = r->host_drops + r->host_drops_count;

    if (*count < '0' || *count > '9' ||
        r->host_drops_count == pb_arraysize(sluice_v1_LedgerResponse, host_drops))
        return;
    snprintf(row->interface, sizeof row->interface, "%.15s", interface);
    snprintf(row->reason, sizeof row->reason, "%s", reason);
    row->count = strtoull(count, NULL, 10);
    r->host_drops_count++;
}

/* Returns the line from its word number n on, or "" if it has fewer words. */
static const char *word_at(const char *line, unsigned n)
{
    for (line += strspn(line, BLANKS); n > 0; n--) {
        line += strcspn(line, BLANKS);
        line += strspn(line, BLANKS);
    }
    return line;
}

static FILE *proc_open(const char *root, const char *name)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/proc/self/net/%s", root, name);
    return fopen(path, "re");
}

/* --- reassembly ------------------------------------------------------------------------------- */

/* The file begins with a line of names and a line of values. */
static void read_ipv4(const char *root, sluice_v1_LedgerResponse *r)
{
    char names[LINE_BYTES], values[LINE_BYTES];
    FILE *f = proc_open(root, "snmp");

    if (f == NULL)
        return;
    const bool has_lines = fgets(names, sizeof names, f) && fgets(values, sizeof values, f);

    for (unsigned i = 0; has_lines && *word_at(names, i) != '\0'; i++) {
        if (strncmp(word_at(names, i), "ReasmFails", strlen("ReasmFails")) == 0)
            add_row(r, "", "reassembly_ipv4", word_at(values, i));
    }
    fclose(f);
}

static void read_ipv6(const char *root, sluice_v1_LedgerResponse *r)
{
    char line[LINE_BYTES];
    FILE *f = proc_open(root, "snmp6");

    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, "Ip6ReasmFails", strlen("Ip6ReasmFails")) == 0)
            add_row(r, "", "reassembly_ipv6", word_at(line, 1));
    }
    fclose(f);
}

/* --- interfaces ------------------------------------------------------------------------------- */

static const char *sys_path(char ret[PATH_MAX], const char *root, const char *name,
                            const char *file)
{
    snprintf(ret, PATH_MAX, "%s/sys/class/net/%s/%s", root, name, file);
    return ret;
}

/* /sys may be that of another network namespace, with another interface of this name. */
static bool is_in_sys(const char *root, const char *name)
{
    char path[PATH_MAX], number[16];

    return file_read_line(sys_path(path, root, name, "ifindex"), number, sizeof number) &&
           strtoul(number, NULL, 10) == if_nametoindex(name);
}

static enum interface_kind kind_of(const char *root, const struct config *c, const char *name)
{
    char path[PATH_MAX];

    for (uint32_t i = 0; i < c->ingest.xdp.interfaces.n; i++) {
        if (strcmp(c->ingest.xdp.interfaces.at[i], name) == 0)
            return INTERFACE_NAMED;
    }
    for (uint32_t i = 0; i < c->ingest.feeds.lines; i++) {
        if (strcmp(c->ingest.feeds.line[i].interface, name) == 0)
            return INTERFACE_NAMED;
    }
    return access(sys_path(path, root, name, "device"), F_OK) == 0 && is_in_sys(root, name)
               ? INTERFACE_CARD
               : INTERFACE_OTHER;
}

/* `columns` are the interface's figures in /proc/net/dev, which are coarser than those of /sys. */
static void add_interface(const char *root, const char *name, const char *columns,
                          sluice_v1_LedgerResponse *r)
{
    static const struct {
        const char *reason, *file;
    } counters[] = {
        { "missed", "statistics/rx_missed_errors" },
        { "overrun", "statistics/rx_over_errors" },
        { "length", "statistics/rx_length_errors" },
        { "dropped", "statistics/rx_dropped" },
    };
    char path[PATH_MAX], count[32];

    if (!is_in_sys(root, name)) {
        add_row(r, name, "frame", word_at(columns, DEV_FRAME));
        add_row(r, name, "dropped", word_at(columns, DEV_DROP));
        return;
    }
    for (size_t i = 0; i < sizeof counters / sizeof counters[0]; i++) {
        if (file_read_line(sys_path(path, root, name, counters[i].file), count, sizeof count))
            add_row(r, name, counters[i].reason, count);
    }
}

static void read_interfaces(const char *root, const struct config *c, enum interface_kind kind,
                            sluice_v1_LedgerResponse *r)
{
    char line[LINE_BYTES];
    FILE *f = proc_open(root, "dev");

    if (f == NULL)
        return;
    while (fgets(line, sizeof line, f) != NULL) {
        const char *name = word_at(line, 0);
        char *colon = strchr(line, ':');

        if (colon == NULL)
            continue;
        *colon = '\0';
        if (strcmp(name, "lo") != 0 && kind_of(root, c, name) == kind)
            add_interface(root, name, colon + 1, r);
    }
    fclose(f);
}

static bool receives_remote_datagrams(const struct config *c)
{
    bool is_remote = c->ingest.feeds.lines > 0;

    for (uint32_t i = 0; i < c->ingest.address.n; i++)
        is_remote |= !config_address_is_loopback(&c->ingest.address.at[i].ip);
    return is_remote && c->ingest.udp.enabled;
}

void host_drops_read(const char *root, const struct config *c, sluice_v1_LedgerResponse *r)
{
    pb_size_t without_interfaces;

    r->host_drops_count = 0;
    if (!receives_remote_datagrams(c))
        return;
    read_ipv4(root, r);
    read_ipv6(root, r);
    without_interfaces = r->host_drops_count;
    read_interfaces(root, c, INTERFACE_NAMED, r);
    read_interfaces(root, c, INTERFACE_CARD, r);
    if (r->host_drops_count == without_interfaces)
        read_interfaces(root, c, INTERFACE_OTHER, r);
}
