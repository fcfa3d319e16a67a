"""kinds.py - how each kind of build and test is run, as tasks for tasks.py."""
import dataclasses
import functools
import glob
import os
import re
import subprocess

import plant
from listing import Entry
from outcome import judge_build, judge_planted, judge_step
from skips import EARLIER_RELEASE, LONG_CASE
from tasks import Task

PROCESSORS = len(os.sched_getaffinity(0))
# Builds count as longer than any test. So they come first, all tests are soon ready to run, and no processor is idle.
BUILD_SECONDS = 10000
# Priorities. Builds run one at a time, so their order decides which tests can run beside the later builds.
PRIORITY_RELEASE_BUILD, PRIORITY_ASAN_UNITS, PRIORITY_LONG_WAIT = 3, 2, 1
PYTHON = ["/usr/bin/python3", "-B"]
PYTEST = [*PYTHON, "-m", "pytest", "-q"]
WITHOUT_IO_URING = [*PYTHON, "tests/e2e/rigs/without_io_uring.py", "1", "/usr/bin/env"]  # 1 is EPERM, as in a container
HUGE_PAGES = {"GLIBC_TUNABLES": "glibc.malloc.hugetlb=1"}  # a fifth of the simulator's time is clearing small pages


@functools.cache
def own_network() -> list[str]:
    """The words before a command that give it a network of its own, or none where that cannot be had.

    A user gets one through a user namespace, whose capabilities are given up before the command starts.
    """
    up = "PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "
    for words in (["unshare", "--net", "sh", "-c", up + '"$@"', "sh"],
                  ["unshare", "--net", "--map-current-user", "--keep-caps", "sh", "-c",
                   up + 'setpriv --inh-caps=-all --ambient-caps=-all "$@"', "sh"]):
        if subprocess.run([*words, "true"], capture_output=True, check=False).returncode == 0:
            return words
    return []


def stem(path: str) -> str:
    return os.path.splitext(os.path.basename(path))[0]


def source_of(path: str) -> str:
    with open(path, encoding="utf-8") as f:
        return f.read()


@functools.cache
def has_threads(path: str) -> bool:
    """Whether threads meet in this unit test, so that TSan has something to find."""
    signs = r"^ \* .*[Tt]hread|pthread_create|worker_start|admin_start|sluice_open|cluster_start"
    return path.endswith(".c") and re.search(signs, source_of(path), re.MULTILINE) is not None


@functools.cache
def uses_releases(path: str) -> bool:
    return re.search(r"^(from|import) releases\b", source_of(path), re.MULTILINE) is not None


@functools.cache
def has_long_cases(path: str) -> bool:
    return "pytest.mark.full" in source_of(path)


def deferrable(path: str) -> list[str]:
    """The reasons for which this file may defer cases. CI finds those cases by the same signs, and runs them."""
    return [LONG_CASE] * has_long_cases(path) + [EARLIER_RELEASE] * uses_releases(path)


def make(build: str, *targets: str) -> list[str]:
    return ["make", "-s", "-j%d" % PROCESSORS, "BUILD=" + build, *targets]


def compile_task(name: str, part: str, command: list[str], needs: list[Task]) -> Task:
    return Task("building " + name, "building " + part, command, needs=needs, seconds=BUILD_SECONDS, limit_s=3600,
                compiles=True, judge=judge_build)


@functools.cache
def programs(build: str) -> Task:
    """What the end-to-end tests run."""
    task = compile_task(build, build, make(build, "all", "build/%s/wan" % build), [])
    if build == "release":
        task.priority = PRIORITY_RELEASE_BUILD
    return task


def test_programs(build: str, what: str, targets: list[str]) -> Task:
    return compile_task("%s, %s" % (build, what), build + ", test programs", make(build, *targets), [programs(build)])


@functools.cache
def planted_programs(build: str, bug: str, *targets: str) -> Task:
    command = ["tests/plant.sh", build, bug, *targets]
    return compile_task("%s with %s" % (build, bug), "planted bugs", command, [programs(build)])


