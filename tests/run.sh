#!/usr/bin/env bash
# run.sh - builds and runs the tests. `make test` runs `tests/run.sh quick`, `make check-full` `... full`.
#
#   quick  all unit tests under ASan+UBSan, and all end-to-end tests, also those between network namespaces: a quarter of
#          them under ASan+UBSan, and the others in the release build. The fuzz corpora replayed, the proof that
#          nothing is allocated (sanitizers bring an allocator of their own), runs of the simulator, some tests with
#          threads under TSan, and some planted bugs. Each of these samples changes from run to run.
#          SLUICE_SAMPLE=N, as printed at the beginning, repeats them.
#   full   all of it: each end-to-end test in the release build, under ASan+UBSan and under TSan, with every seed and
#          operation, longer campaigns, all planted bugs, fuzzing, the Debian package under systemd and in containers, and
#          XDP on Linux 6.1 in an emulated machine
#   asan, tsan
#          every end-to-end test in that build, with the quick mode's seeds and operations
#   planted
#          all planted bugs
#   netns  a cluster in network namespaces, with every fault, in the release build (make check-netns)
#
# Each test says how long it took, and its processor time. The last lines say how much each part took, and count:
# "N passed, N failed, N skipped".
#
# A test exits with 0 (passed), 77 (skipped; its last line says why) or anything else (failed). Output of
# a test is shown when it fails. A file of Python tests counts as one test, which pytest runs; it is skipped if all of
# its cases are.
set -uo pipefail
cd "$(dirname "$0")/.." || exit 1
mode=${1:-quick}
passed=0 failed=0 skipped=0
failures=()
log=$(mktemp)
side=$(mktemp -d)
trap 'rm -rf "$log" "$side"' EXIT

export SLUICE_MODE=$mode
export ASAN_OPTIONS=detect_leaks=1:abort_on_error=0
export UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1
export TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1
pytest=(/usr/bin/python3 -B -m pytest -q)
limit_s=600 # for an end-to-end test; one that hangs is ended then, and says where
[ "$mode" = quick ] || limit_s=900
sample=${SLUICE_SAMPLE:-$((EPOCHSECONDS / 60 % 100000))}

# sampled N: of the lines on stdin, N that the sample's number picks; all in the full mode.
sampled() {
  [ "$mode" = quick ] || { cat; return; }
  while read -r line; do printf '%s %s\n' "$(cksum <<<"$sample $line" | cut -d' ' -f1)" "$line"; done |
    sort -n | head -n "$1" | cut -d' ' -f2-
}

# charge PART: adds the processor time since the last call to this part, of all processes that ended in between.
charged=0 parts=() name_of_part=start
declare -A cpu=()
charge() {
  local now
  times >"$side/times" # not in a pipe: a subshell counts only its own
  now=$(awk 'NR == 2 { for (i = 1; i <= 2; i++) { split($i, t, /[ms]/); s += t[1] * 60 + t[2] } printf "%d", s }' "$side/times")
  [ -n "${cpu[$1]-}" ] || parts+=("$1")
  cpu[$1]=$((${cpu[$1]-0} + now - charged))
  charged=$now
}

# part NAME COMMAND...: runs a part of the tests; its builds are charged apart.
part() {
  name_of_part=$1
  shift
  "$@"
  charge "$name_of_part"
}

# attempt LOG SECONDS COMMAND...: runs one test; LOG.rc then holds its exit status, how long it took, and its processor
# time as user and system.
attempt() {
  local out=$1 seconds=$2 rc TIMEFORMAT='%R %U %S'
  shift 2
  { time timeout --kill-after=10 "$seconds" "$@" >"$out" 2>&1; } 2>"$out.time"
  rc=$?
  printf '%s %s\n' "$rc" "$(tail -n 1 "$out.time")" >"$out.time"
  mv "$out.time" "$out.rc" # all of it at once, as the other side looks for the file
}

# gist LOG: why a test failed, in few lines: the beginning of a sanitizer's report, the first case that failed, or the end.
gist() {
  grep -a -m 1 -A 24 -E '(ERROR|WARNING): \w+Sanitizer|: runtime error: ' "$1" ||
    grep -a -m 1 -A 24 -E '^FAIL |^ERROR: |^\[  ERROR|^_+ (test_|ERROR )' "$1" || tail -n 12 "$1"
}

