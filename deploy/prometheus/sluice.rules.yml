# Alert rules for Sluice. `promtool test rules sluice.test.yml` tests them.
#
# "Twice in a row" compares the last five minutes with those before them by `offset`, because `for`
# would start again whenever a single evaluation is below the threshold.
groups:
  - name: sluice-sums
    rules:
      # Events and whole requests that were lost to an error. What a setting leaves out on purpose is none.
      - record: sluice:errors:increase5m
        expr: >
          sum by (job) (increase(sluice_events_rejected_total{reason!~"sampled_out|type_not_admitted|paused"}[5m])
          or increase(sluice_frames_malformed_total[5m]))
      - record: sluice:event_latency_seconds:mean5m
        expr: >
          sum by (job) (rate(sluice_event_latency_seconds_sum[5m]))
          / (sum by (job) (rate(sluice_event_latency_seconds_count[5m])) > 0)

  # These two cover every code in the nodes' lists of problems. All members report a problem of the cluster, and it
  # makes one alert. The other groups name the node or the feed, or watch trends that no node lists.
  - name: sluice-problems
    rules:
      - alert: SluiceCriticalProblem
        expr: max by (job, code) (sluice_problem{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A node lists the problem {{ $labels.code }}"
          action: "docs/problems.md#codes"
      - alert: SluiceProblem
        expr: max by (job, code) (sluice_problem{severity="warning"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "A node lists the problem {{ $labels.code }}"
          action: "docs/problems.md#codes"

  - name: sluice-events
    rules:
      - alert: SluiceErrors
        expr: sluice:errors:increase5m > 10 and sluice:errors:increase5m offset 5m > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} events or requests were invalid or refused in 5 minutes, for the second time in a row"
          action: "`sluice ledger` shows the reasons."
      - alert: SluiceSlow
        expr: >
          sluice:event_latency_seconds:mean5m > 5
          and sluice:event_latency_seconds:mean5m offset 5m > 5
          and sluice:event_latency_seconds:mean5m offset 10m > 5
        labels: { severity: warning }
        annotations:
          summary: "Events wait {{ $value | humanizeDuration }} for their answer, on average, for the third time in a row"
          action: "`sluice status` shows whether the disk, the leader or another node is slow."
      - alert: SluiceDatagramsLost
        expr: >
          sum by (job, instance) (increase(sluice_datagrams_dropped_total{
            reason=~"kernel|no_buffer|overload_.*|ring_full_.*|fill_empty"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no room for all datagrams that arrive"
          action: "Send over TCP, which loses nothing, or give the node more workers (ingest.workers)."
      # The other reasons also rise on healthy hosts. TCP resends, so only nodes that get datagrams count.
      - alert: SluiceHostDropsPackets
        expr: >
          increase(sluice_host_packets_dropped_total{reason=~"missed|overrun|reassembly_.*"}[5m]) > 0
          and on (job, instance) increase(sluice_datagrams_seen_total[1h]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The host of {{ $labels.instance }} drops packets before the node sees them ({{ $labels.reason }})"
          action: "See `sluice ledger`. Enlarge the card's ring (ethtool -G), or send datagrams that fit the MTU."
      - alert: SluiceAccountDoesNotBalance
        expr: sluice_ledger_balances == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "On {{ $labels.instance }}, events or datagrams are not accounted for ({{ $labels.part }})"
          action: "Keep the output of `sluice ledger --json`, and report it."

  - name: sluice-feeds
    rules:
      - alert: SluiceLineDown
        expr: sluice_line_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot receive the line {{ $labels.line }} of the feed {{ $labels.feed }}"
          action: "`sluice status` says why."
      # A line stays up while its market is closed.
      - alert: SluiceAllLinesDown
        expr: max by (job, feed) (sluice_line_up) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node can receive any line of the feed {{ $labels.feed }}"
          action: "docs/runbook.md#a-feed-is-lost"
      # This also covers a silent line, and stays quiet while the whole feed rests.
      - alert: SluiceLineMisses
        expr: >
          rate(sluice_line_missed_total[5m])
          / (rate(sluice_line_missed_total[5m]) + rate(sluice_line_datagrams_total[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "On {{ $labels.instance }}, the line {{ $labels.line }} misses {{ $value | humanizePercentage }} of the feed {{ $labels.feed }}"
          action: "docs/send/multicast.md#a-line-receives-nothing"
      - alert: SluiceLineLags
        expr: rate(sluice_line_delay_seconds_total[5m]) / rate(sluice_line_datagrams_total[5m]) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "On {{ $labels.instance }}, the line {{ $labels.line }} of the feed {{ $labels.feed }} is {{ $value | humanizeDuration }} behind"
          action: "Check the network between its sender and this node."

  - name: sluice-nodes
    rules:
      - alert: SluiceNodeDown
        expr: up{job="sluice"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "docs/runbook.md#a-node-is-dead"
      - alert: SluiceNotReady
        expr: sluice_node_ready == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} takes no events"
          action: "`curl http://{{ $labels.instance }}/health/ready` says why."
      - alert: SluiceNodeBehind
        expr: sluice_cluster_lag_seconds > 30 or sluice_cluster_stalled_seconds > 30
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the leader"
          action: "`sluice cluster status` shows what it waits for."
      - alert: SluiceLogsDiffer
        expr: sluice_cluster_differing_node > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has other committed entries than node {{ $value }}"
          action: "docs/runbook.md#the-logs-of-two-nodes-differ"
      - alert: SluiceRegionUnreachable
        expr: sluice_region_unreachable_seconds > 60
        labels: { severity: critical }
        annotations:
          summary: "The regions have not reached each other for {{ $value | humanizeDuration }}"
          action: "docs/runbook.md#the-other-region-does-not-answer"

  - name: sluice-resources
    rules:
      - alert: SluiceDiskFull
        expr: sluice_disk_full == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, and events are refused"
          action: "docs/runbook.md#a-disk-is-full"
      - alert: SluiceDiskFillsUp
        expr: predict_linear(sluice_disk_free_bytes[6h], 3 * 86400) < 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within three days"
          action: "docs/runbook.md#a-disk-is-full"
      - alert: SluiceDiskFillsSlowly
        expr: sluice_disk_time_to_full_seconds < 14 * 86400
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}"
          action: "docs/operate/sizing.md"
      - alert: SluiceCertificateExpires
        expr: sluice_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "docs/runbook.md#a-certificate-expires"
      - alert: SluiceIndexesMissing
        expr: sluice_index_missing_segments > 2
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lacks the indexes of {{ $value }} segments, so queries are slow"
          action: "The node's messages say why an index could not be made."

  - name: sluice-archive
    rules:
      - alert: SluiceArchiveFails
        expr: sluice_archive_problem == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a problem with the archive's bucket"
          action: "docs/runbook.md#the-archive-has-a-problem"
      # In a quiet cluster, the newest archived record is old although nothing waits.
      - alert: SluiceArchiveBehind
        expr: sluice_archive_newest_age_seconds > 1800 and sluice_archive_events_at_risk > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The newest record in the bucket is {{ $value | humanizeDuration }} old"
          action: "docs/runbook.md#the-archive-has-a-problem"
      - alert: SluiceArchiveDamaged
        expr: sluice_archive_missing_index > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The bucket has no good pack of record {{ $value }}"
          action: "docs/runbook.md#the-archive-has-a-problem"

  - name: sluice-table
    rules:
      # This includes a table that is further behind than table.delay_s_max allows.
      - alert: SluiceTableFails
        expr: sluice_table_problem == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot keep the Iceberg table up to date"
          action: "docs/runbook.md#the-table-has-a-problem"

  - name: sluice-checkpoints
    rules:
      - alert: SluiceCheckpointDiffers
        expr: sluice_checkpoint_differs == 1
        labels: { severity: critical }
        annotations:
          summary: "The events of {{ $labels.instance }} do not fit a signed checkpoint"
          action: "docs/operate/proofs.md#when-a-signed-checkpoint-differs"

      - alert: SluiceCheckpointsIncomplete
        expr: sluice_checkpoint_problem == 1 and sluice_checkpoint_differs == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Checkpoints of {{ $labels.instance }} lack a signature, or do not reach the bucket"
          action: "docs/operate/proofs.md#how-checkpoints-are-signed"

  - name: sluice-jobs
    rules:
      # The archive, the table and the checkpoints have alerts of their own.
      - alert: SluiceJobFails
        expr: sluice_job_problem{name!~"archive|table|signer|publish"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The job {{ $labels.name }} of {{ $labels.instance }} fails, or makes no progress"
          action: "docs/operate/jobs.md#when-a-job-fails"

  - name: sluice-gaps
    rules:
      - alert: SluiceGap
        expr: max by (job) (sluice_gaps_open) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Events of producers or collectors are missing, in {{ $value | humanize }} gaps"
          action: "docs/runbook.md#a-feed-has-a-gap"
      - alert: SluiceFeedStopped
        expr: max by (job, collector, feed) (sluice_collector_state{state=~"silent|disconnected"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The feed {{ $labels.feed }} of {{ $labels.collector }} is silent or not connected"
          action: "docs/send/gaps.md#the-feeds-of-collectors"
      - alert: SluiceCollectorUnheard
        expr: max by (job, collector) (sluice_collector_state{state="unheard"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The collector {{ $labels.collector }} has stopped reporting"
          action: "docs/send/gaps.md#the-feeds-of-collectors"
      # A closed market is `silent`, or `ended` if its collector was stopped. Only the leader's view counts, because a
      # node that lags hears no collector. A second collector silences neither alert: it may collect other symbols.
      - alert: SluiceFeedLost
        expr: >
          max by (job, collector, feed) (sluice_collector_state{state="disconnected"}
          and on (job, instance) sluice_node_role{role="leader"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The collector {{ $labels.collector }} cannot connect to the feed {{ $labels.feed }}"
          action: "docs/runbook.md#a-feed-is-lost"
      - alert: SluiceCollectorDead
        expr: >
          max by (job, collector) (sluice_collector_state{state="unheard"}
          and on (job, instance) sluice_node_role{role="leader"} == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The collector {{ $labels.collector }} has died, or cannot reach the cluster"
          action: "docs/runbook.md#a-feed-is-lost"
      - alert: SluiceStreamUntracked
        expr: max by (job) (delta(sluice_streams_untracked_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Not all streams are tracked, so losses may go unnoticed"
          action: "docs/send/gaps.md#streams"
      - alert: SluiceSpillWaits
        expr: sluice_spill_age_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: "Datagrams have waited on the disk of {{ $labels.instance }} for {{ $value | humanizeDuration }}"
          action: "docs/runbook.md#datagrams-are-spilled"
      - alert: SluiceSpillFillsUp
        expr: sluice_spill_time_to_full_seconds < 900
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The spill of {{ $labels.instance }} is full in {{ $value | humanizeDuration }}"
          action: "docs/runbook.md#datagrams-are-spilled"
      # A burst can fill the spill within the minute that SluiceSpillFillsUp waits.
      - alert: SluiceSpillFull
        expr: sluice_spill_time_to_full_seconds == 0
        labels: { severity: critical }
        annotations:
          summary: "The spill of {{ $labels.instance }} is full, so datagrams will soon be dropped"
          action: "docs/runbook.md#datagrams-are-spilled"
      - alert: SluiceSpillLostEvents
        expr: sluice_spill_damaged_bytes_total > 0 or increase(sluice_spill_events_replayed_total{result="refused"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Spilled events of {{ $labels.instance }} were damaged or refused"
          action: "docs/runbook.md#datagrams-are-spilled"
      - alert: SluiceEventsSetAside
        expr: sluice_events_set_aside > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize }} events that a failover has set aside"
          action: "docs/runbook.md#events-were-set-aside"

  - name: sluice-rules
    rules:
      - alert: SluiceRuleBehind
        expr: max by (job) (sluice_rule_lag_seconds) > 300
        labels: { severity: warning }
        annotations:
          summary: "An event has waited for a rule for {{ $value | humanizeDuration }}"
          action: "docs/runbook.md#a-rule-fails"
      - alert: SluiceDeadLetters
        expr: max by (job) (sluice_dead_letters) > max by (job) (sluice_dead_letters offset 15m)
        labels: { severity: warning }
        annotations:
          summary: "Rules have given up events, and there are {{ $value | humanize }} dead letters"
          action: "docs/runbook.md#a-rule-fails"
