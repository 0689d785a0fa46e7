package vitess_test

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func exampleFile(name string) string {
	return string(must.Get(os.ReadFile("../../../examples/vitess/" + name)))
}

// A new table needs a decision: its rows follow their tenant, or stay behind. This test needs no
// server, so it is short.
func TestTheShopsVSchemaHasEveryTable(t *testing.T) {
	var vschema struct{ Tables map[string]any }
	must.Succeed(t, json.Unmarshal([]byte(exampleFile("vschema.json")), &vschema))
	for _, table := range append(schema.Tables(), schema.OutboxLocks) {
		if vschema.Tables["yekbar_"+table] == nil {
			t.Errorf("add yekbar_%s to examples/vitess/vschema.json", table)
		}
	}
}

// A provider remembers idempotency keys, and loses the answer to every seventh charge.
type provider struct {
	sync.Mutex
	keys map[string]bool
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.Lock()
	defer p.Unlock()
	if key := r.Header.Get("Idempotency-Key"); !p.keys[key] {
		p.keys[key] = true
		if len(p.keys)%7 == 0 {
			panic(http.ErrAbortHandler)
		}
	}
	_, _ = w.Write([]byte(`{"status": "paid"}`)) // the shop may have been killed
}

// A shop is the process of examples/vitess.
type shop struct {
	*subprocess.Process
	address string
}

func startShop(t *testing.T, env ...string) shop {
	address := fmt.Sprint("127.0.0.1:", must.Get(servers.FreePort()))
	cmd := exec.Command(servers.Build(t, "examples/vitess"))
	cmd.Env = append(env, "LISTEN="+address)

	p := subprocess.Launch(t, cmd)
	t.Cleanup(func() {
		_ = p.Kill() // it may have ended
		if strings.Contains(p.Output(), "checks no tenant") {
			t.Error(`the shop has logged "checks no tenant"`)
		}
	})
	return shop{p, address}
}

const twoTeas = `{"sku":"tea","units":2,"card":"4242"}`

func (s shop) order(t *testing.T, tenant string, id, wantStatus int) {
	t.Helper()
	await.Success(t, func() error {
		url := fmt.Sprintf("http://%s/tenants/%s/orders/%d", s.address, tenant, id)
		answer, err := (&http.Client{Timeout: patience}).Do(must.Get(http.NewRequestWithContext(t.Context(), http.MethodPut, url, strings.NewReader(twoTeas))))
		if err != nil {
			return err
		}
		if answer.StatusCode != wantStatus {
			err = fmt.Errorf("the status is %d", answer.StatusCode)
		}
		return cmp.Or(answer.Body.Close(), err)
	})
}

