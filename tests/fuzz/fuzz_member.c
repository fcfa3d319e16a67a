/*
 * fuzz_member.c - any bytes as a node's frames to a member of a group in libsluice. The program
 * gets only events of shares that it holds, and each Ack can be sent.
 */
#include <string.h>

#include "client/group.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static uint64_t held;

static int on_assign(void *arg, const struct sluice_assignment *a)
{
    assert(held == 0 && a->shares <= SLUICE_SHARES_MAX);
    for (size_t i = 0; i < a->n; i++) {
        assert(a->granted[i].share < a->shares && strlen(a->granted[i].after) >= 5);
        held |= 1ull << a->granted[i].share;
    }
    return 0;
}

static void on_revoke(void *arg, const struct sluice_assignment *a)
{
    assert(held != 0);
    held = 0;
}

static int on_batch(void *arg, const struct sluice_batch *b)
{
    assert(b->n > 0);
    for (size_t i = 0; i < b->n; i++)
        assert(held >> b->share[i] & 1);
    return 0;
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    assert((status == -ENOENT || status == -EIDRM) && strlen(message) < CLIENT_SENTENCE_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const struct sluice_member member = {
        .on_batch = on_batch, .on_error = on_error, .on_assign = on_assign, .on_revoke = on_revoke
    };
    static uint8_t no_input;
    static struct sluice_client c = { .mutex = PTHREAD_MUTEX_INITIALIZER,
                                      .connection = {
                                          .fd = -1, .has_subscribed = true, .input = &no_input } };
    int e = reading_new(&c.reading, &(struct sluice_subscription){ 0 }, NULL, NULL);
    sluice_v1_Ack ack;
    struct frame f;

    c.group = sluice_group_new(&member);
    assert(e == 0 && c.group != NULL);
    while (e == 0 && frame_parse_server(&f, data, bytes, CLIENT_INPUT_BYTES_MAX) == 0) {
        e = reading_take(&c, &f);
        if (reading_ack(&c, &ack))
            assert(frame_put_ack(c.connection.control, sizeof c.connection.control, &ack) > 0);
        data += f.frame_bytes;
        bytes -= f.frame_bytes;
    }
    sluice_group_revoke(&c);
    assert(held == 0);
    reading_free(c.reading);
    free(c.group);
    return 0;
}
