"""modes.py - which tests each mode runs. docs/design/testing.md has the reasons."""
import fnmatch
import glob
import os
from collections.abc import Callable

import kinds
import plant
from kinds import PROCESSORS, end_to_end, programs, simulator, step, units
from listing import Entry, end_to_end_tests, read_list, unit_tests
from sample import Sample, changed_files, git
from skips import EARLIER_RELEASE
from tasks import Task

# The unit tests of the workers and the real disk, and the end-to-end tests of kills and of full and failing disks.
ALWAYS_WITHOUT_IO_URING = ["tests/unit/ingest/*", "tests/unit/cluster/test_disk.c", "tests/unit/daemon/test_no_alloc.c",
                           "tests/e2e/storage/test_crash.py", "tests/e2e/storage/test_disk.sh"]
# The first is there for the sanitizers, and the second has all features together.
ALWAYS_UNDER_ASAN = ["tests/e2e/storage/test_stopping.py", "tests/e2e/product/test_product.py"]
CLUSTERS_IN_NAMESPACES = ["tests/netns/test_cluster.py", "tests/netns/test_regions.py", "tests/netns/test_failover.py"]
# With the further seeds that -r takes, each range reaches all rare paths of the simulator. `make sim` takes new seeds.
SIMULATOR_FIRST_SEEDS = [1, 46, 316]
TRADES_FIRST_SEED = 5000000  # of the runs with trades, as in tests/sim/trades.h
WITHDRAWALS_FIRST_SEED = 6000000  # as in tests/sim/withdrawals.h
SICK_FIRST_SEED = 7000000  # as in tests/sim/sick.c; ten seeds in a row have each lasting fault
SPILLS_FIRST_SEED = 8000000  # as in tests/sim/spills.h
GROUPS_FIRST_SEED = 9000000  # as in tests/sim/groups.h
LOANS_FIRST_SEED = 10000000  # as in tests/sim/loans.h
COPIES_FIRST_SEED = 11000000  # as in tests/sim/copies.h
NEW_FIRST_SEED = 10 ** 9  # the simulator's seeds in the mode `full` begin here, above those ranges
NEW_SEEDS, NEW_SEEDS_PER_TASK = 20000, 250
PLANTED_MAX = 5
LONG_CASES_PERIOD = 3  # each long end-to-end case runs with one of so many consecutive seeds
TSAN_PERIOD, TSAN_TESTS = 3, 24  # the build costs far more than its tests, so every third seed runs many of them
LONG_FILE_SECONDS = 50  # a file that takes longer gets no plain run if it is drawn for a run without io_uring
RELEASED = "tests/e2e/releases/test_released.py"
SHIPPED_FILES = ["deploy/*", "tests/container/*", "userspace/programs/cli/deploy/*"]
KUBERNETES_FILES = ["tests/kubernetes/*", "userspace/programs/cli/deploy/templates/kubernetes*",
                    "userspace/programs/cli/deploy/deploy_kubernetes.c", "deploy/examples/kubernetes/*",
                    "docs/operate/kubernetes.md"]
KERNEL_FILES = ["tests/kernel/*", "bpf/*", "userspace/core/ingest/xdp/*", "userspace/core/ingest/udp/afxdp*",
                "userspace/core/ingest/udp/umem*", "userspace/common/net/free_bind.*"]
SYSTEMD_FILES = ["tests/systemd/*", "deploy/systemd/*", "deploy/debian/rules", "deploy/debian/control",
                 "deploy/debian/sluice.*", "userspace/programs/daemon/restart.*",
                 "userspace/programs/daemon/supervisor.*", "userspace/programs/daemon/pipeline_stop.c",
                 "userspace/common/net/inherited.*"]
ASAN_UNITS = "unit tests, asan"  # the part of the summary without which CI fails
FUZZING = "fuzzers"  # the fuzzers' part of the summary


def entries(paths: list[str]) -> list[Entry]:
    listed = read_list()
    return [listed[path] for path in paths]


def matches(path: str, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatch(path, pattern) for pattern in patterns)


def use_seed(seed: int) -> None:
    """Sets the seed of the end-to-end tests' random choices, unless the caller has."""
    print("SLUICE_SEED=" + os.environ.setdefault("SLUICE_SEED", str(seed)))


def simulator_range(first: int) -> Task:
    return simulator("release", "-s %d -n 60 -r -j %d" % (first, PROCESSORS), 60)


