/*
 * send.c - the C program of test_own_messages.py. Its argument is the node's address. Standard
 * input has one byte when the type is named, and then a serialized Execution.
 */
#include <errno.h>
#include <sluice.h>
#include <stdio.h>
#include <time.h>

static void on_receipt(void *arg, const struct sluice_receipt *receipt)
{
    for (size_t i = 0; i < receipt->outcomes; i++) {
        const struct sluice_outcome *o = &receipt->outcome[i];

        printf("%s%s%s\n", sluice_reason_name(o->reason), o->detail ? " " : "", o->detail ?: "");
    }
}

static void show(struct sluice_client *c, const char *type, const struct sluice_custom *e, size_t n)
{
    const int rc = sluice_send_custom(c, type, e, n, NULL, -1, NULL) ?: sluice_flush(c, -1);

    if (rc != 0)
        printf("%s %s\n", rc == -ENOENT ? "ENOENT" : "error", type);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    const uint64_t now_ns = (uint64_t)time(NULL) * 1000000000u;
    struct sluice_options options;
    struct sluice_client *c;
    struct sluice_stats stats;
    char body[256];

    sluice_options_init(&options);
    options.addresses = argv[1];
    options.on_receipt = on_receipt;
    if (sluice_open(&c, &options) != 0)
        return 1;
    while (sluice_type(c, "news") == -ENOTCONN) { /* so that no name has been asked for */
    }
    show(c, "news", &(struct sluice_custom){ "oms", "first", NULL, now_ns, NULL, 0 }, 1);
    getchar();
    const size_t bytes = fread(body, 1, sizeof body, stdin);
    const struct sluice_custom events[] = { { "oms", "good", "AAPL", now_ns, body, bytes },
                                            { "oms", "bad", "AAPL", now_ns, "\x0a\x01\xff", 3 },
                                            { "oms", "empty", "AAPL", now_ns, NULL, 0 } };

    show(c, "execution", events, 1);
    show(c, "execution", events, 2);
    show(c, "nothing", events, 1);
    show(c, "execution", events + 2, 1);
    sluice_stats(c, &stats);
    sluice_close(c);
    return stats.connects < 2;
}
