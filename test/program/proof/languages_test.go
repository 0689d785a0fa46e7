package proof_test

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// wantShutdownAndConflictHeld tries on an example's worker what yekbar verify doesn't.
func (v *verifier) wantShutdownAndConflictHeld(command string) {
	check := func(_ any, err error) {
		v.Helper()
		if err != nil {
			v.Fatal(err)
		}
	}
	database, broker, stream := servers.PostgreSQL(v), servers.NATS(v), servers.UniqueName("orders")
	db := drivers.Named(v, "pgx").Open(v, database, false)
	check(db.Exec(v.read("schema.sql")))
	conn, err := nats.Connect(broker)
	check(conn, err)
	defer conn.Close()
	js, err := conn.JetStream()
	check(js, err)
	check(js.AddStream(&nats.StreamConfig{Name: stream, Duplicates: 100 * time.Millisecond}))
	check(js.AddConsumer(stream, &nats.ConsumerConfig{Durable: "worker", AckPolicy: nats.AckExplicitPolicy, AckWait: time.Second}))
	u, err := url.Parse(database)
	check(u, err)
	password, _ := u.User.Password()

	start := func() (stop func()) {
		worker := exec.CommandContext(v.Context(), "sh", "-c", "exec "+command)
		worker.Dir = v.dir
		worker.Env = append(os.Environ(), "DATABASE_URL="+database, "BROKER_URL="+broker, "BROKER_STREAM="+stream, "BROKER_GROUP=worker",
			"DATABASE_JDBC_URL=jdbc:postgresql://"+u.Host+u.Path+"?"+url.Values{"user": {u.User.Username()}, "password": {password}}.Encode())
		p := subprocess.Launch(v, worker)
		return func() { _ = p.Stop(syscall.SIGTERM) } // with any exit status
	}
	send := func(id string, units int) {
		await.Success(v, func() error {
			ack, err := js.Publish(stream, fmt.Appendf(nil, `{"sku":"tea","units":%d}`, units), nats.MsgId(id))
			if err == nil && ack.Duplicate {
				return fmt.Errorf("the stream still drops the ID %s", id)
			}
			return err
		})
	}
	until := func(rows string) {
		v.Helper()
		await.Success(v, func() error { return db.QueryRow("SELECT 1 FROM " + rows).Scan(new(int)) })
	}

	lock, err := db.Begin()
	check(lock, err)
	check(lock.Exec("LOCK stock"))
	stop := start()
	send("a", 1)
	until("pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'")
	stop()
	check(nil, lock.Rollback())

	stop = start()
	defer stop()
	until("stock WHERE units = 99")
	send("a", 2)
	send("b", 10)
	until("received WHERE id = 'a' AND units = 2")
	until("stock WHERE units = 89")
}
