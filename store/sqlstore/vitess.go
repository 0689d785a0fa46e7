package sqlstore

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/sql/vitess"
)

// On Vitess, every transaction with Yekbar's rows runs under vitess.OneShard. That is a setting
// of the session, and so is the isolation level: Vitess has none for a single transaction. But
// the pool's user may rely on other settings, and commit over several shards on purpose.
//
// So the guard saves the user's settings, and restores them before the user's next statement. A
// connection that runs one message after the other keeps the store's settings in between.

const (
	readSettingsVitess    = "SELECT COALESCE(DATABASE(), ''), @@transaction_mode, @@transaction_isolation, @@innodb_lock_wait_timeout"
	restoreSettingsVitess = "SET SESSION transaction_mode = '%v', SESSION transaction_isolation = '%v', SESSION innodb_lock_wait_timeout = %v"
)

// A vitessSession has the saved and the changed settings of one connection to Vitess.
type vitessSession struct {
	restore  string // the statement that restores the user's settings; "": they are not saved
	target   vitess.Target
	lockWait string // the user's innodb_lock_wait_timeout

	isolation string // the level that beginVitess has set; "": it has changed nothing
	byUserTx  bool   // a transaction of the user's has changed a setting
}

// saveVitess saves the user's settings, unless they are saved.
func (c *guardConn) saveVitess(ctx context.Context) error {
	if c.vitess.restore != "" {
		return nil
	}
	row, err := c.row(ctx, vitess.Fresh(readSettingsVitess))
	if err == nil {
		c.vitess = vitessSession{restore: fmt.Sprintf(restoreSettingsVitess, row[1], row[2], row[3]), target: vitess.ParseTarget(text(row[0])), lockWait: text(row[3])}
	}
	return err
}

// setUpVitess comes before the store's statements. It fails if the session has left the pool's
// target, because another shard has other claims in tables of the same names.
func (c *guardConn) setUpVitess(ctx context.Context, want vitess.Target) error {
	if c.vitess.byUserTx { // the user has sent statements since the settings were saved
		if err := c.restoreVitess(ctx); err != nil {
			return err
		}
	}
	if err := c.saveVitess(ctx); err != nil || c.vitess.target == want {
		return err
	}
	c.broken = true
	return fmt.Errorf("%w: a connection has left the store's target %q, and is closed: send USE only over another pool", yekbar.ErrUnavailable, want)
}

// beginVitess begins a transaction of the store's. It sets no idle limit: Vitess ignores
// wait_timeout, and has a time limit of its own.
func (t *transaction) beginVitess(ctx context.Context, c *guardConn) error {
	if level := strings.ReplaceAll(isolationName(t.isolation), " ", "-"); c.vitess.isolation != level {
		c.vitess.isolation = level // an error closes the connection
		if err := c.exec(ctx, vitess.OneShard+", SESSION transaction_isolation = '"+level+"'"); err != nil {
			return err
		}
	}
	return c.exec(ctx, "START TRANSACTION")
}

// limitUnguardedVitess comes before the driver's own BEGIN. Without a guard nothing sees the
// user's next statement, so the settings are restored after each transaction.
func (t *transaction) limitUnguardedVitess() error {
	var mode, isolation, lockWait string
	if err := t.conn.QueryRowContext(t.ctx, vitess.Fresh(readSettingsVitess)).Scan(new(any), &mode, &isolation, &lockWait); err != nil {
		return err
	}
	t.restore = fmt.Sprintf(restoreSettingsVitess, mode, isolation, lockWait)
	_, err := t.conn.ExecContext(t.ctx, vitess.OneShard)
	return err
}

// changeVitess is called before a transaction of the user's changes a setting.
func (c *guardConn) changeVitess(ctx context.Context) error {
	err := c.saveVitess(ctx)
	c.vitess.byUserTx = err == nil
	return err
}

// restoreVitess restores the user's settings and forgets them, because the user may change them.
func (c *guardConn) restoreVitess(ctx context.Context) error {
	was := c.vitess
	c.vitess = vitessSession{}
	if (was.isolation != "" || was.byUserTx) && c.exec(ctx, was.restore) != nil {
		c.broken = true
		return driver.ErrBadConn // database/sql sends the statement over another connection
	}
	return nil
}

// keepOnOneShard is called before the session writes. If the caller began the transaction,
// Vitess refuses a second shard from now on.
func (s *txSession) keepOnOneShard(ctx context.Context) error {
	if s.store.dialect != MariaDB || s.store.transactionOf(s.tx) != nil {
		return nil
	}
	if err := s.setOneShard(private(ctx)); err != nil {
		return s.failed("prepare your transaction", "", err)
	}
	return nil
}

func (s *txSession) setOneShard(ctx context.Context) error {
	f, err := s.store.flavorOver(ctx, s.tx)
	if err != nil || f.vitess == nil {
		return err
	}
	if f.vitess.Partial() {
		var database string
		if err := s.tx.QueryRowContext(ctx, "SELECT COALESCE(DATABASE(), '')").Scan(&database); err != nil {
			return sqlerror.OfSetting(err)
		}
		if vitess.ParseTarget(database) != *f.vitess {
			return fmt.Errorf("%w: the transaction has the target %q, and the store's is %q: begin it on the store's pool", yekbar.ErrEnvironment, database, f.vitess)
		}
	}
	_, err = s.tx.ExecContext(ctx, vitess.OneShard)
	return sqlerror.OfSetting(err)
}

// Shard returns the store's target, such as "shop:-80", if that is one of several shards of
// Vitess. Otherwise it returns "".
func (s *backend) Shard(ctx context.Context) (string, error) {
	target, err := s.vitessTarget(ctx)
	if target == nil || !target.Partial() {
		return "", err
	}
	return target.String(), nil
}

// vitessTarget returns nil if the server is not Vitess. After the first claim it needs no connection.
func (s *backend) vitessTarget(ctx context.Context) (*vitess.Target, error) {
	if s.dialect != MariaDB || s.db == nil {
		return nil, nil
	}
	f, err := s.flavorOver(yekbar.Outside(ctx), s.db)
	if err != nil {
		return nil, s.connectError(ctx, err)
	}
	return f.vitess, nil
}
