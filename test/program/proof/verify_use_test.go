package proof_test

import (
	"encoding/xml"
	"fmt"
	"net/url"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

func TestVerifyReports(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.MariaDB(t))
	text, progress := v.run(1, goWorker("looks first"), "--only", "copies,two-workers", "--junit", "report.xml")
	v.wantParts(text, "held        copies", "broken      two-workers", "the COMMIT of its change to inbox, stock",
		"expected:  sku=tea units=98", "found:     sku=tea units=96", "BROKEN: 1 held, 1 broken, 5 not tested.")
	v.wantParts(progress, "two-workers\ntesting: a run without faults\ntesting: two-workers, once more")
	var report struct {
		Failures []string `xml:"testsuite>testcase>failure"`
		Skipped  []string `xml:"testsuite>testcase>skipped"`
	}
	if err := xml.Unmarshal([]byte(v.read("report.xml")), &report); err != nil || len(report.Failures) != 1 || len(report.Skipped) != 5 {
		t.Fatalf("%+v, %v", report, err)
	}
	v.wantParts(report.Failures[0], "units=96")
}

// A rollback uses up a number, so a right worker ends with other numbers after a fault.
func TestVerifyDoesNotBlameAWorkerForASequence(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.MariaDB(t))
	v.write("log.sql", "\ufeffCREATE TABLE log (n SERIAL);\r\nDELIMITER ;;\r\n"+
		"CREATE TRIGGER log AFTER UPDATE ON stock FOR EACH ROW BEGIN\r\nINSERT INTO log VALUES (NULL);\r\nEND ;;\r\nDELIMITER ;\r\n")
	v.state = "SELECT n FROM log"
	_, said := v.run(4, goWorker("claims first"), "--setup", "log.sql", "--only", "kill-before-commit")
	v.wantParts(said, "two runs without faults gave different states", "a sequence")
}

// RabbitMQ's queue looks empty while a worker has the message. A worker that needs longer
// than --settle must not be ended for that.
func TestVerifyLetsASlowWorkerFinish(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.PostgreSQL(t))
	v.broker = servers.RabbitMQ(t)
	v.write("slow.sql", "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM pg_sleep(1.5); RETURN NEW; END$$;\n"+
		"CREATE TRIGGER slow BEFORE UPDATE ON stock FOR EACH ROW EXECUTE FUNCTION slow();\n")
	text, _ := v.run(0, goWorker("yekbar"), "--setup", "slow.sql", "--settle", "200ms", "--only", "copies")
	v.wantParts(text, "HELD: 1 held")
}

// The worker is wrong only in the second trial.
func TestVerifyDoesNotBelieveOneFailure(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.PostgreSQL(t))
	const script = `echo $DATABASE_NAME >>trials; test $(uniq trials | wc -l) = 2 && exec "$0" worker "has no claim"; exec "$0" worker "claims first"`
	text, _ := v.run(4, []string{"sh", "-c", script, os.Args[0]}, "--only", "copies")
	v.wantParts(text, "It failed once", "COULD NOT JUDGE")
}

func TestVerifyExplainsAWrongSetup(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.MariaDB(t))
	right := goWorker("claims first")
	_, said := v.run(4, []string{"sh", "-c", "echo no $MINE; exit 7"}, "--env", "MINE={BROKER_GROUP}")
	v.wantParts(said, "exit status 7", "has not connected", "no worker")

	_, said = v.run(2, right, "--state", "SELECT * FROM nowhere")
	v.wantParts(said, "--state", "nowhere")

	u, err := url.Parse(v.database)
	if err != nil {
		t.Fatal(err)
	}
	v.write("other.sql", "DROP TABLE IF EXISTS `"+u.Path[1:]+"`.stock")
	_, said = v.run(2, right, "--setup", "other.sql")
	v.wantParts(said, "it names the database")

	v.state = "SELECT sku FROM stock"
	_, said = v.run(4, right, "--settle", "200ms", shortTimeout)
	v.wantParts(said, "none has changed the state")
}

func TestVerifyCleansUpAfterCtrlC(t *testing.T) {
	t.Parallel()
	v := newVerifier(t, servers.PostgreSQL(t))
	p := subprocess.Launch(t, v.command([]string{"sh", "-c", "sleep 100 & echo child $! $DATABASE_NAME; wait"}, "--verbose"))

	var child int
	var name string
	_, err := p.Wait(5*time.Minute, "the child's ID", func(line string) bool {
		_, err := fmt.Sscanf(line, "child %d %s", &child, &name)
		return err == nil
	})
	must.Succeed(t, err)

	if err := p.Stop(syscall.SIGINT); p.ExitCode() != 130 {
		t.Fatalf("verify ended with %v, want the exit status 130", err)
	}
	servers.UntilGone(t, child)
	var left int
	err = drivers.Named(t, "pgx").Open(t, v.database, false).QueryRow("SELECT COUNT(*) FROM pg_database WHERE datname = $1", name).Scan(&left)
	if err != nil || left != 0 {
		t.Errorf("the database %s is left: %v", name, err)
	}
}
