/*
 * problem_lines.h - a node's list of problems for people, as `status` and `top` show it.
 */
#ifndef SLUICE_CLI_PRINT_PROBLEM_LINES_H
#define SLUICE_CLI_PRINT_PROBLEM_LINES_H

#include <stdio.h>

#include "net/status_list.h"

/* Leaves out the plain notes of s, which both commands print themselves. */
void problem_lines_print(FILE *out, const sluice_v1_ProblemList *list, const struct status_list *s);

#endif
