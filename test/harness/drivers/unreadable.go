package drivers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// RunUnreadable keeps a statement with an emoji and binary bytes running on MariaDB or MySQL,
// in a transaction, until the test ends. On MySQL 9, information_schema.PROCESSLIST and
// INNODB_TRX fail meanwhile.
func RunUnreadable(t testing.TB, dsn string) {
	t.Helper()
	db := Named(t, "mysql").Open(t, dsn, false)
	ctx := context.WithoutCancel(t.Context())
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.ExecContext(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT"); err != nil {
		t.Fatal(err)
	}
	lock := servers.UniqueName("running")
	var running sync.WaitGroup
	running.Go(func() {
		defer conn.Close()
		_, _ = conn.ExecContext(ctx, "DO '😀', _binary'\xff\xfe', GET_LOCK('"+lock+"', 0), SLEEP(600)") // KILL ends it
	})
	var id sql.NullInt64
	await.Success(t, func() error {
		if err := db.QueryRowContext(ctx, "SELECT IS_USED_LOCK(?)", lock).Scan(&id); err != nil || id.Valid {
			return err
		}
		return errors.New("the statement doesn't run yet")
	})
	t.Cleanup(func() {
		if _, err := db.ExecContext(ctx, fmt.Sprintf("KILL %d", id.Int64)); err != nil {
			t.Error(err)
		}
		running.Wait()
	})
}
