package console_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// rowsReadBy returns how many rows and index entries the server has read. The pool must have
// one connection. MariaDB and MySQL also count the rows of temporary tables.
func (b backlog) rowsReadBy(r reading) int {
	total := func() (n int) {
		if b.dialect == schema.PostgreSQL {
			return drivers.Reads(b, b.dialect, b.db, schema.HeldMessages) + drivers.Reads(b, b.dialect, b.db, schema.OutboxMessages)
		}
		for _, name := range []string{"next", "prev", "rnd_next"} {
			var one int
			must.Succeed(b, b.db.QueryRowContext(b.Context(), "SHOW SESSION STATUS LIKE 'Handler_read_"+name+"'").Scan(new(string), &one))
			n += one
		}
		return n
	}
	before := total()
	r.read()
	return total() - before
}

// Once a backlog is above the limits, more of it adds no reads. status --exact is the wrong twin.
func TestReadsDoNotGrowWithABacklog(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const first, more = operate.MostCounted + 5000, 50_000
	for _, name := range []string{"pgx", "mysql", "MySQL"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, db := drivers.Named(t, name).Store(t, sqlstore.Config{})
			db.SetMaxOpenConns(1)
			b := newBacklog(t, store)
			b.hold(10, yekbar.StateDead, 1)
			var read [2][]int
			for i, n := range []int{first, more} {
				b.hold(n, yekbar.StateParked, 1)
				b.add(n)
				b.analyze()
				for _, r := range append(b.readings(), b.exactStatus()) {
					read[i] = append(read[i], b.rowsReadBy(r))
				}
			}
			for i, r := range append(b.readings(), b.exactStatus()) {
				t.Logf("%s reads %d rows, and then %d", r.name, read[0][i], read[1][i])
				if grows := read[1][i] > read[0][i]+more/10; grows != (r.name == "--exact") {
					t.Errorf("%s: its reads grow: %v", r.name, grows)
				}
			}
			s, err := b.op.Status(t.Context(), operate.StatusOptions{Outbox: true})
			must.Succeed(b, err)
			if c := s.Consumers[0]; c.Parked != operate.MostCounted || !c.MoreParked || !c.Sampled || c.Dead != 10 || c.MoreDead || !s.Outbox.MoreWaiting || s.Outbox.MoreDead {
				t.Errorf("the status has %+v and %+v; want marks on exactly the counts that stopped", c, s.Outbox)
			}
		})
	}
}

// The sample has neither the unknown effect nor, with random words, room for all causes.
func TestALargeBacklogHidesNothingSilently(t *testing.T) {
	t.Parallel()
	const dead = 26_000
	store, _ := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
	b := newBacklog(t, store)
	b.hold(dead, yekbar.StateDead, 1)
	b.exec(`UPDATE {held_messages} SET errors = '["no word ' || translate(position::text, '0123456789', 'ghijklmnop') || '"]' WHERE position > 2300`)
	b.exec("UPDATE {held_messages} SET reason = 'unknown' WHERE position = 20000")
	b.exec("UPDATE {consumers} SET subscription = 'effects'")
	b.analyze()

	s, err := b.op.Status(t.Context(), operate.StatusOptions{})
	must.Succeed(b, err)
	if s.Effects.Unknown != 1 || s.Effects.Failed != dead-1 || !s.Consumers[0].Sampled || s.Consumers[0].MoreDead {
		t.Errorf("the status has %+v and %+v", s.Effects, s.Consumers[0])
	}
	if !slices.ContainsFunc(doctor.Examine(t.Context(), doctor.Patient{Store: store}), func(f doctor.Finding) bool { return strings.Contains(f.Text, ": 1 unknown") }) {
		t.Error("the doctor has missed the unknown effect")
	}
	all, err := b.op.Causes(t.Context(), "")
	must.Succeed(b, err)
	sum := all.Others
	for _, c := range all.Causes {
		sum += c.Messages
	}
	if len(all.Causes) > 20_000 || sum != dead || all.Causes[22].Messages != 100 || all.Causes[23].Messages != 1 {
		t.Errorf("%d causes have %d of %d messages, with %d others; want the 23 causes of 100 messages first", len(all.Causes), sum, dead, all.Others)
	}
}

func TestTheDoctorNamesTheTableThatNeedsVacuum(t *testing.T) {
	t.Parallel()
	store, db := drivers.Named(t, "pgx").Store(t, sqlstore.Config{})
	db.SetMaxOpenConns(1) // see rowsRead
	b := newBacklog(t, store)
	b.exec("ALTER TABLE {held_messages} SET (autovacuum_enabled = false)")
	b.hold(11_000, yekbar.StateDead, 1)
	b.add(11_000)
	b.exec("DELETE FROM {held_messages}")
	b.exec("DELETE FROM {outbox_messages}")
	drivers.Reads(t, schema.PostgreSQL, db, schema.HeldMessages) // the server reports its counts
	all := doctor.Examine(t.Context(), doctor.Patient{Store: store})
	size := all[slices.IndexFunc(all, func(f doctor.Finding) bool { return f.Check == "size" })]
	if !strings.HasSuffix(size.Mend, "VACUUM "+b.names.Table(b.dialect, schema.HeldMessages)) || !strings.Contains(size.Text, "; 11") {
		t.Errorf("the finding is %+v, want one about the held messages alone", size)
	}
}
