environment: ""
time:
  zone: ""
node:
  id: 1
  name: node1
  region: 1
  region_name: local
  zone: default
peer:
  listen: ""
  advertise: ""
  founders: []
  insecure: false
  pack_level: 1
  user_timeout_ms: 5000
  election_ms: 300
  disk_handover: true
  fetch_bytes_per_s: 0
data:
  dir: ./sluice-data
tls:
  ca: ""
  cert: ""
  key: ""
auth:
  jwt:
    issuer: ""
    audiences: []
    keys: ""
    keys_ca: ""
    keys_s_max: 86400
    role_claim: "scope"
    role_prefix: sluice.
    default_role: none
    name_claim: sub
    leeway_s: 60
  identities_file: ""
  local_access: true
  anonymous_networks: []
admin:
  socket: ""
  uids: []
  listen: ""
  connections_max: 16
ingest:
  workers: 1
  address: [127.0.0.1, "::1"]
  port: 7400
  insecure: false
  sources_max: 65536
  refused_bytes_max: 128
  feeds: {}
  feed_window: 262144
  feed_wait_ms: 1000
  udp:
    enabled: true
    allow: [127.0.0.0/8, "::1/128"]
    receive_buffer_bytes: 64MiB
    buffers: 4096
    datagram_bytes_max: 16KiB
    queue_bytes_max: 128MiB
    spill_bytes_max: 16GiB
    replay_events_per_s: 150000
    moderation_us: 500
  xdp:
    mode: auto
    interfaces: []
    ring: 131072
    checksum: auto
    zero_copy: false
  tcp:
    enabled: true
    tls: false
    connections_max: 4096
    readers_max: 256
    frame_bytes_max: 64KiB
    output_bytes_max: 1MiB
    idle_s_max: 300
    frame_s_max: 10
    output_s_max: 10
    backlog: 1024
    tokens_file: ""
http:
  listen: ""
  tls: false
  insecure: false
  format: strict
  body_bytes_max: 1MiB
  readers_max: 64
  cors:
    origins: []
    age_s_max: 600
trace:
  endpoint: ""
  sample: 1000
  headers_file: ""
  ca: ""
  insecure: false
rules:
  enabled: true
  hosts: ["localhost", "127.0.0.1", "::1"]
  insecure: false
  ca: ""
  secrets_dir: ""
  files_dir: ""
  functions: {}
pipeline:
  blocks: 64
  block_bytes_max: 256KiB
  block_age_us_max: 2000
  group_commit_us: 850
  flood_percent: 5
  held_bytes_max: 16MiB
  stage_ms_max:
    decode: 100
    validate: 100
    enrich: 100
    batch: 100
log:
  segment_bytes: 64MiB
  writes_max: 32
  mark_idle_ms: 10
  disk_free_bytes_min: 64MiB
  segment_age_s_max: 300
  scrub_bytes_per_s: 10MiB
  scrub_pause_s: 3600
  pack_padded_after_s: 60
  pack_after_s: 86400
  unpacked_bytes_max: 64MiB
  cache_bytes_max: 128MiB
memory:
  bytes_max: 0
jobs:
  threads: 0
archive:
  url: ""
  endpoint: ""
  region: ""
  addressing: auto
  ca: ""
  insecure: false
  credentials:
    role: none
    file: ""
    profile: ""
    command: ""
  local_days: 30
  local_bytes_max: 0
  delay_s_max: 300
  remove_after_s: 604800
  pack_bytes: 64MiB
  cache_bytes_max: 64MiB
  sse:
    mode: auto
    kms_key: ""
  lock:
    mode: off
    days: 365
  cool:
    days: 30
    class: STANDARD_IA
  cold:
    days: 90
    class: GLACIER_IR
table:
  url: ""
  name: events
  decimals: 9
  delay_s_max: 300
  compact_after_s: 3600
  snapshot_age_s_max: 3600
  memory_bytes_max: 512MiB
  clear_text: false
encryption:
  keys_file: ""
  keys_command: ""
audit:
  sign_interval_s: 50
  key_file: ""
dedupe:
  memory_bytes_max: 256MiB
ledger:
  save_ms: 1000
io_engine: auto
log_level: info
calendars:
   - name: lse
     zone: Europe/London   # or an offset like "+03:00", or a POSIX rule
     days: [mon, tue, wed, thu, fri]
     sessions:
       pre: ["05:05", "07:50"]
       regular: ["08:00", "16:30"]
       post: ["16:40", "17:15"]
     holidays: [01-01 next, easter-2, easter+1, first monday may, last monday may,
                last monday august, 12-25 next, 12-26 next]
     early_closes:
       - {date: "12-24 if mon,tue,wed,thu,fri", close: "12:30"}
       - {date: "12-31 if mon,tue,wed,thu,fri", close: "12:30"}
     venues: [XLON]
