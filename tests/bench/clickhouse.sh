# shellcheck shell=bash
# clickhouse.sh - starts ClickHouse for databases.sh and http_peers.sh, which source this.

# clickhouse_start DIR PORT LOG: an empty server with its data in DIR, and HTTP at this port of loopback. $! is its process.
clickhouse_start() {
  mkdir -p "$1/tmp"
  cat >"$1/config.xml" <<END
<yandex>
  <logger><level>warning</level><console>1</console></logger>
  <listen_host>127.0.0.1</listen_host><http_port>$2</http_port>
  <keep_alive_timeout>600</keep_alive_timeout><mark_cache_size>1073741824</mark_cache_size>
  <path>$1/</path><tmp_path>$1/tmp/</tmp_path><user_files_path>$1/tmp/</user_files_path>
  <users_config>users.xml</users_config><default_profile>default</default_profile>
  <default_database>default</default_database><timezone>UTC</timezone>
</yandex>
END
  cat >"$1/users.xml" <<END
<yandex>
  <profiles><default><max_memory_usage>8000000000</max_memory_usage></default></profiles>
  <users><default><password></password><networks><ip>127.0.0.1</ip></networks>
    <profile>default</profile><quota>default</quota></default></users>
  <quotas><default></default></quotas>
</yandex>
END
  clickhouse-server --config-file="$1/config.xml" >"$3" 2>&1 &
}
