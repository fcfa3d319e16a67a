/*
 * send_load_print.c - prints the commands that withdraw a load, and those that replace it.
 *
 * A replacement is this run's command with --replace. Pipes, rows without ids and nodes without
 * readers need a new generation instead, which stores every row again. So all known loads of the
 * files are withdrawn first, and no commands are printed if an unknown load has some of the rows.
 */
#include "cli/send/send_load.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text.h"
#include "cli/common/cli.h"
#include "cluster/log/epoch.h"
#include "store/withdrawal_message.h"

#define INCOMPLETE                                                                                 \
    "events may lie outside these records, since a run was killed, receipts were lost or there "   \
    "are too many sources; `sluice query --order log` shows the records of events"

enum purpose {
    TO_UNDO,    /* this load */
    TO_REPLACE, /* all that has to go before the files are sent again */
    TO_CORRECT, /* the other recorded loads, which --replace hides or names */
    TO_CHECK,   /* the unrecorded ones, which it does not */
};

/* Ranges to withdraw, in which those of one run's consecutive files are joined. */
struct choice {
    struct load_range *range; /* for free() */
    size_t n;
    bool is_complete;
    bool has_old_epoch; /* a restore or failover may have cut one of the ranges short */
};

/* --- choosing ------------------------------------------------------------------------------- */

/* Returns the generation with which the files have to be sent. That is a new one, unless the user
 * has only forgotten the generation with which they were sent before. */
static uint64_t generation_choose(const struct send_load *l)
{
    uint64_t highest = l->options->generation;

    for (size_t i = 0; i < l->ranges; i++)
        highest = l->range[i].generation > highest ? l->range[i].generation : highest;
    bool is_forgotten = highest > l->options->generation;

    for (size_t i = 0; i < l->ranges; i++)
        is_forgotten &= l->range[i].generation < highest || l->range[i].kinship == KIN_SAME_READING;
    return is_forgotten ? highest : (highest ?: 1) + 1;
}

static struct choice choice_make(const struct send_load *l, enum purpose purpose)
{
    const uint64_t generation = generation_choose(l);
    struct choice c = { .range = cli_alloc((l->ranges + 1) * sizeof *c.range),
                        .is_complete = !l->is_incomplete };
    size_t chosen = 0;

    for (size_t i = 0; i < l->ranges; i++) {
        const struct load_range *r = &l->range[i];

        if (purpose == TO_UNDO      ? r->is_own && r->part > 0
            : purpose == TO_CORRECT ? r->kinship != KIN_SAME_READING && !r->is_unrecorded
            : purpose == TO_REPLACE
                ? r->generation != generation && (r->part > 0 || r->kinship == KIN_OTHER_READING)
                : r->is_unrecorded)
            c.range[chosen++] = *r;
    }
    qsort(c.range, chosen, sizeof *c.range, send_load_range_compare);
    for (size_t i = 0; i < chosen; i++) {
        const struct load_range r = c.range[i];
        struct load_range *before = c.n > 0 ? &c.range[c.n - 1] : NULL;

        c.is_complete &= !r.is_open;
        c.has_old_epoch |= r.last.epoch < l->epoch ||
                           (l->epoch != 0 && epoch_restore_between(r.last.epoch, l->epoch));
        if (before != NULL && before->run == r.run && before->kinship == r.kinship &&
            !r.is_unrecorded && r.part <= before->part + 1 && before->last.epoch <= r.first.epoch &&
            strcmp(before->source, r.source) == 0) {
            before->last = r.last;
            before->part = r.part;
            before->file = r.file;
            before->is_open |= r.is_open;
            before->has_uncounted |= r.has_uncounted;
            before->events += r.events;
        } else {
            c.range[c.n++] = r;
        }
    }
    return c;
}

struct load_range *send_load_other_readings(const struct send_load *l, size_t *ret_n)
{
    const struct choice c = choice_make(l, TO_CORRECT);

    *ret_n = c.n;
    return c.range;
}

static bool can_replace(const struct send_load *l)
{
    return l->can_compare && send_replace_obstacle(l->options) == NULL;
}

/* --- commands ------------------------------------------------------------------------------- */

/* Prints the option only if it has a value. */
static void option_print(FILE *out, const char *name, const char *value)
{
    if (value == NULL)
        return;
    fprintf(out, "--%s ", name);
    send_word_print(out, value);
    fputc(' ', out);
}

