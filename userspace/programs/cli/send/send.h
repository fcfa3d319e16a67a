/*
 * send.h - shared by the parts of `sluice send`.
 *
 * send.c          options, and the steps of a run
 * send_check.c    reads the files once before anything is sent, and reverses newest-first ones
 * send_run.c      the loop that paces
 * send_files.c    goes through the files and their members, and opens a reader for each
 * send_recognise.c finds out what a file has
 * send_greetings.c passes over the messages before a stream shows its format
 * send_events.c   reads events from JSON, CSV or the generator
 * send_format.c   reads them by a mapping
 * send_capture.c  reads them from packet captures and ITCH files
 * send_futures.c  keeps a vendor's futures apart from its spot market
 * send_trades.c   joins an exchange's daily files and its streams
 * send_dry_run.c  shows how a file is understood
 * send_resume.c   notes how far each file is done, for a second start
 * send_rejects.c  keeps the rows that were left out
 * send_meaning.c  doubts and warnings about input that may not mean what its sender thinks
 * send_hidden.c   finds rows with one symbol and time, which hide each other
 * send_load*.c    finds and prints what to withdraw; see send_load.h
 * send_guard.c    refuses a second reading of a file, and records loads
 * send_compare.c  compares rows with the cluster
 * send_replace*.c the steps of --replace; see send_replace.h
 * send_fill.c     the steps of --fill
 * send_table.c    the options of tables
 * send_tcp.c      libsluice
 * send_udp.c      datagrams, sendmmsg
 * send_to.c       the address or the multicast groups that datagrams go to
 * send_stop.c     signals
 * send_summary.c  the results, and the place to continue from after a run that ended early
 *
 * Every event has a place in its input: the line on which it begins, or its number in the
 * generator's run. So a second run can continue where the first one ended.
 */
#ifndef SLUICE_CLI_SEND_H
#define SLUICE_CLI_SEND_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>

#include "net/tls/tls.h"
#include "import/event_form.h"
#include "cli/common/options.h"
#include "cli/files/mapped_file.h"
#include "cli/generate/generate.h"
#include "cli/load/digest_map.h"
#include "cli/load/row_order.h"
#include "cli/load/row_stack.h"
#include "cli/print/histogram.h"
#include "base/options/command_line.h"
#include "import/csv/read_csv.h"
#include "import/file/plan.h"
#include "import/file/unpack.h"
#include "import/json/read_json.h"
#include "import/multicast/capture.h"
#include "schema/body.h"

#define SEND_BATCH_EVENTS_MAX 1000u
#define SEND_BATCH_BYTES_MAX                                                                       \
    61440u /* of events; the frame that servers take by default is 64 KiB */
#define SEND_BATCH_BYTES_FULL 36864u         /* an event of usual size still fits after so many */
#define SEND_EVENT_BYTES_MAX  60000u         /* no node takes more, whatever event.bytes_max is */
#define SEND_SOURCE           "file"         /* of events for which nobody names one */
#define SEND_BASED_ON         "# based on: " /* a line of a printed mapping: its ready format */
#define SEND_GENERATION_MAX   999999999u
#define SEND_REASONS          128u
#define SEND_ID_BYTES_MAX     64u

enum send_exit {
    SEND_OK = 0,
    SEND_SOME_REFUSED = 1,
    SEND_USAGE = 2,
    SEND_UNREACHABLE = 3,
    SEND_BAD_INPUT = 4,
    SEND_UNCONFIRMED = 5,
    SEND_INTERRUPTED = 128, /* plus the signal's number */
};

struct send_tcp;
struct send_load;

enum send_from {
    SEND_FROM_NONE,
    SEND_FROM_JSON,
    SEND_FROM_CSV,
    SEND_FROM_GENERATOR,
    SEND_FROM_FILES
};

/* Of a vendor who has the same symbols for spot and futures. */
enum send_market {
    SEND_MARKET_PLAIN,
    SEND_MARKET_FUTURES,
    SEND_MARKET_DOUBTFUL, /* an event whose symbol both markets have stops the load */
    SEND_MARKET_MARK,     /* from here on: prices that the vendor computes, and nobody trades at */
    SEND_MARKET_INDEX,
    SEND_MARKET_PREMIUM,
    SEND_MARKET_REFERENCE, /* one of these three */
};

enum { SEND_SAID_SPOT = 1, SEND_SAID_FUTURES }; /* values of --market */

enum send_order { SEND_ORDER_UNSAID, SEND_ORDER_OLDEST, SEND_ORDER_NEWEST };

#define SEND_FOREVER_S 1e9 /* retry_s of `--retry forever`, and the highest value of other times */

