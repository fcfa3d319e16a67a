#!/usr/bin/env bash
# run.sh - runs the benches of a build: `tests/bench/run.sh [DIR]` (default build/release).
#
# stdout: one line on the machine, then lines `bench NAME VALUE UNIT`; of programs of others, where they are
# installed, `peer PROGRAM NAME VALUE UNIT` and `ratio NAME OURS/THEIRS`. A figure comes once for each of
# its runs, and `note SENTENCE` says how it was measured. Everything else, such as the comparison of the
# medians with the targets, goes to stderr. Exit 1 when a bench failed; a target that was missed is
# said, and is no failure: how fast a machine is depends on the machine.
# SLUICE_BENCH_DIR: where the log is written (default /tmp). SLUICE_BENCHES: the benches to run, by name.
# SLUICE_BENCH_ARGUMENTS: words for each of them. SLUICE_BENCH_TARGETS=measured omits targets without a figure.
# SLUICE_TICKS: a CSV file of real ticks, for the benches of packs, the table and the questions (tests/lib/ticks.h).
set -uo pipefail
cd "$(dirname "$0")/../.." || exit 1
build=${1:-build/release}
dir=$(mktemp -d "${SLUICE_BENCH_DIR:-/tmp}/sluice-bench-XXXXXX") || exit 1
export SLUICE_BIN=$build SLUICE_BENCH_DIR=$dir TMPDIR=$dir
order=(decode ingest dedupe log node cluster steady xdp netns)
results=$dir/results one=$dir/one
: >"$results"
child=
stop() { # the running bench ends its daemon, and its figures so far are kept
  [ -z "$child" ] || { kill -TERM "$child" 2>/dev/null; wait "$child"; grep -xE "$figure" "$one"; }
  exit 130
}
trap stop INT TERM HUP
trap 'rm -rf "$dir"' EXIT

machine() {
  local cpu disk
  cpu=$(sed -n 's/^model name[^:]*: *//p' /proc/cpuinfo | head -n 1)
  grep -qwE 'sha_ni|sha2' /proc/cpuinfo || cpu="${cpu:-$(uname -m)} without SHA instructions"
  disk=$(df --output=source,fstype "$SLUICE_BENCH_DIR" | awk 'NR == 2 { print $2 " on " $1 }')
  echo "machine $(nproc) cores, ${cpu:-$(uname -m)}, kernel $(uname -r), $disk"
}

