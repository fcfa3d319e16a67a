name: prod
regions:
  amsterdam:
    1: { host: ams1.example.org, zone: ams-a }
    2: { host: ams2.example.org, zone: ams-b }
    3: { host: ams3.example.org, zone: ams-c }
  frankfurt:
    4: { host: fra1.example.org, zone: fra-a }
    5: { host: fra2.example.org, zone: fra-b }
    6: { host: fra3.example.org, zone: fra-c }
bucket:
  url: s3://ticks/prod
  region: eu-west-3
  credentials: { file: /etc/sluice/aws-credentials }
files: [aws-credentials]
producers:
  feed-a: { sources: [feed-a] }
readers: [dashboards]
config: { ingest: { workers: 2, xdp: { interfaces: [] } } }