struct send_options {
    char **words; /* the options as they were given, for commands that are printed */
    unsigned words_n;
    const char *profile; /* of --profile */
    bool is_address_given;
    uint32_t generation; /* 0: ids stay as they are */
    bool replaces, keeps_both;
    const char *fill;         /* the source of --fill, which is also `source` */
    bool only_plans;          /* --dry-run beside --replace or --fill, which leaves dry_run false */
    struct cli_options admin; /* the node through which --replace withdraws */
    enum send_from from;
    const char *file;   /* of --json or --csv */
    const char **files; /* that one, and the arguments */
    unsigned files_n;
    bool recognises; /* files were given without --json or --csv */
    bool dry_run, restart;
    enum send_order row_order;
    const char *list, *rejects;
    int market;                       /* 0: not said */
    struct capture_choice choice;     /* of --group */
    const char *format, *format_name; /* a mapping; the same, unless that is a file */
    struct generate_options generate;
    uint64_t count, start;      /* count 0: all */
    uint64_t from_line;         /* events on earlier lines are skipped */
    struct table_options table; /* of --csv */
    const char *table_option;   /* the first of them that was given */
    const char *address, *source, *producer, *receipts_file, *token_file;
    bool insecure_token;
    struct tls_files tls;  /* TCP; all of them, or NULL */
    const char *interface; /* for groups: names, separated by commas */
    uint32_t ttl;
    bool to_groups;
    char run_name[32]; /* the default producer for UDP */
    bool history;      /* over TCP: events of any year */
    bool is_replay;    /* over TCP: each batch names the producer, and Hello.copies is set */
    bool udp, udp_receipts, now, allow_missing_ids, skip_bad, json_summary, quiet, text_ids;
    bool base64_ids;
    enum form_numbers numbers;
    struct form_round round;
    enum form_time_unit time_unit;
    const char *custom_type; /* the generator's: a number or a name */
    double rate;             /* events a second; 0: as fast as possible */
    uint32_t batch, datagram_bytes, requests_in_flight;
    double connect_timeout_s, give_up_s, wait_s, retry_s;
    bool limits_connecting; /* the user has set the time, so it holds for all addresses together */
    bool is_retry_given;
    bool overlaps;
    bool outlasts, retries_on; /* give_up_s, and retry_s, count only from the end of a pipe */
    int durability;            /* enum sluice_durability; TCP */
};

struct send_totals {
    uint64_t events, batches, bytes; /* passed to the client or the socket */
    uint64_t answered, accepted, duplicates, refused, unanswered, unsent;
    uint64_t truncated;      /* UDP receipts that only had counts */
    uint64_t unconfirmed;    /* stored, but the other region has not confirmed them as was wanted */
    uint64_t degraded;       /* of accepted and duplicates: not durable in the other region */
    uint64_t at_risk;        /* of those and of skipped ones: see send_rollback.h */
    uint64_t read_otherwise; /* of duplicates: stored with other contents */
    uint64_t twins;          /* of duplicates: trades that were matched by their trade ids */
    uint64_t lines_bad;
    uint64_t scaled;     /* stored with whole numbers beside a scale; over UDP: sent */
    uint64_t lost_place; /* place of the first event that has to be sent again; UINT64_MAX: none */
    uint64_t by_reason[SEND_REASONS]; /* larger ones count in the last */
    struct histogram latency_ns;      /* of batches */
    char detail[BODY_SENTENCE_BYTES]; /* the first one in a receipt, or "" */
};

/* The batch that is being filled: serialized events one after the other. */
struct send_batch {
    size_t n, bytes;
    const void *event[SEND_BATCH_EVENTS_MAX];
    size_t event_bytes[SEND_BATCH_EVENTS_MAX];
    bool scaled[SEND_BATCH_EVENTS_MAX]; /* form.scaled */
    bool keeps_old_ids;                 /* as in struct send_events */
    uint64_t due_ns;                    /* monotonic: when it should be sent */
    uint64_t place;                     /* of its first event */
    uint64_t ordinal;                   /* how many events of its file come before it */
    struct send_rows *rows;             /* with --rejects: the text of its events */
    /* Of each event, or NULL if all have to be sent. */
    const struct row_verdict *verdict;
    uint8_t data[SEND_BATCH_BYTES_MAX + SEND_EVENT_BYTES_MAX];
};

enum send_kept_use { SEND_KEPT_UNUSED, SEND_KEPT_WRITES, SEND_KEPT_READS };

