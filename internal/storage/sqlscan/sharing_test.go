package sqlscan_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
	"github.com/yekbar-go/yekbar/store/schema"
)

func TestAMigrationIsNoticedWithinAMinute(t *testing.T) {
	for takes, kept := range map[time.Duration]time.Duration{time.Millisecond: 200 * time.Millisecond, 5 * time.Second: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var catalogs sqlscan.Catalogs
			source, began := "RETURN 1", time.Now()
			admit := func() error {
				s, err := catalogs.Sharing(schema.PostgreSQL, []yekbar.Claim{{Apart: true}, {Apart: true}}, []int{0, 1}, func(string) (string, error) {
					<-time.After(takes)
					return `{"functions": [["enter", "PERFORM again()"], ["again", "PERFORM enter(); ` + source + `"]], "triggers": null}`, nil
				})
				return errors.Join(err, s.Admit("SELECT app.Enter()"))
			}
			if err := admit(); err != nil {
				t.Fatal(err)
			}
			source = "EXECUTE 'SET LOCAL ROLE web'"
			<-time.After(time.Until(began.Add(kept - 1)))
			if err := admit(); err != nil {
				t.Errorf("a catalog that took %v was read again before %v: %v", takes, kept, err)
			}
			<-time.After(1)
			if err := admit(); !errors.As(err, new(*yekbar.SharingError)) {
				t.Errorf("a catalog that took %v was not read again after %v: %v", takes, kept, err)
			}
		})
	}
}

// Some ORMs write values into the text. A message must not switch batches off.
func TestValuesLeaveNoState(t *testing.T) {
	for _, sql := range []string{
		`INSERT INTO notes VALUES ('x''; SET LOCAL a = 1; SELECT pg_notify(1)')`,
		`UPDATE users SET role = $q$; NOTIFY x; set_config($q$ /* set_config( */`,
	} {
		if what := sqlscan.Lasting(sql); what != "" {
			t.Errorf("%s: %s", sql, what)
		}
	}
}

// Outbox messages and those of the queue table must not keep messages from sharing a transaction.
func TestDurableCommitsLeaveNoState(t *testing.T) {
	if got := sqlscan.Lasting("INSERT INTO t VALUES (1) RETURNING " + txsetting.DurableSQL); got != "" {
		t.Errorf("got %q, want no state", got)
	}
	if got := sqlscan.Lasting("SELECT set_config('role', 'clerk', true) WHERE " + txsetting.DurableSQL); got != "set_config" {
		t.Errorf("got %q, want set_config", got)
	}
}