# skips LOG: where pytest has skipped cases, and why.
skips() { sed -nE 's/^SKIPPED \[[0-9]+\] //p' "$1"; }

# tell NAME LOG: counts a test that was run, and says what became of it.
tell() {
  local name=$1 out=$2 rc took user system
  read -r rc took user system <"$out.rc"
  took=$(awk "BEGIN { printf \"%6.1f s  %6.1f s of processor time\", $took, $user + $system }")
  if [ "$rc" = 0 ] && tail -n 1 "$out" | grep -qE '^[0-9]+ skipped'; then
    rc=77
    skips "$out" | head -n 1 >"$out.why" && mv "$out.why" "$out"
  fi
  case $rc in
    0) passed=$((passed + 1)); printf 'ok    %-44s %s\n' "$name" "$took"
       skips "$out" | grep -v SLUICE_MODE=full | sed 's/^/      skipped: /' ;;
    77) skipped=$((skipped + 1)); printf 'skip  %-44s %s\n' "$name" "$(tail -n 1 "$out")" ;;
    *) failed=$((failed + 1)); failures+=("$name")
       printf 'FAIL  %-44s %s, exit %s\n' "$name" "$took" "$rc"; tail -n 60 "$out" | sed 's/^/      /'
       { printf '\n%s, exit %s:\n' "$name" "$rc"; gist "$out" | cut -c1-400; } >>"$side/failed" ;;
  esac
  rm -f "$out.rc"
}

# check NAME SECONDS COMMAND...: runs one test.
check() {
  attempt "$log" "${@:2}"
  tell "$1" "$log"
}

# progress BUILD: reads what make says, and tells of every hundredth file.
progress() {
  local line n=0 begun=$SECONDS
  while read -r line; do
    [[ $line != CC\ * ]] || ((n++ % 100)) ||
      printf '      building %s: file %d, after %d s\n' "$1" "$n" $((SECONDS - begun))
  done
}

build() { # build BUILD [PLANT] TARGET...
  local b=$1 p=$2 rc=1
  shift 2
  [ -z "$p" ] || tests/plant.sh "$b" "$p"
  charge "$name_of_part"
  make -s -j"$(nproc)" BUILD="$b" PLANT="$p" "$@" 2>&1 | tee "$log" | progress "$b" && rc=0
  charge "building $b${p:+ with a planted bug}"
  [ $rc != 0 ] || return 0
  failed=$((failed + 1)); failures+=("build $b $p")
  printf 'FAIL  build %s %s %s\n' "$b" "$p" "$*"; tail -n 40 "$log"
  return 1
}

