/*
 * admin_path.c - see admin_path.h.
 */
#include "serve/admin/admin_path.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/text_fault.h"

/* Does anybody accept on path? 1, 0, or a negative errno. */
static int socket_answers(const struct sockaddr_un *address)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), rc;

    if (fd < 0)
        return -errno;
    rc = connect(fd, (const struct sockaddr *)address, sizeof *address) < 0 ? -errno : 0;
    close(fd);
    /* If the backlog is full, a process has the socket. */
    if (rc == 0 || rc == -EAGAIN)
        return 1;
    return rc == -ECONNREFUSED || rc == -ENOENT ? 0 : rc;
}

int admin_path_check(const char *path, char error[ADMIN_OPEN_ERROR_BYTES])
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    struct stat st;
    int rc;

    if (strlen(path) >= sizeof address.sun_path)
        return -ENAMETOOLONG;
    strcpy(address.sun_path, path);
    if (lstat(path, &st) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (!S_ISSOCK(st.st_mode))
        return text_fail(error, ADMIN_OPEN_ERROR_BYTES, -EEXIST, "%s exists and is not a socket",
                         path);
    rc = socket_answers(&address);
    if (rc > 0)
        return text_fail(error, ADMIN_OPEN_ERROR_BYTES, -EADDRINUSE,
                         "a daemon answers on %s already", path);
    return rc < 0 ? rc : 1;
}
