package proxy

import (
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/store/schema"
)

func TestWhichRequestCommits(t *testing.T) {
	const change = "UPDATE t SET a = '; COMMIT'"
	for _, c := range []struct {
		dialect  schema.Dialect
		requests []string
		want     int // the index of the request that commits the change; -1: none does
	}{
		{schema.PostgreSQL, []string{change, "COMMIT"}, 0},
		{schema.PostgreSQL, []string{"/* orm */ start transaction;", change, "SAVEPOINT a", "ROLLBACK TO a", "END"}, 4},
		{schema.PostgreSQL, []string{"BEGIN; " + change, "ROLLBACK", "SELECT 1"}, -1},
		{schema.MariaDB, []string{"SET NAMES utf8, @@autocommit=0", "COMMIT", change, "commit"}, 3},
		{schema.MariaDB, []string{"SET AUTOCOMMIT = OFF", "SET autocommit=1", change}, 2},
		{schema.MariaDB, []string{"BEGIN NOT ATOMIC START TRANSACTION; SELECT 1; END", change, "COMMIT"}, 2},
	} {
		tx := transaction{dialect: c.dialect}
		got := slices.IndexFunc(c.requests, func(text string) bool {
			return slices.Contains(append(tx.execute(text), tx.autocommit()...), change)
		})
		if got != c.want {
			t.Errorf("%q: request %d commits, want %d", c.requests, got, c.want)
		}
	}
}

func TestAStatementThatIsPreparedAndExecutedAtOnce(t *testing.T) {
	w := &mysqlWire{greeted: true, statements: map[uint32]string{}}
	w.sent([]byte("\x05\x00\x00\x00\x16DO 1"))
	direct := []byte("\x05\x00\x00\x00\x17\xff\xff\xff\xff")
	w.sent(direct)
	w.received([]byte("\x05\x00\x00\x01\x00\x07\x00\x00\x00")) // its ID is 7
	if first, later := w.text(direct), w.text([]byte("\x05\x00\x00\x00\xfa\x07\x00\x00\x00")); first != "DO 1" || later != first {
		t.Errorf("the texts are %q and %q", first, later)
	}
}

func TestAClientWithQueryAttributes(t *testing.T) {
	const (
		version = "\x19\x00\x00\x00\x0a8.4\x00" + "ID..challenge"
		upper   = "\xff\x02\x00" + "\x00\x08"
	)
	w := &mysqlWire{}
	if got := string(w.forClient([]byte(version + "\xff\xff" + upper))); got != version+"\xff\xf7"+upper {
		t.Errorf("the greeting is %q, want it without the offer of TLS", got)
	}
	w.sent([]byte("\x04\x00\x00\x01\x00\x00\x00\x08"))

	query := w.query("DO 1")
	if string(query) != "\x07\x00\x00\x00\x03\x00\x01DO 1" || w.text(query) != "DO 1" {
		t.Errorf("the query is %q, and is read as %q", query, w.text(query))
	}
}
