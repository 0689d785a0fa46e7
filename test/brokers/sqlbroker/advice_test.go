package sqlbroker_test

import (
	"context"
	"database/sql"
	"os/exec"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site has its queue in another database than its claims.
type site struct {
	*brokeradvice.Site
	queues *sql.DB
	dsn    string
}

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site {
	d := firstDriver("pgx")
	s := &site{Site: base, dsn: servers.PostgreSQL(base)}
	s.queues = d.open(s, s.dsn)
	b := d.newBroker(s, s.queues)

	s.URL = "sql:" + s.dsn + "&keep=1h&topic=" + s.Topic
	s.OpenSource = func(ctx context.Context, url string) (broker.Source, error) {
		return sqlbroker.NewSource(ctx, b, must.Get(sqlbroker.ParseURL(url)).Source)
	}
	s.OpenPublisher = func(context.Context, string) (broker.Publisher, error) { return newPublisher(s, b), nil }
	return s
}

func (s *site) migrate() {
	s.Must(exec.CommandContext(s.Context(), servers.Build(s, "cmd/yekbar"), "migrate", "--database", s.dsn).Run())
}

func (s *site) truncate() { execute(s, s.queues, "TRUNCATE yekbar.queue_messages RESTART IDENTITY") }

func TestAdvice(t *testing.T) {
	brokeradvice.Run(t, newSite, []row{
		{
			Name:   "no table",
			In:     brokeradvice.Refusal,
			Says:   "run yekbar migrate",
			Follow: (*site).migrate,
		},
		{
			Name: "the table is emptied under the service",
			Cause: func(s *site) {
				s.migrate()
				s.Work()
				s.truncate()
			},
		},
		{
			Name: "the table is emptied between runs",
			Cause: func(s *site) {
				s.migrate()
				s.WorkAndStop()
				s.truncate()
				s.Publish()
			},
		},
		{
			Name: "the tables are dropped under the service",
			Cause: func(s *site) {
				s.migrate()
				s.Work()
				execute(s, s.queues, "DROP SCHEMA yekbar CASCADE")
			},
			In:   brokeradvice.Failure,
			Says: "run yekbar migrate",
			Follow: func(s *site) {
				s.migrate()
				s.Restart()
			},
		},
		{
			Name: "messages outlive their claims",
			Cause: func(s *site) {
				s.migrate()
				s.Edit("keep=1h", "keep=1000h")
			},
			In:   brokeradvice.Warning,
			Says: "lower the option keep",
			Follow: func(s *site) {
				s.Edit("keep=1000h", "keep=1h")
				s.Restart()
			},
		},
	})
}
