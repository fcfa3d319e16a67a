/*
 * io_engine.h - the way in which this process receives events and writes the log.
 *
 * io_uring is the default. Where the kernel refuses it, as in a container with the default seccomp
 * profile, workers use epoll and the log is written by threads. Only a refusal chooses that way. A
 * lack of memory or descriptors does not: it stays an error of whoever makes a ring.
 *
 * Thread:  any, unless a function says otherwise.
 * Memory:  none.
 */
#ifndef SLUICE_BASE_IO_ENGINE_H
#define SLUICE_BASE_IO_ENGINE_H

enum io_engine { IO_ENGINE_URING, IO_ENGINE_EPOLL };

/* "io_uring" or "epoll". */
const char *io_engine_name(enum io_engine engine);

/* Tries io_uring's three system calls. Returns 0 unless the kernel refuses one of them: -EPERM,
 * -EACCES or -ENOSYS, or -EOPNOTSUPP if its io_uring lacks features that we need. */
int io_engine_probe(void);

/* Sets the engine of this process without a probe. Disks and workers that are already open keep
 * their engine. */
void io_engine_set(enum io_engine engine);

/* The engine of this process. If none is set, the first call chooses one by io_engine_probe(). */
enum io_engine io_engine_get(void);

#endif
