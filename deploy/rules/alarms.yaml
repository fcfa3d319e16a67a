# Two alarms for every cluster. Put in your own target, and switch them on:
#
#   sluice rule set --file alarms.yaml
rules:
  - name: errors
    alarm: errors > 10 in 5m, 2 times
    target: {webhook: "http://localhost:8080/alarms"}

  - name: slow
    alarm: latency > 5s in 5m, 3 times
    target: {webhook: "http://localhost:8080/alarms"}