/* Prints the end of a command `sluice withdraw add`. */
static void range_print(FILE *out, const struct send_load *l, const struct load_range *r)
{
    const struct send_options *o = l->options;

    option_print(out, "profile", o->profile);
    option_print(out, "socket", o->admin.socket);
    option_print(out, "config", o->admin.config);
    fputs(r->source[0] == '-' ? "-- " : "", out);
    send_word_print(out, r->source);
    fprintf(out, " %ju-%ju %ju-%ju", (uintmax_t)r->first.epoch, (uintmax_t)r->first.index,
            (uintmax_t)r->last.epoch, (uintmax_t)r->last.index);
}

static bool is_counted(const struct load_range *r)
{
    return !r->is_open && !r->has_uncounted && r->events > 0;
}

static void withdraw_print(FILE *out, const struct send_load *l, const struct load_range *r)
{
    fputs("sluice withdraw add ", out);
    if (r->run != l->run) /* it may be withdrawn or pruned by now */
        fputs("--if-needed ", out);
    if (is_counted(r))
        fprintf(out, "--events-max %ju ", (uintmax_t)r->events);
    range_print(out, l, r);
}

/* Prints the command, and its count below it, so that users can append options to the command. */
static void withdraw_print_line(FILE *out, const struct send_load *l, const struct load_range *r)
{
    withdraw_print(out, l, r);
    fprintf(out, "\n%*s(%ju event%s)\n", out == stdout ? 14 : 4, "", (uintmax_t)r->events,
            r->events == 1 ? "" : "s");
}

void send_load_print_withdrawal(const struct send_load *l, const sluice_v1_Withdrawal *w)
{
    struct load_range r = { .first = { w->first_epoch, w->first },
                            .last = { w->last_epoch, w->last } };
    char from[TEXT_TIME_BYTES_MAX], to[TEXT_TIME_BYTES_MAX], type[WITHDRAWAL_TYPE_TEXT_BYTES];

    strcpy(r.source, w->source);
    text_time_put(from, w->scope.from_ns);
    text_time_put(to, w->scope.to_ns);
    fputs("  sluice withdraw add", stderr);
    for (pb_size_t i = 0; i < w->scope.types_count; i++) {
        withdrawal_put_type(type, w->scope.types[i]);
        fprintf(stderr, "%s%s", i == 0 ? " --type " : ",", type);
    }
    fprintf(stderr, " --from %s --to %s ", from, to);
    option_print(stderr, "symbol", w->scope.by_symbol ? w->scope.symbol : NULL);
    range_print(stderr, l, &r);
    fputc('\n', stderr);
}

static bool is_option(const char *word, const char *option)
{
    return strncmp(word, option, strlen(option)) == 0;
}

/* Prints this run's command without a generation, and with is_plain also without --replace.
 * `dropped` is a further option with a value, or NULL. */
static void words_print(FILE *out, const struct send_options *o, bool is_plain, const char *dropped)
{
    fputs("sluice send", out);
    for (unsigned i = o->from == SEND_FROM_FILES ? 0 : 1; i < o->files_n; i++) {
        fputs(o->files[i][0] == '-' && o->files[i][1] != '\0' ? " ./" : " ", out);
        send_word_print(out, o->files[i]);
    }
    for (unsigned i = 0; i < o->words_n; i++) {
        const char *word = o->words[i];

        if (is_plain && is_option(word, "--replace"))
            continue;
        if (is_option(word, "--generation") || (dropped != NULL && is_option(word, dropped)) ||
            (is_plain && (is_option(word, "--socket") || is_option(word, "--config")))) {
            i += strchr(word, '=') == NULL;
        } else if (i + 1 < o->words_n || strcmp(word, "--") != 0) {
            fputc(' ', out);
            send_word_print(out, word);
        }
    }
}

void send_load_print_plain(const struct send_load *l)
{
    fputs("  ", stderr);
    words_print(stderr, l->options, true, NULL);
    fputc('\n', stderr);
}

void send_load_print_fill(const struct send_load *l, const char *source)
{
    fputs("  ", stderr);
    words_print(stderr, l->options, true, "--source");
    fputs(" --fill ", stderr);
    send_word_print(stderr, source);
    fputc('\n', stderr);
}

/* Prints this run's command with --replace or another generation, for the whole files.
 * Of an option that is given twice, the last value counts. */
static void send_print(FILE *out, const struct send_load *l)
{
    const struct send_options *o = l->options;

    words_print(out, o, false, NULL);
    fprintf(out, "%s%s", o->from_line > 1 ? " --from-line 1" : "",
            o->count > 0 && o->files_n > 0 ? " --count 0" : "");
    if (can_replace(l))
        fputs(o->replaces ? "" : " --replace", out);
    else
        fprintf(out, " --generation %ju", (uintmax_t)generation_choose(l));
}

