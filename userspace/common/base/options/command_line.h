/*
 * command_line.h - the options of a program, declared once. The parser and --help read the same
 * tables. A row says what kind of option it is, and which member of a struct gets its value.
 *
 *   #define FLAG_STRUCT struct top_options
 *   static const struct flag flags[] = {
 *       { .help = "Options:" },
 *       { "interval", "MS", FLAG_NUMBER(interval_ms, 10, 3600000), "time between two pictures" },
 *       { "once", NULL, FLAG_BOOL(once), "print one picture" },
 *       { .name = NULL },
 *   };
 *
 * As usual with getopt_long(), a name may be abbreviated, and options may follow other arguments.
 *
 * Thread:  one, because getopt_long() has global state.
 * Memory:  nothing is allocated; texts are borrowed from argv.
 */
#ifndef SLUICE_BASE_OPTIONS_COMMAND_LINE_H
#define SLUICE_BASE_OPTIONS_COMMAND_LINE_H

#include <stddef.h>
#include <stdint.h>

#define FLAG_TABLES_MAX 8u
#define FLAGS_MAX       96u /* in all tables of a command */

enum flag_kind { FLAG_IS_SET, FLAG_IS_TEXT, FLAG_IS_NUMBER, FLAG_IS_CHOICE, FLAG_IS_CALL };

/* Takes an option; value is NULL if it has none. Returns 0, -EINVAL if the value is not what the
 * row `takes`, or a positive exit code after a message of its own. */
typedef int (*flag_call)(void *member, const char *name, const char *value);

/* The macros below fill this in. Further members may follow their arguments. */
struct flag_target {
    enum flag_kind kind;
    size_t offset, bytes; /* of the member */
    uint64_t min, max;    /* min is also the value of FLAG_SET, and that of the first choice */
    const char *choices;
    flag_call call;
    const char *takes; /* "--NAME takes ..."; NULL: the range, or the choices */
    const char *unit;  /* of the range, like "seconds"; may be NULL */
    char letter;       /* the option's short form; 0: none */
    bool shared;       /* the member is in the struct that several commands share */
    bool last;         /* the rest of the line is not read, as after --help */
    bool in_full;      /* it has no abbreviation, so that those of older options stay unambiguous */
};

#define FLAG_MEMBER(member) (((FLAG_STRUCT *)0)->member)
#define FLAG_TO(is, member, ...)                                                                   \
    {                                                                                              \
        .kind = (is), .offset = offsetof(FLAG_STRUCT, member),                                     \
        .bytes = sizeof FLAG_MEMBER(member), __VA_ARGS__                                           \
    }

/* Without a value: stores a constant in an integer, or sets a bool. */
#define FLAG_SET(member, n, ...) FLAG_TO(FLAG_IS_SET, member, .min = (n), __VA_ARGS__)
#define FLAG_BOOL(member, ...)                                                                     \
    FLAG_SET(member, _Generic(FLAG_MEMBER(member), bool : true), __VA_ARGS__)
/* Any text, for a const char *. A member of another type does not compile. */
#define FLAG_TEXT(member, ...)                                                                     \
    FLAG_TO(_Generic(FLAG_MEMBER(member), const char * : FLAG_IS_TEXT), member, __VA_ARGS__)
/* Decimal digits, for an integer. */
#define FLAG_NUMBER(member, from, to, ...)                                                         \
    FLAG_TO(FLAG_IS_NUMBER, member, .min = (from), .max = (to), __VA_ARGS__)
/* One of "oldest|newest|log": stores its place in the list, counted from .min. */
#define FLAG_CHOICE(member, list, ...)                                                             \
    FLAG_TO(FLAG_IS_CHOICE, member, .choices = (list), __VA_ARGS__)
/* Calls a function with the address of a member, or with that of the whole struct. */
#define FLAG_CALL(member, function, ...)                                                           \
    FLAG_TO(FLAG_IS_CALL, member, .call = (function), __VA_ARGS__)
#define FLAG_CALL_ALL(function, ...)                                                               \
    {                                                                                              \
        .kind = FLAG_IS_CALL, .call = (function), __VA_ARGS__                                      \
    }

struct flag {
    const char *name;
    const char *value; /* the option's argument in --help; NULL: it has none */
    struct flag_target to;
    /* Its lines in --help. "": the option is not shown; NULL: the lines of the next option are for
     * both. A row without a name is a heading; a row without name and help ends the table. */
    const char *help;
};

struct command_line {
    const char *name;  /* of the command, for messages */
    const char *about; /* --help begins with it */
    const struct flag *flags[FLAG_TABLES_MAX];
    const char *more; /* --help ends with it */
    int column;       /* where the lines about the options begin; 0: the usual place */
    bool arguments;   /* it takes arguments besides options */
    bool once;        /* only shared options may be repeated */
};

/* The options and arguments of a command line. */
struct command_words {
    int args;
    char **arg; /* the arguments that are no options; NULL follows them */
    unsigned flags;
    const struct flag *flag[FLAGS_MAX]; /* all options of the command */
    unsigned given[FLAGS_MAX];          /* how often each of them was there */
    char error[256];
};

/* Stores the options in `own`, a FLAG_STRUCT, and in `shared`. Returns 0, the exit code of a
 * flag_call, or -EINVAL with ret->error, which is empty if getopt_long() has printed the reason. */
int command_line_parse(const struct command_line *c, int argc, char **argv, void *own, void *shared,
                       struct command_words *ret);
/* Stores one option's value, which is NULL for FLAG_SET. Returns as a flag_call does. */
int command_line_take(const struct flag *f, void *options, const char *value);
/* Adds "NAME takes ..." to w->error. */
void command_line_tell_values(struct command_words *w, const struct flag *f);
/* How often was this option given? The command must have it. */
unsigned command_line_given(const struct command_words *w, const char *name);
/* Returns the place of a word in a list like "oldest|newest|log", or -1. */
int command_line_choice(const char *list, const char *word);
/* Prints --help to stdout. */
void command_line_print_help(const struct command_line *c);

#endif
