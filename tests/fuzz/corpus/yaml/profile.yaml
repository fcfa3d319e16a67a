ca: "ca.crt"
cert: "client.crt"
key: "client.key"
nodes:
  - { id: 1, name: "ams1", region: 1, admin: "ams1.example.org:7402", ingest: "ams1.example.org:7400" }
  - { id: 4, name: "fra1", region: 2, ingest: "[::1]:7400" }
