# A flow in three steps: each event is validated, and then enriched and stored side by side. A step that fails for good
# is compensated, and its event becomes a dead letter.
#
#   sluice config set type.validated 64
#   sluice rule set --file flow.yaml
rules:
  - name: validate
    pattern: {type: [trade, quote, orderbook]}
    target: {webhook: "http://localhost:8080/validate"}
    retry: {attempts: 3, interval: 2s, backoff: 2}
    on_success: {log: validated}
    on_failure: {webhook: "http://localhost:8080/compensate"}
    concurrency: 8

  - name: enrich
    pattern: {type: [validated]}
    target: {webhook: "http://localhost:8080/enrich"}
    retry: {attempts: 2, interval: 1s, backoff: 1.5}
    on_failure: {webhook: "http://localhost:8080/compensate"}
    concurrency: 8

  - name: store
    pattern: {type: [validated]}
    target: {webhook: "http://localhost:8080/store"}
    retry: {attempts: 3, interval: 1s, backoff: 2}
    on_failure: {webhook: "http://localhost:8080/compensate"}
    concurrency: 8