# Tests in which threads meet; they run under TSan as well.
threaded() { grep -lE '^ \* .*[Tt]hread|pthread_create|worker_start|admin_start|sluice_open|cluster_start' tests/unit/*/test_*.c; }

# side_by_side AT-ONCE SECONDS BUILD:FILE...: runs tests beside one another, and tells of each when it has ended.
side_by_side() {
  local at_once=$1 seconds=$2 started=0 item
  local -a command names=()
  shift 2
  tell_ended() {
    local i
    for ((i = 0; i < started; i++)); do
      [ ! -e "$side/$i.rc" ] || tell "${names[i]}" "$side/$i"
    done
  }
  for item in "$@"; do
    while [ "$(jobs -rp | wc -l)" -ge "$at_once" ]; do wait -n; tell_ended; done
    mapfile -t command < <(command_of "${item%%:*}" "${item#*:}")
    names[started]=${item/:tests\//\/}
    attempt "$side/$started" "$seconds" "${command[@]}" &
    started=$((started + 1))
  done
  while [ "$(jobs -rp | wc -l)" -gt 0 ]; do wait -n; tell_ended; done
  tell_ended
}

# One word a line. End-to-end tests get a network of their own where that can be had, so that no two take one port.
own_network=()
if unshare -n true 2>/dev/null; then
  # shellcheck disable=SC2016 # the words are the inner shell's
  own_network=(unshare -n sh -c 'ip link set lo up && exec "$@"' sh)
fi
command_of() {
  local n
  case $2 in
    tests/unit/*) n=$(basename "$2"); printf '%s\n' env "SLUICE_BIN=build/$1/sluice" "build/$1/unit/${n%.*}" ;;
    # They install packages of npm, and make namespaces of their own.
    tests/e2e/test_producers.py | tests/e2e/test_readme.py | tests/netns/*) printf '%s\n' env "SLUICE_BIN=build/$1" "SLUICE_MODE=$mode" "${pytest[@]}" "$2" ;;
    *.py) printf '%s\n' "${own_network[@]}" env "SLUICE_BIN=build/$1" "SLUICE_MODE=$mode" "${pytest[@]}" "$2" ;;
    *) printf '%s\n' "${own_network[@]}" env "SLUICE_BIN=build/$1" "SLUICE_MODE=$mode" bash "$2" ;;
  esac
}

unit() { # unit BUILD FILE...
  local b=$1 f n
  shift
  local targets=()
  for f in "$@"; do n=$(basename "$f"); n=${n%.*}; targets+=("build/$b/unit/$n"); done
  build "$b" '' "${targets[@]}" all || return
  side_by_side $(($(nproc) + 1)) 600 "${@/#/$b:}"
}

corpora() {
  local f n
  build asan '' fuzzers || return
  for f in tests/fuzz/fuzz_*.c; do
    n=$(basename "$f" .c)
    check "corpus/${n#fuzz_}" 120 "build/asan/fuzz/$n" "tests/fuzz/corpus/${n#fuzz_}"
  done
}

# A few seeds with sanitizers, many without. The quick mode takes one of three ranges of 60 seeds, which the sample's
# number picks. Each of them reaches all rare paths soon. `make sim` and the full mode take new seeds.
simulated() {
  local huge=GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # a fifth of its time is the clearing of small pages
  local firsts=(1 46 316)
  build asan '' build/asan/sim && check asan/sim 600 build/asan/sim -s 1 -n 5
  if [ "$mode" = full ]; then
    build release '' build/release/sim && check sim $((80000 / $(nproc))) env "$huge" build/release/sim -n 20000 -j "$(nproc)"
    check sim-mutants 40000 tests/sim/mutants.sh
  else
    build release '' build/release/sim && check sim 400 env "$huge" build/release/sim -s "${firsts[sample % 3]}" -n 60 -r -j "$(nproc)"
    check sim/132 120 build/release/sim -s 132 -n 1 # a prune passes the newest checkpoint while a signer lags
  fi
}

# The end-to-end tests, also those between hosts in network namespaces (skipped where these cannot be made). They wait
# for much of their time, so more of them run at once than there are processors.
daemons() { # daemons BUILD:FILE...
  local b
  for b in $(printf '%s\n' "${@%%:*}" | sort -u); do
    build "$b" '' all "build/$b/wan" || return
    # A rolling upgrade needs another build.
    [ "$mode" = quick ] || build "$b" NEXT_VERSION all || return
  done
  printf '      building the earlier releases, unless they are there\n'
  /usr/bin/python3 -B tests/e2e/releases.py # a test that needs one of them reports a failure
  charge "building the earlier releases"
  side_by_side $(($(nproc) + 2)) "$limit_s" "$@"
}

# Those in namespaces are among the longest, and begin first, so that none of them runs alone at the end.
end_to_end=(tests/netns/test_*.py tests/e2e/test_*.py tests/e2e/test_*.sh)

# Each test once: a quarter of them under ASan+UBSan, which the sample's number picks, and the others in the release build.
daemons_sampled() {
  local t
  local -A sanitized=([tests/e2e/test_stopping.py]=1) # it is there for the sanitizers
  while read -r t; do sanitized[$t]=1; done < <(printf '%s\n' "${end_to_end[@]}" | sampled $((${#end_to_end[@]} / 4)))
  local -a all=()
  for t in "${end_to_end[@]}"; do all+=("$([ -n "${sanitized[$t]-}" ] && echo asan || echo release):$t"); done
  daemons "${all[@]}"
}

# planted NAME BUILD TEST: with the bug NAME planted, TEST (a unit test or an end-to-end script) must fail.
planted() {
  local name=$1 b=$2 t=$3 rc
  local -a runner=(bash)
  case $t in
    tests/e2e/*)
      build "$b" "$name" all || return
      [[ $t != *.py ]] || runner=("${pytest[@]}" -x)
      SLUICE_BIN="build/$b-$name" SLUICE_MODE=quick timeout 300 "${runner[@]}" "$t" >"$log" 2>&1 ;;
    tests/instructions/*)
      build "$b" "$name" "build/$b-$name/instructions/"{count,make_log} || return
      SLUICE_BIN="build/$b-$name" "$t" >"$log" 2>&1
      [ $? -ne 77 ] || { skipped=$((skipped + 1)); return; }
      ! grep -q 'TOO MANY' "$log" ;;
    *)
      build "$b" "$name" "build/$b-$name/unit/$t" || return
      timeout 300 "build/$b-$name/unit/$t" >"$log" 2>&1 ;;
  esac
  rc=$?
  # pytest exits with 1 if a case has failed, and with more if it could not run them.
  if [ $rc -ne 0 ] && [ $rc -ne 77 ] && [[ $t != *.py || $rc -eq 1 ]]; then
    passed=$((passed + 1)); printf 'ok    planted %-40s found by %s\n' "$name" "$(basename "$t")"
  else
    failed=$((failed + 1)); failures+=("planted $name")
    printf 'FAIL  planted %-40s not found by %s (exit %s)\n' "$name" "$t" "$rc"
  fi
}

all_planted() { # tests/planted.txt: name, build, test
  local name b t
  while read -r name b t; do
    planted "$name" "$b" "$t"
    rm -rf "build/$b-$name"
  done < <(grep -vE '^(#|$)' tests/planted.txt | sampled 3)
}

summary() { # what failed is said again: the output is long, and often only its end is kept
  local p
  printf '== summary\nprocessor time, in seconds:\n'
  for p in "${parts[@]}"; do [ "${cpu[$p]}" = 0 ] || printf '%6d  %s\n' "${cpu[$p]}" "$p"; done
  [ ! -e "$side/failed" ] || cat "$side/failed"
  [ ${#failures[@]} -eq 0 ] || printf 'failed: %s\n' "${failures[*]}"
  printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
  [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}

if [ "$mode" = netns ]; then
  SLUICE_MODE=full
  mode=full
  pytest+=(-vv -s)
  for t in cluster regions failover; do
    part namespaces daemons "release:tests/netns/test_$t.py"
    cat "$side/0"
  done
  summary
  exit
fi
if [ "$mode" = planted ]; then
  build release '' all && part "planted bugs" all_planted
  summary
  exit
fi
if [ "$mode" = asan ] || [ "$mode" = tsan ]; then
  sanitizer=$mode SLUICE_MODE=quick mode=quick
  part "end-to-end tests, $sanitizer" daemons "${end_to_end[@]/#/$sanitizer:}"
  summary
  exit
fi
[ "$mode" != quick ] || printf 'sample %s: SLUICE_SAMPLE=%s repeats it\n' "$sample" "$sample"
part "unit tests, asan" unit asan tests/unit/*/test_*.c tests/unit/*/test_*.cc
mapfile -t with_threads < <(threaded | sampled 8)
part "unit tests, tsan" unit tsan "${with_threads[@]}"
part "unit tests, release" unit release tests/unit/daemon/test_no_alloc.c tests/unit/pattern/test_pattern_event.c
part corpora corpora
part simulator simulated
[ "$mode" != quick ] || part "end-to-end tests" daemons_sampled
part "planted bugs" all_planted
if [ "$mode" = full ]; then
  part "unit tests, release" unit release tests/unit/*/test_*.c
  for b in asan release tsan; do part "end-to-end tests, $b" daemons "${end_to_end[@]/#/$b:}"; done
  check systemd 3000 tests/systemd/run.sh
  check container 3000 tests/container/run.sh
  check kernel 6000 tests/kernel/run.sh
  check fuzz 3000 make -s fuzz FUZZ_SECONDS="${FUZZ_SECONDS:-60}"
fi
summary
