/*
 * sqlite.c - a day of trades in SQLite, and the questions of tests/lib/questions.h: `sqlite FILE
 * EVENTS`. FILE is made anew.
 *
 * The table is in the order of symbol and time, with an index of ids, as fits the questions best.
 * Answers are read column by column.
 */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/lib/questions.h"

#define TRANSACTION 50000u /* events */

static sqlite3 *db;

static void must(int ok)
{
    if (ok)
        return;
    fprintf(stderr, "sqlite: %s\n", sqlite3_errmsg(db));
    exit(1);
}

static void run(const char *sql) { must(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK); }

static sqlite3_stmt *prepare(const char *sql)
{
    sqlite3_stmt *s;

    must(sqlite3_prepare_v2(db, sql, -1, &s, NULL) == SQLITE_OK);
    return s;
}

static void load(uint64_t events)
{
    static struct trades trades;
    struct sample_trade t;
    sqlite3_stmt *s;

    run("CREATE TABLE trades(source TEXT, id TEXT NOT NULL, ts INTEGER NOT NULL, symbol TEXT NOT "
        "NULL, price INTEGER, size INTEGER, type INTEGER, PRIMARY KEY(symbol, ts, id)) WITHOUT "
        "ROWID; CREATE TABLE symbols(symbol TEXT PRIMARY KEY) WITHOUT ROWID; BEGIN");
    s = prepare("INSERT INTO trades VALUES(?,?,?,?,?,?,1)");
    trades_init(&trades, events);
    for (uint64_t i = 0; i < events; i++) {
        trades_next(&trades, &t);
        sqlite3_bind_text(s, 1, t.source, -1, SQLITE_STATIC);
        sqlite3_bind_text(s, 2, t.id, -1, SQLITE_STATIC);
        sqlite3_bind_int64(s, 3, (sqlite3_int64)t.time_ns);
        sqlite3_bind_text(s, 4, t.symbol, -1, SQLITE_STATIC);
        sqlite3_bind_int64(s, 5, t.price);
        sqlite3_bind_int64(s, 6, t.size);
        must(sqlite3_step(s) == SQLITE_DONE);
        sqlite3_reset(s);
        if (i % TRANSACTION == TRANSACTION - 1)
            run("COMMIT; BEGIN");
    }
    sqlite3_finalize(s);
    run("COMMIT; CREATE UNIQUE INDEX by_id ON trades(id); INSERT OR IGNORE INTO symbols SELECT "
        "DISTINCT symbol FROM trades; PRAGMA wal_checkpoint(TRUNCATE); ANALYZE");
}

/* ?1: id, ?2: symbol, ?3 and ?4: from and to */
static const char *const sql[QUESTION_N] = {
    [QUESTION_ID] = "SELECT * FROM trades WHERE id=?1",
    [QUESTION_SYMBOL_10S] = "SELECT * FROM trades WHERE symbol=?2 AND ts>=?3 AND ts<?4 ORDER BY ts",
    [QUESTION_SYMBOL_1000] =
        "SELECT * FROM trades WHERE symbol=?2 AND ts>=?3 ORDER BY ts LIMIT 1000",
    [QUESTION_SECOND] = "SELECT * FROM trades WHERE symbol IN (SELECT symbol FROM symbols) AND "
                        "ts>=?3 AND ts<?4",
    [QUESTION_BY_SYMBOL] = "SELECT symbol, count(*) FROM trades GROUP BY symbol",
    [QUESTION_BY_MINUTE] = "SELECT ts/60000000000 m, count(*) FROM trades WHERE type=1 GROUP BY m",
    [QUESTION_BARS] =
        "SELECT m, (SELECT price FROM trades WHERE symbol=?2 AND ts=t0 LIMIT 1), h, l, (SELECT "
        "price FROM trades WHERE symbol=?2 AND ts=t1 LIMIT 1), v FROM (SELECT ts/60000000000 m, "
        "min(ts) t0, max(ts) t1, max(price) h, min(price) l, sum(size) v FROM trades WHERE "
        "symbol=?2 AND ts>=?3 AND ts<?4 GROUP BY m)",
};

static uint64_t ask(void *arg, const struct question *q)
{
    static sqlite3_stmt *prepared[QUESTION_N];
    static volatile int64_t seen;
    sqlite3_stmt *s = prepared[q->kind];
    uint64_t rows = 0;
    int e;

    if (s == NULL)
        s = prepared[q->kind] = prepare(sql[q->kind]);
    sqlite3_bind_text(s, 1, q->id, -1, SQLITE_STATIC);
    sqlite3_bind_text(s, 2, q->symbol, -1, SQLITE_STATIC);
    sqlite3_bind_int64(s, 3, (sqlite3_int64)q->from_ns);
    sqlite3_bind_int64(s, 4, (sqlite3_int64)q->to_ns);
    for (; (e = sqlite3_step(s)) == SQLITE_ROW; rows++)
        for (int i = 0; i < sqlite3_column_count(s); i++)
            seen += sqlite3_column_type(s, i) == SQLITE_TEXT ? sqlite3_column_text(s, i)[0]
                                                             : sqlite3_column_int64(s, i);
    must(e == SQLITE_DONE);
    sqlite3_reset(s);
    return rows;
}

int main(int argc, char **argv)
{
    uint64_t events = argc == 3 ? strtoull(argv[2], NULL, 10) : 0;

    if (events == 0) {
        fprintf(stderr, "usage: sqlite FILE EVENTS\n");
        return 2;
    }
    remove(argv[1]);
    must(sqlite3_open(argv[1], &db) == SQLITE_OK);
    run("PRAGMA page_size=16384; PRAGMA journal_mode=WAL; PRAGMA mmap_size=17179869184; PRAGMA "
        "cache_size=-262144; PRAGMA temp_store=MEMORY");
    fprintf(stderr, "# SQLite %s\n", sqlite3_libversion());
    load(events);
    questions_measure("peer sqlite", NULL, events, ask, NULL);
    sqlite3_close(db);
    return 0;
}
