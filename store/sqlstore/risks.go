package sqlstore

import (
	"context"
	"database/sql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Risks returns the settings of this program that can lose or double a change. Workers, relays
// and HTTP handlers ask every few minutes, and warn of them. yekbar doctor can't see these
// settings over its own connection, because they may come from a role or a URL.
func (s *backend) Risks(ctx context.Context) ([]yekbar.Warning, error) {
	return s.sharedReads.risks.Ask(ctx, struct{}{}, gather.Once(s.readRisks))
}

// readRisks asks the database for the answer of Risks.
func (s *backend) readRisks(ctx context.Context) (risks []yekbar.Warning, err error) {
	target, err := s.vitessTarget(ctx)
	var statement, text, mend string
	switch {
	case err != nil:
		return risks, err
	case target != nil:
		statement = "SELECT 1 FROM dual WHERE NOT @@enable_system_settings"
		text = "Vitess ignores the store's isolation level and its limits on waits for locks, so transactions can read old rows or wait too long"
		mend = "start vtgate with --enable-system-settings"
	case s.dialect == PostgreSQL:
		statement = "SELECT 1 FROM pg_catalog.current_setting('synchronous_commit') s WHERE s = 'local' AND " + query.HasStandby
		text = "this program's commits don't wait for the synchronous standby, so a failover can lose acknowledged work"
		mend = "set synchronous_commit to on, in the program's URL, for its role and for the database"
	default:
		return risks, nil
	}
	err = s.read(ctx, func(*sql.Rows) error {
		risks = append(risks, yekbar.Warning{Text: text, Mend: mend})
		return nil
	}, statement)
	return risks, err
}
