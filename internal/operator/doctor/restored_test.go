package doctor

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// acknowledged is a broker with one partition, whose first n messages, m-1 to
// m-n, are acknowledged.
type acknowledged struct {
	broker.Source
	n int
}

func (a acknowledged) Positions(context.Context) (map[string]string, error) {
	return map[string]string{"orders": strconv.Itoa(a.n)}, nil
}

func (a acknowledged) Acknowledged(_ context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		down, _ := strconv.Atoi(from["orders"]) // 0 if there is no position
		for i := a.n; i > max(down, a.n-limit); i-- {
			if !yield(&yekbar.Message{Topic: "orders", ID: fmt.Sprint("m-", i)}, nil) {
				return
			}
		}
	}
}

func (a acknowledged) Rewind(context.Context, map[string]string) error { return nil }

func TestARestoredDatabaseIsNoticed(t *testing.T) {
	for name, c := range map[string]struct {
		claims int                          // how many of the first messages have a claim
		saved  int                          // the position in the database; 0: none
		scope  func(*yekbar.Message) string // the consumer's Config.Scope
		want   Level
		text   string
	}{
		"as far as the broker":    {5, 5, nil, OK, "have claims"},
		"a little behind":         {5, 3, nil, OK, "have claims"},
		"restored":                {3, 3, nil, Problem, `message "m-5"`},
		"restored, with topic":    {3, 3, yekbar.ScopeTopic, Problem, `message "m-5"`},
		"other IDs":               {5, 3, func(*yekbar.Message) string { return "eu" }, Warning, "Config.Scope"},
		"nothing to compare":      {0, 5, nil, Skipped, "could be compared"},
		"known to have other IDs": {5, 3, func(*yekbar.Message) string { return "eu" }, Skipped, "only the workers know"},
		"renamed":                 {0, 0, nil, Warning, "was renamed"},
	} {
		t.Run(name, func(t *testing.T) {
			s := memtest.New()
			consumer, err := yekbar.NewConsumer("c", s, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Scope: c.scope})
			if err != nil {
				t.Fatal(err)
			}
			for i := range c.claims {
				if _, err := consumer.Process(t.Context(), &yekbar.Message{Topic: "orders", ID: fmt.Sprint("m-", i+1)}); err != nil {
					t.Fatal(err)
				}
			}
			if c.saved > 0 {
				if err := s.SavePositions(t.Context(), "c", map[string]string{"orders": strconv.Itoa(c.saved)}); err != nil {
					t.Fatal(err)
				}
			}
			if strings.HasPrefix(name, "known") {
				if err := s.ChangeSettings(t.Context(), "c", func(s *settings.Settings, _ time.Time) { s.Scope = settings.OwnScope }); err != nil {
					t.Fatal(err)
				}
			}
			e := &examination{}
			e.restored(&Broker{Consumer: "c", Compared: Compare(t.Context(), "c", acknowledged{n: 5}, whole.Backend(s))})
			if f := e.findings[0]; f.Level != c.want || !strings.Contains(f.Text, c.text) {
				t.Errorf("%+v, want %s and %q", f, c.want, c.text)
			}
		})
	}
}

func TestSilentWorkers(t *testing.T) {
	now := time.Now()
	for seen, want := range map[time.Time]Level{{}: OK, now.Add(-time.Minute): OK, now.Add(time.Second): OK, now.Add(-time.Hour): Warning} {
		e := &examination{}
		e.consumer(yekbar.ConsumerStatus{Name: "c", SeenAt: seen}, &operate.Consumer{}, false, now)
		if got := e.findings[0]; got.Level != want {
			t.Errorf("seen at %v: %+v, want %s", seen, got, want)
		}
	}
}
