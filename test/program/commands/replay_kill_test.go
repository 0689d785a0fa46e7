package commands

import (
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// After a kill during a replay, each message is dead, or replayed with its audit entry. The
// same command then completes the batch.
func TestAKilledReplayIsCompleted(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const messages, firstPart = 510, 500
	for _, server := range []databaseServer{onPostgreSQL, onMariaDB, onMySQL} {
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			o, ctx := server.install(t), t.Context()
			table := func(name string) string { return schema.Names{}.Table(server.dialect, name) }
			count := func(name, condition string) (n int) {
				must.Succeed(t, o.db.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+table(name)+" WHERE "+condition).Scan(&n))
				return n
			}
			wantReplayed := func(n int) {
				t.Helper()
				got := [...]int{
					count(schema.AuditLog, "batch = 'b'"), count(schema.HeldMessages, "state = 'parked'"),
					count(schema.ProcessedMessages, "state = 'parked'"), messages - count(schema.HeldMessages, "state = 'dead' AND attempts = 1"),
				}
				if got != [...]int{n, n, n, n} {
					t.Errorf("the entries, parked messages, parked claims and changed messages are %v, want %d each", got, n)
				}
			}
			must.Succeed(t, o.store.Migrate(ctx))
			for i := range messages {
				o.hold(fmt.Sprintf("m-%03d", i), yekbar.StateDead, yekbar.ReasonAttempts)
			}
			// This lock keeps the second transaction from ending.
			lock, err := o.db.BeginTx(ctx, nil)
			must.Succeed(t, err)
			must.Succeed(t, lock.QueryRowContext(ctx, "SELECT state FROM "+table(schema.HeldMessages)+" WHERE consumer_name = 'inventory' AND message_id = 'm-509' FOR UPDATE").Scan(new(string)))
			// A handler of another message runs meanwhile. The replay must not wait for its claim.
			_, err = lock.ExecContext(ctx, "INSERT INTO "+table(schema.ProcessedMessages)+" (consumer_name, message_id, state) VALUES ('inventory', 'm-250-new', 'applied')")
			must.Succeed(t, err)
			args := []string{"dead", "replay", "inventory", "--all", "--batch", "b", "--by", "ada", "--reason", "a test"}
			replay := subprocess.Launch(t, exec.Command(o.program, append(args, "--database", o.url)...))
			for end := time.Now().Add(time.Minute); count(schema.AuditLog, "batch = 'b'") == 0 && time.Now().Before(end); {
				wait.For(ctx, 10*time.Millisecond)
			}
			if err := replay.Kill(); err != nil {
				t.Error(err)
			}
			must.Succeed(t, lock.Rollback())
			wantReplayed(firstPart)
			o.call(0, "replay: 10 messages", args...)
			o.call(0, "replay: 0 messages", args...)
			wantReplayed(messages)
		})
	}
}