// TestShop runs examples/vitess. Its process and its connections to the shards are killed, every
// order comes twice, all tenants use the same IDs, and one order comes to the wrong shard.
func TestShop(t *testing.T) {
	const tenants, rounds, all = 40, 5, 40 * 5
	t.Parallel()
	vschema := exampleFile("vschema.json")
	c := cluster{servers.StartVitess(t, servers.Options{},
		servers.Keyspace{Name: "shop", Shards: twoShards, VSchema: vschema}, servers.Keyspace{Name: "split", Shards: fourShards, VSchema: vschema},
		servers.Keyspace{Name: "twin", Shards: twoShards, VSchema: strings.ReplaceAll(vschema, `"name": "by_scope"`, `"name": "by_tenant"`)})}
	routed, broker := c.open(t, "shop"), servers.StartNATS(t, servers.Options{}).URL()
	for statement := range strings.SplitSeq(exampleFile("schema.sql"), ";\n\n") {
		must.Get(routed.Exec(statement))
	}
	for i := range tenants {
		must.Get(routed.Exec("INSERT INTO stock (tenant, sku, units, cents) VALUES (?, 'tea', 100, 350)", fmt.Sprintf("tenant%02d", i)))
	}
	payments := &provider{keys: map[string]bool{}}
	server := httptest.NewServer(payments)
	defer server.Close()
	env := []string{"VITESS_DSN=" + drivers.MariaDSN(t, c.Target("shop")), "NATS_URL=" + broker, "PAYMENTS_URL=" + server.URL}
	conn := must.Get(nats.Connect(broker))
	defer conn.Close()
	js := must.Get(jetstream.New(conn))
	// Unlike the shop's publisher, this one gets its copies past NATS.
	copies := must.Get(natsbroker.NewPublisher(js, natsbroker.PublisherConfig{AcceptRepeats: true}))
	sendCopy := func(shard, tenant string, id int) {
		must.Succeed(t, copies.Publish(t.Context(), []*yekbar.Message{
			{Topic: "orders." + shard, Source: "/tenants/" + tenant, Subject: tenant, ID: fmt.Sprint(id), Type: "order", Payload: []byte(twoTeas)},
		}))
	}

	keyspace, mysql := must.Get(sqlstore.OpenKeyspace(t.Context(), routed, "stock")), must.Get(open(t, c.MySQL.URL(), false).Conn(t.Context()))
	defer mysql.Close()
	for round := range rounds {
		s := startShop(t, env...)
		for i := range tenants {
			tenant := fmt.Sprintf("tenant%02d", i)
			s.order(t, tenant, round, http.StatusAccepted)
			sendCopy(must.Get(keyspace.ShardOf(t.Context(), tenant)), tenant, round)
		}
		await.Success(t, func() error {
			return routed.QueryRow("SELECT 1 FROM orders WHERE id = ?", fmt.Sprint(round)).Scan(new(int))
		})
		must.Succeed(t, servers.KillMariaDBSessions(t.Context(), mysql, "vt_shop_"+twoShards[round%2]))
		s.Signal(syscall.SIGKILL)
	}
	s := startShop(t, env...)
	s.order(t, "short", 1, http.StatusBadRequest)
	sendCopy("80-", low, 0)

	shards := []*sql.DB{c.behind(t, "shop:-80"), c.behind(t, "shop:80-")}
	count := func(rows string) int {
		return number(t, shards[0], "SELECT COUNT(*) FROM "+rows) + number(t, shards[1], "SELECT COUNT(*) FROM "+rows)
	}
	settled := func(shard string) bool {
		info := must.Get(js.Consumer(t.Context(), "ORDERS_"+shard, "inventory")).CachedInfo()
		return info.NumPending == 0 && info.NumAckPending == 0
	}
	await.True(t, 5*patience, "all orders are paid and published", func() bool {
		return settled("-80") && settled("80-") && count("orders WHERE status = 'paid'") >= all && count("yekbar_outbox_messages") == 0
	})
	must.Succeed(t, s.Stop(syscall.SIGTERM), copies.Close(t.Context()))
	server.Close()

	stream, published := must.Get(js.Stream(t.Context(), "RESERVED")), map[string]bool{}
	for i := range stream.CachedInfo().State.Msgs {
		published[must.Get(stream.GetMsg(t.Context(), i+1)).Header.Get("ce-id")] = true
	}
	got := []int{count("orders"), len(payments.keys), len(published), count("stock WHERE units = 90"), count("yekbar_held_messages"), count("yekbar_held_messages WHERE errors LIKE '%lives on shard shop:-80%'")}
	if want := []int{all, all, all, tenants, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("orders, charges, published messages, right stocks, held messages and foreign ones: %v, want %v", got, want)
	}

	claims := column(t, routed, "SELECT message_id FROM yekbar_processed_messages WHERE state = 'applied'")
	if len(claims) != 2*all {
		t.Errorf("there are %d claims, want one for each order and each charge", len(claims))
	}
	if n := c.strayClaims(t, "split", claims); n > 0 {
		t.Errorf("on four shards, %d claims are not with their tenant", n)
	}
	if c.strayClaims(t, "twin", claims) == 0 {
		t.Error("a vindex that hashes the whole ID also keeps all claims with their tenant")
	}
}

// strayClaims lets the vschema of a keyspace place claims, as resharding would. It returns how
// many of them the store of their tenant's shard then lacks.
func (c cluster) strayClaims(t *testing.T, name string, claims []string) (n int) {
	routed, stores := c.open(t, name), map[string]site{}
	keyspace := must.Get(sqlstore.OpenKeyspace(t.Context(), routed, "stock"))
	for _, shard := range must.Get(keyspace.Shards(t.Context())) {
		stores[shard] = c.site(t, name+":"+shard)
	}
	for _, id := range claims {
		must.Get(routed.Exec("INSERT INTO yekbar_processed_messages (consumer_name, message_id, state) VALUES ('moved', ?, 'applied')", id))
		tenant, _, _ := yekbar.SplitIdentity(id)
		if _, err := stores[must.Get(keyspace.ShardOf(t.Context(), tenant))].Claim(t.Context(), "moved", id); err != nil {
			wantError(t, err, yekbar.ErrNoClaim, "")
			n++
		}
	}
	return n
}
