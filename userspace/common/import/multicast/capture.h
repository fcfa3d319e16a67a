/*
 * capture.h - the events of a packet capture (pcap, pcapng) of ITCH or IEX, or of an ITCH day file.
 *
 * Thread:  one reader, one thread.
 * Memory:  that of sequencer.h, and the events of the datagrams that it releases at once.
 * Errors:  a sentence that goes on from the file's name. It follows all events that can be made.
 */
#ifndef SLUICE_IMPORT_MULTICAST_CAPTURE_H
#define SLUICE_IMPORT_MULTICAST_CAPTURE_H

#include "config/config.h"
#include "import/input.h"
#include "import/multicast/decoder.h"

#define CAPTURE_GROUPS_MAX 16u
#define CAPTURE_LIST_BYTES 1024u

enum capture_kind { CAPTURE_NONE, CAPTURE_PACKETS, CAPTURE_DAY };

struct capture;

/* The groups that the user has chosen. With none, the capture's first feed is read. */
struct capture_choice {
    unsigned n;
    struct config_endpoint group[CAPTURE_GROUPS_MAX];
};

enum capture_kind capture_kind_of(const uint8_t *head, size_t bytes);
/* `source` and `day` are as in struct decoder_output, but a day file needs its day. Borrows
 * `source` and `error`. Returns NULL without memory. */
struct capture *capture_open(const struct input *in, enum capture_kind kind, const char *source,
                             int32_t day, char *error, size_t error_bytes);
/* Call it before the first event. `warn` is called once if the source may get two markets. */
typedef void (*capture_warn_fn)(void *arg, const char *sentence);
void capture_choose(struct capture *c, const struct capture_choice *choice, capture_warn_fn warn,
                    void *arg);
/* Lists the feeds among the first million packets, whose events it discards. */
void capture_list(struct capture *c, char ret[CAPTURE_LIST_BYTES]);
void capture_close(struct capture *c); /* safe on NULL */
/* Returns the bytes of the next event, or 0 at the end. Just before the end, -EINVAL says that
 * events are missing, and -EILSEQ that the file cannot be read on. */
int capture_next(struct capture *c, uint8_t to[DECODER_EVENT_BYTES_MAX]);
/* Returns false if the next event may take long. */
bool capture_is_ready(struct capture *c);

#endif
