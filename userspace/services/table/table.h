/*
 * table.h - a node's part in the Iceberg table: the writer's thread, and the answers to operators.
 *
 * Nothing else in the node waits for it. While the bucket is slow or away, the table falls behind,
 * and the status has a sentence.
 *
 * Thread:  `sluice-table` writes while the node has the lease (lease.h), and `sluice-verify` runs
 *          on request. Both have a low priority. The status and requests on any but workers and the
 *          cluster thread.
 */
#ifndef SLUICE_TABLE_TABLE_H
#define SLUICE_TABLE_TABLE_H

#include "proto/admin.pb.h"
#include "query/follow/committed.h"
#include "query/follow/consumer.h"
#include "table/writer.h"

struct table;

struct table_config {
    const struct config *config; /* it has a table.url */
    struct cluster *cluster;
    struct store *store;
    const char *log_dir;
    type_name_fn (*type_names)(void *arg); /* as that of a record_source */
    void *type_names_arg;
    struct consumers *consumers;
    const struct bucket *archive; /* its fence holds for the table, too; NULL: there is none */
    struct parts *parts;          /* as in struct site */
};

/* Borrows all of the configuration. table_close() is due in every case. */
int table_start(struct table **ret, const struct table_config *config, char why[BUCKET_WHY_BYTES]);
/* Ends the threads, and the requests that are under way. Both are safe on NULL. */
void table_stop(struct table *t);
void table_close(struct table *t);

/* The table's place for archive/home.h. The node must belong to a cluster. */
uint64_t table_place(const struct table *t);
struct bucket *table_warehouse(const struct table *t);
/* Ends the job's pause after a failure. */
void table_wake(struct table *t);

/* Does not ask the bucket, so only the leader knows the table's figures. */
void table_status(struct table *t, sluice_v1_TableStatus *ret);
/* Has its writer crashed so often that no node writes it? */
bool table_is_stopped(struct table *t);
/* May wait for the bucket. Returns 0, or a negative errno with a sentence. */
int table_answer(struct table *t, const sluice_v1_TableRequest *request,
                 sluice_v1_TableResponse *ret, char why[BUCKET_WHY_BYTES]);

#endif
