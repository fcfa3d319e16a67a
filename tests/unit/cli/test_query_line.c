/*
 * test_query_line.c - the progress line of a query that runs in the command, with a pseudo-terminal
 * as stderr. Threads: the one that draws the line.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <pty.h>

#include "cli/query/query_progress.h"

static const sluice_v1_QueryRequest request;

struct streams {
    int terminal, device; /* the two ends */
    int out, err;         /* the test's own */
};

/* stdout becomes the terminal, too, if `out` is -1. */
static struct streams redirect(int out)
{
    struct streams s = { .out = dup(STDOUT_FILENO), .err = dup(STDERR_FILENO) };

    assert_int_equal(openpty(&s.terminal, &s.device, NULL, NULL, NULL), 0);
    fflush(stdout);
    dup2(out >= 0 ? out : s.device, STDOUT_FILENO);
    dup2(s.device, STDERR_FILENO);
    return s;
}

static void restore(const struct streams *s)
{
    dup2(s->out, STDOUT_FILENO);
    dup2(s->err, STDERR_FILENO);
    close(s->out);
    close(s->err);
    close(s->terminal);
    close(s->device);
}

/* Reads the terminal until it has shown this text. Returns false if it shows too much else. */
static bool shows(const struct streams *s, const char *text)
{
    char shown[2048] = "";

    for (size_t n = 0; n < sizeof shown - 1 && strstr(shown, text) == NULL; n++)
        if (read(s->terminal, &shown[n], 1) != 1)
            break;
    return strstr(shown, text) != NULL;
}

static void rows_for_a_file_leave_the_line(void **state)
{
    static struct query_line line;
    FILE *file = tmpfile();
    const struct streams s = redirect(fileno(file));

    query_line_start(&line, &request);
    line.progress.events = 4096;
    query_line_yield(&line);
    const bool has_line = write(STDOUT_FILENO, "row\n", 4) == 4 && line.thread.started &&
                          shows(&s, "events read: 4096, written: 4");

    query_line_stop(&line);
    const bool is_erased = has_line && shows(&s, "\r\r\033[K");

    restore(&s);
    fclose(file);
    assert_true(has_line);
    assert_true(is_erased);
}

static void the_first_row_for_a_terminal_ends_the_line(void **state)
{
    static struct query_line line;
    const struct streams s = redirect(-1);

    query_line_start(&line, &request);
    const bool had_line = line.thread.started && shows(&s, "reading the log");

    query_line_yield(&line);
    const bool is_erased = had_line && !line.thread.started && shows(&s, "\r\r\033[K");

    query_line_stop(&line);
    restore(&s);
    assert_true(had_line);
    assert_true(is_erased);
}

static void without_a_terminal_there_is_no_line(void **state)
{
    static struct query_line line;
    const struct streams s = redirect(-1);
    const int nothing = open("/dev/null", O_WRONLY);

    dup2(nothing, STDERR_FILENO);
    close(nothing);
    query_line_start(&line, &request);
    restore(&s);
    assert_false(line.thread.started);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_for_a_file_leave_the_line),
        cmocka_unit_test(the_first_row_for_a_terminal_ends_the_line),
        cmocka_unit_test(without_a_terminal_there_is_no_line),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
