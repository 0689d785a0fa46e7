package timers_test

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// useServiceRole lets processes connect with the rights that the manual gives to a service. On
// PostgreSQL it also returns a role for handlers, which has no rights to Yekbar's tables.
func (s *site) useServiceRole() (tenant string) {
	user := strings.ReplaceAll(servers.UniqueName("shop"), "-", "_")
	dropLater := func(statement string) {
		s.Cleanup(func() {
			_, err := s.db.ExecContext(context.WithoutCancel(s.Context()), statement)
			must.Succeed(s, err)
		})
	}

	if s.driver.Dialect != sqlstore.PostgreSQL {
		c := must.Get(mysql.ParseDSN(s.dsn))
		s.execute("CREATE USER "+user+" IDENTIFIED BY '"+user+"'", "GRANT SELECT, INSERT, UPDATE, DELETE ON "+c.DBName+".* TO "+user)
		dropLater("DROP USER " + user)
		c.User, c.Passwd = user, user
		s.dsn = c.FormatDSN()
		return ""
	}

	tenant = user + "_tenant"
	s.execute(
		"CREATE ROLE "+tenant,
		"CREATE ROLE "+user+" LOGIN PASSWORD '"+user+"' IN ROLE "+tenant,
		"GRANT USAGE ON SCHEMA yekbar TO "+user,
		"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA yekbar TO "+user,
		"GRANT USAGE ON SCHEMA public TO "+tenant,
		"GRANT SELECT, UPDATE ON sessions TO "+tenant,
	)
	dropLater("DROP OWNED BY " + user + ", " + tenant + "; DROP ROLE " + user + ", " + tenant)
	u := must.Get(url.Parse(s.dsn))
	u.User = url.UserPassword(user, user)
	s.dsn = u.String()
	return tenant
}

func TestTheRightsOfAServiceAreEnough(t *testing.T) {
	eachStore(t, func(s *site) {
		if s.driver.Dialect == sqlstore.SQLite {
			s.Skip("SQLite has no users")
		}
		s.createSessions()
		tenant := s.useServiceRole()

		p := s.newProcess()
		idle := p.Timer("idle", closeSession)
		p.Consume("sessions", s.broker.Source("events"), func(ctx context.Context, tx any, m *yekbar.Message) (err error) {
			if tenant != "" {
				err = exec(ctx, tx, "SET LOCAL ROLE %s", tenant)
			}
			return errors.Join(err,
				idle.Set(ctx, tx, "a", time.Hour, nil),
				idle.Set(ctx, tx, "a", time.Second, m.Payload),
				idle.Set(ctx, tx, "b", time.Second, nil),
				idle.Cancel(ctx, tx, "b"),
				arm(ctx, tx, "a", string(m.Payload)),
			)
		})
		s.run(p)

		for _, payload := range []string{"first", "second"} {
			must.Succeed(s, s.publish("events", "a", payload))
			yekbartest.Advance(s, time.Minute, p)
		}
		if fired := s.wantSettled(p, p); fired != 2 {
			s.Errorf("%d timers have fired, want 2", fired)
		}
	})
}
