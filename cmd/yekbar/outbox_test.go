package main

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// add adds messages to the shop's outbox.
func (s *shop) add(ms ...*yekbar.Message) {
	s.t.Helper()
	box, err := outbox.New(s.store, outbox.Config{Source: "/shop"})
	if err != nil {
		s.t.Fatal(err)
	}
	err = s.store.InTx(s.t.Context(), func(ctx context.Context, tx *sql.Tx) error { return box.Add(ctx, tx, ms...) })
	if err != nil {
		s.t.Fatal(err)
	}
}

func mail(id, topic, key string) *yekbar.Message {
	return &yekbar.Message{ID: id, Topic: topic, OrderingKey: key, Payload: []byte("payload of " + id)}
}

// rows are the outbox's, by message ID.
func (s *shop) rows() map[string]*outboxtable.Row {
	s.t.Helper()
	rows := map[string]*outboxtable.Row{}
	for r, err := range whole.Backend(s.store).OutboxQueue().Rows(s.t.Context(), outboxtable.Filter{}) {
		if err != nil {
			s.t.Fatal(err)
		}
		rows[r.Message.ID] = r
	}
	return rows
}

// give makes messages dead, as a relay that gives up.
func (s *shop) give(ids ...string) {
	s.t.Helper()
	q, rows := whole.Backend(s.store).OutboxQueue(), s.rows()
	leases, err := q.Lease(s.t.Context(), "test", nil, time.Minute)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, id := range ids {
		r := rows[id]
		r.Lane = leases.Lanes[outboxtable.LaneOf(&r.Message)]
		lost, err := q.Settle(s.t.Context(), []outboxtable.Settled{{Row: r, Dead: true, Hold: r.Message.OrderingKey != "", Err: "too large\x1b[31m"}}, false)
		if err != nil || lost != 0 {
			s.t.Fatal(lost, err)
		}
	}
	if err := q.Leave(s.t.Context(), "test"); err != nil {
		s.t.Fatal(err)
	}
}

func at(r *outboxtable.Row) string { return strconv.FormatInt(r.Position, 10) }

func TestOutboxReadCommands(t *testing.T) {
	s := newShop(t)
	s.want(0, "no message", "outbox", "list")
	s.want(0, "waiting", "outbox", "stats")
	if o := s.object(0, "status"); o["outbox"] != nil {
		t.Errorf("an outbox that was never used: %v", o["outbox"])
	}
	bell := mail("bell", "orders", "")
	bell.Header.Add("Tenant", "eu\x1b[2J")
	bell.Payload = []byte("\x1b]0;owned\x07\xff")
	s.add(mail("a-1", "orders", "a\x1b[1m"), mail("a-2", "orders", "a\x1b[1m"), bell, mail("other", "invoices", ""))
	s.want(0, "outbox: 4 waiting", "status")
	s.want(0, "no relay runs", "status")
	s.want(0, "no relay runs, and 4 messages wait", "doctor")
	age := func(at string) {
		t.Helper()
		if _, err := s.db.Exec("UPDATE yekbar_outbox_messages SET added_at = strftime('%Y-%m-%dT%H:%M:%fZ', ?) WHERE position = 1", at); err != nil {
			t.Fatal(err)
		}
	}
	age("2020-01-01")
	s.want(1, "problem  outbox", "doctor")
	age("now")
	s.give("a-1", "bell")
	rows := s.rows()
	s.want(0, "'/shop a-1'", "outbox", "list")
	s.want(0, "too large", "outbox", "list", "--state", "dead", "--topic", "orders")
	s.want(0, "next: yekbar outbox list --topic orders --limit 1 --after "+at(rows["a-1"]), "outbox", "list", "--topic", "orders", "--limit", "1")
	s.want(0, "no dead message", "outbox", "list", "--state", "dead", "--topic", "invoices")
	s.want(2, "states are", "outbox", "list", "--state", "parked")
	s.want(2, "--limit", "outbox", "list", "--limit", "0")
	s.want(0, "payload of a-2", "outbox", "show", at(rows["a-2"]))
	s.want(0, "|.]0;owned", "outbox", "show", at(rows["bell"]))
	if r := s.call("", "outbox", "show", at(rows["bell"]), "--raw", "-"); r.stdout != string(bell.Payload) {
		t.Errorf("%q", r.stdout)
	}
	s.want(5, "no message has position 4711", "outbox", "show", "4711")
	s.want(0, "outbox list --state dead", "outbox", "stats")
	s.want(0, "dead messages: 2", "doctor")

	list := s.object(0, "outbox", "list", "--limit", "3")
	if n := len(list["messages"].([]any)); n != 3 || list["next_after"] != float64(rows["bell"].Position) {
		t.Errorf("%d messages, next %v", n, list["next_after"])
	}
	if stats := s.object(0, "outbox", "stats"); stats["dead"] != 2.0 || stats["waiting"] != 2.0 || stats["held_keys"] != 1.0 {
		t.Errorf("%v", stats)
	}
	if o := s.object(0, "status"); o["outbox"].(map[string]any)["dead"] != 2.0 {
		t.Errorf("%v", o)
	}
	if show := s.object(0, "outbox", "show", at(rows["bell"])); show["payload"].(map[string]any)["base64"] == nil || show["state"] != "dead" {
		t.Errorf("%v", show)
	}
}