@functools.cache
def previous_release() -> Task:
    task = compile_task("the previous release", "the previous release", [*PYTHON, "tests/e2e/rigs/releases.py"], [])
    task.priority = PRIORITY_LONG_WAIT
    task.env = {"SLUICE_RELEASES": "1"}
    return task


def units(build: str, entries: list[Entry]) -> list[Task]:
    assert entries, "without targets, make would build its default one"
    targets = ["build/%s/unit/%s" % (build, stem(entry.path)) for entry in entries]
    built = test_programs(build, "unit tests", targets)
    return [Task(build + entry.path.removeprefix("tests"), "unit tests, " + build, [*own_network(), target],
                 {"SLUICE_BIN": "build/%s/sluice" % build}, [built], entry.seconds)
            for entry, target in zip(entries, targets)]


def corpora(build: str) -> list[Task]:
    built = test_programs(build, "fuzz targets", ["fuzzers"])
    names = [stem(path).removeprefix("fuzz_") for path in sorted(glob.glob("tests/fuzz/fuzz_*.c"))]
    return [Task("%s/corpus/%s" % (build, name), "corpora, " + build,
                 [*own_network(), "build/%s/fuzz/fuzz_%s" % (build, name), "tests/fuzz/corpus/" + name],
                 needs=[built], judge=judge_step) for name in names]


@functools.cache
def simulator_program(build: str) -> Task:
    return test_programs(build, "simulator", ["build/%s/sim" % build])


def simulator(build: str, options: str, seconds: float) -> Task:
    return Task("%s/sim %s" % (build, options), "simulator", ["build/%s/sim" % build, *options.split()], HUGE_PAGES,
                [simulator_program(build)], seconds, max(1200, 10 * seconds), judge=judge_step)


def end_to_end_command(path: str, *pytest_options: str) -> list[str]:
    command = [*PYTEST, *pytest_options, path] if path.endswith(".py") else ["bash", path]
    # The tests between hosts make namespaces of their own.
    return command if path.startswith("tests/netns/") else [*own_network(), *command]


def end_to_end(build: str, entry: Entry, full: bool = False, releases: bool = False) -> Task:
    """`full` adds the long cases and rounds, and `releases` the cases that run programs of the previous release."""
    task = Task(build + entry.path.removeprefix("tests"), "end-to-end tests, " + build, end_to_end_command(entry.path),
                {"SLUICE_BIN": "build/" + build, "SLUICE_MODE": "full" if full else "quick"}, [programs(build)],
                entry.seconds, defers=deferrable(entry.path))
    if build != "release":
        task.seconds *= 2
        task.weight = 3  # six such nodes need that much for their handshakes, which have a time limit
    if full:
        task.name += ", full"
        task.seconds *= 4
        task.limit_s = 1800
    if full and entry.path == "tests/netns/test_cluster.py":  # its rolling upgrade needs a later version
        task.needs.append(planted_programs(build, "NEXT_VERSION"))
        task.seconds, task.priority = 300, PRIORITY_LONG_WAIT
    if entry.path == "tests/e2e/operations/test_production.py":
        task.packages = ["ansible"]
    if releases and uses_releases(entry.path):
        task.env["SLUICE_RELEASES"] = "1"
        task.needs.append(previous_release())
    return task


def long_cases(entry: Entry) -> Task:
    """Only the cases of a file that have the mark `full`."""
    task = end_to_end("release", entry, full=True, releases=True)
    return dataclasses.replace(task, name=task.name.replace(", full", ", long cases"), part="long end-to-end cases",
                               command=[*task.command, "-m", "full"], seconds=90)


def released_data(task: Task, of_last_release: bool) -> Task:
    """Limits a run of test_released.py to the cases of the last release and those without a commit, or to the rest."""
    kept = {os.path.basename(os.path.dirname(path)) for path in glob.glob("tests/released/*-*/")}
    last = "release-" + source_of("tests/released/releases.txt").split()[-2]
    assert last in kept, "the last release has no folder"
    others = " or ".join(sorted(kept - {last}))
    name, cases = ("the last release", "not (%s)" % others) if of_last_release else ("other commits", others)
    return dataclasses.replace(task, name="%s, %s" % (task.name, name), command=[*task.command, "-k", cases])


