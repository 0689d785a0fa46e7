package advice

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker"
)

// many is more messages than any warning needs as evidence.
const many = 60

func orderMany(s *site) { s.order(many) }

func TestAdviceAboutTypes(t *testing.T) {
	kind := yekbar.FromJSON("kind")
	readKind := changing(func(r *release) { r.config.Type = kind })
	hasNoType := func(m *yekbar.Message) bool { return m.Type == "" }

	typed := func(transportType string, r release) func(*site) {
		return func(s *site) {
			s.shape = func(m *yekbar.Message) { m.Type = transportType }
			deploying(r)(s)
		}
	}

	// The orders come after the repair, because nothing brings an ignored message back.
	ignoring := func(transportType string, r release) func(*site) {
		return func(s *site) {
			for n := range many {
				s.publish(&yekbar.Message{ID: fmt.Sprint("early-", n), Topic: "orders", Type: transportType, Payload: []byte(`{"kind":"placed"}`)})
			}
			s.deploy(r)
		}
	}

	follow(t, []row{
		{
			name:  "the path has a capital letter",
			says:  "The payload has that field in other upper and lower case",
			in:    logs,
			cause: typed("event", release{config: yekbar.Config{Type: yekbar.FromJSON("Kind")}, handler: onlyPlaced(yekbar.Ignore)}),
			ways:  ways{"correct it": steps(readKind, replayAll)},
		},
		{
			name:  "the path is wrong",
			says:  "Config.Type finds no type in any message so far",
			in:    lasting,
			cause: ignoring("event", release{config: yekbar.Config{Type: yekbar.FromJSON("sort")}, handler: onlyPlaced(yekbar.Ignore)}),
			ways: ways{
				"correct it": readKind,
				"return m.Type": func(s *site) {
					s.shape = func(m *yekbar.Message) { m.Type = "placed" }
					s.current.config.Type = func(m *yekbar.Message) (string, error) { return m.Type, nil }
					restart(s)
				},
			},
		},
		{
			name:  "the messages have none",
			says:  "the message has no type, so it may be one that has a handler",
			in:    logs,
			cause: typed("", release{handler: onlyPlaced(doNothing)}),
			ways:  ways{"read it from the payload": steps(readKind, replayAll)},
		},
		{
			name: "pings have none",
			says: "skip them with Config.Ignore",
			in:   logs,
			cause: func(s *site) {
				s.publish(&yekbar.Message{ID: "ping", Topic: "orders"})
				typed("placed", release{handler: onlyPlaced(doNothing)})(s)
			},
			ways: ways{"skip them": steps(changing(func(r *release) { r.config.Ignore = hasNoType }), replayAll)},
		},
	})
}

// replayAll replays the consumer's dead letters.
func replayAll(s *site) {
	plan, err := s.operator().PlanReplay(s.Context(), operate.Choice{Consumer: "stock", All: true}, operate.ReplayOptions{})
	apply(s, plan, err)
	s.pass(moment)
}

// onlyPlaced gives the shop's handler one type, and all others to the fallback.
func onlyPlaced(fallback handler) func(handler) handler {
	return func(book handler) handler { return yekbar.ByType(map[string]handler{"placed": book, "": fallback}) }
}

func doNothing(context.Context, tx, *yekbar.Message) error { return nil }

func TestAdviceAboutVersions(t *testing.T) {
	versioned := yekbar.Config{Type: yekbar.FromJSON("kind"), Entity: yekbar.EntityFromJSON("customer", "version")}
	inOrder := worker.Config{Concurrency: 1}
	viewed := func(customer string, version int) *yekbar.Message {
		payload := fmt.Appendf(nil, `{"kind":"viewed","customer":%q,"version":%d}`, customer, version)
		return &yekbar.Message{ID: "view of " + customer, Topic: "orders", Payload: payload}
	}
	skipsViews := func(book handler) handler {
		return yekbar.ByType(map[string]handler{"placed": book, "viewed": doNothing})
	}

	follow(t, []row{
		{
			name: "a type is ignored with nil",
			says: "a handler returns nil for types that it ignores",
			in:   lasting,
			cause: func(s *site) {
				deploying(release{config: versioned, worker: inOrder, handler: skipsViews})(s)
				s.publish(viewed("bob", 1))
				s.pass(moment)
			},
			ways: ways{"use yekbar.Ignore": func(s *site) {
				s.current.handler = onlyPlaced(yekbar.Ignore)
				restart(s)
				s.publish(viewed("ada", 100))
			}},
		},
		{
			name: "a tie",
			says: "two messages of one entity have the same version",
			in:   lasting,
			cause: func(s *site) {
				s.shape = func(m *yekbar.Message) { m.Payload = []byte(`{"customer":"ada","version":1}`) }
				deploying(release{config: versioned, worker: inOrder})(s)
			},
			ways: ways{
				"ask yekbar.Tied": changing(func(r *release) {
					r.handler = first(func(ctx context.Context, m *yekbar.Message) error {
						yekbar.Tied(ctx, m) // here, the last one is always the newest
						return nil
					})
				}),
				"send finer versions": func(s *site) {
					s.shape = nil
					restartAsTold(s)
				},
			},
		},
	})
}