def quick() -> list[Task]:
    """make test: the unit tests, short runs of the simulator, and end-to-end tests of each feature"""
    use_seed(1)
    listed = [entry for entry in entries(unit_tests()) if entry.in_make_test]
    by_path = {entry.path: end_to_end("release", entry) for entry in entries(end_to_end_tests()) if entry.in_make_test}
    by_path[RELEASED] = kinds.released_data(by_path[RELEASED], of_last_release=True)
    tasks = list(by_path.values())
    left = len(unit_tests() + end_to_end_tests()) - len(listed) - len(tasks)
    print("tests/list.txt leaves %d files of tests to `tests/run.sh ci`" % left)
    # With seed 132, a prune passes the newest checkpoint while a signer lags. With 52000149, a failover cuts
    # checkpoints that a node has collected from the archive.
    return [*tasks, *units("release", listed), kinds.runner_tests(),
            simulator("release", "-s 132 -n 1", 1), simulator("release", "-s 52000149 -n 1", 2),
            simulator("release", "-s 117 -n 1", 2),  # a consumer returns to the lost region after its rollback
            simulator("release", "-s 52002205 -n 1", 2),  # a former member has missed a prune
            simulator("release", "-s 52006425 -n 1", 2),  # a power cut follows the repair of a pack
            simulator("release", "-s 52007993 -n 1", 2),  # a replacement ends in the leader's open segment
            simulator("release", "-s %d -n 4" % WITHDRAWALS_FIRST_SEED, 5),
            simulator("release", "-s %d -n 10" % SICK_FIRST_SEED, 8),
            simulator("release", "-s 7000207 -n 1", 1),  # a former leader's old block waits for a later write
            simulator("release", "-s %d -n 8" % SPILLS_FIRST_SEED, 2),
            simulator("release", "-s 8000089 -n 1", 1),  # the removal of a spill's segment fails
            simulator("release", "-s 8000153 -n 1", 1),  # a failover sets entries aside during a reconcile
            simulator("release", "-s %d -n 4" % GROUPS_FIRST_SEED, 5),
            simulator("release", "-s %d -n 3" % LOANS_FIRST_SEED, 4),
            simulator("release", "-s %d -n 2" % COPIES_FIRST_SEED, 4),
            simulator("release", "-s %d -n 6 -r" % TRADES_FIRST_SEED, 3)]


def extras(tasks: list[Task]) -> list[Task]:
    for task in tasks:
        task.is_extra = True
    return tasks


def end_to_end_in_ci(sample: Sample) -> list[Task]:
    """Every end-to-end test that `make test` has not run wholly. Samples of all of them run under ASan, without
    io_uring, or with delays. A run with delays takes the place of the plain run."""
    paths = end_to_end_tests()
    pool = [path for path in paths if path not in CLUSTERS_IN_NAMESPACES]
    sanitized = {*sample.draw("asan", pool, 9), *ALWAYS_UNDER_ASAN}
    both_ways = [path for path in paths if matches(path, ALWAYS_WITHOUT_IO_URING)]
    with_epoll = {*sample.draw("epoll", pool, 10), *both_ways}
    delayed = sample.draw("delays", pool, 6)
    tasks = []
    for entry in entries(paths):
        runs = []
        if entry.path in with_epoll:
            runs.append(kinds.without_io_uring(end_to_end("release", entry)))
        if entry.path in delayed:
            runs.append(kinds.with_delays(end_to_end("release", entry), sample.number("delays")))
        # The programs of the previous release need io_uring, so their cases always get a plain run.
        long = entry.path in CLUSTERS_IN_NAMESPACES
        is_replaced = entry.path in delayed or (entry.path in with_epoll and entry.seconds > LONG_FILE_SECONDS)
        is_covered = entry.in_make_test or (is_replaced and entry.path not in both_ways)
        if entry.path == "tests/netns/test_cluster.py":
            runs += kinds.in_two_parts(end_to_end("release", entry, full=True), "test_rot or test_four or test_replace")
        elif long or kinds.uses_releases(entry.path) or not is_covered:
            runs.append(end_to_end("release", entry, full=long, releases=True))
        elif entry.path == RELEASED:
            runs.append(kinds.released_data(end_to_end("release", entry), of_last_release=False))
        tasks += runs
    return tasks + [end_to_end("asan", entry) for entry in entries(sorted(sanitized))]


def long_cases_in_turn(sample: Sample) -> list[Task]:
    """The long cases of some files. Those of the clusters in namespaces run every time."""
    paths = [path for path in end_to_end_tests() if kinds.has_long_cases(path) and path not in CLUSTERS_IN_NAMESPACES]
    return [kinds.long_cases(entry) for entry in entries(sample.in_turn(paths, LONG_CASES_PERIOD))]


