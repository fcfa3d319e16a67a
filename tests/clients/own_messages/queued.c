/*
 * queued.c - for test_own_messages.py. Its argument is the node's address. It learns the type
 * `fill`, and queues one such event when standard input has a byte.
 */
#include <errno.h>
#include <sluice.h>
#include <stdio.h>
#include <time.h>

static void on_receipt(void *arg, const struct sluice_receipt *receipt)
{
    puts(receipt->status == -ENOENT ? "ENOENT" : "other");
}

int main(int argc, char **argv)
{
    const struct sluice_custom event = { "oms", "a", NULL, (uint64_t)time(NULL) * 1000000000u };
    struct sluice_options options;
    struct sluice_client *c;

    setvbuf(stdout, NULL, _IOLBF, 0);
    sluice_options_init(&options);
    options.addresses = argv[1];
    options.on_receipt = on_receipt;
    if (sluice_open(&c, &options) != 0)
        return 1;
    while (sluice_type(c, "fill") == -ENOTCONN) {
    }
    puts("connected");
    getchar();
    printf("%d\n", sluice_send_custom(c, "fill", &event, 1, NULL, -1, NULL));
    sluice_flush(c, -1);
    sluice_close(c);
    return 0;
}
