//go:build linux

package main

import (
	"cmp"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A scenario is a shop, and a fault that drops packets. By default the shop has two replicas with
// pgxstore, one PostgreSQL and one NATS server.
type scenario struct {
	name, about string

	fault  func(*lab) // returns as soon as a working path exists
	silent side       // what Health must name; empty if no server is silent for the remaining replicas
	plain  []plainClient

	release  release
	driver   string            // see shopConfig
	bareURL  bool              // the database's URL lacks the manual's time limit for connecting
	standby  bool              // the database has a synchronous standby
	pooler   bool              // the shop connects through PgBouncer
	broker   servers.Kind      // a database stands for a queue table
	cluster  bool              // the broker has three nodes
	rabbitMQ map[string]string // the settings of its nodes
}

func (s scenario) String() string { return s.name }

func (s scenario) brokerKind() servers.Kind { return cmp.Or(s.broker, servers.KindNATS) }

func (s scenario) databaseKind() servers.Kind {
	if s.driver == mariaDBDriver {
		return servers.KindMariaDB
	}
	return servers.KindPostgreSQL
}

var scenarios = []scenario{
	{
		name: "failover-pgxstore", about: "The primary vanishes, and its name moves to the standby; pgxstore",
		fault: failover, silent: databaseSide, standby: true, plain: []plainClient{plainPgx},
	},
	{
		name: "failover-bare-pgxstore", about: "Failover without `connect_timeout`; pgxstore",
		fault: failover, silent: databaseSide, standby: true, bareURL: true, plain: []plainClient{plainPgx},
	},
	{
		name: "failover-bare-sqlstore", about: "Failover without `connect_timeout`; sqlstore with pgx",
		fault: failover, silent: databaseSide, standby: true, bareURL: true, driver: pgxDriver,
	},
	{
		name: "failover-bare-pq", about: "Failover without `connect_timeout`; sqlstore with lib/pq",
		fault: failover, silent: databaseSide, standby: true, bareURL: true, driver: pqDriver,
	},
	{
		name: "failover-bare-mariadb", about: "Failover without `timeout`; MariaDB",
		fault: failover, silent: databaseSide, standby: true, bareURL: true, driver: mariaDBDriver,
	},
	{
		name: "commit-pgxstore", about: "Failover during COMMITs; pgxstore with `Listen`",
		fault: failoverInCommit, silent: databaseSide, standby: true, release: release{Listen: true},
	},
	{
		name: "commit-pq", about: "Failover during COMMITs; lib/pq with a queue table",
		fault: failoverInCommit, silent: databaseSide, standby: true, driver: pqDriver, broker: servers.KindPostgreSQL,
	},
	{
		name: "commit-mariadb", about: "Failover during COMMITs; MariaDB with a queue table",
		fault: failoverInCommit, silent: databaseSide, standby: true, driver: mariaDBDriver, broker: servers.KindMariaDB,
	},
	{
		name: "switchover-pgxstore", about: "The old primary stays read-only; pgxstore with a queue table and `Listen`",
		fault: switchover, silent: databaseSide, standby: true, broker: servers.KindPostgreSQL, release: release{Listen: true},
	},
	{
		name: "switchover-mariadb", about: "The old primary stays read-only; MariaDB with a queue table",
		fault: switchover, silent: databaseSide, standby: true, driver: mariaDBDriver, broker: servers.KindMariaDB,
	},
	{
		name: "pgbouncer-vanishes", about: "PgBouncer vanishes, and its name moves to another",
		fault: poolerVanishes, silent: databaseSide, pooler: true, plain: []plainClient{plainPgx},
	},
	{
		name: "pgbouncer-failover", about: "Failover behind PgBouncer, with its default timers",
		fault: failover, silent: databaseSide, standby: true, pooler: true, plain: []plainClient{plainPgx},
	},
	{
		name: "nats-node", about: "One of three NATS nodes vanishes",
		fault: nodeVanishes, silent: brokerSide, cluster: true, plain: []plainClient{plainNATS},
	},
	{
		name: "kafka-node", about: "One of three Kafka nodes vanishes",
		fault: nodeVanishes, silent: brokerSide, cluster: true, broker: servers.KindKafka,
	},
	{
		name: "rabbitmq-node", about: "One of three RabbitMQ nodes vanishes",
		fault: nodeVanishes, silent: brokerSide, cluster: true, broker: servers.KindRabbitMQ,
	},
	{
		name: "rabbitmq-node-tick", about: "One of three RabbitMQ nodes vanishes; the servers have `net_ticktime = 20`",
		fault: nodeVanishes, silent: brokerSide, cluster: true, broker: servers.KindRabbitMQ, rabbitMQ: map[string]string{"net_ticktime": "20"},
	},
	{
		name: "redis-node", about: "The stream's master in a Redis Cluster vanishes",
		fault: nodeVanishes, silent: brokerSide, cluster: true, broker: servers.KindRedis,
	},
	{
		name: "nats-moves", about: "NATS returns at a new address",
		fault: brokerMoves, silent: brokerSide, plain: []plainClient{plainNATS},
	},
	{
		name: "redis-moves", about: "Redis returns at a new address",
		fault: brokerMoves, silent: brokerSide, broker: servers.KindRedis,
	},
	{
		name: "mqtt-moves", about: "MQTT (Mosquitto) returns at a new address",
		fault: brokerMoves, silent: brokerSide, broker: servers.KindMosquitto,
	},
	{
		name: "sqs-moves", about: "SQS (ElasticMQ) returns at a new address",
		fault: brokerMoves, silent: brokerSide, broker: servers.KindElasticMQ,
	},
	{
		name: "provider-moves", about: "An HTTP/2 provider returns at a new address",
		fault: providerMoves(outageTime), silent: providerSide, plain: []plainClient{plainHTTP},
	},
	{
		name: "provider-no-keys", about: "An HTTP/2 provider without idempotency keys changes its address at once",
		fault: providerMoves(0), silent: providerSide, release: release{NoKeys: true, NoAsk: true}, plain: []plainClient{plainHTTP},
	},
	{
		name: "one-row-pgxstore", about: "A replica vanishes while ten of its handlers want one row; PostgreSQL",
		fault: vanishInLockQueue, release: release{OneRow: true},
	},
	{
		name: "one-row-mariadb", about: "A replica vanishes while ten of its handlers want one row; MariaDB",
		fault: vanishInLockQueue, release: release{OneRow: true}, driver: mariaDBDriver,
	},
	{
		name: "one-loses-broker", about: "One replica loses NATS for good",
		fault: oneLosesBroker, silent: brokerSide,
	},
	{
		name: "sigterm-pgxstore", about: "A replica is cut off during a call, and gets SIGTERM; pgxstore",
		fault: terminateInPartition,
	},
	{
		name: "sigterm-sqlstore", about: "A replica is cut off during a call, and gets SIGTERM; sqlstore with pgx",
		fault: terminateInPartition, driver: pgxDriver,
	},
	{
		name: "nat-forgets", about: "A NAT forgets all connections",
		fault: natForgets, silent: databaseSide, plain: []plainClient{plainPgx, plainNATS, plainHTTP},
	},
}