func TestOutboxChangeCommands(t *testing.T) {
	s := newShop(t)
	why := []string{"--by", "ada", "--reason", "a test"}
	do := func(args ...string) []string { return append(args, why...) }
	s.add(mail("a-1", "orders", "a"), mail("a-2", "orders", "a"), mail("b", "orders", ""), mail("c", "invoices", ""), mail("d", "orders", ""))
	s.give("a-1", "b", "c", "d")
	rows := s.rows()
	s.want(2, "--reason", "outbox", "retry", at(rows["b"]))
	s.want(2, "or use --all", do("outbox", "retry")...)
	s.want(2, "exclude each other", do("outbox", "retry", "--all", "1")...)
	s.want(2, "require --all", do("outbox", "discard", "1", "--topic", "orders")...)
	s.want(0, "a relay sends it", do("outbox", "retry", at(rows["b"]))...)
	s.want(0, "never sent", do("outbox", "discard", at(rows["c"]))...)
	s.want(5, "no message has position", do("outbox", "discard", at(rows["c"]))...)
	s.want(0, "c: restored", do("outbox", "restore", "c")...)
	s.want(5, "no discarded message", do("outbox", "restore", "c")...)
	s.want(0, "undo: yekbar outbox restore c", do("outbox", "discard", at(s.rows()["c"]))...)
	s.want(0, "outbox-discard would change 2 messages", do("outbox", "discard", "--all", "--dry-run")...)
	s.want(0, "outbox-restore would change 1 message", do("outbox", "restore", "--all", "--since", "1d", "--dry-run")...)
	s.want(0, "outbox-discard: 0 messages", do("outbox", "discard", "--all", "--error", "no such text")...)
	s.want(3, "1 of 2 messages were not changed", do("outbox", "retry", at(rows["d"]), "4711")...)
	s.want(5, "nothing was changed", do("outbox", "retry", "4711", "4712")...)
	s.want(0, "outbox-retry: 1 message", do("outbox", "retry", "--all", "--key", "a")...)
	o := s.object(0, do("outbox", "discard", "--all")...)
	if o["action"] != "outbox-discard" || o["by"] != "ada" || len(o["done"].([]any)) != 0 {
		t.Errorf("%v", o)
	}
	after := s.rows()
	if len(after) != 4 || after["c"] != nil {
		t.Errorf("%d messages are left", len(after))
	}
	for id, r := range after {
		if r.State != outboxtable.Waiting || r.Attempts != 0 {
			t.Errorf("%s: %s, %d attempts", id, r.State, r.Attempts)
		}
	}
	var actions []string
	for _, e := range s.object(0, "audit")["entries"].([]any) {
		e := e.(map[string]any)
		actions = append(actions, fmt.Sprint(e["action"], " ", e["message_id"]))
		if e["by"] != "ada" || e["reason"] != "a test" {
			t.Errorf("an entry by %v because of %v", e["by"], e["reason"])
		}
	}
	if got := strings.Join(actions, ", "); got != "outbox-retry a-1, outbox-retry d, outbox-discard c, outbox-restore c, outbox-discard c, outbox-retry b" {
		t.Errorf("the audit log has %s", got)
	}
	s.want(0, "  outbox-retry a-1", "audit")
}

