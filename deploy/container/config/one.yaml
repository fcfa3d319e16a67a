# one.yaml - the node of ../one.yaml. It listens on all addresses of its container, without TLS: only the ports that
# the container publishes can be reached from outside.
environment: dev
data: {dir: /var/lib/sluice}
ingest:
  address: [0.0.0.0]
  insecure: true
  udp: {allow: [0.0.0.0/0]}
auth:
  identities_file: /var/lib/sluice/identities.yaml
  anonymous_networks: [0.0.0.0/0]  # programs that reach the ports can send without a token, but web pages cannot
http: {listen: "0.0.0.0:7480", insecure: true}
