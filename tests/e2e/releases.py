"""releases.py - builds the released commits from the repository's history, into build/earlier.

As a program it builds all of them, so that no test spends its time on that.
"""
import fcntl
import os
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
RELEASES = ("dd0f6d2", "d02f2c5", "c889112c")


def has_history():
    return subprocess.run(["git", "-C", ROOT, "cat-file", "-e", RELEASES[0]], capture_output=True,
                          check=False).returncode == 0


def earlier(commit, program="sluiced"):
    """The binaries of a released commit."""
    place = os.path.join(ROOT, "build", "earlier", commit)
    binaries = os.path.join(place, "build", "release")
    os.makedirs(place, exist_ok=True)
    with open(os.path.join(place, "lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(os.path.join(binaries, program)):
            archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=True)
            subprocess.run(["tar", "-x", "-C", place], input=archive.stdout, check=True)
            # Without optimisation it says the same, and compiles in less than half of the time.
            subprocess.run(["make", "-s", "-j%d" % os.cpu_count(), "-C", place, "BUILD=release", "PLANT=",
                            "CFLAGS_release=-O0", "WARN=", "build/release/" + program],
                           check=True, stdout=subprocess.DEVNULL)
    return binaries


if __name__ == "__main__" and has_history():
    for release in RELEASES:
        earlier(release)