/* Prints the command that withdraws a range, or with NULL the one that sends, as a JSON text. */
static void command_print_json(const struct send_load *l, const struct load_range *r)
{
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);

    if (out != NULL) {
        if (r != NULL)
            withdraw_print(out, l, r);
        else
            send_print(out, l);
        fclose(out);
    }
    text_json_print(stdout, text ?: "");
    free(text);
}

/* --- what the commands cannot know ----------------------------------------------------------- */

/* Says what to check before a withdrawal. Only a count shows the events of other producers, since
 * they may even share a record with this load. */
static void checks_print(FILE *out, const struct send_load *l, const struct choice *c)
{
    bool are_counted = true;

    if (c->n == 0)
        return;
    for (size_t i = 0; i < c->n; i++)
        are_counted &= is_counted(&c->range[i]);
    if (!are_counted)
        fputs("  (if `withdraw` counts more events, it would also hide those of another load or "
              "feed)\n",
              out);
    if (l->options->is_address_given && l->options->admin.socket == NULL &&
        l->options->admin.config == NULL)
        fprintf(out, "  (`withdraw` asks %s: make sure that it is of the cluster at %s)\n",
                l->options->profile != NULL ? "a node of the profile" : "your default node",
                l->options->address);
    if (c->has_old_epoch)
        fputs("  (a restore or failover may have cut a range short; if `withdraw` rejects it, "
              "`sluice query --order log` shows what is left to withdraw)\n",
              out);
}

/* Only the rows that this run has sent can show that another load has them, too. */
static bool has_unsent_rows(const struct send_load *l)
{
    for (unsigned i = 0; i < l->options->files_n; i++) {
        if (l->file[i].is_continued || !l->file[i].is_ended)
            return true;
    }
    return false;
}

static bool has_killed_reading(const struct send_load *l)
{
    const struct choice c = choice_make(l, TO_CORRECT);

    free(c.range);
    return !c.is_complete;
}

/* Names the earlier runs whose last record is not known. Returns whether there are any. */
static bool killed_runs_print(const struct send_load *l, const struct choice *c)
{
    uint64_t named = 0;

    for (const struct load_range *r = c->range; r < c->range + c->n; r++) {
        const time_t begun_s = (time_t)(r->run / NS_PER_S);
        char begun[32];
        struct tm tm;

        if (!r->is_open || r->run == l->run || r->run == named)
            continue;
        named = r->run;
        strftime(begun, sizeof begun, "%FT%TZ", gmtime_r(&begun_s, &tm));
        send_error(0,
                   "%s: warning: the run of %s was killed or lost receipts, so the commands below "
                   "may leave some of its rows. First start its command again, with the old "
                   "options, and run only the commands that it prints after \"to undo\"",
                   l->options->files[r->file], begun);
    }
    return named != 0;
}

static void withdrawals_print(const struct send_load *l, const struct choice *c)
{
    for (size_t i = 0; i < c->n; i++) {
        fputs("  ", stderr);
        withdraw_print_line(stderr, l, &c->range[i]);
    }
}

/* --- the summary ---------------------------------------------------------------------------- */

void send_load_print(const struct send_load *l)
{
    if (l == NULL)
        return;
    const struct choice c = choice_make(l, TO_UNDO);

    for (size_t i = 0; i < c.n; i++) {
        printf("%-12s", i == 0 ? "to undo" : "");
        withdraw_print_line(stdout, l, &c.range[i]);
    }
    checks_print(stdout, l, &c);
    if (c.n > 0 && l->has_foreign)
        puts("  (rows that another load had stored stay)");
    if (c.n > 0 && !c.is_complete)
        puts("  (" INCOMPLETE ")");
    if (l->doubt.index > 0)
        printf("  (this load may begin at record %ju-%ju: no receipt tells whether it or an "
               "earlier one has stored the events there)\n",
               (uintmax_t)l->doubt.epoch, (uintmax_t)l->doubt.index);
    free(c.range);
}

