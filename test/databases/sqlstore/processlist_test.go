package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The store reads the server's list of sessions for each new connection, and to end a lost
// one. That works whatever other sessions run, and without any right outside the database.
func TestMariaDBBesideUnreadableStatements(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, besideUnreadable)
	t.Run("MySQL without performance_schema", func(t *testing.T) {
		servers.Long(t)
		t.Parallel()
		server := servers.StartMySQL(t, servers.Options{Steady: true, Settings: map[string]string{"performance-schema": "OFF"}})
		besideUnreadable(t, drivers.Named(t, "MySQL").On(server.NewDatabase))
	})
}

func besideUnreadable(t *testing.T, d drivers.Driver) {
	s, p := behindProxy(t, d, sqlFixture{})
	config, err := mysql.ParseDSN(s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	user := servers.UniqueName("shop")
	s.outside("CREATE USER " + user + " IDENTIFIED BY '" + user + "'")
	t.Cleanup(func() {
		if _, err := s.direct.Exec("DROP USER " + user); err != nil {
			t.Error(err)
		}
	})
	s.outside("GRANT SELECT, INSERT, UPDATE, DELETE ON " + config.DBName + ".* TO " + user)
	config.User, config.Passwd = user, user
	drivers.RunUnreadable(t, config.FormatDSN())

	store := sqlstore.New(d.Open(t, config.FormatDSN(), true), d.Dialect, sqlstore.Config{})
	if err := store.Check(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.Store = store
	loseInHandler(s, p)
	if fresh, err := s.attempt(s.ctx, "m-1", nil); !fresh {
		t.Errorf("the lost connection was not ended: %v", err)
	}
	s.want("m-1", 1, 1)
}

// loseInHandler leaves a session on the server that holds the claim of m-1.
func loseInHandler(s *sqlTest, p *proxy.Proxy) {
	s.Helper()
	fault := p.Arm(proxy.Fault{On: proxy.Contains("SELECT 'silent'"), Do: proxy.SilentBefore})
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	go func() {
		_ = fault.Wait(ctx) // if it fails, the attempt's error is another one
		cancel()
	}()
	_, err := s.attempt(ctx, "m-1", func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "SELECT 'silent'")
		return err
	})
	s.wantError(err, context.Canceled)
}

// A refusing is a connector whose connections answer some statements with an error that the
// store doesn't know.
type refusing struct {
	driver.Connector
	part string // of the text of these statements
}

type refusingConn struct {
	driver.Conn
	*refusing
}

var errRefused = &mysql.MySQLError{Number: 3854}

func (r *refusing) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.Connector.Connect(ctx)
	return refusingConn{conn, r}, err
}

func (c refusingConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if strings.Contains(text, c.part) {
		return nil, errRefused
	}
	return c.Conn.(driver.ExecerContext).ExecContext(ctx, text, args)
}

func (c refusingConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(text, c.part) {
		return nil, errRefused
	}
	return c.Conn.(driver.QueryerContext).QueryContext(ctx, text, args)
}

// No message is to blame if the server refuses a statement about sessions or settings.
func TestMySQLRefusesASideQuery(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "MySQL")
	s := newSQLTest(t, d, sqlFixture{})
	connector, err := mysql.MySQLDriver{}.OpenConnector(s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	r := &refusing{Connector: connector}
	db := sql.OpenDB(sqlstore.Guard(r))
	defer db.Close()
	db.SetMaxIdleConns(0)
	store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
	s.Store = store
	for _, part := range []string{"CONNECTION_ID", "isolation", "wsrep_on", "@yekbar_lock_wait =", "@yekbar_idle =", "= @yekbar_lock_wait"} {
		r.part = part
		_, err := s.attempt(s.ctx, "m-1", nil)
		s.wantError(err, yekbar.ErrEnvironment, errRefused)
	}
	r.part = "max_allowed_packet"
	large := &yekbar.HeldMessage{Consumer: "test", MessageID: "large", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: yekbar.Message{Payload: make([]byte, 1<<20)}}
	_, err = whole.Backend(store).Hold(s.ctx, large, storage.AnyVersion)
	s.wantError(err, yekbar.ErrEnvironment, errRefused)

	r.part = "PROCESSLIST" // only lost connections need it
	if fresh, err := s.attempt(s.ctx, "m-2", nil); !fresh {
		t.Fatalf("without the list of sessions: %v", err)
	}
}
