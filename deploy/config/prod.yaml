name: prod
regions:
  amsterdam:                                    # region 1
    1: { host: ams1.example.org, zone: ams-a }  # the node's id, its name or address, and its rack or building
    2: { host: ams2.example.org, zone: ams-b }
    3: { host: ams3.example.org, zone: ams-c }
  frankfurt:                                    # region 2
    4: { host: fra1.example.org, zone: fra-a }
    5: { host: fra2.example.org, zone: fra-b }
    6: { host: fra3.example.org, zone: fra-c }
bucket:
  url: s3://ticks/prod
  region: eu-west-3
  credentials: { file: /etc/sluice/files/aws-credentials }  # on AWS also { role: instance }
files: [aws-credentials]                        # copied to /etc/sluice/files on each host
producers:
  feed-a: { sources: [feed-a] }
readers: [dashboards]
time_zone: Europe/Amsterdam                     # for times that you type without a zone
