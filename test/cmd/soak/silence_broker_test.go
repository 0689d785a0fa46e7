//go:build linux

package main

import (
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func (l *lab) startBroker() {
	switch {
	case l.brokerKind() == l.databaseKind():
		l.shop.Broker = queueTable
	case l.cluster:
		l.nodes = l.startCluster()
		l.shop.Broker = l.clusterURL()
	default:
		l.startSingleBroker()
	}
}

func (l *lab) startSingleBroker() {
	server, err := servers.Start(l.t.Context(), l.brokerKind(), servers.Options{}) // servers.Main stops it
	check(l.t, err)
	l.nodes = []*servers.Server{server}
	l.shop.Broker = l.publish(brokerName, server.URL())

	if l.broker == servers.KindElasticMQ {
		check(l.t, get(l.t.Context(), "http://"+l.addressOf(server)+"/?Action=CreateQueue&QueueName="+topic, nil))
		l.shop.Broker = strings.Replace(l.shop.Broker, "://", "://dummy:dummy@", 1)
	}
}

func (l *lab) startCluster() []*servers.Server {
	switch l.broker {
	case servers.KindKafka:
		return servers.StartKafkaCluster(l.t, 3)
	case servers.KindRabbitMQ:
		return servers.StartRabbitMQCluster(l.t, servers.Options{Settings: l.rabbitMQ})
	case servers.KindRedis:
		masters, _ := servers.StartRedisCluster(l.t)
		return masters
	default:
		return servers.StartNATSCluster(l.t, 3)
	}
}

// clusterURL lists all nodes. They have no names, because a cluster tells its clients their addresses.
func (l *lab) clusterURL() string {
	list := l.nodes[0].URL()
	for _, node := range l.nodes[1:] {
		list += "," + l.addressOf(node)
	}
	return list
}

// chooseVictim moves the node to the front that the shop needs most.
func (l *lab) chooseVictim() {
	need := map[string]int{} // by address
	if l.broker == servers.KindRedis {
		need[l.masterOfStream()] = 1
	} else {
		for _, node := range l.nodes {
			need[l.addressOf(node)] = l.network.Clients(node)
		}
	}
	slices.SortFunc(l.nodes, func(a, b *servers.Server) int { return need[l.addressOf(b)] - need[l.addressOf(a)] })

	if need[l.addressOf(l.nodes[0])] == 0 {
		l.t.Fatal("the shop uses none of the nodes, so the fault would prove nothing")
	}
}

func (l *lab) masterOfStream() (address string) {
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{l.addressOf(l.nodes[0])}})
	defer func() { check(l.t, cluster.Close()) }()
	master, err := cluster.MasterForKey(l.t.Context(), topic)
	check(l.t, err)
	return master.Options().Addr
}

func (l *lab) addressOf(server *servers.Server) string {
	u, err := url.Parse(server.URL())
	check(l.t, err)
	return u.Host
}
