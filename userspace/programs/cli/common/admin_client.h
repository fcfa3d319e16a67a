/*
 * admin_client.h - the CLI's end of the admin socket, or of a connection over TLS to a node.
 *
 * Thread:  one.
 * Memory:  one buffer of a response, allocated when connected.
 * Errors:  0 or negative errno; -ETIMEDOUT: no answer in time; -ECONNRESET: the daemon hung up.
 */
#ifndef SLUICE_CLI_COMMON_ADMIN_CLIENT_H
#define SLUICE_CLI_COMMON_ADMIN_CLIENT_H

#include <sys/socket.h>

#include "net/admin_frame.h"
#include "net/tls/tls.h"

#define ADMIN_CLIENT_ERROR_BYTES 768u

struct admin_client {
    int fd;          /* -1: not connected */
    struct tls *tls; /* NULL: the socket */
    uint8_t *buf;
    size_t at, bytes; /* [at, bytes) was received, and is not used yet */
    bool answered;
    const char *port; /* the name of the port, if it is the wrong one; or NULL */
    /* For admin_client_probe(), which has to reach the same node, even if its name has several. */
    struct sockaddr_storage peer;
    socklen_t peer_bytes;
    struct tls_context *context; /* NULL: the socket */
};

int admin_client_open(struct admin_client *ret, const char *path);
/* address: HOST:PORT. On failure error is one sentence. -EINVAL: the arguments are wrong. */
int admin_client_open_tls(struct admin_client *ret, const char *address,
                          const struct tls_files *files, char error[ADMIN_CLIENT_ERROR_BYTES]);
/* Also accepts a client that was never opened, if it is zeroed and has fd -1. */
void admin_client_close(struct admin_client *c);
int admin_client_send(struct admin_client *c, const struct admin_request *r);
/* A sentence from TLS about the last error, or that this is another port; or NULL. */
const char *admin_client_error(const struct admin_client *c);
/* timeout_ms: for each piece that is received; -1: for ever. ret points into the buffer, and is
 * valid until the next call. */
int admin_client_next(struct admin_client *c, int timeout_ms, struct admin_response *ret);
/* Can admin_client_next() return without waiting? */
bool admin_client_ready(const struct admin_client *c);
/* Asks c's node for its status on a second connection. Returns 0 after any response. */
int admin_client_probe(const struct admin_client *c, int timeout_ms);

#endif