/* A member that is sent from its last row to its first. */
struct send_reversal {
    bool is_on;           /* for the member that was opened last */
    uint64_t events_left; /* to be read of it; 0: the stack has them all */
    int end;              /* what follows its events: 0, or the error at which it broke off */
    struct row_stack stack;
    struct wire row; /* with --rejects: the text of the event that was given last */
};

/* --- send_events.c --- */
struct send_events {
    const struct send_options *options;
    struct send_tcp *tcp; /* NULL until it is connected, and over UDP */
    struct generate *generate;
    bool only_reads;              /* the events are checked or compared, and not sent */
    struct checked_file *checked; /* for each file: its state when send_check() read it */
    bool is_checked;              /* the open file was read before, and its warnings are printed */

    const char *path; /* of the open file */
    unsigned files;   /* that were opened */
    int fd;
    struct unpack unpack;
    char *own_schema; /* the stored form of the schema of --type, or NULL */
    bool is_parquet, is_converted;
    struct stat file_stat; /* as unpack.stat, but of a converted file itself, and not of its text */
    uint64_t bytes_before, bytes_all; /* of the earlier files; of all, or 0 with a pipe */

    /* The member that is being read, which is the whole file unless that is a zip archive. */
    char name[PATH_MAX + UNPACK_NAME_BYTES];
    char full_name[PATH_MAX + UNPACK_NAME_BYTES]; /* with all folders, which may name a symbol */
    bool is_open, is_json, is_planned;
    enum send_market market;
    struct send_namesakes *namesakes; /* of send_futures.c, or NULL */
    /* Its ids leave out the volume or the symbol's suffix, which stored events may lack. So a
     * stored event with the same id and other contents is the same row. */
    bool keeps_old_ids;
    struct input input;
    struct layout layout;
    struct plan *plan;
    char kind[1536];    /* what was recognised, in words */
    const char *source; /* of events that have none */
    struct form form;
    struct read_json json;
    struct row_ids *ids; /* for its events that have none */
    struct read_csv csv;
    struct capture *capture;
    int32_t named_day;             /* in the name of the last day file that had one */
    const struct mapping *mapping; /* the one that reads it, or NULL */
    const char *mapping_name, *mapping_text;
    struct mapped_file *mapped;
    struct number_style numbers; /* for it */
    char id[48];                 /* for its next event, if that has none */
    size_t id_bytes;
    size_t mapped_bytes; /* of the event that it has read last */

    uint64_t checked_member;    /* `members` when send_trades_note() was called last */
    const char *covered_source; /* whose gaps the member closes, or NULL */
    struct feed_range *range;   /* its consecutive trades */
    size_t ranges, range_room;
    uint64_t noted_filtered; /* `filtered` at the last of them */
    uint64_t overlap;        /* stored events that a second start sends again, to pair them anew */
    uint64_t row_ms;         /* of the last event, if it is a spot trade of Bybit's files; else 0 */
    uint64_t doubted_ms;
    bool covers_futures;

    const char *vendor;          /* --format names one, and each member gets the format that fits */
    struct mapping *own_mapping; /* of --format, or made for this member */
    char *own_text;
    char based_on[64]; /* the ready format that its file names, or "" */
    struct mapping_set *ready;
    struct mapper *mapper;               /* tries them */
    uint64_t members, footers, filtered; /* in the whole run */
    struct send_hidden *hidden;
    bool compares_all; /* send_hidden_check() wants every event, and not only bars */
    struct digest_map own_ids, older_ids; /* the contents of the last rows, by their ids */
    double price_floor;                   /* see plan_price_floor(); 0 after a trade below it */
    bool uuid_said, left_out_said;
    unsigned notices_said; /* enum csv_notice */
    struct zone
        *namesake_zone; /* the one that people also mean by --time-zone; see send_row_check() */
    bool has_doubt;     /* `error` has the doubts about the member */
    unsigned row_notices_said; /* those of notices_said that send_notices_check() has printed */
    bool expects_symbols;      /* the member has a column of symbols, or an event with one */
    uint64_t symbolless_line;  /* the member's first event of market data without one, or 0 */
    uint64_t records;          /* that were read of a planned member, good or bad */
    char error[2048];
    uint64_t place; /* place of the event that was read last */
    uint64_t next;  /* the number of the next event that is generated or mapped */

    struct send_kept *kept;      /* the events that the check has kept, or NULL */
    enum send_kept_use kept_use; /* for the open member */
    uint64_t member_events;      /* that were read of it, if `kept` is there */
    uint64_t kept_bytes_read;    /* with SEND_KEPT_READS: for send_files_bytes_read() */
    bool kept_ends_line;         /* and for send_events_behind() */

