/*
 * http_chunks.c - see http_chunks.h. llhttp reads the chunks, and pauses after each size and after
 * each chunk, so one call of it finds at most one piece of data.
 */
#include "net/http/http_chunks.h"

#include <assert.h>
#include <string.h>

#define FRAME_BYTES 12u /* of a chunk without extensions: up to eight digits, and CRLF twice */

/* What one call of llhttp has found. */
struct step {
    struct http_chunks *c;
    const char *piece;
    size_t piece_bytes;
    bool is_chunk_complete;
};

static int on_size(llhttp_t *parser)
{
    const struct step *s = parser->data;

    s->c->is_last = parser->content_length == 0;
    return HPE_PAUSED;
}

static int on_data(llhttp_t *parser, const char *at, size_t bytes)
{
    struct step *s = parser->data;

    assert(s->piece_bytes == 0);
    s->piece = at;
    s->piece_bytes = bytes;
    return HPE_OK;
}

static int on_chunk_complete(llhttp_t *parser)
{
    struct step *s = parser->data;

    s->is_chunk_complete = true;
    return HPE_PAUSED;
}

/* llhttp reads a body only after a head, and the caller has read the real one. */
static void begin(struct http_chunks *c)
{
    static const char head[] = "PUT / HTTP/1.1\r\nTransfer-Encoding:chunked\r\n\r\n";
    static const llhttp_settings_t settings = { .on_chunk_header = on_size,
                                                .on_body = on_data,
                                                .on_chunk_complete = on_chunk_complete };

    llhttp_init(&c->parser, HTTP_REQUEST, &settings);
    const llhttp_errno_t e = llhttp_execute(&c->parser, head, strlen(head));

    assert(e == HPE_OK);
    c->is_begun = true;
}

enum chunks_read http_chunks_read(struct http_chunks *c, const uint8_t **data, size_t *bytes,
                                  const uint8_t **ret, size_t *ret_bytes)
{
    if (!c->is_begun)
        begin(c);
    while (*bytes > 0 && !c->is_done && !c->is_wrong) {
        const char *at = (const char *)*data;
        struct step s = { .c = c };

        c->parser.data = &s;
        const llhttp_errno_t e = llhttp_execute(&c->parser, at, *bytes);
        const size_t used =
            e == HPE_PAUSED ? (size_t)(llhttp_get_error_pos(&c->parser) - at) : *bytes;

        c->parser.data = NULL;
        llhttp_resume(&c->parser);
        *data += used;
        *bytes -= used;
        c->overhead += used - s.piece_bytes;
        c->is_wrong = (e != HPE_OK && e != HPE_PAUSED) || c->overhead > CHUNKS_OVERHEAD_BYTES_MAX;
        if (s.is_chunk_complete) {
            c->overhead -= c->overhead < FRAME_BYTES ? c->overhead : FRAME_BYTES;
            c->is_done = c->is_last;
            /* llhttp 8 lets an LF alone end the body, which a proxy may read in another way. */
            c->is_wrong |= (used > 1 ? at[used - 2] : c->last_byte) != '\r';
        }
        assert(used > 0);
        c->last_byte = at[used - 1];
        if (s.piece_bytes > 0) {
            *ret = (const uint8_t *)s.piece;
            *ret_bytes = s.piece_bytes;
            return CHUNKS_DATA;
        }
    }
    return c->is_wrong ? CHUNKS_WRONG : c->is_done ? CHUNKS_DONE : CHUNKS_MORE;
}
