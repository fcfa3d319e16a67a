# One node that stands in for the whole design. docs/operate/migrate-from-aws.md explains it, and start.sh starts it.
ingest:
  port: 7400
http:
  listen: 127.0.0.1:7480
  format: open                # /ingest takes any JSON object with a type
  # cors:
  #   origins: ["https://app.example.org"]   # web pages that may call this node

# auth:
#   jwt:
#     issuer: https://login.example.org/
#     audiences: [market-api]
#     keys: https://login.example.org/.well-known/jwks.json
#     default_role: producer  # for tokens without scopes

rules:
  files_dir: ./sluice-out
  functions:
    validation: {lambda: "http://127.0.0.1:9001"}
    enrichment: {lambda: "http://127.0.0.1:9001"}
    storage: {lambda: "http://127.0.0.1:9001"}
    compensation: {lambda: "http://127.0.0.1:9001"}