func TestAdviceAboutIDs(t *testing.T) {
	follow(t, []row{
		{
			name: "a running consumer gets a second topic",
			says: "the source reads several topics",
			in:   refusal,
			cause: func(s *site) {
				deploying(release{})(s)
				s.deploy(release{source: func(source) source { return s.subscription("orders").Source("orders", "refunds") }})
			},
			ways: ways{
				"ScopeGlobal": func(s *site) {
					s.current.config.Scope = yekbar.ScopeGlobal
					restart(s)
					s.sendCopies()
				},
				"ScopeTopic": func(s *site) { s.changeScope(yekbar.ScopeTopic, true) },
			},
		},
		{
			name: "a second producer has its IDs in the payload",
			says: "FirstID adds a place, and keeps the IDs of other messages",
			in:   logs,
			cause: func(s *site) {
				s.publish(&yekbar.Message{Topic: "orders", Payload: []byte(`{"order":"by phone"}`)})
				deploying(release{})(s)
			},
			ways: ways{"FirstID": func(s *site) {
				s.current.config.ID = yekbar.FirstID(yekbar.IDFromTransport, yekbar.FromJSON("order").ID)
				restart(s)
				replayAll(s)
				s.sendCopies()
			}},
		},
	})
}

// changeScope follows the steps of the manual. Copies of all orders come afterwards.
func (s *site) changeScope(scope func(*yekbar.Message) string, confirmFirst bool) {
	operator := s.told("docs/production/change-ids.md")
	next := s.current

	next.handler = s.withOldKey
	s.deploy(release{handler: s.withOldKey})

	if confirmFirst {
		plan, err := operator.PlanConfirmIdentity(s.Context(), "stock", nil)
		apply(s, plan, err)
	}
	next.config.Scope = scope
	next.worker.TakesOver = "the scope changes"
	deploying(next)(s)

	s.deploy(next)
	s.sendCopies()
}

// withOldKey is the manual's recipe, for a consumer that had the default Config.
func (s *site) withOldKey(book handler) handler {
	return func(ctx context.Context, tx tx, m *yekbar.Message) error {
		if own, _ := yekbar.CauseFrom(ctx); own.MessageID != m.ID {
			result, err := yekbar.ClaimTx(ctx, s.store, tx, "stock", own.Message)
			if err != nil || result.Outcome != yekbar.Applied {
				return err
			}
		}
		return book(ctx, tx, m)
	}
}

func TestAdviceAboutHandlers(t *testing.T) {
	follow(t, []row{
		{
			name: "it leaves state in the transaction of a batch",
			says: "each message now gets its own transaction",
			in:   lasting,
			cause: func(s *site) {
				s.order(many)
				s.deploy(release{
					worker: worker.Config{Batch: 10, Concurrency: 1},
					store:  func(inner *memtest.Store) yekbar.Store[tx] { return statefulStore{inner} },
				})
			},
			ways: ways{
				"AlwaysShare":  steps(changing(func(r *release) { r.config.AlwaysShare = true }), orderMany),
				"remove Batch": steps(changing(func(r *release) { r.worker.Batch = 0 }), orderMany),
			},
		},
		{
			name: "a function of the Config hangs",
			says: "Give the call at that place a timeout",
			in:   checks,
			cause: func(s *site) {
				deploying(release{config: yekbar.Config{Tenant: func(*yekbar.Message) (string, error) {
					<-s.Context().Done()
					return "", nil
				}}})(s)
				s.pass(time.Minute)
			},
			ways: ways{"remove the call": deploying(release{})},
		},
	})
}

// A statefulStore answers as PostgreSQL's stores do if the handler runs SET LOCAL.
type statefulStore struct{ *memtest.Store }

func (s statefulStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, tx, []int) error) ([]yekbar.Claimed, error) {
	wait.For(ctx, time.Millisecond) // meanwhile, the next batch fills
	if len(claims) > 1 && claims[0].Apart {
		return nil, &yekbar.SharingError{What: "SET LOCAL"}
	}
	return s.Store.Attempt(ctx, claims, fn)
}

func TestAdviceAboutShards(t *testing.T) {
	follow(t, []row{
		{
			name:  "a shard",
			says:  "and the consumer checks no tenant",
			in:    refusal,
			cause: deploying(release{store: func(s *memtest.Store) yekbar.Store[tx] { return shardStore{s} }}),
			ways: ways{"set CheckTenant": changing(func(r *release) {
				r.config.CheckTenant = func(context.Context, *yekbar.Message) error { return nil }
			})},
		},
	})
}

type shardStore struct{ *memtest.Store }

func (shardStore) Shard(context.Context) (string, error) { return "-80", nil }