def in_two_parts(task: Task, cases: str) -> list[Task]:
    """Runs these cases of a file apart from the others, both followed by test_end. A load that goes on through all
    cases makes the log, and with it each later case, ever longer."""
    return [dataclasses.replace(task, name="%s, part %d" % (task.name, n), command=[*task.command, "-k", chosen])
            for n, chosen in ((1, "not (%s)" % cases), (2, cases + " or test_end"))]


def without_io_uring(task: Task) -> Task:
    task.name += ", without io_uring"
    task.part = "tests without io_uring"
    task.command = [*WITHOUT_IO_URING, *task.command]
    return task


def with_delays(task: Task, seed: int) -> Task:
    task.name += ", delays %d" % seed
    task.env["SLUICE_JOB_DELAYS"] = str(seed)
    return task


def planted_bugs() -> dict[str, tuple[str, str]]:
    """The build and the test of each bug in tests/planted.txt."""
    rows = [line.split() for line in source_of("tests/planted.txt").splitlines() if line and not line.startswith("#")]
    return {bug: (build, test) for bug, build, test in rows}


def planted(bug: str) -> Task:
    build, test = planted_bugs()[bug]
    out = "%s/build/%s" % (plant.tree(build, bug), build)
    env = {"SLUICE_BIN": out, "SLUICE_MODE": "quick"}
    targets: list[str]
    if test.startswith("tests/e2e/"):
        targets, command = [], end_to_end_command(test, "-x")
    elif test.startswith("sim:"):
        targets, command = ["sim"], [out + "/sim", "-s", test.removeprefix("sim:"), "-n", "100", "-1"]
    elif test.startswith("tests/instructions/"):
        # Only a count that is too high is a find: the script also fails if it cannot count.
        targets = ["instructions/count", "instructions/make_log"]
        command = ["bash", "-c", 'said=$("$0" 2>&1); rc=$?; echo "$said"; [ $rc != 77 ] || exit 77; '
                   '! grep -q "TOO MANY" <<<"$said"', test]
    else:
        targets, command = ["unit/" + test], [*own_network(), "%s/unit/%s" % (out, test)]
        del env["SLUICE_BIN"]
    # The build of a bug is removed after its test, because all of them together would fill a disk. So the test comes
    # before other builds.
    removing = ["bash", "-c", 'trap \'rm -rf "$0"\' EXIT; "$@"', plant.tree(build, bug), *command]
    return Task("planted " + bug, "planted bugs", removing, env, [planted_programs(build, bug, *targets)],
                2 * BUILD_SECONDS, defers=deferrable(test) if test.startswith("tests/e2e/") else [],
                judge=functools.partial(judge_planted, by_pytest=test.endswith(".py")))


def mutants(first_seed: int | None = None) -> list[Task]:
    """A task for each bug of tests/sim/mutants.txt, or for each whose search begins at this seed."""
    option = "" if first_seed is None else " +-s %d " % first_seed
    names = re.findall(r"^(\w+)" + option, source_of("tests/sim/mutants.txt"), re.MULTILINE)
    return [Task("tests/sim/mutants.sh " + name, "the simulator's mutants", ["tests/sim/mutants.sh", "4000", name],
                 needs=[simulator_program("release")], seconds=50, limit_s=40000, compiles=True, judge=judge_step)
            for name in names]


def runner_tests() -> Task:
    command = [*PYTHON, "-m", "unittest", "discover", "-b", "tests/runner"]
    return Task("tests/runner", "the runner's tests", command, seconds=10, judge=judge_step)


def step(command: str, seconds: float, needs: list[Task], compiles: bool = False, packages: str = "") -> Task:
    """A check with a command of its own."""
    return Task(command, command, command.split(), needs=needs, seconds=seconds, limit_s=max(1800, 10 * seconds),
                compiles=compiles, packages=packages.split(), judge=judge_step)
