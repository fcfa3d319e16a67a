/*
 * fuzz_spool.c - any bytes as a segment of a collector's spool, and as the items of a record. The
 * record that is appended behind them is always found.
 */
#include <stdlib.h>

#include "base/file.h"
#include "collect/spool/coverage.h"
#include "base/spool/spool.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static int no_sync(enum file_op op, int fd) { return op == FILE_SYNC || op == FILE_SYNC_DIR; }

static void segment_read(const uint8_t *data, size_t bytes)
{
    char path[] = "/tmp/spool-XXXXXX";
    const int dir = open(mkdtemp(path), O_RDONLY), fd = file_create(dir, "0000000000000000.v1");
    struct buffer b = { 0 };
    struct spool s;

    file_fault = no_sync;
    if (file_write(fd, data, bytes, 0) < 0 || spool_open(&s, path, 4096) < 0 ||
        spool_append(&s, "last", 4, true) < 0)
        abort();
    for (uint64_t at = 0, before; (before = at) < s.end;) {
        buffer_reset(&b);
        (void)spool_read(&s, &at, &b);
        assert(at > before && at <= s.end);
    }
    assert(b.bytes == 4 && memcmp(b.at, "last", 4) == 0);
    spool_release(&s, s.end);
    spool_close(&s);
    if (file_remove(dir, "released") < 0 || file_remove(dir, "released.2") < 0 || rmdir(path) < 0)
        abort();
    buffer_fini(&b);
    close(fd);
    close(dir);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct wire in = wire_init(data, bytes);
    struct coverage c = { 0 };

    coverage_load(&c, in, 0);
    coverage_rewind(&c);
    for (struct item i; item_next(&in, &i);)
        coverage_add(&c, &i);
    for (size_t at = 0; at < c.ranges.bytes; at += sizeof(struct feed_range)) {
        const struct feed_range *r = (const void *)(c.ranges.at + at);

        assert(r->first <= r->last && strlen(r->stream) < FEED_NAME_BYTES);
    }
    coverage_fini(&c);
    segment_read(data, bytes);
    return 0;
}