    struct row_order order;     /* of the open member, while it is read for the first time */
    struct digest_map reversed; /* the checked members to reverse, with their events_left */
    struct send_reversal reversal;
    bool doubts_batch; /* the doubt also concerns the last events, so their batch is not sent */
};
/* Returns 0, or an enum send_exit after an error message on stderr. send_events_close() must follow
 * in any case. */
int send_events_open(struct send_events *e, const struct send_options *o);
void send_events_close(struct send_events *e);
enum { SEND_MISSING_SOURCE = 1, SEND_MISSING_TIME = 2, SEND_MISSING_ID = 4 };
/* Names the options that give these, each after "; and ". Returns ret. */
const char *send_missing_say(const struct send_events *e, unsigned missing, char ret[512]);
const struct lines *send_events_lines(const struct send_events *e);
/* Returns false if the next event is not there yet, and may take long. */
bool send_events_ready(struct send_events *e);
/* The place behind the event that was read last. In JSON that may be on the same line. */
uint64_t send_events_behind(const struct send_events *e);
/* Appends one event. Returns 1, 0 if there are no more, -EINVAL for a bad line (see e->error),
 * -ECANCELED after a signal, or another error (see e->error). */
int send_events_next(struct send_events *e, struct send_batch *batch);
/* The same in the order of the rows, also for a member that is reversed. */
int send_events_next_listed(struct send_events *e, struct send_batch *batch);
/* Does the run go on after this error of send_events_next()? */
bool send_events_skips(const struct send_events *e, int rc);
/* Appends a suffix to the id of event i. `event` is that event or a copy, with room to grow. */
void send_batch_suffix(struct send_batch *batch, size_t i, uint8_t *event, size_t id_at,
                       const char *suffix);

/* --- send_files.c; errors are a negative errno and e->error, which goes on from e->name --- */
/* Checks that all files are there. Returns 0, or an exit code after an error message on stderr. */
int send_files_check(struct send_events *e);
/* Closes the file, and opens the next one. Returns 1, 0 after the last, or an error. */
int send_file_next(struct send_events *e);
void send_file_close(struct send_events *e);
/* Makes send_file_next() open the first file again. */
void send_files_rewind(struct send_events *e);
bool send_files_have_pipe(const struct send_options *o);
/* Can it be read only once? Standard input may also be a regular file. */
bool send_file_is_pipe(const char *path);
/* Notes what was read of the open file. send_file_next() then gives only that, or refuses it. */
void send_file_checked(struct send_events *e);
/* Returns its bytes. *ret_digest is their XXH3, or 0 if the check has not read exactly them. */
uint64_t send_file_checked_bytes(const struct send_events *e, unsigned file, uint64_t *ret_digest);
/* Of all files, before they are unpacked. */
uint64_t send_files_bytes_read(const struct send_events *e);
/* Closes the member, and opens a reader for the file's next one. Returns likewise. */
int send_member_next(struct send_events *e);

/* --- send_recognise.c --- */
/* Sets is_json, input, plan, mapping and kind. Returns 1, 0 if it is empty, or an error. */
int send_recognise(struct send_events *e);

/* --- send_greetings.c --- */
/* As send_recognise(). In a pipe, it waits as long as only control messages come. */
int send_recognise_after_greetings(struct send_events *e);

/* --- send_capture.c --- */
/* Adds the value of --group to a struct capture_choice. Returns 0 or -EINVAL. */
int send_capture_groups_take(void *choice, const char *name, const char *value);
/* Returns 1, 0 if the member is of another kind, or an error. */
int send_capture_open(struct send_events *e);
/* Returns the bytes of the next event, and otherwise as send_events_next(). */
int send_capture_next(struct send_events *e, uint8_t *to);

/* --- send_futures.c --- */
/* Sets e->market for a member that is recognised. Returns 0 or an error. */
int send_market_find(struct send_events *e);
/* Does the collector add a suffix to a future of this name, at the member's vendor? */
bool send_market_has_namesake(struct send_events *e, const void *symbol, size_t bytes);
/* What its symbols end with, or "". */
const char *send_market_suffix(enum send_market market);
/* Adds that to the symbol of the event that was mapped last, and to e->mapped_bytes. Returns 0, or
 * as send_doubt(). */
[[nodiscard]] int send_market_rename(struct send_events *e, uint8_t *event, size_t id_at,
                                     size_t id_bytes);

/* --- send_trades.c --- */
/* Over TCP, for each mapped event, while it has the vendor's symbol. */
void send_trades_note(struct send_events *e, const void *event, size_t bytes);
/* Says once that the log may get only some of Bybit's rows of this millisecond, unless it is 0. */
void send_trades_doubt(struct send_events *e, uint64_t ms);