void send_load_print_json(const struct send_load *l)
{
    if (l == NULL)
        return;
    struct choice c = choice_make(l, TO_UNDO);

    fputs(",\"withdraw\":[", stdout);
    for (const struct load_range *r = c.range; r < c.range + c.n; r++) {
        printf("%s{\"source\":", r > c.range ? "," : "");
        text_json_print(stdout, r->source);
        printf(
            ",\"first\":\"%ju-%ju\",\"last\":\"%ju-%ju\",\"command\":", (uintmax_t)r->first.epoch,
            (uintmax_t)r->first.index, (uintmax_t)r->last.epoch, (uintmax_t)r->last.index);
        command_print_json(l, r);
        printf(",\"events\":%ju}", (uintmax_t)r->events);
    }
    printf("],\"withdraw_complete\":%s", c.is_complete ? "true" : "false");
    free(c.range);
    if (l->other_rows > 0)
        printf(",\"other_rows\":%ju", (uintmax_t)l->other_rows);
    if (!l->is_refused)
        return;
    c = choice_make(l, can_replace(l) ? TO_CHECK : TO_REPLACE);
    fputs(",\"replace\":[", stdout);
    for (size_t i = 0; (can_replace(l) || !l->has_foreign) && i < c.n; i++) {
        command_print_json(l, &c.range[i]);
        putchar(',');
    }
    if (can_replace(l) || !l->has_foreign)
        command_print_json(l, NULL);
    const bool is_complete = can_replace(l)
                                 ? c.n == 0 && !has_killed_reading(l)
                                 : c.is_complete && !c.has_old_epoch && !l->has_foreign &&
                                       !has_unsent_rows(l) && !send_files_have_pipe(l->options);

    printf("],\"replace_complete\":%s", is_complete ? "true" : "false");
    free(c.range);
}

static void generation_print(const struct send_load *l, const char *why)
{
    const struct choice c = choice_make(l, TO_REPLACE);
    const bool has_killed = killed_runs_print(l, &c);
    bool has_earlier = false;

    send_error(0, "%s, run these commands one after the other, and stop if one fails:", why);
    withdrawals_print(l, &c);
    fputs("  ", stderr);
    send_print(stderr, l);
    fputc('\n', stderr);
    checks_print(stderr, l, &c);
    for (size_t i = 0; i < l->ranges; i++)
        has_earlier |= l->range[i].run != l->run;
    if (!has_earlier)
        send_error(
            0, "if a corrected load of these rows is stored already, give its generation instead");
    if (l->is_incomplete || (!c.is_complete && !has_killed))
        send_error(0, "warning: " INCOMPLETE);
    if (has_unsent_rows(l))
        send_error(0, "warning: this run has not checked all rows. If a load that is not listed "
                      "here has some of them, a new generation stores them a second time");
    if (send_files_have_pipe(l->options))
        send_error(0, "warning: withdraw nothing unless the pipe can give all its rows again, "
                      "which a live feed cannot");
    free(c.range);
}

static void replace_print(const struct send_load *l, const char *why)
{
    if (!can_replace(l)) {
        send_error(0, "%s, use --replace, which %s", why,
                   send_replace_obstacle(l->options) ?: "needs a node that takes readers");
        return;
    }
    const struct choice c = choice_make(l, TO_CHECK);

    send_error(0, "%s, %srun:", why,
               c.n > 0
                   ? "check that these records have all of the earlier load, whose range is not "
                     "recorded, and nothing else, and "
                   : "");
    withdrawals_print(l, &c);
    free(c.range);
    fputs("  ", stderr);
    send_print(stderr, l);
    fputc('\n', stderr);
}

void send_load_print_replacement(const struct send_load *l)
{
    if (l == NULL)
        return;
    const char *why =
        l->cannot_resume
            ? "stopped, because a withdrawal may hide what an earlier start has stored, and "
              "rows without ids cannot be checked. To store each row once"
        : l->has_other_reading
            ? "stopped before any row of such a file was sent. To keep only this reading"
            : "stopped, because rows have the ids of withdrawn events (WITHDRAWN). To store each "
              "row once";

    if (l->other_rows > 0)
        send_error(0,
                   "warning: the cluster has at least %ju other event%s with the source, symbols "
                   "and times of this load, and queries count both",
                   (uintmax_t)l->other_rows, l->other_rows == 1 ? "" : "s");
    if (l->repeats.revised_bars > 0)
        send_error(
            0,
            "%ju of these bars did not take effect: they were stored before, and queries show "
            "later revisions with other values. To restore them, send their file again with "
            "--generation %ju, or with --replace if it also has other events than bars",
            (uintmax_t)l->repeats.revised_bars, (uintmax_t)(l->options->generation ?: 1) + 1);
    if (!l->is_refused) {
        if (l->other_rows > 0)
            replace_print(
                l, "if this load corrects those events, and they belong to no neighbouring file");
    } else if (can_replace(l) || l->has_foreign) {
        replace_print(l, why);
    } else {
        generation_print(l, why);
    }
}
