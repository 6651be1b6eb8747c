# Three members in front of a primary and two standbys, to try things out: docs/containers.md.
name: fencepost

x-secrets: &secrets
  APP_PASSWORD: ${APP_PASSWORD:?choose a password}
  OPS_PASSWORD: ${OPS_PASSWORD:?choose another password for the console}
  FLEET_KEY: ${FLEET_KEY:?make one with openssl rand -base64 32}

x-member: &member
  build: {context: ../../out/image, dockerfile: ../../packaging/Containerfile}
  read_only: true
  tmpfs: [/tmp] # for the Unix socket, on which a stopping member keeps its console
  cap_drop: [ALL]
  stop_grace_period: 220s # longer than drain_linger and drain_timeout together
  volumes: ["./fencepost.toml:/etc/fencepost/fencepost.toml:ro", /var/lib/fencepost]

x-standby: &standby
  image: postgres:17
  user: postgres
  depends_on: {pg1: {condition: service_healthy}}
  environment: {PGPASSWORD: "${APP_PASSWORD}"}
  command:
    - sh
    - -ec
    - |
      [ -s "$$PGDATA/PG_VERSION" ] || pg_basebackup -R -c fast -D "$$PGDATA" -d 'host=pg1,pg2,pg3 user=app target_session_attrs=primary'
      chmod 700 "$$PGDATA"
      exec postgres

services:
  pg1:
    image: postgres:17
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: "${APP_PASSWORD}"}
    configs: [{source: replication, target: /docker-entrypoint-initdb.d/replication.sh}]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, app], interval: 1s, retries: 60}
  pg2: *standby
  pg3: *standby
  member-0: {<<: *member, environment: {<<: *secrets, MEMBER: member-0}, ports: ["127.0.0.1:6432:6432", "127.0.0.1:6433:6433"]}
  member-1: {<<: *member, environment: {<<: *secrets, MEMBER: member-1}, ports: ["127.0.0.1:6442:6432"]}
  member-2: {<<: *member, environment: {<<: *secrets, MEMBER: member-2}, ports: ["127.0.0.1:6452:6432"]}

configs:
  replication:
    content: echo 'host replication app all scram-sha-256' >> "$$PGDATA/pg_hba.conf"
