/*
 * deploy_system.c - the files outside /etc/sluice that a node's configuration needs: the service's
 * drop-in for XDP, and the kernel's limit for UDP buffers; see deploy.h.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/deploy/deploy.h"

#define RMEM_MAX_PATH "/proc/sys/net/core/rmem_max"

/* Writes a file, or removes it if `text` is NULL. A file of the operator's stays as it is. */
static void update(struct folder *etc, const char *name, const char *text)
{
    json_auto_t *old = folder_read(etc, name);
    json_auto_t *wanted = text != NULL ? json_sprintf(DEPLOY_HEADER "%s", text) : NULL;

    if (old != NULL && strncmp(json_string_value(old), DEPLOY_HEADER, strlen(DEPLOY_HEADER)) != 0)
        return;
    if (wanted != NULL) {
        folder_write_file(etc, name, wanted);
    } else if (old != NULL && text == NULL) {
        json_object_set_new(etc->changes, name, json_string("removed"));
        if (!etc->is_dry && unlink(DEPLOY_PATH("%s/%s", etc->path, name)) < 0)
            folder_fail(etc, "%s/%s cannot be removed: %s", etc->path, name, strerror(errno));
    }
}

/* Returns 0 if the limit cannot be read. */
static uintmax_t rmem_max_read(void)
{
    char text[32];

    return file_read_line(RMEM_MAX_PATH, text, sizeof text) ? strtoull(text, NULL, 10) : 0;
}

/* Only warns, because a host that is a container may not change the limit. */
static void rmem_max_write(uintmax_t bytes)
{
    const int fd = open(RMEM_MAX_PATH, O_WRONLY | O_CLOEXEC);

    if (fd < 0 || dprintf(fd, "%ju\n", bytes) < 0)
        cli_error(CLI_OK,
                  "warning: net.core.rmem_max cannot be set to %ju (%s), so short pauses can lose "
                  "datagrams",
                  bytes, strerror(errno));
    if (fd >= 0)
        close(fd);
}

void deploy_system(struct folder *etc, const struct config *c, bool is_this_host)
{
    const bool has_xdp = c->ingest.xdp.mode != CONFIG_XDP_SOCKET && c->ingest.xdp.interfaces.n > 0;
    const uintmax_t present = is_this_host ? rmem_max_read() : 0;
    /* Another program may need the higher limit that the host has already. */
    const uintmax_t wanted = MAX(present, c->ingest.udp.receive_buffer_bytes);
    char line[64];

    snprintf(line, sizeof line, "net.core.rmem_max = %ju\n", wanted);
    update(etc, DEPLOY_DROP_IN, has_xdp ? deploy_xdp : NULL);
    update(etc, "sysctl.d/60-sluice.conf", c->ingest.udp.enabled ? line : NULL);
    if (etc->rc == CLI_OK && is_this_host && !etc->is_dry && c->ingest.udp.enabled &&
        present < wanted)
        rmem_max_write(wanted);
}
