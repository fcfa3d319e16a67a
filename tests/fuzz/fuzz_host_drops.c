/*
 * fuzz_host_drops.c - any bytes as the files dev, snmp and snmp6 of /proc/self/net.
 */
#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "telemetry/host_drops.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const char *const folder[] = { "proc", "proc/self", "proc/self/net" };
    static const char *const file[] = { "proc/self/net/dev", "proc/self/net/snmp",
                                        "proc/self/net/snmp6" };
    static struct config config = { .ingest = { .udp.enabled = true, .address.n = 1 } };
    static sluice_v1_LedgerResponse r;
    char root[] = "/tmp/sluice-fuzz-drops-XXXXXX";
    const int root_fd = mkdtemp(root) != NULL ? open(root, O_RDONLY) : -1;

    for (int i = 0; i < 3; i++)
        (void)mkdirat(root_fd, folder[i], 0700);
    for (int i = 0; i < 3; i++) {
        const int fd = file_create(root_fd, file[i]);

        if (fd < 0 || file_write(fd, data, bytes, 0) < 0)
            abort();
        close(fd);
    }
    host_drops_read(root, &config, &r);
    assert(r.host_drops_count <= pb_arraysize(sluice_v1_LedgerResponse, host_drops));
    for (pb_size_t i = 0; i < r.host_drops_count; i++)
        assert(r.host_drops[i].reason[0] != '\0' && strcmp(r.host_drops[i].interface, "lo") != 0);
    for (int i = 0; i < 3; i++)
        (void)unlinkat(root_fd, file[i], 0);
    for (int i = 2; i >= 0; i--)
        (void)unlinkat(root_fd, folder[i], AT_REMOVEDIR);
    close(root_fd);
    (void)rmdir(root);
    return 0;
}
