package advice

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

func TestAdviceAboutTenants(t *testing.T) {
	customer := yekbar.FromJSON("customer")
	readCustomer := changing(func(r *release) { r.config.Tenant = customer })

	follow(t, []row{
		{
			name:  "the function panics",
			says:  "Config.Tenant panics for some messages",
			in:    lasting,
			cause: deploying(release{config: yekbar.Config{Tenant: func(*yekbar.Message) (string, error) { panic("no customer") }}}),
			ways:  ways{"correct it": readCustomer},
		},
		{
			name: "the path is wrong",
			says: "Config.Tenant finds no tenant in any message so far",
			in:   lasting,
			cause: func(s *site) {
				s.order(many)
				s.deploy(release{config: yekbar.Config{Tenant: yekbar.FromJSON("client")}})
			},
			ways: ways{"correct it": readCustomer, "remove it": deploying(release{})},
		},
		{
			name:  "one customer's messages time out",
			says:  "occupy the handlers, so other messages must wait",
			in:    lasting,
			cause: bobHangs(release{}),
			ways: ways{
				"repair what they wait for": repairBob,
				"set Tenant":                steps(readCustomer, wantOthersToGoOn, repairBob),
			},
		},
	})
}

// bobHangs deploys a release whose handler waits in vain for the server of one customer.
func bobHangs(r release) func(*site) {
	return func(s *site) {
		s.down.Store(true)
		s.shape = func(m *yekbar.Message) { m.Payload = []byte(`{"customer":"bob"}`) }
		s.order(18)
		s.shape = nil

		s.current = r
		s.current.worker.Concurrency = 4
		s.current.handler = first(func(ctx context.Context, m *yekbar.Message) error {
			if s.down.Load() && strings.Contains(string(m.Payload), "bob") {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		restart(s)
		s.pass(30 * time.Second)
	}
}

func wantOthersToGoOn(s *site) {
	s.see(logs, "the tenant of this message is slow")
	s.order(1)
	s.pass(time.Second)
	if s.booked("19") != 1 {
		s.Error("the order of another customer waits")
	}
}

// repairBob waits for the ten minutes in which a worker remembers that it was held up.
func repairBob(s *site) {
	s.down.Store(false)
	s.pass(10 * time.Minute)
	s.takeLogs()
}
