package vitess_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// program returns a function that runs yekbar on a target. It returns the output as one line,
// which ends with the exit status.
func (c cluster) program(t *testing.T) func(target, args string) string {
	program := servers.Build(t, "cmd/yekbar")
	return func(target, args string) string {
		cmd := exec.CommandContext(t.Context(), program, strings.Fields(args)...)
		cmd.Env = append(os.Environ(), "YEKBAR_DATABASE="+c.Target(target))
		out, _ := cmd.CombinedOutput() // the status shows the error
		return fmt.Sprintf("yekbar %s: %s (status %d)", args, strings.Join(strings.Fields(string(out)), " "), cmd.ProcessState.ExitCode())
	}
}

func wantWords(t *testing.T, output, words string) {
	t.Helper()
	if !strings.Contains(output, words) {
		t.Errorf("want %q in the output of %.3000s", words, output)
	}
}

func TestDoctorNamesTheTarget(t *testing.T) {
	yekbarOn := start(t, nil).program(t)
	for target, want := range map[string]string{
		"main":     "ok server Vitess, keyspace main, with one shard",
		"shop:80-": "ok server Vitess, shard 80- of keyspace shop",
		"shop":     "problem server the keyspace shop of Vitess has the shards -80, 80-",
	} {
		yekbarOn(target, "migrate")
		out := yekbarOn(target, "doctor")
		wantWords(t, out, want)
		if strings.Contains(out, "demo") || strings.Contains(out, "can't check") {
			t.Error(out)
		}
	}
}

func TestDemos(t *testing.T) {
	c := start(t, nil)
	yekbarOn := c.program(t)
	eachTarget(t, func(t *testing.T, target string) {
		for _, scenario := range []string{"--chaos", "--effects", "--two-services --second-database " + c.Target("shop:-80")} {
			wantWords(t, yekbarOn(target, "demo --orders 200 --database "+c.Target(target)+" "+scenario), "(status 0)")
		}
	})
}

// Vitess refuses a statement that reads or changes more than 10,000 rows.
func TestALargeBacklog(t *testing.T) {
	const target, many = "shop:80-", 12_000
	c := start(t, nil)
	s, yekbarOn := c.site(t, target), c.program(t)
	direct := c.direct(t, target)
	box, charges := must.Get(outbox.New(direct, outbox.Config{})), newEffect(direct)
	must.Succeed(t, direct.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) (err error) {
		for i := 0; i < many && err == nil; i++ {
			m := message(high)
			err = charges.Plan(ctx, tx, m)
			m.OrderingKey = m.ID
			err = errors.Join(err, box.Add(ctx, tx, m))
		}
		return err
	}))
	if n, err := whole.Backend(s).AssumeCalled(t.Context(), "charge", yekbar.Actor{Name: "a test", Reason: "a restore"}); n != many {
		t.Errorf("AssumeCalled returned %d, %v", n, err)
	}
	succeed := func(commands ...string) {
		for _, command := range commands {
			wantWords(t, yekbarOn(target, command), "(status 0)")
		}
	}
	succeed("status --exact", "parked list charge --limit 10000", "effects list", "outbox stats", "outbox list --limit 10000",
		"pause --all --reason test", "resume --all --reason test")

	mysql := c.behind(t, target)
	must.Get(mysql.Exec("UPDATE yekbar_held_messages SET consumer_name = 'books', state = 'dead', reason = 'attempts', due_at = NULL, headers = '[]'"))
	must.Get(mysql.Exec("UPDATE yekbar_processed_messages SET consumer_name = 'books', state = 'dead'"))
	if out := yekbarOn(target, "doctor --exact"); strings.Contains(out, "can't check") {
		t.Error(out)
	}
	succeed("dead causes", "dead list books --limit 10000", "dead replay books --all --yes --reason test", "dead progress", "audit --limit 10000")

	// The relay fills a queue table, which is then rewound.
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- must.Get(outbox.NewRelay(s.Store, queuePublisher(s.db), outbox.RelayConfig{})).Run(ctx)
	}()
	await.True(t, 3*patience, "the outbox is empty", func() bool { return number(t, mysql, "SELECT COUNT(*) FROM yekbar_outbox_messages") == 0 })
	stop()
	must.Get(mysql.Exec("UPDATE yekbar_queue_messages SET acknowledged_at = UTC_TIMESTAMP()"))
	queue := must.Get(sqlbroker.NewSource(t.Context(), must.Get(sqlbroker.New(s.db, schema.MariaDB, sqlbroker.Config{})), sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour}))
	must.Succeed(t, <-done, queue.Rewind(t.Context(), map[string]string{"orders": "1"}), queue.Close(t.Context()))
	if n := number(t, mysql, "SELECT COUNT(DISTINCT event_id) FROM yekbar_queue_messages WHERE acknowledged_at IS NULL"); n != many {
		t.Errorf("%d messages wait in the queue, want %d", n, many)
	}
}
