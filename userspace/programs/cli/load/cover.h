/*
 * cover.h - the sources, types, symbols and times that a run's files cover (docs/design/loads.md).
 * A cover begins as zeros, takes rows, and is then sorted once. While a file has had only cancels
 * and corrections of a series, each of them gets a span of its own.
 *
 * Memory:  about 200 bytes for each series, and 56 for each span.
 */
#ifndef SLUICE_CLI_LOAD_COVER_H
#define SLUICE_CLI_LOAD_COVER_H

#include "cli/load/digest_map.h"
#include "net/trades/known_rows.h"

struct cover_series {
    char source[KNOWN_SOURCE_BYTES], symbol[KNOWN_SYMBOL_BYTES];
    uint8_t type;
    uint64_t amended_from_ns, amended_to_ns; /* its last file's times up to the first trade */
    size_t span, spans; /* in a sorted cover: its first span, and their number */
};

struct cover_span {
    uint64_t first_ns, last_ns, rows, file;
    uint64_t bar_ns; /* the length of its first bar, or 0 */
    size_t series;
    bool has_ties;    /* several of its rows may have the same time */
    bool only_amends; /* it has one time, and its rows are cancels or corrections */
};

struct cover {
    struct cover_series *series;
    size_t series_n, series_room;
    struct cover_span *span;
    size_t spans, span_room;
    /* The low 32 bits are the place of the series, counted from 1. Until the cover is sorted, the
     * high bits are that of its last span, so that a row need not read its series. */
    struct digest_map places;
};

/* The ways in which the files have moved, if they are a window such as the last 30 days. */
struct cover_motion {
    bool is_forward, is_backward;
};

/* Identifies the series of a row. */
uint64_t cover_series_key(const struct row_fields *f);
/* Is the event a cancel or a correction? */
bool cover_is_amendment(const struct row_fields *f);
/* Files are numbered from 1. Without memory the program ends, as with cli_alloc(). */
void cover_add(struct cover *c, const struct row_fields *f, uint64_t file);
/* Orders the spans by source, series and time, and joins those that overlap. */
void cover_sort(struct cover *c);
/* Leaves an empty cover. */
void cover_fini(struct cover *c);

/* The following functions need a sorted cover. */

/* Returns the event's series, or NULL. */
const struct cover_series *cover_find_series(const struct cover *c, const struct row_fields *f);
/* Has a moving window of the series left this time behind? */
bool cover_has_left(const struct cover *c, const struct cover_series *s, struct cover_motion motion,
                    uint64_t ns);
/* Returns the span that has the event, or NULL. */
const struct cover_span *cover_find(const struct cover *c, const struct row_fields *f);
/* Returns the position of the first span after `span` that has another source. */
size_t cover_source_end(const struct cover *c, size_t span);

static inline uint64_t cover_series_first_ns(const struct cover *c, const struct cover_series *s)
{
    return c->span[s->span].first_ns;
}

static inline uint64_t cover_series_last_ns(const struct cover *c, const struct cover_series *s)
{
    return c->span[s->span + s->spans - 1].last_ns;
}

static inline const struct cover_series *cover_series_of(const struct cover *c, size_t span)
{
    return &c->series[c->span[span].series];
}

#endif
