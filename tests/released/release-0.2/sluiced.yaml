environment: ""
node:
  id: 1
  name: node1
  region: 1
  region_name: local
  zone: default
peer:
  listen: ""
  advertise: ""
  insecure: false
  pack_level: 1
  user_timeout_ms: 5000
  election_ms: 300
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
    role_claim: scope
    role_prefix: sluice.
    leeway_s: 60
  identities_file: ""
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
  udp:
    enabled: true
    allow: [127.0.0.0/8, "::1/128"]
    receive_buffer_bytes: 8MiB
    buffers: 4096
    datagram_bytes_max: 16KiB
  xdp:
    mode: auto
    interfaces: []
    ring: 8192
    checksum: auto
    zero_copy: false
  tcp:
    enabled: true
    tls: false
    connections_max: 4096
    readers_max: 256
    frame_bytes_max: 64KiB
    output_bytes_max: 256KiB
    idle_s_max: 300
    frame_s_max: 10
    output_s_max: 10
    backlog: 1024
    tokens_file: ""
http:
  listen: ""
  tls: false
  insecure: false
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
pipeline:
  blocks: 64
  block_bytes_max: 256KiB
  block_age_us_max: 2000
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
dedupe:
  memory_bytes_max: 256MiB
ledger:
  save_ms: 1000
log_level: info
calendars:
   - name: lse
     zone: "GMT0BST,M3.5.0/1,M10.5.0"   # a POSIX time zone, in quotes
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
