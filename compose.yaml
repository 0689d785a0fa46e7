# Containers for the tests, for machines where the servers can't be installed. The
# program test/cmd/services starts them, with a new password and
# on free ports of 127.0.0.1. Don't use these settings in production: for speed,
# commits don't survive a power cut.
services:
  postgres:
    image: postgres:18
    command: ["-c", "max_connections=200", "-c", "fsync=off", "-c", "full_page_writes=off"]
    environment:
      POSTGRES_USER: tester # a role named yekbar would put its own tables into Yekbar's schema
      POSTGRES_PASSWORD: ${YEKBAR_COMPOSE_PASSWORD:?the services program sets it}
      POSTGRES_DB: postgres
    ports: ["127.0.0.1::5432"]
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "tester"]
      interval: 1s
      retries: 60

  mariadb:
    image: mariadb:10.11
    command: ["--max-connections=200", "--innodb-flush-log-at-trx-commit=2", "--skip-name-resolve"]
    environment:
      MARIADB_ROOT_PASSWORD: ${YEKBAR_COMPOSE_PASSWORD:?the services program sets it}
    ports: ["127.0.0.1::3306"]
    healthcheck:
      test: ["CMD", "healthcheck.sh", "--connect", "--innodb_initialized"]
      interval: 1s
      retries: 60

  mysql:
    image: mysql:9
    command: ["--max-connections=200", "--innodb-flush-log-at-trx-commit=2", "--skip-name-resolve", "--skip-log-bin", "--mysqlx=OFF"]
    environment:
      MYSQL_ROOT_PASSWORD: ${YEKBAR_COMPOSE_PASSWORD:?the services program sets it}
    ports: ["127.0.0.1::3306"]
    healthcheck:
      test: ["CMD", "mysqladmin", "ping", "-h", "127.0.0.1"]
      interval: 1s
      retries: 120

  pgbouncer:
    image: edoburu/pgbouncer:v1.25.1-p0
    depends_on:
      postgres:
        condition: service_healthy
    environment:
      DB_HOST: postgres
      DB_USER: tester
      DB_PASSWORD: ${YEKBAR_COMPOSE_PASSWORD:?the services program sets it}
      DB_NAME: "*"
      AUTH_TYPE: scram-sha-256
      POOL_MODE: transaction
      MAX_CLIENT_CONN: "500"
      LISTEN_PORT: "6432"
      IGNORE_STARTUP_PARAMETERS: extra_float_digits
    ports: ["127.0.0.1::6432"]
    healthcheck:
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-p", "6432"]
      interval: 1s
      retries: 60

  nats:
    image: nats:2-alpine
    command: ["--jetstream", "--store_dir", "/data", "-m", "8222"]
    ports: ["127.0.0.1::4222"]
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:8222/healthz"]
      interval: 1s
      retries: 60

  kafka:
    image: apache/kafka:4.3.1
    environment:
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_NODE_ID: "1"
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9094
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9094
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:${YEKBAR_COMPOSE_KAFKA_PORT:?the services program sets it}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: "1"
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: "0"
      KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS: "500"
      KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: "1000"
    ports: ["127.0.0.1:${YEKBAR_COMPOSE_KAFKA_PORT:?the services program sets it}:9092"]
    healthcheck:
      test: ["CMD", "nc", "-z", "127.0.0.1", "9092"]
      interval: 1s
      retries: 60

  rabbitmq:
    image: rabbitmq:4
    environment:
      RABBITMQ_DEFAULT_USER: yekbar
      RABBITMQ_DEFAULT_PASS: ${YEKBAR_COMPOSE_PASSWORD:?the services program sets it}
    ports: ["127.0.0.1::5672"]
    healthcheck:
      test: ["CMD", "rabbitmq-diagnostics", "-q", "check_port_connectivity"]
      interval: 2s
      retries: 60

  redis:
    image: redis:8
    command: ["redis-server", "--appendonly", "yes", "--save", "", "--proto-max-bulk-len", "1mb"]
    ports: ["127.0.0.1::6379"]
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 1s
      retries: 60

  valkey:
    image: valkey/valkey:9
    command: ["valkey-server", "--appendonly", "yes", "--save", "", "--proto-max-bulk-len", "1mb"]
    ports: ["127.0.0.1::6379"]
    healthcheck:
      test: ["CMD", "valkey-cli", "ping"]
      interval: 1s
      retries: 60

  mosquitto:
    image: eclipse-mosquitto:2
    command: ["sh", "-c", "printf 'listener 1883\\nallow_anonymous true\\n' > /tmp/c && exec mosquitto -c /tmp/c"]
    ports: ["127.0.0.1::1883"]
    healthcheck:
      test: ["CMD", "mosquitto_sub", "-t", "$$SYS/broker/version", "-C", "1", "-W", "2"]
      interval: 1s
      retries: 60

  elasticmq:
    image: softwaremill/elasticmq:1.6.14
    ports: ["127.0.0.1::9324"]
    healthcheck:
      test: ["CMD", "wget", "-q", "-O", "/dev/null", "http://127.0.0.1:9324/?Action=ListQueues"]
      interval: 1s
      retries: 60
