/*
 * exactly_once.c - stores each trade exactly once in SQLite. Run any number of copies.
 *
 *   cc -o exactly_once exactly_once.c $(pkg-config --cflags --libs sluice sqlite3)
 *   ./exactly_once 127.0.0.1:7400 GROUP trades.db [STALL_S]
 *
 * docs/read/exactly-once.md explains the steps. Any failure ends the process, which rolls the open
 * transaction back and hands the shares to the other copies.
 */
#include <err.h>
#include <errno.h>
#include <pb_decode.h>
#include <signal.h>
#include <sluice.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

/* Field numbers of event.proto. A larger program would generate a decoder from that file. */
enum { EVENT_ID = 3, EVENT_SYMBOL = 5, EVENT_ENRICHMENT = 15, ENRICHMENT_INGESTION_ID = 1 };

struct bytes {
    const void *data;
    size_t n;
};

/* The values of the SQL statements' parameters. */
struct row {
    const struct sluice_assignment *assignment;
    uint32_t share;
    long long index, slot, last_index, last_slot;
    struct bytes id, symbol;
};

static sqlite3 *db;

/* Returns a length-delimited field of a protobuf message, or an empty text. */
static struct bytes field(struct bytes message, uint32_t wanted)
{
    pb_istream_t in = pb_istream_from_buffer(message.data, message.n);
    pb_wire_type_t type;
    uint32_t number, n;
    bool at_end;

    while (pb_decode_tag(&in, &type, &number, &at_end)) {
        if (number != wanted && pb_skip_field(&in, type))
            continue;
        if (number != wanted || !pb_decode_varint32(&in, &n) || n > in.bytes_left)
            errx(1, "invalid event");
        return (struct bytes){ (const char *)message.data + message.n - in.bytes_left, n };
    }
    return (struct bytes){ "", 0 };
}

static struct row row_at(const struct sluice_assignment *a, uint32_t share, const char *position)
{
    struct row r = { .assignment = a, .share = share };

    if (sscanf(position, "%*u-%lld-%lld", &r.index, &r.slot) != 2)
        errx(1, "invalid position %s", position);
    return r;
}

static void execute(const char *sql)
{
    if (sqlite3_exec(db, sql, NULL, NULL, NULL) != SQLITE_OK)
        errx(1, "%s", sqlite3_errmsg(db));
}

/* Runs a statement with the parameters that it names. Returns true if it gives a row. */
static bool run(const char *sql, const struct row *r)
{
    sqlite3_stmt *s;

    if (sqlite3_prepare_v2(db, sql, -1, &s, NULL) != SQLITE_OK)
        errx(1, "%s", sqlite3_errmsg(db));
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":share"), r->share);
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":shares"), r->assignment->shares);
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":index"), r->index);
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":slot"), r->slot);
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":last_index"), r->last_index);
    sqlite3_bind_int64(s, sqlite3_bind_parameter_index(s, ":last_slot"), r->last_slot);
    sqlite3_bind_text(s, sqlite3_bind_parameter_index(s, ":generation"), r->assignment->generation,
                      -1, NULL);
    sqlite3_bind_text(s, sqlite3_bind_parameter_index(s, ":id"), r->id.data, (int)r->id.n, NULL);
    sqlite3_bind_text(s, sqlite3_bind_parameter_index(s, ":symbol"), r->symbol.data,
                      (int)r->symbol.n, NULL);
    const bool has_row = sqlite3_step(s) == SQLITE_ROW;

    if (sqlite3_finalize(s) != SQLITE_OK)
        errx(1, "%s", sqlite3_errmsg(db));
    return has_row;
}

static void load_last_generation(char *to, size_t room)
{
    const char *sql = "SELECT ifnull(max(generation), '') FROM shares";
    sqlite3_stmt *s;

    if (sqlite3_prepare_v2(db, sql, -1, &s, NULL) != SQLITE_OK || sqlite3_step(s) != SQLITE_ROW)
        errx(1, "%s", sqlite3_errmsg(db));
    snprintf(to, room, "%s", (const char *)sqlite3_column_text(s, 0));
    sqlite3_finalize(s);
}

static void set_position(const struct row *r)
{
    run("UPDATE shares SET log_index = :index, slot = :slot WHERE share = :share", r);
}

/* Claims the shares in the database, so that their previous readers can no longer write. */
static int on_assign(void *arg, const struct sluice_assignment *a)
{
    execute("BEGIN IMMEDIATE");
    for (size_t i = 0; i < a->n; i++) {
        const struct row r = row_at(a, a->granted[i].share, a->granted[i].after);

        if (run("SELECT 1 FROM shares WHERE shares != :shares", &r))
            errx(1, "the database was written with another number of shares");
        if (run("SELECT 1 FROM shares WHERE share = :share AND generation > :generation", &r))
            errx(1, "a newer member has taken share %u", r.share);
        run("INSERT INTO shares VALUES (:share, :shares, :generation, :index, :slot) "
            "ON CONFLICT (share) DO UPDATE SET generation = :generation",
            &r);
        if (a->granted[i].rollback) {
            run("DELETE FROM trades WHERE share = :share AND (log_index, slot) > (:index, :slot)",
                &r);
            set_position(&r);
        }
    }
    execute("COMMIT");
    return 0;
}