// A postOffice is an HTTP server that keeps the IDs of the messages it gets.
type postOffice struct {
	mu  sync.Mutex
	got map[string][]string // topics to IDs
}

func (o *postOffice) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	topic := strings.TrimPrefix(r.URL.Path, "/")
	if topic == "broken" {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	o.got[topic] = append(o.got[topic], r.Header.Get("Ce-Id"))
}

func (o *postOffice) ids(topic string) []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.got[topic])
}

func TestRelaySends(t *testing.T) {
	s := newShop(t)
	office := &postOffice{got: map[string][]string{}}
	server := httptest.NewServer(office)
	defer server.Close()
	s.add(mail("a-1", "orders", "a"), mail("a-2", "orders", "a"), mail("b", "audit.x.y", ""), mail("bad", "broken", ""), mail("c", "unknown", ""))
	c := command(t, "relay", "--database", s.url, "--route", "audit.>="+server.URL+"/audit?format=cloudevents",
		"--route", "orders="+server.URL+"/{topic}?format=cloudevents&secret=whsec_czNjcjN0LXMzY3IzdC1zM2NyM3QtczNjcjN0", "--route", "broken="+server.URL+"/{topic}?format=cloudevents",
		"--backoff-min", "10ms", "--backoff-max", "10ms", "--max-attempts", "3", "--json")
	stderr := &bytes.Buffer{}
	c.Stderr = stderr
	c.Stdout = io.Discard
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { t.Log(stderr) }()
	deadline := time.Now().Add(30 * time.Second)
	done := func() bool {
		rows := s.rows()
		return len(rows) == 2 && rows["bad"] != nil && rows["bad"].State == outboxtable.Dead && rows["bad"].Attempts == 3 && rows["c"].State == outboxtable.Dead
	}
	for !done() {
		if time.Now().After(deadline) {
			t.Fatalf("not all was sent: %+v", errors.Join(c.Process.Kill(), c.Wait()))
		}
		<-time.After(20 * time.Millisecond)
	}
	s.want(0, "1 relay", "status")
	if err := c.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := c.Wait(); err != nil {
		t.Errorf("the relay ended with %v", err)
	}
	if got := office.ids("orders"); !slices.Equal(got, []string{"a-1", "a-2"}) {
		t.Errorf("orders got %q", got)
	}
	if got := office.ids("audit"); !slices.Equal(got, []string{"b"}) {
		t.Errorf("audit got %q", got)
	}
	if text := stderr.String(); !strings.Contains(text, "3 sent, 3 attempts failed") || !strings.Contains(text, `"level":"ERROR"`) || strings.Contains(text, "czNjcjN0") {
		t.Error("the log lacks the numbers or an error, or contains a secret")
	}
	s.want(0, "0 relays", "status")
}

func TestRelayRefusesWrongFlags(t *testing.T) {
	s := newShop(t)
	for _, test := range []struct {
		args   string
		status int
		want   string
	}{
		{"", 2, "Use --to URL"}, {"--to none://ada:s3cr3t@h", 2, "not the URL of a known broker"}, {"--route x", 2, "PATTERN=URL"},
		{"--route a..b=nats://127.0.0.1:1", 2, "empty part"}, {"--to nats://127.0.0.1:1 --batch=-1", 2, "Batch"},
		{"--to nats://127.0.0.1:1 --lease 1ms", 2, "Lease"}, {"--to nats://127.0.0.1:1 --listen", 2, "PostgreSQL"},
		{"--to nats://ada:s3cr3t@127.0.0.1:1", 4, "127.0.0.1:1"}, {"--to nats://ada:s3cr3t@127.0.0.1:1?windw=3", 2, "did you mean window?"},
		{"--wait --to nats://ada:s3cr3t@127.0.0.1:1?windw=3", 2, "did you mean window?"}, {"--to nats://127.0.0.1:1 --probes x", 2, "HOST:PORT"},
		{"--to https://ada:s3cr3t@h/x", 2, "takes none"}, {"--to sql:", 2, "postgres://"},
	} {
		r := s.want(test.status, test.want, append([]string{"relay"}, strings.Fields(test.args)...)...)
		if strings.Contains(r.stderr, "s3cr3t") {
			t.Errorf("%q contains the password", r.stderr)
		}
	}
	s.want(4, "yekbar migrate", "relay", "--prefix", "none_", "--to", "nats://127.0.0.1:1")
}

