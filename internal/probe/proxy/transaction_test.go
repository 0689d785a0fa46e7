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
