/*
 * fuzz_websocket.c - any bytes from a WebSocket server. The messages and the error have to be the
 * same however the bytes are cut. The first byte chooses the cuts, and whether a valid handshake
 * comes first. The connection is made up, so there is no socket.
 */
#include <assert.h>
#include <errno.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>
#include <sys/param.h>

#include "base/hash.h"
#include "collect/websocket.h"
#include "net/transfer.h"

#define MESSAGE_BYTES_MAX 1000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
typeof(transfer_connect) __wrap_transfer_connect;
typeof(transfer_read) __wrap_transfer_read;
typeof(transfer_write) __wrap_transfer_write;
typeof(transfer_read_ahead) __wrap_transfer_read_ahead;

static const char head[] = "HTTP/1.1 101 \r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
                           "Sec-WebSocket-Accept: 0123456789012345678901234567\r\n\r\n";
static char input[1 << 16];
static size_t at, end, piece, reads;

int __wrap_transfer_connect(struct transfer_pool *p, struct transfer *x, struct transfer_request *r)
{
    return 0;
}

void __wrap_transfer_read_ahead(struct transfer *x) {}

ssize_t __wrap_transfer_read(struct transfer *x, void *ret, size_t bytes)
{
    if (++reads % 3 == 0)
        return -EAGAIN;
    bytes = MIN(MIN(bytes, piece), end - at);
    memcpy(ret, input + at, bytes);
    at += bytes;
    return (ssize_t)bytes;
}

ssize_t __wrap_transfer_write(struct transfer *x, const void *data, size_t bytes)
{
    uint8_t key[] = "012345678901234567890123258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
    uint8_t digest[SHA_DIGEST_LENGTH], accept[32];

    if (reads == 0) {
        memcpy(key, strstr(data, "Key: ") + 5, 24);
        EVP_EncodeBlock(accept, SHA1(key, sizeof key - 1, digest), sizeof digest);
        memcpy(input + sizeof head - 33, accept, 28);
    }
    return (ssize_t)bytes;
}

static uint32_t run(bool has_head, size_t piece_bytes)
{
    const struct websocket_options o = { "ws://127.0.0.1/", "", NULL, MESSAGE_BYTES_MAX };
    struct websocket_fault fault;
    struct websocket *w;
    const char *message;
    bool is_open = false;
    uint32_t sum = 0;
    size_t bytes;
    int step = websocket_open(&w, &o, &fault);

    assert(step == 0);
    at = has_head ? 0 : strlen(head);
    piece = piece_bytes;
    for (reads = 0; step >= 0;) {
        step = websocket_next(w, &message, &bytes, &fault);
        is_open |= step == WEBSOCKET_OPENED;
        if (step != WEBSOCKET_WAIT && is_open)
            sum = crc32c(sum, &step, sizeof step);
        if (step == WEBSOCKET_MESSAGE) {
            assert(bytes <= MESSAGE_BYTES_MAX && message[bytes] == '\0');
            sum = crc32c(sum, message, bytes);
        }
    }
    assert(is_open == has_head && fault.sentence[0] != '\0');
    websocket_close(w);
    return sum;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0 || size > sizeof input - sizeof head)
        return 0;
    memcpy(stpcpy(input, head), data + 1, size - 1);
    end = strlen(head) + size - 1;
    const uint32_t whole = run(data[0] & 1, SIZE_MAX), cut = run(data[0] & 1, data[0] / 2u + 1);

    assert(whole == cut);
    return 0;
}