// The list selects by the word that the statistics use.
func TestOutboxListsScheduledMessages(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	box, err := outbox.New(s.store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	s.add(mail("now", "orders", ""))
	err = s.store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
		return box.AddAfter(ctx, tx, time.Hour, mail("later", "orders", ""))
	})
	if err != nil {
		t.Fatal(err)
	}

	s.want(0, "scheduled     1", "outbox", "stats")
	scheduled := s.object(0, "outbox", "list", "--state", "scheduled")["messages"].([]any)
	if len(scheduled) != 1 || scheduled[0].(map[string]any)["id"] != "later" {
		t.Errorf("the scheduled messages are %v, want only the delayed one", scheduled)
	}
	if waiting := s.object(0, "outbox", "list", "--state", "waiting")["messages"].([]any); len(waiting) != 2 {
		t.Errorf("the waiting messages are %v, want both", waiting)
	}
}

func TestOutboxCountsFailedMessagesAsRetrying(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.add(mail("refused", "orders", ""))

	queue := whole.Backend(s.store).OutboxQueue()
	leases, err := queue.Lease(t.Context(), "relay", nil, time.Minute)
	must.Succeed(t, err)
	row := s.rows()["refused"]
	row.Lane = leases.Lanes[outboxtable.LaneOf(&row.Message)]
	_, err = queue.Settle(t.Context(), []outboxtable.Settled{{Row: row, Next: time.Hour, Err: "no such topic"}}, false)
	must.Succeed(t, err)

	s.want(0, "retrying      1\nscheduled     0", "outbox", "stats")
	s.want(0, "1 retrying, 0 scheduled", "status")
	s.want(0, "failed ones that are tried again", "doctor")
	s.want(0, "no such topic", "outbox", "list", "--state", "scheduled")
}

func TestOutboxConfirmsAMove(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	first := destinations.Relay{Program: "shop", Routes: []destinations.Route{{To: destinations.Hash([]string{"old"})}}}
	if _, err := destinations.Admit(t.Context(), whole.Backend(s.store), first); err != nil {
		t.Fatal(err)
	}
	isAdmitted := func() bool {
		d, err := destinations.Admit(t.Context(), whole.Backend(s.store), first)
		return err == nil && d.Verdict == destinations.Admitted
	}

	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	refused := s.want(2, "run yekbar outbox retry --confirm-move 2 --reason TEXT", "relay", "--to", server.URL+"/s3cr3t?format=cloudevents")
	if log := s.want(0, "outbox-refusal", "audit", "--json"); strings.Contains(log.stdout, "s3cr3t") {
		t.Errorf("the audit log has the path of the webhook: %s; the relay said: %s", log.stdout, refused.stderr)
	}

	confirm := []string{"outbox", "retry", "--reason", "a new partner", "--confirm-move"}
	s.want(5, "no refused relay with the number 1", append(confirm, "1")...)
	s.want(5, "no refused relay with the number -1", append(confirm[:4:4], "--confirm-move=-1")...)
	s.want(2, "for the whole outbox", append(confirm, "2", "--all")...)
	s.want(0, "would be admitted", append(confirm, "2", "--dry-run")...)
	if dry := s.object(0, append(confirm, "2", "--dry-run")...); dry["dry_run"] != true || !isAdmitted() {
		t.Errorf("the dry run printed %v; the first relay is still admitted: %v", dry, isAdmitted())
	}

	if done := s.object(0, append(confirm, "2")...); done["action"] != "outbox-move" || done["refusal"] != 2.0 || isAdmitted() {
		t.Errorf("the command printed %v; the first relay is still admitted: %v", done, isAdmitted())
	}
	s.want(0, "a new partner", "audit")
}