/* --- send_hidden.c --- */
/* For each member that was opened. */
void send_hidden_begin(struct send_events *e);
/* Compares the event that was read last with earlier ones. Returns as send_doubt(), or 0. */
int send_hidden_check(struct send_events *e, const void *event, size_t bytes);
/* Returns -EINVAL if an earlier row of the run has the event's id and other values, or else 0. */
int send_id_check(struct send_events *e, const void *event, size_t bytes);

/* --- send_dry_run.c --- */
/* Returns the exit code. */
int send_dry_run(struct send_events *e);

/* --- send_rejects.c --- */
struct send_rows;
/* Returns NULL after an error message on stderr. */
FILE *send_rejects_open(const struct send_options *o);
void send_reject(FILE *out, const char *file, uint64_t line, const char *reason, const char *detail,
                 const char *row, size_t bytes);
/* Adds the row that was read last as that of the batch's last event. */
void send_rows_add(struct send_batch *batch, const struct send_events *e);
/* A copy for free(), or NULL if there are none. */
struct send_rows *send_rows_copy(const struct send_batch *batch, size_t from, size_t n);
void send_rows_reject(FILE *out, const struct send_rows *rows, size_t i, const char *reason,
                      const char *detail);

/* --- send_resume.c --- */
struct send_resume {
    char folder[PATH_MAX]; /* "": no notes are kept */
    char name[40];         /* of the open file's note; "": it has none */
    char *names;           /* of all notes of this run, one after the other */
    size_t names_bytes;
    char identity[128];
    uint64_t events; /* of the open file that an earlier run has stored, from its beginning */
    bool is_whole;   /* these are all, and no row was left out */
    uint64_t saved;  /* events in the note */
    bool is_saved;   /* a note of this run is on the disk */
};
/* A digest of the options that change what a row becomes, but for the generation. `source` takes
 * the place of --source. */
uint64_t send_meaning_digest(const struct send_events *e, const char *source);
void send_resume_init(struct send_resume *s, const struct send_options *o);
/* Reads the note of the file that was just opened. It is void if its events may be withdrawn. */
void send_resume_load(struct send_resume *s, const struct send_events *e, bool may_be_withdrawn);
void send_resume_save(struct send_resume *s, uint64_t events, bool is_whole);
/* With is_done, the run's notes are removed. */
void send_resume_fini(struct send_resume *s, bool is_done);

