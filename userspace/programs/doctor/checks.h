/*
 * checks.h - shared by the checks of doctor.h.
 *
 * A check looks at the host, and a function doctor_judge_x() judges what it has found. So tests can
 * judge hosts that they do not have.
 */
#ifndef SLUICE_DOCTOR_CHECKS_H
#define SLUICE_DOCTOR_CHECKS_H

#include <stdint.h>
#include <sys/timex.h>

#include "doctor/doctor.h"

/* Adds a finding. doctor_cost() and doctor_mend() complete the last one. */
void doctor_say(struct doctor *d, enum doctor_level level, const char *subject, const char *format,
                ...) __attribute__((format(printf, 4, 5)));
void doctor_cost(struct doctor *d, const char *format, ...) __attribute__((format(printf, 2, 3)));
void doctor_mend(struct doctor *d, const char *format, ...) __attribute__((format(printf, 2, 3)));

void doctor_kernel(struct doctor *d);
void doctor_judge_release(struct doctor *d, const char *release);
void doctor_judge_huge_pages(struct doctor *d, const char *enabled);
/* UINT64_MAX: no limit */
void doctor_judge_descriptors(struct doctor *d, uint64_t limit);

void doctor_clock(struct doctor *d);
/* state: what adjtimex() has returned */
void doctor_judge_clock(struct doctor *d, int state, const struct timex *t);

struct doctor_disk {
    const char *directory;
    long type; /* of the file system, as statfs() has it */
    uint64_t bytes, free_bytes;
    bool unwritable;   /* nothing could be written there, so the rest is not known: */
    bool direct;       /* it has O_DIRECT */
    uint64_t write_ns; /* of a durable write, the median; 0: not known */
};
void doctor_disk(struct doctor *d);
void doctor_judge_disk(struct doctor *d, const struct doctor_disk *disk);

/* The directory, or the nearest above it that exists already. */
void doctor_find_directory(const char *dir, char ret[CONFIG_PATH_BYTES]);
/* Returns false, after a finding, if sluiced.service has this configuration, and may not write the
 * directory. A path that is not absolute, such as an S3 URL, is not examined. */
bool doctor_service_may_write(struct doctor *d, const char *subject, const char *path);

struct doctor_mount {
    const char *directory;
    dev_t device;
    const char *source; /* the device's path; may be NULL */
    bool fscrypt;
};
void doctor_encryption(struct doctor *d, const char *directory);
/* sys: where sysfs is mounted */
void doctor_judge_encryption(struct doctor *d, const char *sys, const struct doctor_mount *m);

/* spare_bytes: the memory that the lowered configuration leaves of the limit. */
void doctor_log_growth(struct doctor *d, uint64_t spare_bytes);

void doctor_network(struct doctor *d);
void doctor_judge_buffers(struct doctor *d, uint64_t rmem_max);
/* name: tcp_rmem or tcp_wmem; values: the three numbers of that sysctl. */
void doctor_judge_tcp_buffer(struct doctor *d, const char *name, const char *values);

void doctor_multicast(struct doctor *d);

void doctor_certificates(struct doctor *d);
void doctor_access(struct doctor *d);

void doctor_rules(struct doctor *d);
void doctor_archive(struct doctor *d);
void doctor_libraries(struct doctor *d);

#endif
