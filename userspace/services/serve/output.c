/*
 * output.c - encrypts a connection's output piece by piece, and sends it; see output.h.
 */
#include "serve/output.h"

#include <errno.h>
#include <sys/socket.h>

/* Sends from *at to end, or until the socket is full, and adds the bytes to *sent. */
static int send_bytes(int fd, const uint8_t *data, size_t *at, size_t end, size_t *sent)
{
    while (*at < end) {
        const ssize_t n = send(fd, data + *at, end - *at, MSG_DONTWAIT | MSG_NOSIGNAL);

        if (n <= 0)
            return errno == EAGAIN || errno == EINTR ? 0 : -errno;
        *at += (size_t)n;
        *sent += (size_t)n;
    }
    return 0;
}

/* Encrypts a piece, when the last one was sent. */
static int encrypt(struct output *o, struct tls *tls, const uint8_t *data, size_t *at, size_t end)
{
    ssize_t n = 0;

    if (*at < end)
        n = tls_writev(tls, &(struct iovec){ (void *)(uintptr_t)(data + *at), end - *at }, 1);
    if (n > 0)
        *at += (size_t)n;
    o->at = 0;
    o->bytes = tls_drain(tls, o->cipher, sizeof o->cipher);
    return n < 0 && n != -EAGAIN ? (int)n : 0;
}

ssize_t output_send(struct output *o, int fd, struct tls *tls, const void *data, size_t *at,
                    size_t end)
{
    size_t sent = 0;
    int e = tls != NULL ? send_bytes(fd, o->cipher, &o->at, o->bytes, &sent)
                        : send_bytes(fd, data, at, end, &sent);

    while (tls != NULL && e == 0 && o->at == o->bytes) {
        e = encrypt(o, tls, data, at, end);
        if (e < 0 || o->bytes == 0)
            break;
        e = send_bytes(fd, o->cipher, &o->at, o->bytes, &sent);
    }
    return e < 0 ? e : (ssize_t)sent;
}

ssize_t output_flush(struct output *o, int fd, struct tls *tls)
{
    size_t none = 0;

    return output_send(o, fd, tls, "", &none, 0);
}
