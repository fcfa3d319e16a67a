/*
 * python.h - calls main() of a module of Sluice's Python package, in the interpreter that
 * $SLUICE_PYTHON names, or in python3.
 *
 * Thread:  one.
 */
#ifndef SLUICE_CLI_COMMON_PYTHON_H
#define SLUICE_CLI_COMMON_PYTHON_H

#define PYTHON_MISSING 125 /* an exit code: the interpreter, the package or a library is missing */
#define PYTHON_ADVICE  "Install them for python3, or name another interpreter in $SLUICE_PYTHON"

/* Runs it with these descriptors as its standard input and output. The arguments end at the first
 * NULL. Returns the exit code, or -1 if the interpreter was killed. */
int python_run(const char *module, const char *first, const char *second, int from, int to);
/* Replaces this process. If something is missing, the text is printed, and the exit code is
 * CLI_REFUSED, which is also returned if there is no interpreter. */
int python_become(const char *module, const char *argument, const char *if_missing);

#endif