def units_in_ci(sample: Sample) -> list[Task]:
    """Half of the unit tests under ASan, and some under TSan. Those that `make test` leaves out run in any case."""
    paths = unit_tests()
    longest = [entry.path for entry in entries(paths) if not entry.in_make_test]
    others = [path for path in paths if path not in longest]
    sanitized = units("asan", entries(sample.in_turn(others, 2) + sample.draw("asan", longest, 1)))
    for task in sanitized:
        task.priority = kinds.PRIORITY_ASAN_UNITS
    if sample.seed % TSAN_PERIOD == 1:  # not in the turn of the fuzzers or of Debian 13, which cost the most
        sanitized += units("tsan", entries(sample.draw("tsan", list(filter(kinds.has_threads, others)), TSAN_TESTS)))
    with_epoll = [path for path in others if matches(path, ALWAYS_WITHOUT_IO_URING)]
    return [*sanitized, *units("release", entries(longest)),
            *map(kinds.without_io_uring, units("release", entries(with_epoll)))]


def planted_sample(sample: Sample, changed: list[str]) -> list[Task]:
    """Three bugs, and as far as there is room, those in changed files: a change may hide a bug from its test."""
    bugs = list(kinds.planted_bugs())
    near = [bug for bug in bugs if not plant.paths(bug).isdisjoint(changed)]
    chosen = dict.fromkeys(sample.draw("planted", bugs, 3) + sample.draw("near", near, PLANTED_MAX))
    return [kinds.planted(bug) for bug in list(chosen)[:PLANTED_MAX]]


def ecosystem_sample(sample: Sample, changed: list[str]) -> Task:
    """The changed files of tests/ecosystem, and two others."""
    paths = sorted(glob.glob("tests/ecosystem/test_*.py"))
    chosen = {*sample.draw("ecosystem", paths, 2), *(set(paths) & set(changed))}
    task = step("make -s test-ecosystem", 200, [programs("release")], packages="ecosystem")
    task.command.append("TESTS=" + " ".join(sorted(chosen)))
    return task


def clients() -> Task:
    """The clients' suite with its long cases, which no other task runs. Those mostly wait, and need little CPU."""
    task = step("make -s test-clients", 1000, [programs("release")])
    task.env["SLUICE_MODE"] = "full"
    task.defers = [EARLIER_RELEASE]
    return task


def shipped_image() -> Task:
    """It counts as a build, so it never runs beside tests/container/run.sh, which has the same store of images."""
    return step("tests/container/shipped.sh", 300, [programs("release")], compiles=True, packages="container")


def on_kubernetes() -> Task:
    """It runs alone, because Kubernetes needs both CPUs to run its probes in time."""
    task = step("tests/kubernetes/run.sh", 600, [programs("release"), kinds.previous_release()],
                packages="kubernetes")
    task.weight = 2 * PROCESSORS + 2
    return task


def oldest_kernel() -> Task:
    """The cards and a crash. The other sections load the program about thirty times, so only `full` runs them."""
    return step("tests/kernel/run.sh", 600, [programs("release")], packages="kernel")


def under_systemd() -> Task:
    """The package gets the programs of build/release, which saves a whole build. They have no debug symbols."""
    task = step("tests/systemd/run.sh", 300, [programs("release")], packages="systemd")
    task.env = {"SLUICE_PREBUILT": os.path.abspath("build/release"), "DEB_BUILD_OPTIONS": "noautodbgsym"}
    task.weight = 2 * PROCESSORS + 2  # it runs alone, because its feed overflows the buffers of a starved restart
    return task


