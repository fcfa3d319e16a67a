/*
 * survey.h - estimates the events in the spill that an earlier process has left.
 *
 * Records and events vary in size, so the survey divides the spill into slices, and reads the
 * beginning of each. It reads a spill of up to 8 MiB completely.
 *
 * Thread:  the spill job's.
 * Errors:  a slice that cannot be read counts like the one before it. The replay reports the error.
 */
#ifndef SLUICE_INGEST_SPILL_SURVEY_H
#define SLUICE_INGEST_SPILL_SURVEY_H

#include "base/spool/spool.h"

#define SURVEY_SLICES 32u

struct survey {
    struct survey_slice {
        uint64_t start, end; /* positions in the spool */
        double events_per_byte;
    } slice[SURVEY_SLICES];
};

void survey_init(struct survey *s, struct spool *spool);
double survey_events_from(const struct survey *s, uint64_t position);

#endif
