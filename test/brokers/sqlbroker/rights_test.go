package sqlbroker_test

import (
	"net/url"
	"testing"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// withUser returns the queues of a new database for their owner and for a new user, and one
// right of that user to the table.
func (d driver) withUser(t *testing.T, privilege string) (owner, user *sqlbroker.Broker, right brokersuite.Right) {
	name := servers.UniqueName("clerk")
	newDatabase := servers.MariaDB
	dsn := mariaDSN
	create := "CREATE USER " + name + " IDENTIFIED BY 'sesame'"
	drop := "DROP USER " + name
	if d.dialect == schema.PostgreSQL {
		newDatabase = servers.PostgreSQL
		dsn = func(_ testing.TB, url string) string { return url }
		create = "CREATE USER " + name + " PASSWORD 'sesame'; GRANT USAGE ON SCHEMA yekbar TO " + name
		drop = "DROP OWNED BY " + name + "; " + drop
	}

	address, err := url.Parse(newDatabase(t))
	if err != nil {
		t.Fatal(err)
	}
	db := d.migrated(t, dsn(t, address.String()))
	execute(t, db, create)
	t.Cleanup(func() {
		if _, err := db.Exec(drop); err != nil {
			t.Error(err)
		}
	})

	right = brokersuite.Right{
		Topic: "orders",
		Take:  func() { execute(t, db, "REVOKE "+privilege+" ON "+d.table()+" FROM "+name) },
		Give:  func() { execute(t, db, "GRANT ALL ON "+d.table()+" TO "+name) },
	}
	right.Give()

	address.User = url.UserPassword(name, "sesame")
	return d.newBroker(t, db), d.newBroker(t, d.open(t, dsn(t, address.String()))), right
}

func TestRightIsAway(t *testing.T) {
	t.Parallel()
	config := sqlbroker.SourceConfig{Queue: "orders"}
	for _, d := range []driver{firstDriver("pgx"), firstDriver("mysql")} {
		for _, privilege := range []string{"ALL", "UPDATE", "DELETE"} {
			t.Run(d.name+" worker "+privilege, func(t *testing.T) {
				if d.name != "pgx" || privilege != "ALL" {
					servers.Long(t)
				}
				owner, user, right := d.withUser(t, privilege)
				right.CheckWorker(t, newSource(t, user, config), newPublisher(t, owner))
			})
		}
		t.Run(d.name+" start", func(t *testing.T) {
			servers.Long(t)
			owner, user, right := d.withUser(t, "UPDATE")
			publish(t, owner, "orders", 1)
			right.CheckStart(t, newSource(t, user, config))
		})
		t.Run(d.name+" relay", func(t *testing.T) {
			servers.Long(t)
			owner, user, right := d.withUser(t, "INSERT")
			right.CheckRelay(t, newPublisher(t, user), newSource(t, owner, config))
		})
	}
}
