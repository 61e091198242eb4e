# The demonstration in containers: PostgreSQL, MariaDB, three replicas, two agents for each database, and the console
# at http://127.0.0.1:7480/. In this directory:
#
#     docker compose run --rm init     # once: creates the logs
#     docker compose up -d
#     docker compose run --rm shell txctl status
#     docker compose run --rm shell    # txsql
#     docker compose exec gate cat /run/txagent/console.token    # the console's login
#
# The daemons reach each other through Unix sockets on shared volumes, so they need no keys. On several machines, use
# TCP and keys: doc/operations/cluster.md, or doc/operations/kubernetes.md.

x-txcoord: &txcoord
  image: txcoord
  build:
    context: ../..
    dockerfile: contrib/container/Containerfile
  cap_drop: [ALL]
  read_only: true
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  TXCOORD: ipc:///run/txcoord/1,ipc:///run/txcoord/2,ipc:///run/txcoord/3

# Of the agents, and of the databases' superusers. Outside a demonstration, use files (doc/operations/install.md).
x-password: &password ${BANK_PASSWORD:-demonstration}
x-root-password: &root-password ${ROOT_PASSWORD:-administration}

services:
  postgres:
    image: postgres:15
    environment:
      POSTGRES_DB: bank
      POSTGRES_PASSWORD: *root-password
    command: [postgres, -c, max_prepared_transactions=100]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 60}
    volumes:
      - postgres:/var/lib/postgresql/data
      - ../../sql:/sql:ro
      - ./postgres.sh:/docker-entrypoint-initdb.d/bank.sh:ro

  mariadb:
    image: mariadb:10.11
    environment:
      MARIADB_ROOT_PASSWORD: *root-password
    healthcheck: {test: [CMD, mariadb-admin, ping, -h, 127.0.0.1], interval: 2s, retries: 60}
    volumes:
      - mariadb:/var/lib/mysql
      - ../../sql:/sql:ro
      - ./mariadb.sh:/docker-entrypoint-initdb.d/bank.sh:ro

  # Makes the agents' accounts and the tables of the markers. It runs at each start, and then ends.
  setup:
    <<: *txcoord
    command:
      - sh
      - -ec
      - |
        umask 077
        files=$$(mktemp -d -p /dev/shm)
        for account in txagent txagent_recovery; do printenv BANK_PASSWORD >$$files/$$account.password; done
        txctl setup --work txagent --passwords $$files postgres://postgres@postgres/bank
        txctl setup --work txagent --passwords $$files mariadb://root@mariadb/bank
        rm -r $$files
    environment:
      TXCOORD_PLAIN_TEXT: "1"    # Only the containers share this network.
      BANK_PASSWORD: *password
      PGPASSWORD: *root-password
      MYSQL_PWD: *root-password
    depends_on:
      postgres: {condition: service_healthy}
      mariadb: {condition: service_healthy}

  # The administrator decides which tables the agents may use.
  grant-pg:
    image: postgres:15
    command: [psql, -U, postgres, bank, -c, "GRANT SELECT, INSERT, UPDATE, DELETE ON acct, ledger TO txagent"]
    environment: {PGHOST: postgres, PGPASSWORD: *root-password}
    depends_on: &after-setup
      setup: {condition: service_completed_successfully}

  grant-my:
    image: mariadb:10.11
    command:
      - mariadb
      - --user=root
      - --execute=GRANT SELECT, INSERT, UPDATE, DELETE ON bank.acct TO txagent;
        GRANT SELECT, INSERT, UPDATE, DELETE ON bank.ledger TO txagent
    environment: {MYSQL_HOST: mariadb, MYSQL_PWD: *root-password}
    depends_on: *after-setup

  # A replica never creates its log by itself: an empty directory can also be a volume that was lost.
  init:
    <<: *txcoord
    profiles: [tools]
    command: [sh, -ec, 'for n in 1 2 3; do REPLICA=$$n txcoord --config /config/replica.cfg --init; done']
    volumes: &replica-volumes
      - ./config:/config:ro
      - logs:/var/lib/txcoord
      - replicas:/run/txcoord

  replica1: &replica
    <<: *txcoord
    command: [txcoord, --config, /config/replica.cfg]
    restart: on-failure
    environment: {REPLICA: "1"}
    healthcheck: {test: 'txctl ready --coordinator ipc:///run/txcoord/$$REPLICA', interval: 5s}
    volumes: *replica-volumes

  replica2: {<<: *replica, environment: {REPLICA: "2"}}
  replica3: {<<: *replica, environment: {REPLICA: "3"}}

  # Of a database's two agents, the one that starts first serves it, and the other one is its standby.
  agent-pg: &agent
    <<: *txcoord
    user: txagent
    command: [txagent, --config, /config/agent-pg.cfg]
    restart: on-failure
    environment: {AGENT: pg, PGPASSWORD: *password}
    healthcheck: {test: 'txctl ready --agent ipc:///run/txagent/$$AGENT', interval: 5s}
    volumes:
      - ./config:/config:ro
      - replicas:/run/txcoord
      - agents:/run/txagent

  agent-pg2: {<<: *agent, environment: {AGENT: pg2, PGPASSWORD: *password}}

  agent-my: &agent-my
    <<: *agent
    command: [txagent, --config, /config/agent-my.cfg]
    environment: {AGENT: my, MYSQL_PWD: *password}

  agent-my2: {<<: *agent-my, environment: {AGENT: my2, MYSQL_PWD: *password}}

  # For transactions over HTTP, mount a keyring at /etc/txcoord/keyring (doc/guide/http.md). The port is published
  # only on 127.0.0.1, so the plain text stays on this machine.
  gate:
    <<: *txcoord
    user: txagent
    command: [txgate, --listen, "0.0.0.0:7480", --plain-text, --token-file, /run/txagent/console.token]
    restart: on-failure
    environment: *environment
    ports: ["127.0.0.1:7480:7480"]
    volumes: &sockets
      - replicas:/run/txcoord
      - agents:/run/txagent

  shell:
    <<: *txcoord
    profiles: [tools]
    user: txagent
    command: [txsql]
    environment: *environment
    volumes: *sockets

volumes:
  postgres:
  mariadb:
  logs:
  replicas:
  agents:
