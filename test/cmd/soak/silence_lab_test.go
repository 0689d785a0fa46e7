//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/island"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// The names by which the shop finds its servers. They exist only on the island.
const (
	databaseName = "database.test"
	poolerName   = "pooler.test"
	brokerName   = "broker.test"
	providerName = servers.ServerName
)

// A lab is the shop of one scenario on its island, with servers, provider and ledger.
type lab struct {
	scenario
	t       *testing.T
	network *island.Network
	shop    shopConfig // the part that all replicas share

	engine            engine
	primary, follower *servers.Server
	endReplication    func() // makes the follower writable
	pgBouncer         *servers.Server
	db                *sql.DB         // the lab's own connection to the primary
	store             *sqlstore.Store // over db

	nodes       []*servers.Server // of the broker; the first one will be the victim
	provider    *provider
	providerURL string // without the name

	balancer balancer
	hosts    map[*process]island.Host
	stopping *process // has got SIGTERM, and still runs

	ledger    ledger
	stepsRead map[int]bool // by the ID of their rows
	row       row

	background sync.WaitGroup // its goroutines end with the test's context
}

func openLab(t *testing.T, s scenario) *lab {
	l := &lab{scenario: s, t: t, network: island.Enter(t), hosts: map[*process]island.Host{}, stepsRead: map[int]bool{}}
	l.shop = shopConfig{release: s.release, Log: s.file(".log"), Driver: s.driver, Pool: 20}
	check(t, os.WriteFile(l.shop.Log, nil, 0o666))
	t.Cleanup(l.background.Wait)

	l.startDatabase()
	l.startBroker()
	l.startProvider()
	l.startReplica()
	l.startReplica()
	return l
}

// publish gives a server a new address, and points a name to it. It returns the URL with that name.
func (l *lab) publish(name, serverURL string) string {
	l.network.Point(name, l.network.NewAddress(serverURL))
	return withName(name, serverURL)
}

func withName(name, serverURL string) string { return strings.Replace(serverURL, "127.0.0.1", name, 1) }

// startProvider serves HTTP/2 over TLS, so that all calls of a replica share one connection.
func (l *lab) startProvider() {
	files := servers.NewCertificates(l.t)
	certificate, err := tls.LoadX509KeyPair(files.Server, files.ServerKey)
	check(l.t, err)
	l.t.Setenv("SSL_CERT_FILE", files.CA)

	l.provider = &provider{ledger: &l.ledger, noKeys: l.release.NoKeys, callers: make(chan string)}
	server := httptest.NewUnstartedServer(l.provider)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	server.StartTLS()
	l.t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})

	l.providerURL = server.URL
	l.shop.Provider = l.publish(providerName, server.URL)
}

func (l *lab) startReplica() {
	p := &process{shopConfig: l.shop}
	p.Name = fmt.Sprint("shop-", len(l.hosts)+1)
	p.API = l.freeAddress()
	p.Admin = l.freeAddress()
	l.hosts[p] = l.network.NewHost()
	p.Process = subprocess.Start(l.t, replicaRole, replicaConfig{p.shopConfig, l.hosts[p]})

	l.until(p.Name+" is ready", func() bool {
		if p.ended() {
			l.t.Fatalf("%s did not start: %v", p.Name, p.Err())
		}
		return get(l.t.Context(), "http://"+p.Admin+"/readyz", nil) == nil
	})
	l.balancer.add(p)
}

func (l *lab) freeAddress() string {
	port, err := servers.FreePort()
	check(l.t, err)
	return fmt.Sprint("127.0.0.1:", port)
}

func (l *lab) startCustomers(rate int) (stop func()) {
	return customers{&l.ledger, &l.balancer}.start(l.t.Context(), l.t, rate)
}

// logf writes a line with the time, for a comparison with the shop's log.
func (l *lab) logf(format string, args ...any) {
	l.t.Helper()
	l.t.Logf("%s %s", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

func (l *lab) sleep(d time.Duration) { wait.For(l.t.Context(), d) }

// tick is the pause between two looks of the lab. It is long, because many labs share a machine.
const tick = 500 * time.Millisecond

// within reports whether done returns true in time.
func (l *lab) within(limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); l.sleep(tick) {
		if time.Since(began) > limit {
			return false
		}
	}
	return true
}

// until waits for a state that must come.
func (l *lab) until(state string, done func() bool) {
	if !l.within(patience, done) {
		l.t.Fatalf("after %v, the lab still waits until %s", patience, state)
	}
}

// everyTick calls f in the background until the test ends.
func (l *lab) everyTick(f func(context.Context)) {
	ctx := l.t.Context()
	l.background.Go(func() {
		for wait.For(ctx, tick) {
			f(ctx)
		}
	})
}