/* Deletes the trades that an operator has withdrawn. */
static int on_withdrawal(void *arg, const struct sluice_withdrawal *w)
{
    struct row r = { .assignment = w->assignment };

    execute("BEGIN IMMEDIATE");
    if (!run("SELECT 1 FROM shares WHERE generation = :generation", &r))
        errx(1, "newer members have taken this member's shares");
    for (size_t i = 0; i < w->n; i++) {
        r.index = (long long)w->span[i].first_index;
        r.slot = w->span[i].first_slot;
        r.last_index = (long long)w->span[i].last_index;
        r.last_slot = w->span[i].last_slot;
        run("DELETE FROM trades WHERE (log_index, slot) BETWEEN (:index, :slot) "
            "AND (:last_index, :last_slot)",
            &r);
    }
    execute("COMMIT");
    return 0;
}

/* Stores a trade, unless it is a repeat. */
static void store(const struct sluice_assignment *a, uint32_t share, struct bytes event)
{
    const struct bytes at = field(field(event, EVENT_ENRICHMENT), ENRICHMENT_INGESTION_ID);
    char position[64];

    snprintf(position, sizeof position, "%.*s", (int)at.n, (const char *)at.data);
    struct row r = row_at(a, share, position);

    r.id = field(event, EVENT_ID);
    r.symbol = field(event, EVENT_SYMBOL);
    if (!run("SELECT 1 FROM shares WHERE share = :share AND generation = :generation", &r))
        errx(1, "a newer member has taken share %u", share);
    if (run("SELECT 1 FROM shares WHERE share = :share AND (log_index, slot) < (:index, :slot)",
            &r)) {
        run("INSERT INTO trades VALUES (:share, :index, :slot, :id, :symbol)", &r);
        set_position(&r);
    }
}

static int on_batch(void *arg, const struct sluice_batch *b)
{
    const struct sluice_assignment *a = b->assignment;

    execute("BEGIN IMMEDIATE");
    for (size_t i = 0; i < b->n; i++)
        store(a, b->share[i], (struct bytes){ b->event[i].data, b->event[i].bytes });
    execute("COMMIT");
    return 0; /* commits the batch to Sluice */
}

static void on_error(void *arg, int status, const char *message, uint64_t shares)
{
    if (status != -ENOENT)
        errx(1, "%s", message);
    warnx("trades are missing: %s", message);
}

static void on_state(void *arg, int connected, const char *sentence) { warnx("%s", sentence); }

int main(int argc, char **argv)
{
    struct sluice_options options;
    struct sluice_client *client;
    char last_generation[64];
    sigset_t stop;
    int received;

    if (argc != 4 && argc != 5)
        errx(2, "usage: exactly_once ADDRESSES GROUP DATABASE [STALL_S]");
    const struct sluice_member member = {
        .name = argv[2],
        .pattern = "{\"type\": [\"trade\"]}",
        .from_first = 1,
        .stall_s = argc == 5 ? (uint32_t)atoi(argv[4]) : 0,
        .last_generation = last_generation,
        .on_assign = on_assign,
        .on_batch = on_batch,
        .on_withdrawal = on_withdrawal,
        .on_error = on_error,
    };

    sigemptyset(&stop);
    sigaddset(&stop, SIGINT);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    if (sqlite3_open(argv[3], &db) != SQLITE_OK)
        errx(1, "%s: %s", argv[3], sqlite3_errmsg(db));
    sqlite3_busy_timeout(db, 60000);
    execute("CREATE TABLE IF NOT EXISTS shares (share INTEGER PRIMARY KEY, shares INTEGER,"
            " generation TEXT, log_index INTEGER, slot INTEGER);"
            "CREATE TABLE IF NOT EXISTS trades (share INTEGER, log_index INTEGER, slot INTEGER,"
            " id TEXT, symbol TEXT);"
            "CREATE INDEX IF NOT EXISTS trades_by_position ON trades (log_index, slot)");
    load_last_generation(last_generation, sizeof last_generation);
    sluice_options_init(&options);
    options.addresses = argv[1];
    options.on_state = on_state;
    if (sluice_join(&client, &options, &member) < 0)
        errx(2, "invalid addresses or group name");
    sigwait(&stop, &received);
    sluice_close(client);
    sqlite3_close(db);
    return 0;
}
