/*
 * test_targets.c - the targets of rules against real servers. The servers and the checks are in
 * Python (tests/e2e/rigs/target_checks.py), which starts this program again to make the attempts.
 *
 * Arguments go to pytest: `-k NAME` runs one check.
 */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/lib/target_driver.h"

/* With a network of its own where that can be had, so that no other test takes a port. The machine
 * has a short name there, and a name with several addresses. */
static char script[] =
    "SLUICE_BIN=$(realpath \"${1%/*}/..\"); export SLUICE_BIN; shift\n"
    "set -- /usr/bin/python3 -B -m pytest -q tests/e2e/rigs/target_checks.py \"$@\"\n"
    "unshare -nmu true 2>/dev/null || exec \"$@\"\n"
    "export SLUICE_TEST_NAME=several.test\n"
    "exec unshare -nmu sh -ec 'ip link set lo up; hostname short; hosts=$(mktemp)\n"
    "  printf \"%s $SLUICE_TEST_NAME\\n\" ::1 127.0.0.2 127.0.0.1 >$hosts\n"
    "  echo 127.0.0.1 localhost short >>$hosts\n"
    "  mount --bind $hosts /etc/hosts; rm $hosts; exec \"$@\"' sh \"$@\"";

int main(int argc, char **argv)
{
    char *words[64] = { "/bin/sh", "-c", script, "sh" };

    if (argc == 2 && strcmp(argv[1], "--drive") == 0)
        return target_driver_main();
    for (int i = 0; i < argc && i < 59; i++)
        words[4 + i] = argv[i];
    execv(words[0], words);
    perror(words[0]);
    return 1;
}
