package dbadmin

import (
	"slices"
	"testing"
	"time"
)

func TestTransactionsInInnoDBStatus(t *testing.T) {
	const status = `*** (1) TRANSACTION:
TRANSACTION 900, ACTIVE 4 sec starting index read
MySQL thread id 3, OS thread handle 1, query id 5 127.0.0.1 ada updating
LIST OF TRANSACTIONS FOR EACH SESSION:
---TRANSACTION 421661983077160, not started
0 lock struct(s), heap size 1128, 0 row lock(s)
---TRANSACTION 1581, ACTIVE 1 sec inserting
mysql tables in use 1, locked 1
LOCK WAIT 2 lock struct(s), heap size 1128, 1 row lock(s)
MySQL thread id 18, OS thread handle 140185857902272, query id 50 127.0.0.1 ada update
INSERT INTO notes VALUES ('????')
------- TRX HAS BEEN WAITING 1 SEC FOR THIS LOCK TO BE GRANTED:
---TRANSACTION 1579, ACTIVE (PREPARED) 30 sec recovered trx
---TRANSACTION 1578, ACTIVE 70 sec
2 lock struct(s), heap size 1128, 1 row lock(s), undo log entries 1
MySQL thread id 17, OS thread handle 140185858959040, query id 48 127.0.0.1 ada
`
	want := []Transaction{{"1581", 18, time.Second}, {"1579", 0, 30 * time.Second}, {"1578", 17, 70 * time.Second}}
	if got := transactionsIn(status); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
