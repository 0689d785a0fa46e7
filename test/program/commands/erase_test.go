package commands

import (
	"context"
	"database/sql"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/catalog/tables"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func erasingServers() []databaseServer {
	onSQLite := databaseServer{"SQLite", "sqlite", sqlstore.SQLite,
		func(t testing.TB) string { return "sqlite:" + filepath.Join(t.TempDir(), "shop.db") },
		func(_ testing.TB, url string) string { return strings.TrimPrefix(url, "sqlite:") }}
	return []databaseServer{onSQLite, onPostgreSQL, onMariaDB, onMySQL}
}

func TestEraseLeavesTheAddressInNoColumn(t *testing.T) {
	t.Parallel()
	for _, server := range erasingServers() {
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			c := customers{server.install(t), server.dialect}
			c.ok(nil, c.store.Migrate(t.Context()))
			c.eraseOne()
		})
	}
}

// customers is an installation with personal data.
type customers struct {
	*installation
	dialect schema.Dialect
}

func (c customers) eraseOne() {
	const ann, bob = "ann@example.com", "bob@example.com"
	c.ok(nil, whole.Backend(c.store).Register(c.t.Context(), storage.Registration{Consumer: "former"}))
	c.plant("a", ann)
	c.plant("b", bob)
	c.ok(nil, whole.Backend(c.store).Register(c.t.Context(), storage.Registration{Consumer: "inventory", FormerNames: []string{"former"}}))
	everywhere := c.search(bob)
	want := func(address string, columns ...string) {
		c.t.Helper()
		if got := c.search(address); !slices.Equal(got, columns) {
			c.t.Errorf("%s is in %q, want %q", address, got, columns)
		}
	}
	change := func(status int, text string, args ...string) {
		c.t.Helper()
		if out := c.call(status, text, append(args, "--reason", "ticket 4711")...); strings.Contains(out, ann) {
			c.t.Error("the output has the address")
		}
	}
	c.wantAllContent(everywhere)

	change(2, "either one message ID", "erase")
	change(5, "neither a claim nor a copy", "erase", "a-typo")
	change(2, "not yet applied or sent", "erase", "--key", ann)
	change(2, "is failing", "erase", "a-failing")
	change(2, "'/a same', '/b same'", "erase", "same")
	change(0, "would be discarded and erased", "erase", "--key", ann, "--force", "--dry-run")
	c.call(2, "--reason contains the ordering key", "erase", "--key", ann, "--force", "--reason", ann+" has asked")
	want(ann, everywhere...)

	change(0, "(outbox): erased", "erase", "a-sent")
	change(0, "results of applied messages: 2", "erase", "--key", ann, "--force")
	change(0, `"messages":[],"not_searched":{"attempts":2,"audit_log":3,"results":2}`, "erase", "--key", ann, "--json")
	change(0, "sha256:raw:", "erase", "/a same", "--force") // with its conflict
	change(0, "erased", "erase", "a-corrected", "--consumer", "inventory")
	change(0, "discarded and erased", "erase", "a-failing", "--force")
	want(ann)
	want(bob, everywhere...)

	if _, err := c.consumer("inventory").Process(c.t.Context(), personal("/a", "same", ann)); !errors.As(err, new(*yekbar.ErasedError)) {
		c.t.Errorf("the repeat returned %v, want an ErasedError", err)
	}
	change(2, "was erased", "claims", "forget", "inventory", "/a a-dead")
	change(5, "no discarded message", "dead", "restore", "inventory", "/a a-discarded")
	change(5, "no discarded message", "outbox", "restore", "a-unwanted")
	c.call(5, "no copy is left", "dead", "show", "inventory", "/a a-dead")
	c.call(0, "discarded", "find", "a-dead")
	for _, id := range []string{"a-dead", "a-discarded", "a-forgotten", "a-failing", "a-corrected"} {
		if r, err := c.consumer("inventory").Process(c.t.Context(), personal("/a", id, ann)); err != nil || r.Outcome != yekbar.Duplicate {
			c.t.Errorf("a late copy of %s returned %+v, %v; want a duplicate", id, r, err)
		}
	}

	change(2, "a positive age", "expire")
	change(0, "0 copies in the audit log and 0 dead", "expire", "--copies", "90d", "--dead", "90d")
	change(0, "5 copies in the audit log and 1 dead message removed", "expire", "--copies", "1ms", "--dead", "1ms")
	if got := fmt.Sprint(c.search(bob)); strings.Contains(got, schema.AuditLog) {
		c.t.Errorf("after the expiry the address is in %s", got)
	}
}

// wantAllContent checks that plant has filled exactly the columns that are declared to have content.
func (c customers) wantAllContent(filled []string) {
	c.t.Helper()
	declared := map[string]bool{}
	for _, table := range tables.All() {
		for _, column := range table.Content {
			name := table.Name + "." + column.Name
			declared[name] = true
			if !slices.Contains(filled, name) {
				c.t.Errorf("plant leaves the address out of %s, so nothing shows that erase removes it", name)
			}
		}
	}
	for _, name := range filled {
		if !declared[name] {
			c.t.Errorf("%s has the address, but the package tables doesn't list it as Content", name)
		}
	}
}

func (c customers) ok(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c customers) table(name string) string { return schema.Names{}.Table(c.dialect, name) }

