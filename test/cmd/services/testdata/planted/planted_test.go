// Package planted has tests that fail at their first try, and would pass a second one.
// TestSecondTry runs them.
package planted

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

var afterTests string

func TestMain(m *testing.M) {
	m.Run()
	fmt.Print(afterTests)
}

// first reports whether this is the first try.
func first() bool { return os.Mkdir(filepath.Join(os.Getenv("PLANTED"), "tried"), 0o700) == nil }

func missLimit(t *testing.T) {
	t.Attr(testrun.Server, "NATS")
	t.Error(testrun.Late(context.DeadlineExceeded))
	t.Log(testrun.Note + "the server's log:\nserver.go:7: slow")
}

func TestSlow(t *testing.T) {
	isFirst := first()
	t.Run("other", func(t *testing.T) {
		if !isFirst {
			t.Error("the second try is not alone")
		}
	})
	t.Run("a (slow) start|end/1", func(t *testing.T) {
		if isFirst {
			missLimit(t)
		}
	})
}

func TestAlwaysSlow(t *testing.T) { missLimit(t) }

func TestSkippedAtSecondTry(t *testing.T) {
	if !first() {
		t.Skip()
	}
	missLimit(t)
}

func TestOnce(t *testing.T) {
	for name, fail := range map[string]func(t *testing.T){
		"without a server": func(t *testing.T) { t.Error(testrun.Late(context.DeadlineExceeded)) },
		"wrong too":        func(t *testing.T) { missLimit(t); t.Error("m-1 took effect twice") },
		"wrong parent":     func(t *testing.T) { t.Run("part", missLimit); t.Error("m-1 took effect twice") },
		"wrong end":        func(t *testing.T) { missLimit(t); afterTests = "a server ended by itself\n" },
		"panic":            func(t *testing.T) { missLimit(t); panic("out of stock") },
		"later crash":      func(t *testing.T) { t.Run("part", missLimit); go panic("out of stock"); select {} },
		"worker crash":     func(t *testing.T) { missLimit(t); t.Log(testrun.Note + "the worker printed:\npanic: out of stock") },
		"race": func(t *testing.T) {
			missLimit(t)
			units, done := 0, make(chan bool)
			go func() { units++; close(done) }()
			units++
			<-done
		},
		"lost":      suiteWith(func(ms messages) messages { return ms[1:] }),
		"doubled":   suiteWith(func(ms messages) messages { return append(ms[:1:1], ms...) }),
		"reordered": suiteWith(func(ms messages) messages { return append(ms[1:len(ms):len(ms)], ms[0]) }),
	} {
		t.Run(name, func(t *testing.T) {
			if first() {
				fail(t)
			}
		})
	}
}

type messages = []*yekbar.Message

// suiteWith runs the real check of order with a publisher that changes its messages.
func suiteWith(change func(messages) messages) func(*testing.T) {
	return func(t *testing.T) {
		t.Attr(testrun.Server, "NATS")
		brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
			if !strings.HasSuffix(t.Name(), "declared_order") {
				t.Skip()
			}
			b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders"}})
			return &brokertest.Fixture{
				Topic: "orders", Patience: time.Second,
				Source:    func(context.Context) (broker.Source, error) { return b.Source("orders"), nil },
				Publisher: func(context.Context) (broker.Publisher, error) { return wrong{b.Publisher(), change}, nil },
			}
		})
	}
}

type wrong struct {
	broker.Publisher
	change func(messages) messages
}

func (w wrong) Publish(ctx context.Context, ms messages) error {
	return w.Publisher.Publish(ctx, w.change(ms))
}
