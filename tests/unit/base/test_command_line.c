/*
 * test_command_line.c - the parser stores each kind of option, and refuses wrong ones.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "base/options/command_line.h"

struct options {
    const char *text;
    uint16_t port, next_to_port;
    uint64_t count;
    int order;
    size_t letters;
    bool quiet, help;
};

static int take_word(void *letters, const char *name, const char *value)
{
    *(size_t *)letters += strlen(value);
    return *value == '\0' ? -EINVAL : *value == '!' ? 4 : 0;
}

#define FLAG_STRUCT struct options
static const struct flag flags[] = {
    { .help = "Options:" },
    { "text", "TEXT", FLAG_TEXT(text, .letter = 't'), "" },
    { "port", "N", FLAG_NUMBER(port, 1, UINT16_MAX), "" },
    { "count", "N", FLAG_NUMBER(count, 1, UINT64_MAX), "" },
    { "order", "ORDER", FLAG_CHOICE(order, "old|new|log", .min = 5), "" },
    { "word", "WORD", FLAG_CALL(letters, take_word, .takes = "a word"), "" },
    { "quiet", NULL, FLAG_BOOL(quiet, .shared = true), "" },
    { "help", NULL, FLAG_BOOL(help, .last = true), "" },
    { .name = NULL },
};

static const struct command_line any = { .flags = { flags }, .arguments = true };
static const struct command_line strict = { .flags = { flags }, .once = true };
static struct options own, shared;
static struct command_words words;

static int parse(const struct command_line *c, const char *line)
{
    static char text[200], *argv[20];
    int argc = 0;

    strcat(strcpy(text, "program "), line);
    for (char *rest = text; (argv[argc] = strsep(&rest, " ")) != NULL;)
        argc++;
    own = shared = (struct options){ .next_to_port = 7 };
    return command_line_parse(c, argc, argv, &own, &shared, &words);
}

static void each_kind_reaches_its_member(void **state)
{
    assert_int_equal(parse(&any, "a -tx --po 65535 b --count=18446744073709551615 --order log "
                                 "--word ab --word c --quiet -- --help"),
                     0);
    assert_string_equal(own.text, "x");
    assert_int_equal(own.port, 65535);
    assert_int_equal(own.next_to_port, 7);
    assert_true(own.count == UINT64_MAX);
    assert_int_equal(own.order, 7);
    assert_int_equal(own.letters, 3);
    assert_true(shared.quiet && !own.quiet && !own.help);
    assert_int_equal(command_line_given(&words, "word"), 2);
    assert_int_equal(words.args, 3);
    assert_string_equal(words.arg[1], "b");
    assert_string_equal(words.arg[2], "--help");
}

static void a_refusal_says_what_is_wanted(void **state)
{
    static const char *const wrong[][2] = {
        { "--port 0", "--port takes a number from 1 to 65535, not '0'" },
        { "--port 65536", "--port takes a number from 1 to 65535, not '65536'" },
        { "--count -1", "--count takes a number above 0, not '-1'" },
        { "--count 18446744073709551617",
          "--count takes a number above 0, not '18446744073709551617'" },
        { "--order ol", "--order takes old, new or log, not 'ol'" },
        { "--order old|new", "--order takes old, new or log, not 'old|new'" },
        { "--word=", "--word takes a word, not ''" },
        { "--text a -t b", "--text is given twice" },
        { "--quiet --quiet more", "'more' has no option before it" },
        { "--nonsense", "" },
        { "--port", "" },
    };

    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_int_equal(parse(&strict, wrong[i][0]), -EINVAL);
        assert_string_equal(words.error, wrong[i][1]);
    }
}

static void help_and_exit_codes_end_the_line(void **state)
{
    assert_int_equal(parse(&strict, "more --help --nonsense"), 0);
    assert_true(own.help);
    assert_int_equal(parse(&strict, "--word ! --help"), 4);
    assert_false(own.help);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_kind_reaches_its_member),
        cmocka_unit_test(a_refusal_says_what_is_wanted),
        cmocka_unit_test(help_and_exit_codes_end_the_line),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
