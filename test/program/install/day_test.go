//go:build unix

package install

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestADevelopersDay does to the example shop what happens on a developer's machine, which includes the
// cases of docs/develop/local.md. After each event the shop must go on by itself, or after the one command
// that its message names.
func TestADevelopersDay(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	d := &day{shop: exampleShop(t)}
	d.env = append(d.env, "DATABASE_URL="+d.database+"&pool_max_conns=20") // as in its README
	empty := servers.Dump(t, d.database)
	d.start()
	d.wantWorking()

	t.Log("only the claims are truncated")
	d.shutDown()
	d.execute("TRUNCATE yekbar.processed_messages")
	d.start()
	d.wantWorking("all its claims are gone")

	t.Log("a dropped database")
	d.shutDown()
	empty.Restore(t, d.database)
	d.startAfresh()

	t.Log("a wiped broker, between two runs")
	d.shutDown()
	d.wipeBroker()
	d.start()
	d.wantWorking("the stream was created again")

	t.Log("a wiped broker, under the running shop")
	d.wipeBroker()
	if said := d.awaitFailure(); !strings.Contains(said, "restart the service") {
		t.Errorf("the shop says: %s", said)
	}
	d.start()
	d.wantWorking("the stream was created again")

	t.Log("truncated tables, between two runs")
	d.shutDown()
	d.execute(truncateAll)
	d.startAfresh()

	t.Log("truncated tables, under the running shop")
	await.Success(t, func() error { return d.tryToExecute(truncateAll) }) // it can lose a deadlock
	d.orders = 0
	d.followRefusal(d.commandAfter("this is no accident"))

	t.Log("a dump of the schema only")
	d.shutDown()
	servers.DumpSchema(t, d.database).Restore(t, d.database)
	d.startAfresh()

	t.Log("a breakpoint")
	d.standStill(2 * time.Minute)
	d.wantWorking("the process stood still")

	t.Log("another branch, and back")
	d.switchBranch(edit{"main.go", "yekbar.ScopeGlobal", "yekbar.ScopeTopic"})
	d.switchBranch(edit{"main.go", "yekbar.ScopeTopic", "yekbar.ScopeGlobal"})

	t.Log("twenty restarts, each after a kill")
	for range 20 {
		d.orderOne()
		d.kill()
		d.start()
	}
	d.wantWorking()
	if said := d.ask("yekbar doctor || true"); regexp.MustCompile(`inventory: \d+ workers`).MatchString(said) {
		t.Errorf("doctor counts killed workers:\n%s", said)
	}

	t.Log("a real restore is still noticed")
	backup := d.backUp()
	d.wantWorking()
	d.shutDown()
	backup.Restore(t, d.database)
	d.spawn()
	if said := d.awaitFailure(); !strings.Contains(said, "probably restored") {
		t.Errorf("the shop says: %s", said)
	}
	d.await("SELECT paused FROM yekbar.consumers WHERE consumer_name = 'charge-card'", true)
	if said := d.ask("yekbar status"); !strings.Contains(said, "CLAIMS LOST") {
		t.Errorf("the status lacks the alarm:\n%s", said)
	}
}

// truncateAll is the usual helper of a test suite.
const truncateAll = `DO $$ BEGIN
	EXECUTE (SELECT 'TRUNCATE ' || string_agg(format('%I.%I', schemaname, tablename), ', ') || ' RESTART IDENTITY CASCADE'
		FROM pg_tables WHERE schemaname IN ('public', 'yekbar'));
END $$`

// A day is the shop on a developer's machine.
type day struct {
	*shop
	orders  int // in the present database
	charges int // of the whole day
}

// start starts the shop, and waits until its consumer has passed the checks.
func (d *day) start() {
	d.launch()
	await.Success(d.t, func() error {
		if said := d.process.log(); !regexp.MustCompile(`consuming.*inventory`).MatchString(said) {
			return fmt.Errorf("the shop doesn't consume:\n%s", said)
		}
		return nil
	})
}

func (d *day) orderOne() {
	d.orders++
	d.charges++
	d.orderFor(fmt.Sprint("customer-", d.charges))
}

// wantWorking wants exact books after two more orders, and a doctor without problems. The present
// process must have logged the given warnings, and no others.
func (d *day) wantWorking(warnings ...string) {
	d.t.Helper()
	d.orderOne()
	d.orderOne()
	d.wantBooks(d.orders, d.charges)
	d.wantHealthy()

	logged := regexp.MustCompile(` (WARN|ERROR) .*`).FindAllString(d.process.log(), -1)
	logged = slices.DeleteFunc(logged, aboutTheTestServers.MatchString)
	if !slices.EqualFunc(logged, warnings, strings.Contains) {
		d.t.Errorf("want the warnings %q, got:\n%s", warnings, strings.Join(logged, "\n"))
	}
}

// The test servers don't wait for the disk.
var aboutTheTestServers = regexp.MustCompile(`fsync|synchronous_commit`)

func (d *day) startAfresh() {
	d.t.Helper()
	d.orders = 0
	d.spawn()
	d.followRefusal(d.commandAfter("this is no accident"))
}

func (d *day) switchBranch(change edit) {
	d.t.Helper()
	d.shutDown()
	d.build([]edit{change})
	d.spawn()
	d.followRefusal(d.commandAfter("accept the switch"))
}

// commandAfter returns the first command that the page shows after these words.
func (d *day) commandAfter(words string) string {
	d.t.Helper()
	_, rest, _ := strings.Cut(readPage(d.t, "docs/develop/local.md"), words)
	found := regexp.MustCompile(`(?m)^\$ (.*)`).FindStringSubmatch(rest)
	if found == nil {
		d.t.Fatalf("the page has no command after %q", words)
	}
	return found[1]
}

// followRefusal waits until the shop has ended, and runs a command of the manual. The shop's
// message must name the same command.
func (d *day) followRefusal(command string) {
	d.t.Helper()
	named, _, _ := strings.Cut(strings.TrimSpace(command), "--reason")
	if said := d.awaitFailure(); !strings.Contains(said, named+"--reason TEXT") {
		d.t.Fatalf("the shop doesn't name %q:\n%s", named, said)
	}

	d.operate(command)
	d.start()
	d.wantWorking()
}

func (d *day) wipeBroker() {
	conn, err := nats.Connect(strings.TrimSuffix(d.broker, "/ORDERS/inventory"))
	d.ok(err)
	defer conn.Close()
	streams, err := jetstream.New(conn)
	d.ok(err)
	d.ok(streams.DeleteStream(d.t.Context(), "ORDERS"))
}

func (d *day) standStill(long time.Duration) {
	d.process.Signal(syscall.SIGSTOP)
	wait.For(d.t.Context(), long)
	d.process.Signal(syscall.SIGCONT)
}

// kill ends the shop as an editor's stop button does.
func (d *day) kill() {
	d.process.Signal(syscall.SIGKILL)
	d.awaitFailure()
}

// awaitFailure waits until the shop has ended with an error, and returns its output.
func (d *day) awaitFailure() string {
	d.t.Helper()
	d.process.mayFail = true
	await.True(d.t, time.Minute, "the shop ends", d.process.HasEnded)
	if d.process.Err() == nil {
		d.t.Fatal("the shop has not failed")
	}
	return d.process.log()
}
