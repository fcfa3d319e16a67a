/*
 * verify.h - compares the table with a node's log, and changes neither.
 *
 * It reads every data file, and checks its size and checksum. Then it counts the log's events for
 * each file, up to the table's position. A file may have more rows only if retention has removed
 * some of its events.
 *
 * Thread:  any that may wait for a long time.
 * Memory:  1 MiB, and about 500 bytes for each file.
 */
#ifndef SLUICE_TABLE_VERIFY_H
#define SLUICE_TABLE_VERIFY_H

#include <pthread.h>

#include "proto/admin.pb.h"
#include "table/site.h"

/* Fills in *report as it goes, with the lock. Its `error` says why it could not finish. */
void table_verify(const struct site *site, pthread_mutex_t *lock,
                  sluice_v1_TableVerification *report);

#endif
