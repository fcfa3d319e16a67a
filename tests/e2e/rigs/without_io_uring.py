#!/usr/bin/env python3
"""without_io_uring.py ERRNO COMMAND... - runs a command that is refused io_uring, as in a container whose seccomp
profile does not have it."""
import ctypes
import os
import signal
import struct
import sys


def block_calls(first, last, error, command):
    """This process, from here on, is refused the system calls with these numbers; then it is the command."""
    def op(code, jump, other, k):
        return struct.pack("HBBI", code, jump, other, k)

    program = (op(0x20, 0, 0, 0)          # the call's number
               + op(0x35, 0, 2, first) + op(0x25, 1, 0, last)
               + op(0x06, 0, 0, 0x00050000 | error) + op(0x06, 0, 0, 0x7FFF0000))
    code = ctypes.create_string_buffer(program, len(program))

    class Filter(ctypes.Structure):
        _fields_ = [("instructions", ctypes.c_ushort), ("at", ctypes.c_void_p)]

    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(38, 1, 0, 0, 0)            # no new privileges
    if libc.prctl(22, 2, ctypes.byref(Filter(len(program) // 8, ctypes.addressof(code))), 0, 0) != 0:
        sys.exit("seccomp: errno %d" % ctypes.get_errno())
    for ignored_by_python in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored_by_python, signal.SIG_DFL)
    os.execvp(command[0], command)


if __name__ == "__main__":
    block_calls(425, 427, int(sys.argv[1]), sys.argv[2:])  # io_uring's, on every architecture
