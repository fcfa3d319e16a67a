/*
 * port.c - see port.h.
 */
#include "net/port.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

#include "net/frame.h"

size_t port_words(enum port port, uint8_t ret[PORT_WORDS_MAX])
{
    static const char *const words[] = {
        [PORT_ADMIN] = "this is the port for administration (admin.listen); events go to "
                       "ingest.port",
        [PORT_PEER] = "this is the port of the nodes among themselves (peer.listen); events go to "
                      "ingest.port, commands to admin.listen",
    };
    sluice_v1_Error e = { .code = sluice_v1_ErrorCode_ERROR_WRONG_PORT, .closing = true };
    ssize_t n;

    assert(port <= PORT_PEER);
    snprintf(e.message, sizeof e.message, "%s", words[port]);
    n = frame_put_error(ret, PORT_WORDS_MAX, &e);
    assert(n > 0);
    return (size_t)n;
}

int port_look(int fd, enum port port, uint8_t first)
{
    uint8_t got, frame[PORT_WORDS_MAX];
    ssize_t n = recv(fd, &got, 1, MSG_PEEK | MSG_DONTWAIT);

    if (n < 0)
        return -EAGAIN;
    if (n == 0 || got == first)
        return 0; /* an end is seen by whoever reads on */
    (void)send(fd, frame, port_words(port, frame), MSG_DONTWAIT | MSG_NOSIGNAL);
    /* If some input is unread when the connection is closed, the kernel sends a reset, and the
     * client loses the message. */
    (void)shutdown(fd, SHUT_WR);
    while (recv(fd, frame, sizeof frame, MSG_DONTWAIT) > 0) {
    }
    return -EPROTO;
}
