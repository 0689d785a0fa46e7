package released

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var minute = time.Date(2026, 12, 1, 9, 30, 0, 0, time.UTC)

// move delivers a version of a customer's address. Its handler plans a letter.
func move[Tx any](t testing.TB, s yekbar.Store[Tx], consumer, version string, want yekbar.Outcome) {
	t.Helper()
	letters, err := effect.New(consumer+"-letters", s, func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }, nil, effect.Config{})
	if err != nil {
		t.Fatal(err)
	}
	c, err := yekbar.NewConsumer(consumer+"-addresses", s, func(ctx context.Context, tx Tx, _ *yekbar.Message) error {
		return letters.PlanJSON(ctx, tx, "letter-"+version, version)
	}, yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")})
	if err != nil {
		t.Fatal(err)
	}
	r, err := c.Process(t.Context(), &yekbar.Message{ID: consumer + "-moved-" + version, Payload: []byte(`{"id": 42, "v": ` + version + `}`)})
	if err != nil || r.Outcome != want {
		t.Fatalf("version %s of the address returned %+v and error %v, want %v", version, r, err, want)
	}
}

// fillVersion6 fills the tables that the first release lacked. The store must record links.
func fillVersion6[Tx any](t testing.TB, s yekbar.Store[Tx], consumer string) {
	t.Helper()
	ctx, letters := t.Context(), consumer+"-letters"
	move(t, s, consumer, "7", yekbar.Applied)
	if _, begun, err := whole.Backend(s).BeginCall(ctx, letters, "letter-7", storage.AnyVersion, 0); err != nil || !begun {
		t.Fatalf("BeginCall returned %v and error %v", begun, err)
	}
	if _, taken, err := whole.Backend(s).TakeTurn(ctx, letters, time.Hour, 0); err != nil || !taken {
		t.Fatalf("TakeTurn returned %v and error %v", taken, err)
	}
	row := storage.WorkerMinute{Width: time.Minute, Minute: minute, Consumer: consumer, Worker: "w", StartedAt: minute, StateAt: minute, SeenAt: minute, Applied: 12}
	if err := whole.Backend(s).SaveMinutes(ctx, []storage.WorkerMinute{row}); err != nil {
		t.Fatal(err)
	}
}

// version6 uses the rows of fillVersion6.
func (u *user[Tx]) version6() {
	ctx, letters := u.Context(), u.name+"-letters"
	move(u, u.store, u.name, "6", yekbar.Outdated)
	move(u, u.store, u.name, "7", yekbar.Duplicate)
	move(u, u.store, u.name, "8", yekbar.Applied)
	if calls, begun, err := u.backend.BeginCall(ctx, letters, "letter-7", storage.AnyVersion, 0); err != nil || begun || calls.Unclear() != 1 {
		u.Errorf("BeginCall after an unclear call returned %+v, begun %v, and error %v; want no second call", calls, begun, err)
	}
	must.Succeed(u, u.backend.SetAnswer(ctx, letters, "letter-7", []byte("sent")))
	if rate, err := u.backend.ReadRate(ctx, letters); err != nil || rate.Interval != time.Hour || rate.LastTurn.IsZero() {
		u.Errorf("ReadRate returned %+v and error %v, want the last turn", rate, err)
	}
	rows, err := u.backend.Minutes(ctx, time.Minute, minute)
	must.Succeed(u, err)
	var applied []int64
	for _, row := range rows {
		if row.Consumer == u.name {
			applied = append(applied, row.Applied)
		}
	}
	equal(u, "applied in each minute", applied, []int64{12})
	links, err := u.backend.Trail().Consequences(ctx, []string{u.name + "-moved-7"}, 10)
	if err != nil || len(links) != 1 || links[0].Name != letters {
		u.Errorf("the message has the consequences %+v, error %v; want its letter", links, err)
	}
}