def long_checks(sample: Sample, changed: list[str], with_turn: bool) -> list[Task]:
    """The long checks whose files have changed. `with_turn` adds one of the first six, chosen by the seed."""
    # Without optimisation, a build takes a third of the time.
    fuzz = step("make -s fuzz FUZZ_OPTIMISE=-O0 FUZZ_SECONDS=4 FUZZ_SEED=%d" % sample.number("fuzz"), 400, [])
    fuzz.part = FUZZING
    fuzz.env["FUZZ_TIMEOUT"] = "60"  # it counts real time, and beside the other tasks a fuzzer gets a sixth of a core
    arm64 = step("make -s cross CFLAGS_release=-O0", 150, [])
    debian = step("tests/distribution/run.sh WERROR=1 CFLAGS_release=-O0 tests/distribution/node.sh", 200, [],
                  packages="distribution")
    web = step("make -s test-web", 150, [programs("release")], packages="web")
    files: dict[Task, list[str]] = {
        fuzz: ["tests/fuzz/*", "cluster/wire/*.c", "userspace/common/net/*.c", "userspace/common/import/*.c",
               "userspace/common/pattern/*.c", "userspace/common/base/json/*.c",
               "userspace/common/base/protobuf/*.c"],
        arm64: ["deploy/cross.sh", "userspace/common/base/hash.[ch]", "userspace/common/base/crypto/sha256_many.c",
                "userspace/common/import/json/quick_*"],
        debian: ["Makefile", "*.mk", "bpf/*", "deploy/deps.sh", "deploy/libraries.sh", "tests/distribution/*"],
        simulator_range(SIMULATOR_FIRST_SEEDS[1 + sample.number("simulator") % 2]): [],  # CI always runs the first
        web: ["userspace/services/serve/http/page/*", "tests/web/*"],
        ecosystem_sample(sample, changed): ["tests/ecosystem/*", "userspace/python/*", "userspace/services/table/*"],
    }
    turn = list(files)[sample.seed % len(files)] if with_turn else None
    files |= {shipped_image(): SHIPPED_FILES, oldest_kernel(): KERNEL_FILES, under_systemd(): SYSTEMD_FILES,
              on_kubernetes(): KUBERNETES_FILES}
    files |= {mutant: ["tests/sim/sick.c"] for mutant in kinds.mutants(SICK_FIRST_SEED)}
    chosen = [task for task in files if task is turn or any(matches(path, files[task]) for path in changed)]
    print("not this time: " + ("; ".join(task.name for task in files if task not in chosen) or "nothing"))
    return chosen


def linters(sample: Sample, changed: list[str]) -> Task:
    """cppcheck takes minutes for all C files, so it gets the changed ones and twenty others."""
    paths = git("ls-files", "*.c", "*.cc").splitlines()
    task = step("tests/lint/lint.sh", 200, [], packages="lint")
    task.command += sorted({*sample.draw("cppcheck", paths, 20), *(set(paths) & set(changed))})
    return task


def lint() -> list[Task]:
    """what .ci/run begins with: tidy and the linters, with cppcheck for the changed files and a sample"""
    return [step("tests/lint/tidy.sh", 60, [], packages="lint"), linters(Sample(), changed_files())]


def due() -> list[Task]:
    """what changed files add to CI: long checks, planted bugs and cppcheck; if it passes, use --advance-base"""
    sample, changed = Sample(), changed_files()
    use_seed(sample.number("seed"))
    drawn = {task.name for task in planted_sample(sample, [])}
    near = [task for task in planted_sample(sample, changed) if task.name not in drawn]
    return [linters(sample, changed), *long_checks(sample, changed, with_turn=False), *near]


def ci() -> list[Task]:
    """what .ci/run adds to make test, with samples that tests/seed.txt picks"""
    sample, changed = Sample(), changed_files()
    print("SLUICE_SAMPLE=%d repeats these samples" % sample.seed)
    use_seed(sample.number("seed"))
    counters = kinds.test_programs("release", "benchmarks", ["benches", "build/release/instructions/count",
                                                             "build/release/instructions/make_log"])
    unit_runs = units_in_ci(sample)
    asan_build = next(task.needs for task in unit_runs if task.part == ASAN_UNITS)
    checks = long_checks(sample, changed, with_turn=True)
    for check in checks:  # so the unit tests under ASan, which have a higher priority, start before them
        check.needs += asan_build
    # A fuzzer begins by running its whole corpus under ASan and UBSan, which saves building the programs twice.
    corpora = [] if any(task.part == FUZZING for task in checks) else kinds.corpora("asan")
    return [*end_to_end_in_ci(sample), *long_cases_in_turn(sample), *unit_runs,
            simulator_range(SIMULATOR_FIRST_SEEDS[0]), simulator("asan", "-s 1 -n 5", 30), *corpora,
            simulator("release", "-s %d -n 10 -r" % (GROUPS_FIRST_SEED + 4), 20),
            step("tests/instructions/check.sh", 60, [counters]), clients(), step("make -s docs-site", 20, []), *checks,
            *extras(planted_sample(sample, changed))]


def all_end_to_end(build: str, full: bool = False) -> list[Task]:
    return [end_to_end(build, entry, full, releases=True) for entry in entries(end_to_end_tests())]