# The ones named in `order` first, then any other.
benches() {
  local b n
  for n in "${order[@]}"; do [ -x "$build/bench/bench_$n" ] && echo "$n"; done
  for b in "$build"/bench/bench_*; do
    n=${b##*/bench_}
    [[ -x $b && $n != *.* && " ${order[*]} " != *" $n "* ]] && echo "$n"
  done
  echo arrival
  echo calls
  echo disk
  echo archive
  echo recovery
  echo background
  echo table
  echo files
  echo export
  echo dataframes
  echo market
  echo follow
  echo questions
  echo sql
  echo schemas
  echo memory
  echo withdraw
  echo covered
  echo age
  echo collect
  [ ! -x "$build/wan" ] || echo regions
  [ ! -x "$build/wan" ] || echo outage
}

# Two regions take namespaces, and the archive a store, so they are driven from Python.
run() {
  local -a words
  read -r -a words <<<"${SLUICE_BENCH_ARGUMENTS-}"
  if [ -e "tests/bench/$1.py" ]; then
    exec /usr/bin/python3 -B "tests/bench/$1.py" "${words[@]}"
  fi
  [ ! -e "tests/bench/$1.sh" ] || exec "tests/bench/$1.sh" "${words[@]}"
  exec "$build/bench/bench_$1" "${words[@]}"
}

# All time of the processors, and the part that the host of a virtual machine has given to others, in ticks.
ticks() { awk '$1 == "cpu" { for (i = 2; i <= 9; i++) all += $i; print all, $9 }' /proc/stat; }

figure='(bench|peer [a-z-]+) [A-Za-z0-9_.]+ -?[0-9.]+ [^ ]+|ratio [A-Za-z0-9_.]+ -?[0-9.]+|note .+'
machine
rc=0 ran=0
for n in ${SLUICE_BENCHES:-$(benches)}; do
  echo "# bench_$n" >&2
  read -r all stolen < <(ticks)
  (run "$n") >"$one" &
  child=$!
  wait "$child"
  status=$?
  [ $status -ne 77 ] || status=0 # it cannot be here, and has said why
  child=
  # Whatever is not a measure is for people.
  grep -xE "$figure" "$one" | tee -a "$results"
  grep -vxE "$figure" "$one" >&2
  read -r all_now stolen_now < <(ticks)
  stolen=$((100 * (stolen_now - stolen) / (all_now - all + 1)))
  [ $stolen -lt 5 ] || echo "# bench_$n: the host took $stolen % of this machine's time, which slowed the run" >&2
  [ $status -eq 0 ] || { echo "# bench_$n: exit $status" >&2; rc=1; }
  ran=$((ran + 1))
done
[ $ran -gt 0 ] || { echo "# no bench in $build/bench" >&2; exit 1; }

# The ratios to peers have targets, too.
awk '$1 == "ratio" { print "of", "ratio_" $2, $3, "ratio" }
     $2 == "pipeline_ns_per_event" { worker = $3 }
     $2 == "itch_ns_per_message" && worker { print "of itch_worker_ratio", $3 / worker, "ratio" }' "$results" >"$one"
cat "$one" >>"$results"

# target NAME at-least|at-most VALUE
target() {
  [ "${SLUICE_BENCH_TARGETS-}" != measured ] || grep -qF " $1 " "$results" || return
  sort -g -k 3,3 "$results" | awk -v name="$1" -v how="$2" -v want="$3" '
    $1 != "peer" && $1 != "ratio" && $2 == name { run[++n] = $3; unit = $4 }
    END {
      if (n == 0) { printf "# target  %-32s not measured\n", name; exit }
      got = (run[int((n + 1) / 2)] + run[int(n / 2) + 1]) / 2
      met = how == "at-least" ? got >= want : got <= want
      printf "# target  %-32s %12s %-9s %-8s %s: %s\n", name, got, unit, how, want, met ? "met" : "MISSED"
    }' >&2
}
target itch_worker_ratio at-most 1
target itch_memory_ratio at-most 1.1
target follow_bar_ms_p50 at-most 100
target seal_ns_per_event at-most 300
target index_bytes_per_event at-most 64
for ticks in real generated; do
  target pack_bytes_${ticks}_500 at-most 32
  target pack_bytes_${ticks}_20000 at-most 25
  for pace in 500 20000; do
    target pack_per_s_${ticks}_$pace at-least 1000000
    target unpack_per_s_${ticks}_$pace at-least 2000000
  done
done
for ticks in real busy quiet; do target archived_node_bytes_$ticks at-most 4; done
for ticks in real busy; do target packed_symbol_1000_first_ms_p50_$ticks at-most 50; done
for when in first again; do target packed_bars_${when}_ms_p50_quiet at-most 10; done
for kind in new duplicate; do target archived_dedupe_${kind}_ten_times_ratio at-most 1.2; done
for kind in latest_first latest_as_of book_first; do target ${kind}_ten_times_ratio at-most 1.3; done
for tier in "" _packed; do
  target latest_ms_p50$tier at-most 20
  target book_ms_max$tier at-most 50
  for hour in hour busy_hour; do target book_${hour}_by_replay_ratio$tier at-most 1.5; done
  target with_quote_duckdb_by_sluice$tier at-least 1
done
for state in open archived; do target questions_generated_2000_files_${state}_http_mean_of_10 at-least 1.3; done
for state in sealed packed; do
  questions=questions_generated_2000_files_${state}_http
  target ${questions}_mean_of_10 at-least 2
  target ${questions}_worst_of_10 at-least 1
  for name in markouts few_markouts; do
    for peer in "" polars_; do target ${questions}_$peer${name}_ratio at-least 2; done
  done
  for format in parquet csv json; do target ${questions}_${format}_ratio at-least 0.7; done
done
target sql_mean_of_10 at-least 0.5
target sql_rare_ratio at-most 1.5
target schemas_ingest_ratio at-most 1.25
for name in count filter arrow parquet csv json four; do target schemas_${name}_ratio at-most 1.5; done
target parquet_bytes_real at-most 22
for ticks in real generated; do target parquet_events_per_s_$ticks at-least 500000; done
target dataframe_send_rows_per_s at-least 300000
target dataframe_send_without_ids_rows_per_s at-least 300000
target dataframe_query_rows_per_s at-least 3000000
target dataframe_query_all_columns_rows_per_s at-least 3000000
target scan_events_per_s at-least 3000000
target replay_events_per_s at-least 3000000
target archive_replay_events_per_s at-least 1000000
for cost in start memory dedupe; do target archive_ten_times_${cost}_ratio at-most 1.2; done
target archive_receipt_p99_ratio at-most 1.2
for ticks in real real_20000; do target table_bytes_$ticks at-most 22; done
for ticks in real generated; do target table_events_per_s_$ticks at-least 500000; done
for job in index tree pack table; do target backlog_${job}_two_threads_ratio at-most 0.6; done
target age_opened_ten_times_ratio at-most 1.1
target age_names_cpu_ratio at-most 1.5
for mib in 256 640; do target memory_${mib}_oom_kills at-most 0; done
target table_ingest_ratio at-least 0.95
target withdraw_large_ratio at-most 2
target withdraw_bars_ratio at-most 1.2
target replace_growth_ratio at-most 12
target tree_ingest_ratio at-least 0.95
target tree_lanes_ratio at-most 0.75
target tree_bytes_per_event at-most 1
target tree_large_proof_bytes at-most 2048
target tree_proof_ms at-most 45 # these two add up
target tree_large_proof_ms at-most 5
target replay_live_p99_ratio at-most 1.5
target query_id_ms_p50 at-most 0.1
target query_symbol_1000_ms_p50 at-most 0.4
target query_second_ms_p50 at-most 0.6
target query_by_symbol_ms_p50 at-most 10
target query_by_minute_ms_p50 at-most 10
target query_bars_ms_p50 at-most 8
target ingest_events_per_s_socket at-least 1000000
target ingest_events_per_s_tcp at-least 1000000
target log_events_per_s_durable at-least 500000
target epoll_rate_ratio at-least 0.8
target http_events_per_s at-least 1000000
target http_events_per_s_durable at-least 500000
target http_open_ratio at-least 0.7
target http_requests_per_s at-least 50000
target watched_tcp_ratio at-least 0.95
target watched_udp_ratio at-least 0.95
target bad_http_p99_ratio at-most 2
target lone_event_system_calls at-most 8
target log_bytes_per_payload_byte at-most 1.35
target restore_events_per_s at-least 1000000
target send_csv_events_per_s at-least 1000000
target send_json_events_per_s at-least 1000000
target day_duckdb_ratio at-least 0.5
target day_with_ids_duckdb_ratio at-least 0.5
target many_files_ratio at-most 6
target websocket_rate_ratio at-least 0.6
target websocket_p99_ratio at-most 1.5
target replicated_events_per_s_3 at-least 500000
target replicated_mb_per_s_3 at-least 200
target three_over_one at-least 0.5
target backlog_s at-most 1
target ratio_events_per_s_batch_sustained_nats_sync at-least 1.2
target ratio_events_per_s_batch_sustained_nats_ids at-least 3
target written_over_log_bytes at-most 1.1
target replicated_latency_p99_over_bare at-most 2.5
target region_latency_p99_over_round_trip at-most 1.3
for how in lost doubled; do target outage_events_$how at-most 0; done
target ratio_outage_memory at-most 1.1
target outage_kill_loss_s at-most 1
target outage_replay_events_per_s at-least 100000
target ratio_outage_receipt_during_replay at-most 3
target ratio_six_nodes_to_three at-least 0.45
target ratio_cluster_thread_tls at-most 1.35
target ratio_cluster_thread_two_regions at-most 1.9
target wan_bytes_per_payload_byte at-most 0.5
target switchover_pause_ms at-most 300
target reconcile_events_per_s at-least 20000
target end_to_end_ms_p99.9 at-most 1000
target steady_20000_running_us_p99 at-most 2000
target steady_20000_running_us_p99.9 at-most 5000
target leader_kill_gap_ms at-most 600
target one_node_down_p99_ratio at-most 1.5
target dedupe_ns_per_event_100m at-most 150
target dedupe_ns_per_event_duplicate_100m at-most 500
target pattern_ns_exact at-most 200
target rule_match_events_per_s_exact at-least 5240000
target rule_match_events_per_s_prefix at-least 7450000
target rule_match_events_per_s_numeric at-least 4840000
target rules_kept_ratio_pace at-least 0.95
target rules_kept_ratio_all at-least 0.95
target flow_executions_per_s at-least 3000
target flow_latency_ms_p99 at-most 50
target flow_waiting_mib at-most 100
target xdp_ns_above_empty_accept at-most 30
target xdp_ns_above_empty_drop at-most 30
target xdp_ns_above_empty_malformed at-most 30
target ingest_events_per_s_afxdp at-least 1000000
target loss_free_afxdp_over_socket at-least 1.5
for of in worker disk; do for by in afxdp socket; do target pause_ms_${of}_$by at-least 250; done; done
for by in socket epoll afxdp; do
  target arrival_error_us_p99_$by at-most 100
  target arrival_swapped_$by at-most 0
done
target ratio_loss_free_pps at-least 1
target ratio_cpu_us_per_datagram at-most 0.5
target flood_goodput_ratio_xdp at-least 0.9
target class_beside_p90_ratio at-most 2
target class_beside_lost_highest at-most 0
target class_overload_p50_ratio at-most 2
target class_overload_lost_highest at-most 0
target class_overload_stored_ratio at-least 0.4
target standby_receipt_round_trips at-most 1.3
target region_single_events_per_s at-least 20000
for load in 20000 20000_workers; do target disk_iops_$load at-most 1500; done
for load in 20000 batches; do target disk_read_over_written_$load at-most 0.1; done
# These are relative to the last release: no figure may get worse by more than its noise.
for load in throttled throttled_batches; do
  target release_${load}_p99_ratio at-most 1.25
  target release_${load}_p50_rise_us at-most 1000
done
for mode in default unchecked verify at drill; do target release_restore_${mode}_speed_ratio at-least 0.9; done
target release_new_voter_bytes_ratio at-most 1.1
target release_repeated_query_ratio at-most 1.25
for by in afxdp socket; do
  target release_paced_cpu_ratio_$by at-most 1.1
  target release_subscriber_rise_us_$by at-most 700
  target release_paced_lost_rise_$by at-most 0
done
for load in cluster cluster_single; do
  target release_${load}_sustained_ratio at-least 0.95
  target release_${load}_burst_ratio at-least 0.95
  target release_${load}_memory_ratio at-most 1.1
done
for load in latency latency_batches; do
  for quantile in p50 second_p99; do target release_${load}_${quantile}_ratio at-most 1.25; done
done
target release_all_on_busiest_ratio at-most 1.1
target release_backlog_s_new at-most 1
exit $rc
