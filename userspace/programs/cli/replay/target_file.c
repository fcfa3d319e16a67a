/*
 * target_file.c - replayed events in a file or on stdout: a line of JSON each, or protobuf.
 *
 * Protobuf is a row of EventBatch messages, each behind its length, as protobuf's writeDelimitedTo
 * has it, with the mark of the replay as its producer. Such a message is closed when it is long,
 * and whenever the buffer is written, so that a file always ends with a whole event.
 *
 * A file that cannot take any more is cut back to the last whole event.
 */
#include "cli/replay/target.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/private_file.h"
#include "cli/common/type_names.h"
#include "event/event_json.h"
#include "event/event_message.h"
#include "proto/event.pb.h"

#define BUFFER_BYTES (1u << 20)
#define BATCH_BYTES  61440u /* a message ends above that, because servers take frames of 64 KiB */
#define LENGTH_BYTES 3u     /* kept free in front of a message for its length */
#define TAIL_BYTES   (2u + REPLAY_PRODUCER_MAX)
#define EVENT_HEAD   4u
#define ROOM_BYTES   (EVENT_JSON_BYTES_MAX + 1)

static_assert(BATCH_BYTES + UINT16_MAX + EVENT_HEAD + TAIL_BYTES < 1u << 21, "three bytes");
static_assert(ROOM_BYTES > LENGTH_BYTES + EVENT_HEAD + UINT16_MAX + TAIL_BYTES,
              "the longest event");

struct target_file {
    struct target target;
    const char *path; /* for messages */
    const char *producer;
    bool protobuf;
    bool regular; /* it can be synced, and cut */
    int fd;
    uint64_t bytes; /* in it, if it is regular */
    size_t used;
    size_t batch; /* where the open message begins; SIZE_MAX: none */
    struct event_reading reading;
    struct event_view view;
    uint8_t buffer[BUFFER_BYTES];
};

static int refused(const struct target_file *f, int e)
{
    return cli_error(CLI_REFUSED, "%s: %s", f->path, strerror(e));
}

/* --- protobuf --------------------------------------------------------------------------------- */

/* Puts the mark behind the message's events, and the length in front of it. */
static void close_batch(struct target_file *f)
{
    uint8_t *begin = f->buffer + f->batch, *end = f->buffer + f->used, length[LENGTH_BYTES + 1];
    size_t bytes = strlen(f->producer), n;

    if (f->batch == SIZE_MAX)
        return;
    end = wire_put_varint(end, sluice_v1_EventBatch_producer_tag << 3 | WIRE_LENGTH);
    end = wire_put_varint(end, bytes);
    end = mempcpy(end, f->producer, bytes);
    bytes = (size_t)(end - begin) - LENGTH_BYTES;
    n = (size_t)(wire_put_varint(length, bytes) - length);
    assert(n <= LENGTH_BYTES);
    memcpy(begin, length, n);
    if (n < LENGTH_BYTES)
        memmove(begin + n, begin + LENGTH_BYTES, bytes);
    f->used = f->batch + n + bytes;
    f->batch = SIZE_MAX;
}

static void put_protobuf(struct target_file *f, const struct event_out *event)
{
    uint8_t *to;

    if (f->batch != SIZE_MAX && f->used - f->batch + event->event_bytes > BATCH_BYTES)
        close_batch(f);
    if (f->batch == SIZE_MAX) {
        f->batch = f->used;
        f->used += LENGTH_BYTES;
    }
    to = wire_put_varint(f->buffer + f->used, sluice_v1_EventBatch_events_tag << 3 | WIRE_LENGTH);
    to = wire_put_varint(to, event->event_bytes);
    to = mempcpy(to, event->event, event->event_bytes);
    f->used = (size_t)(to - f->buffer);
}

/* --- writing ---------------------------------------------------------------------------------- */

