/*
 * problem_lines.c - prints each problem, and below it the command that helps.
 */
#include "cli/print/problem_lines.h"

#include <string.h>

#include "base/text.h"

static void print_line(FILE *out, const char *before, const char *text)
{
    fputs(before, out);
    text_plain_print(out, text, strlen(text));
    putc('\n', out);
}

void problem_lines_print(FILE *out, const sluice_v1_ProblemList *list, const struct status_list *s)
{
    for (pb_size_t i = 0; i < list->problems_count; i++) {
        const sluice_v1_Problem *p = &list->problems[i];

        if (p->severity == sluice_v1_Problem_Severity_INFO) {
            if (!status_list_has_note(s, p->text))
                print_line(out, "note: ", p->text);
            continue;
        }
        print_line(out, "PROBLEM: ", p->text);
        if (i + 1 == list->problems_count || p[1].severity == sluice_v1_Problem_Severity_INFO ||
            strcmp(p[1].command, p->command) != 0)
            print_line(out, "         see: ", p->command);
    }
    if (list->left_out > 0)
        fprintf(out, "and %u more\n", list->left_out);
}