func personal(source, id, address string) *yekbar.Message {
	return &yekbar.Message{Source: source, ID: id, Topic: "orders", OrderingKey: address, Subject: address, Payload: []byte(address),
		Header: yekbar.Header{{Name: "to", Value: []byte("\xff" + address)}}}
}

func (c customers) consumer(name string) *yekbar.Consumer[*sql.Tx] {
	consumer, err := yekbar.NewResultConsumer(name, c.store, func(_ context.Context, _ *sql.Tx, m *yekbar.Message) ([]byte, error) { return m.Payload, nil }, yekbar.Config{})
	c.ok(nil, err)
	return consumer
}

// plant writes an address into every place that keeps content of messages.
func (c customers) plant(who, address string) {
	const name = "former"
	ctx, s, by, data := c.t.Context(), c.store, yekbar.Actor{Name: "ada", Reason: "a test"}, []byte(address)
	message := func(id string) *yekbar.Message { return personal("/"+who, who+"-"+id, address) }
	key := func(id string) string { return "/" + who + " " + who + "-" + id }
	for _, id := range []string{"dead", "discarded", "forgotten", "corrected", "effect"} {
		c.ok(whole.Backend(s).Hold(ctx, &yekbar.HeldMessage{Consumer: name, MessageID: key(id), State: yekbar.StateDead, Reason: yekbar.ReasonPermanent,
			Message: *message(id), Raw: data, Errors: []string{address}}, storage.AnyVersion))
	}
	c.ok(nil, errors.Join(s.Discard(ctx, name, key("discarded"), by), s.Forget(ctx, name, key("forgotten"), by),
		s.Replay(ctx, name, key("corrected"), data, by), whole.Backend(s).EffectDone(ctx, name, key("effect"), storage.AnyVersion, data, by)))
	c.ok(s.Attempt(ctx, []yekbar.Claim{{Consumer: name, MessageID: key("corrected"), FromParked: true}}, func(context.Context, *sql.Tx, []int) error { return nil }))
	c.ok(whole.Backend(s).AddFailure(ctx, name, key("failing"), address))

	c.ok(c.consumer(name).Process(ctx, personal("/"+who, "same", address)))
	_, conflict := c.consumer(name).Process(ctx, personal("/"+who, "same", "another"))
	c.ok(whole.Backend(s).Hold(ctx, &yekbar.HeldMessage{Consumer: name, MessageID: messageids.Held(data), State: yekbar.StateDead, Reason: yekbar.ReasonConflict,
		Raw: data, Errors: []string{conflict.Error()}}, storage.AnyVersion)) // without Message.ID, as with Config.ID

	box, err := outbox.New(s, outbox.Config{})
	c.ok(nil, err)
	c.ok(nil, s.InTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return box.Add(ctx, tx, message("sent"), message("refused"), message("waiting"), message("unwanted"))
	}))
	last, err := whole.Backend(s).OutboxQueue().LastPosition(ctx)
	c.ok(nil, errors.Join(err, whole.Backend(s).OutboxQueue().Discard(ctx, last, storage.AnyVersion, by)))
	queues, err := sqlbroker.New(c.db, c.dialect, sqlbroker.Config{})
	c.ok(nil, err)
	publisher, err := sqlbroker.NewPublisher(queues, sqlbroker.PublisherConfig{})
	c.ok(nil, err)
	c.ok(nil, errors.Join(publisher.Publish(ctx, []*yekbar.Message{message("sent"), message("queued")}), publisher.Close(ctx)))
	c.exec(
		fmt.Sprintf("UPDATE %s SET state = 'sent', sent_at = added_at WHERE event_id = '%s-sent'", c.table(schema.OutboxMessages), who),
		fmt.Sprintf(`UPDATE %s SET state = 'dead', errors = '[%q]' WHERE event_id = '%s-refused'`, c.table(schema.OutboxMessages), address, who),
		fmt.Sprintf("UPDATE %s SET acknowledged_at = enqueued_at WHERE event_id = '%s-sent'", c.table(schema.QueueMessages), who),
	)
}

var encodedText = regexp.MustCompile(`base64:[A-Za-z0-9+/=]+`)

// search returns table and column of each value that has the address, sorted.
func (c customers) search(address string) (found []string) {
	for _, table := range tables.Where(func(t tables.Table) bool { return !t.OnlyMariaDB }) {
		found = append(found, c.searchTable(table, address)...)
	}
	slices.Sort(found)
	return found
}

func (c customers) searchTable(table, address string) (found []string) {
	rows, err := c.db.QueryContext(c.t.Context(), "SELECT * FROM "+c.table(table))
	c.ok(nil, err)
	defer rows.Close()
	columns, err := rows.Columns()
	c.ok(nil, err)
	values := make([]any, len(columns))
	for i := range values {
		values[i] = new(sql.NullString)
	}
	for rows.Next() {
		c.ok(nil, rows.Scan(values...))
		for i, v := range values {
			text := encodedText.ReplaceAllStringFunc(v.(*sql.NullString).String, func(s string) string {
				b, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(s, "base64:"))
				return string(b)
			})
			if strings.Contains(text, address) {
				found = append(found, table+"."+columns[i])
			}
		}
	}
	c.ok(nil, rows.Err())
	return found
}