def release() -> list[Task]:
    """every unit and end-to-end test in the release build"""
    use_seed(1)
    return [*all_end_to_end("release"), *units("release", entries(unit_tests()))]


def asan() -> list[Task]:
    """every unit and end-to-end test, and the fuzzers' corpora, under ASan and UBSan"""
    return [*all_end_to_end("asan"), *units("asan", entries(unit_tests())), *kinds.corpora("asan")]


def tsan() -> list[Task]:
    """every end-to-end test, and every unit test with threads, under TSan"""
    return [*all_end_to_end("tsan"), *units("tsan", entries(list(filter(kinds.has_threads, unit_tests()))))]


def epoll() -> list[Task]:
    """every unit and end-to-end test in the release build, with io_uring refused"""
    use_seed(1)
    tasks = [end_to_end("release", entry) for entry in entries(end_to_end_tests())]
    return [kinds.without_io_uring(task) for task in tasks + units("release", entries(unit_tests()))]


def delays() -> list[Task]:
    """each end-to-end test 20 times, with other random delays of the jobs; for new tests, so give their names"""
    return [kinds.with_delays(end_to_end("release", entry), seed)
            for entry in entries(end_to_end_tests()) for seed in range(1, 21)]


def planted() -> list[Task]:
    """all planted bugs"""
    return [kinds.planted(bug) for bug in kinds.planted_bugs()]


def netns() -> list[Task]:
    """make check-netns: clusters in network namespaces, with every fault"""
    return [end_to_end("release", entry, full=True) for entry in entries(CLUSTERS_IN_NAMESPACES)]


def full() -> list[Task]:
    """make check-full: everything in every build, with new seeds, long campaigns, packages and an old kernel"""
    first = NEW_FIRST_SEED + int(os.environ["SLUICE_SEED"]) * NEW_SEEDS  # main.py sets the seed from the journal
    os.environ["SLUICE_MODE"] = "full"
    threaded = list(filter(kinds.has_threads, unit_tests()))
    tasks = [task for build in ("release", "asan", "tsan") for task in all_end_to_end(build, full=True)]
    tasks += [*units("release", entries(unit_tests())), *units("asan", entries(unit_tests())),
              *units("tsan", entries(threaded)), *kinds.corpora("asan"), *planted(), *epoll(),
              simulator("asan", "-s 1 -n 5", 30),
              simulator("release", "-s %d -n 100 -r -j %d" % (TRADES_FIRST_SEED, PROCESSORS), 60),
              simulator("release", "-s %d -n 300 -j %d" % (WITHDRAWALS_FIRST_SEED, PROCESSORS), 300),
              simulator("release", "-s %d -n 1000 -j %d" % (SICK_FIRST_SEED, PROCESSORS), 400),
              simulator("release", "-s %d -n 1000 -r -j %d" % (SPILLS_FIRST_SEED, PROCESSORS), 240),
              simulator("release", "-s %d -n 500 -r -j %d" % (GROUPS_FIRST_SEED, PROCESSORS), 400),
              simulator("release", "-s %d -n 200 -r -j %d" % (LOANS_FIRST_SEED, PROCESSORS), 200),
              simulator("release", "-s %d -n 200 -r -j %d" % (COPIES_FIRST_SEED, PROCESSORS), 300),
              *kinds.mutants(), shipped_image(), on_kubernetes(), kinds.runner_tests()]
    tasks += [simulator("release", "-s %d -n %d" % (seed, NEW_SEEDS_PER_TASK), 600)
              for seed in range(first, first + NEW_SEEDS, NEW_SEEDS_PER_TASK)]
    # These compile for themselves.
    for command, seconds, packages in (
            ("tests/systemd/run.sh", 300, "systemd"), ("tests/container/run.sh", 300, "container"),
            ("tests/kernel/run.sh", 600, "kernel"),
            ("tests/kernel/run.sh oldest unit alone dispatcher fallback", 900, "kernel"),
            ("tests/distribution/run.sh tests/distribution/node.sh", 600, "distribution"),
            ("make -s fuzz FUZZ_SECONDS=" + os.environ.get("FUZZ_SECONDS", "60"), 600, "lint")):
        tasks.append(step(command, seconds, [programs("release")], compiles=True, packages=packages))
    return extras(tasks)


MODES: dict[str, Callable[[], list[Task]]] = {
    mode.__name__: mode for mode in (quick, lint, ci, due, release, asan, tsan, epoll, delays, planted, netns, full)}
