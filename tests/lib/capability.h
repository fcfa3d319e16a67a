/*
 * capability.h - probes of what this machine allows. They use none of the product's code, so a bug
 * in the product's own probes cannot make a test skip itself.
 */
#ifndef SLUICE_TESTS_LIB_CAPABILITY_H
#define SLUICE_TESTS_LIB_CAPABILITY_H

/* Does io_uring work, with the features of Linux 6.1? */
bool capability_has_io_uring(void);
/* May this process give a UDP socket a receive buffer of this size? */
bool capability_has_receive_buffer(int bytes);
/* Does O_DIRECT bypass the page cache in this directory? It does not on tmpfs. */
bool capability_has_direct_io(const char *directory);

#endif