static int file_flush(struct target *t)
{
    struct target_file *f = (struct target_file *)t;
    size_t done = 0;

    close_batch(f);
    while (done < f->used) {
        ssize_t n = write(f->fd, f->buffer + done, f->used - done);

        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0) {
            int e = n < 0 ? errno : EIO;

            f->used = 0;
            if (f->regular && ftruncate(f->fd, (off_t)f->bytes) < 0)
                return refused(f, errno);
            return refused(f, e);
        }
        done += (size_t)n;
    }
    f->bytes += done;
    f->used = 0;
    return CLI_OK;
}

static int file_put(struct target *t, const struct event_out *event)
{
    struct target_file *f = (struct target_file *)t;
    ssize_t n;
    int rc;

    if (BUFFER_BYTES - f->used < ROOM_BYTES && (rc = file_flush(t)) != CLI_OK)
        return rc;
    if (f->protobuf) {
        put_protobuf(f, event);
        return CLI_OK;
    }
    n = event_view_init(&f->view, event->event, event->event_bytes, event->enrichment,
                        event->enrichment_bytes, type_name);
    f->view.reading = &f->reading;
    if (n == 0)
        n = event_json_put((char *)f->buffer + f->used, BUFFER_BYTES - f->used, &f->view);
    if (n < 0)
        return cli_error(CLI_REFUSED, "an event of the log cannot be read: %s", strerror((int)-n));
    f->used += (size_t)n;
    f->buffer[f->used++] = '\n';
    return CLI_OK;
}

static int file_settle(struct target *t, struct replay_place *place)
{
    struct target_file *f = (struct target_file *)t;
    int rc = file_flush(t);

    if (rc == CLI_OK && f->regular && fdatasync(f->fd) < 0)
        rc = refused(f, errno);
    place->file_bytes = f->regular ? f->bytes : 0;
    return rc;
}

static int file_end(struct target *t) { return (void)t, CLI_OK; }

static void file_close(struct target *t)
{
    struct target_file *f = (struct target_file *)t;

    if (f->fd >= 0 && f->fd != STDOUT_FILENO)
        close(f->fd);
    free(f);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* When a replay continues, the file ends with the last event that is known to be durable. */
static int take_file(struct target_file *f, const struct replay_options *o,
                     const struct replay_place *place)
{
    struct stat st;

    if (fstat(f->fd, &st) < 0)
        return refused(f, errno);
    f->regular = S_ISREG(st.st_mode);
    if (!f->regular)
        return CLI_OK;
    f->bytes = (uint64_t)st.st_size;
    if (f->fd == STDOUT_FILENO) /* stdout is the shell's, which may append to a file */
        return CLI_OK;
    if (!place->begun && o->query.after == NULL && f->bytes > 0)
        return cli_error(CLI_REFUSED,
                         "%s is there already: remove it, or name another file; with --after, the "
                         "events are appended",
                         f->path);
    if (place->begun) {
        if (f->bytes < place->file_bytes)
            return cli_error(
                CLI_REFUSED,
                "%s has lost events since this replay stopped: start it again from the beginning",
                f->path);
        f->bytes = place->file_bytes;
        if (ftruncate(f->fd, (off_t)f->bytes) < 0)
            return refused(f, errno);
    }
    return lseek(f->fd, (off_t)f->bytes, SEEK_SET) < 0 ? refused(f, errno) : CLI_OK;
}

int target_file_open(struct target **ret, const struct replay_options *o, const char *path,
                     const struct replay_place *place)
{
    static const struct target_kind kind = { file_put, file_flush, file_settle, file_end,
                                             file_close };
    struct target_file *f = malloc(sizeof *f);

    if (f == NULL)
        return cli_error(CLI_REFUSED, "no memory");
    memset(f, 0, offsetof(struct target_file, view));
    *ret = &f->target;
    f->target.kind = &kind;
    f->path = path != NULL ? path : "the output";
    f->producer = o->producer;
    f->protobuf = o->protobuf;
    f->batch = SIZE_MAX;
    f->fd = path != NULL ? private_open(AT_FDCWD, path, O_WRONLY | O_NOCTTY) : STDOUT_FILENO;
    return f->fd < 0 ? refused(f, errno) : take_file(f, o, place);
}
