/*
 * target_driver.h - lets a script open targets and make attempts: a line of JSON on stdin for each
 * command, and one on stdout for its answer. tests/e2e/rigs/target_checks.py is the script.
 *
 * SIGUSR1 stops the attempt that is under way.
 */
#ifndef SLUICE_TESTS_TARGET_DRIVER_H
#define SLUICE_TESTS_TARGET_DRIVER_H

/* Serves until stdin ends, on a stack as small as a lane's. Returns the exit status. */
int target_driver_main(void);

#endif