/* --- send_meaning.c --- */
/* Prints "sluice send: ..." on stderr, and returns code. */
int send_error(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints a text as one word of a shell. */
void send_word_print(FILE *out, const char *word);
/* Uses the names of types from the server. Over UDP (t is NULL) there are none. Returns 0, or an
 * exit code after an error message on stderr. */
int send_types_open(struct send_events *e, struct send_tcp *t);
/* Warns once a run about an id that looks like a UUID. */
void send_uuid_say(struct send_events *e);
/* Adds a doubt to e->error. Returns -EILSEQ, which stops a run in spite of --skip-bad. The next
 * five return 0 or that. */
int send_doubt(struct send_events *e, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Does the event's own source contradict --source? */
int send_source_check(struct send_events *e, const char *source, size_t bytes);
/* For the enum csv_notice of the row that was read last. Each warning comes once a run. */
int send_notices_check(struct send_events *e, unsigned of_row);
/* For the choices of a plan. */
int send_doubts_check(struct send_events *e);
/* Looks for further doubts in a planned member. rc: the reader's result for its next record. */
int send_doubts_follow(struct send_events *e, int rc);
/* Compares each event with the earlier ones, and its time with a --time-zone like EST. */
int send_row_check(struct send_events *e, const struct row_fields *f);
/* Returns -EINVAL for market data without a symbol in a member that expects symbols. Otherwise
 * it returns as they do. */
int send_symbol_check(struct send_events *e, const struct row_fields *f);
/* Returns -EINVAL for a trade whose price of 0 or -1 seems to stand for none, or else 0. */
int send_price_check(struct send_events *e, const struct row_fields *f);
/* Is it a file of BitMEX that was recognised as Bybit's, which has the same columns? */
bool send_is_bitmex(const struct send_events *e);
/* Warns once a run about a recognised file with a count of ticks beside a volume of 0. */
void send_ticks_say(struct send_events *e);
/* A number has shown that earlier ones may have been misread. Removes the first of them that was
 * not sent yet from the batch, with all events behind it. Returns how many events that are. */
size_t send_batch_cut(struct send_batch *batch);
/* Reports how many of them are in the log, when all receipts are there. */
void send_scaled_say(const struct send_events *e, const struct send_totals *t);

/* --- send_format.c --- */
/* These two return 0, or an exit code after an error message on stderr. Over UDP, t is NULL. */
int send_format_check(struct send_options *o);
/* Is no option given that says what a mapping would say? */
bool send_options_fit_mappings(const struct send_options *o);
struct mapping_context send_format_context(struct send_events *e);
/* Finds and compiles the mapping of --format. */
int send_format_find(struct send_events *e);
/* Opens the reader of e->mapping. Returns as send_member_next(). */
int send_format_open(struct send_events *e);
/* Does the mapping read all first rows of the table, if it is given a symbol, a date and so on? */
bool send_format_fits(struct send_events *e, const struct mapping *m);
void send_format_close(struct send_events *e);
/* Says once that `invalid: store` has taken an event without its detail. */
void send_left_out_say(struct send_events *e);
/* Writes the next event after those of the batch. Returns as read_json_next(). */
int send_format_next(struct send_events *e, struct send_batch *batch);

/* --- send_table.c --- */
extern const struct flag send_table_flags[];
/* Returns 0, or an enum send_exit after an error message on stderr. */
int send_table_check(struct send_options *o);

/* --- the two ways; both return 0 or an enum send_exit after saying why on stderr --- */
int send_tcp_open(struct send_tcp **ret, const struct send_options *o);
/* Refused events are written there from now on. */
void send_tcp_rejects(struct send_tcp *t, FILE *rejects);
/* Receipts are shown to the load from now on. */
void send_tcp_load(struct send_tcp *t, struct send_load *load);
/* The last record that a withdrawal hides, as the server has said, or 0. */
uint64_t send_tcp_withdrawn_last(struct send_tcp *t);
/* The input has proved to be a feed. Borrows the place of the descriptor that is being read. */
void send_tcp_feed(struct send_tcp *t, const int *fd);
/* Has the server allowed events of any year? */
bool send_tcp_has_history(const struct send_tcp *t);
/* Begins a file, of which so many events are stored already. No batch may be in flight. */
void send_tcp_stored_set(struct send_tcp *t, uint64_t events);
/* A line after so many events was bad. */
void send_tcp_bad_line(struct send_tcp *t, uint64_t ordinal);
/* How many events of the file are stored, from its beginning and without a gap. */
uint64_t send_tcp_stored(struct send_tcp *t);
/* Finds the number of a type by the server's names, for form.type_of. */
int send_tcp_type(void *t, const char *name);
/* If the node lacks this name and may be behind, waits for a current one, until --give-up. */
void send_tcp_await_type(struct send_tcp *t, const char *name);
/* The server's epoch, or 0 if it has named none. */
uint64_t send_tcp_epoch(struct send_tcp *t);
/* Sets e->own_schema, by a connection of its own. Returns 0 or an exit code. */
int send_schema_find(struct send_events *e);
/* The YAML of options.format_name, or NULL if the server has none. */
const char *send_tcp_format(struct send_tcp *t);
int send_tcp_batch(struct send_tcp *t, const struct send_batch *batch);
/* Looks after the checked batches until they have their receipts, or the input has more. */
void send_tcp_tend(struct send_tcp *t, struct send_events *e);
/* The check of the member's batches, which has no sources yet. */
struct trade_check *send_tcp_check_begin(struct send_tcp *t);
/* After its last batch. If nothing was refused, it reports e->range. */
int send_tcp_check_end(struct send_tcp *t, struct send_events *e);
/* Waits for the receipts that are missing. */
int send_tcp_settle(struct send_tcp *t);
/* The id of the server's cluster; see sluice_cluster_id(). */
int send_tcp_cluster_id(struct send_tcp *t, uint8_t *ret_id);
/* The same, and closes the connection; then the totals are final. */
[[nodiscard]] int send_tcp_finish(struct send_tcp *t);
/* Saved progress makes the run skip these events, so they are at risk like its own. */
void send_tcp_skipped_add(struct send_tcp *t, uint64_t events);
void send_tcp_totals(struct send_tcp *t, struct send_totals *ret);
void send_tcp_close(struct send_tcp *t);

/* --- send_to.c --- */
#define SEND_TO_MAX 16u
struct lookup;
struct send_to {
    int fd; /* connected to at[now] */
    char host[256], port[32];
    struct sockaddr_storage at[SEND_TO_MAX];
    socklen_t bytes[SEND_TO_MAX];
    unsigned n, now;
    unsigned refused;      /* how many times in a row an address has refused a datagram */
    bool proven;           /* it has taken a datagram, as far as is known */
    struct lookup *lookup; /* a lookup that is under way */
    uint64_t looked_ns;
    uint64_t doubt_ns; /* until then, the name is looked up every second */
    bool is_name;      /* and no literal address */
};
/* Returns 0 or an enum send_exit after an error message. send_to_close() must follow in any
 * case. */
int send_to_open(struct send_to *to, const char *address);
/* Splits HOST:PORT into the two members. The host may be in brackets. Returns 0 or -EINVAL. */
int send_to_split(struct send_to *to, const char *address);
void send_to_close(struct send_to *to);
/* Looks the name up again from time to time; never waits. */
void send_to_turn(struct send_to *to);
/* The host may be moving, so its name is looked up often for a while. */
void send_to_doubt(struct send_to *to);
/* The address does not answer, so the next one is used. Returns false if that was the last one of a
 * round. */
bool send_to_next(struct send_to *to);
/* After one datagram: waits a moment for an error. Returns true if there was none. */
bool send_to_prove(struct send_to *to);

struct send_groups {
    int fd[SEND_TO_MAX];
    unsigned n;
};
/* Does the list begin with a multicast group? */
bool send_is_to_groups(const char *addresses);
/* As send_to_open() and send_to_close(). */
int send_groups_open(struct send_groups *g, const struct send_options *o);
void send_groups_close(struct send_groups *g);
/* Returns 1, or -1 with errno if no group has taken the datagram. */
int send_groups_put(const struct send_groups *g, const struct msghdr *datagram);

struct send_udp;
int send_udp_open(struct send_udp **ret, const struct send_options *o);
int send_udp_batch(struct send_udp *u, const struct send_batch *batch);
/* Sends the datagrams that wait to fill a sendmmsg(). */
[[nodiscard]] int send_udp_flush(struct send_udp *u);
/* Is there work during a pause: a datagram that may have to be sent again, or a name to follow? */
bool send_udp_needs_tending(const struct send_udp *u);
/* Waits a moment, at most until that time or until fd (or -1) is readable. Then takes receipts,
 * sends repeats and follows the names. Returns as send_udp_flush(). */
int send_udp_tend(struct send_udp *u, int fd, uint64_t until_ns);
[[nodiscard]] int send_udp_finish(struct send_udp *u);
void send_udp_totals(struct send_udp *u, struct send_totals *ret);
void send_udp_close(struct send_udp *u);

/* --- send_stop.c --- */
/* From now on the first signal is kept, and ends all waits. Returns 0 or a negative errno. */
int send_stop_begin(void);
/* Restores the handling of signals. Returns the signal that has come, or 0. */
int send_stop_end(void);
/* A signal ends reading from fd, perhaps in the middle of an event. -1: none. */
void send_stop_input(int fd);
/* True after the first signal: stop sending, and print the results. */
bool send_is_interrupted(void);
/* Waits for events on fd (-1: none) until until_ns (monotonic). Returns false at that time, or
 * after a signal. */
bool send_wait(int fd, short events, uint64_t until_ns);

/* --- send_run.c --- */
struct send_run {
    size_t held; /* the place of an event behind the batch, which begins the next one; 0: none */
    const struct send_options *options;
    struct send_events events;
    struct send_tcp *tcp;
    struct send_udp *udp;
    struct send_batch *batch;
    struct send_resume resume;
    struct send_load *load;       /* NULL over UDP */
    struct send_compare *compare; /* NULL over UDP, and for the generator */
    struct send_replace *replace; /* NULL without --replace */
    struct send_fill *fill;       /* NULL without --fill */
    FILE *rejects;
    uint64_t made, lines_bad, unsent;
    uint64_t ordinal, file_bad; /* of the open file: events that were read, and bad lines */
    uint64_t sent_before;       /* events that an earlier run has stored, by its notes */
    uint64_t next_place;        /* place of the next event that was not read */
    uint64_t start_ns, end_ns, progress_ns;
    uint64_t idle_ns;             /* time without input */
    uint64_t from_ns, from_bytes; /* where the estimate of the time left begins */
    unsigned noted_files;         /* events.files when its note was read */
    bool progress;
    bool check_failed;        /* send_check() has stopped the run, and has said why */
    bool member_ended, ended; /* all of it, or of all the input, was read */
    bool failed;              /* events.error has ended the run, and was not reported yet */
};
/* Sends all events. Returns 0, or the exit code for the reason that ended the run early. */
int send_run_all(struct send_run *r);
/* Notes how far the open file is done. */
void send_run_note(struct send_run *r);
void send_run_totals(const struct send_run *r, struct send_totals *ret);

/* --- send_check.c --- */
struct send_watcher {
    /* For each event that the run will send, in order. e->files - 1 is the number of its file.
     * After a member's first events, another thread may call it, while the reader goes on. */
    void (*on_event)(void *arg, const struct send_events *e, const void *event, size_t bytes);
    /* After the last event of a file that was read to its end. The file is still open. May be
     * NULL. */
    void (*on_file_end)(void *arg, const struct send_events *e);
    void *arg;
};
/* Reads all files but pipes, and rewinds them. The watcher may be NULL. Returns 0, or an exit code
 * after a message on stderr. */
int send_check(struct send_run *r, const struct send_watcher *watcher);
/* After the reader has returned rc, and appended its event: keeps that, or sets SEND_KEPT_READS. */
void send_kept_follow(struct send_events *e, const struct send_batch *batch, int rc);
/* Returns the bytes of the member's next event, and otherwise as send_events_next(). */
int send_kept_next(struct send_events *e, uint8_t *to, bool *ret_is_scaled);
void send_kept_close(struct send_kept *k); /* safe on NULL */
/* For each member that was opened. */
void send_order_begin(struct send_events *e);
/* For each event of a member that is read for the first time, and after the last of them. `series`
 * is as for row_order_add(). These two return 0, or as send_doubt(). */
int send_order_add(struct send_events *e, const struct row_fields *f, uint64_t series);
int send_order_end(struct send_events *e, uint64_t events_max);
/* As send_kept_next(), for a member that is reversed. It writes behind the batch's events. */
int send_reversed_next(struct send_events *e, struct send_batch *batch);

/* --- send_compare.c --- */
struct send_compare *send_compare_open(struct send_run *r);
void send_compare_close(struct send_compare *c);
/* Forgets all answers, before the files are read again. */
void send_compare_reset(struct send_compare *c);
/* Adds the batch's last event to the cover. */
void send_compare_cover(struct send_run *r);
/* Asks about the batch's rows. Returns 0 or a negative errno. */
int send_compare_find(struct send_run *r);
/* Reports such an error, and returns the exit code. */
int send_compare_fail(struct send_run *r, int e);
/* Prepares the batch for sending, and asks only if necessary. Returns 0 or an exit code. */
int send_compare_batch(struct send_run *r);
/* Called before each batch. It may spare send_compare_end() its questions. */
void send_compare_early(struct send_run *r);
/* Sets load->other_rows, after the last receipt of a plain send. */
void send_compare_end(struct send_run *r);
/* Reports the open file's doubtful duplicates. No batch may be in flight. */
void send_compare_file_end(struct send_run *r);

/* --- send_replace*.c; an int is 0, or an exit code after a message on stderr --- */
/* Returns the rest of a sentence that says why this input cannot be replaced, or NULL. */
const char *send_replace_obstacle(const struct send_options *o);
/* Compares the files with the cluster, and withdraws the stale events. */
[[nodiscard]] int send_replace_begin(struct send_run *r);
/* Sends the files, and verifies the result. */
[[nodiscard]] int send_replace_finish(struct send_run *r);
/* Gives a suffix to the batch's rows whose ids are withdrawn, after send_compare_find(). */
[[nodiscard]] int send_replace_rename(struct send_run *r);
/* Sets the verdicts of the batch's rows. Fails as row_check_find() does. */
[[nodiscard]] int send_replace_find(struct send_run *r);
/* Prints the lines or JSON members of the summary. */
void send_replace_print(const struct send_run *r);
void send_replace_close(struct send_replace *p);

/* --- send_fill.c; an int is 0, or an exit code after a message on stderr --- */
/* Checks the files with send_check(), and finds the rows that the feed lacks. */
int send_fill_begin(struct send_run *r);
/* Takes the batch's last event out again, unless the feed lacks it or this is no fill. */
bool send_fill_drops(struct send_run *r);
/* After the last receipt, or in a dry run: closes the gaps that are filled. */
[[nodiscard]] int send_fill_finish(struct send_run *r);
/* Prints the lines or JSON members of the summary. */
void send_fill_print(const struct send_run *r);
void send_fill_close(struct send_fill *p);

/* --- send_summary.c --- */
/* Prints the whole summary of a dry run of --replace or --fill. */
void send_summary_plan(const struct send_run *r);
/* Prints the results. rc is the reason that ended the run early, or 0. Returns the exit code. */
int send_summary(struct send_run *r, int rc);

/* Ends the process with an exit code. From SEND_INTERRUPTED on, the signal itself ends it, so that
 * a shell's loop ends, too. */
int send_main(int argc, char **argv);

#endif
