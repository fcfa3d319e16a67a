/*
 * archive_status.c - prints the bytes in each tier, and what a disaster would lose.
 */
#include "cli/archive/archive_status.h"

#include <inttypes.h>

#include "base/clock.h"

static const char *yes(bool is) { return is ? "yes" : "no"; }

static void bucket_rows(struct columns *t, const sluice_v1_ArchiveStatus *s, bool details)
{
    char n[COLUMNS_NUMBER_BYTES], bytes[CLI_BYTES_BYTES], time[CLI_TIME_BYTES];
    const uint64_t now_ns = clock_unix_ns();

    columns_text(t, "bucket");
    if (!s->is_listed) {
        columns_text(t, "%s: not listed yet", s->url);
        return;
    }
    columns_text(t, "%s: %s in %s packs, %" PRIu64 " of them not verified yet", s->url,
                 cli_bytes(bytes, s->bucket_bytes),
                 columns_number_text(n, s->bucket_packs, t->separators), s->unverified_packs);
    if (s->safe_ns != 0)
        columns_row(t, "archived", "up to record %s, of %s (%llu s ago)",
                    columns_number_text(n, s->safe_index, t->separators),
                    cli_time(time, s->safe_ns),
                    now_ns > s->safe_ns ? (now_ns - s->safe_ns) / NS_PER_S : 0);
    columns_row(t, "at risk", "%s events would be lost with all nodes",
                columns_number_text(n, s->unsafe_events, t->separators));
    for (const sluice_v1_ArchiveHole *h = s->holes; h < s->holes + s->holes_count; h++) {
        columns_row(t, "lost",
                    "records %" PRIu64 " to %" PRIu64 ", with %" PRIu64 " of %" PRIu64
                    " lost events",
                    h->first, h->last, h->events, s->lost_events);
    }
    if (!details)
        return;
    columns_row(
        t, "the store has", "versions: %s, encryption: %s, Object Lock: %s, storage classes: %s",
        yes(s->has_versions), yes(s->has_encryption), yes(s->has_lock), yes(s->has_classes));
    if (s->note[0] != '\0')
        columns_pair(t, "note", s->note);
}

void archive_status_rows(struct columns *t, const sluice_v1_ArchiveStatus *s, bool details)
{
    char n[COLUMNS_NUMBER_BYTES], a[CLI_BYTES_BYTES], b[CLI_BYTES_BYTES];

    columns_row(t, "tiers", "%s of segments, %s of local packs", cli_bytes(a, s->segment_bytes),
                cli_bytes(b, s->pack_bytes));
    if (s->disk_full_s != 0 || details)
        columns_row(t, "disk full",
                    s->disk_full_s != 0 ? "in %.1f days, at its recent pace" : "not in sight",
                    archive_days_until_full(s));
    if (details) {
        columns_row(t, "on this disk", "from record %s on; %s of older ones are cached",
                    columns_number_text(n, s->first_local_index, t->separators),
                    cli_bytes(a, s->cache_bytes));
        columns_pair(t, "encryption", s->encrypts ? "AES-256-GCM for new packs" : "off");
    }
    if (s->url[0] != '\0')
        bucket_rows(t, s, details);
    else if (details)
        columns_pair(t, "bucket", "none: see archive.url");
    if (s->problem[0] != '\0')
        columns_pair(t, "problem", s->problem);
}
