package nats

import (
	"encoding/json"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// backUp saves the stream with its consumers, as nats stream backup does. restore replaces the
// stream by that backup.
func (s *subscription) backUp(t *testing.T) (restore func()) {
	t.Helper()
	nc, ctx := s.js.Conn(), t.Context()
	var answer struct {
		Config, State  json.RawMessage
		DeliverSubject string `json:"deliver_subject"`
		Error          *jetstream.APIError
	}
	ask := func(subject string, body []byte) {
		must.Succeed(t, json.Unmarshal(must.Get(nc.RequestWithContext(ctx, subject, body)).Data, &answer))
		if answer.Error != nil {
			t.Fatal(answer.Error)
		}
	}

	inbox := must.Get(nc.SubscribeSync(nc.NewInbox()))
	ask("$JS.API.STREAM.SNAPSHOT."+s.config.Stream, must.Get(json.Marshal(map[string]any{"deliver_subject": inbox.Subject})))
	var chunks [][]byte
	for m := must.Get(inbox.NextMsgWithContext(ctx)); len(m.Data) > 0; m = must.Get(inbox.NextMsgWithContext(ctx)) {
		chunks = append(chunks, m.Data)
		_ = m.Respond(nil) // only some chunks ask for an answer
	}

	return func() {
		must.Succeed(t, s.js.DeleteStream(ctx, s.config.Stream))
		ask("$JS.API.STREAM.RESTORE."+s.config.Stream, must.Get(json.Marshal(map[string]any{"config": answer.Config, "state": answer.State})))
		for _, chunk := range chunks {
			must.Get(nc.RequestWithContext(ctx, answer.DeliverSubject, chunk))
		}
		ask(answer.DeliverSubject, nil)
	}
}

// afterTakeover returns a subscription whose first ten messages are those of an old service. The
// database has the claims of three more.
func afterTakeover(t *testing.T) (*subscription, *memtest.Store) {
	t.Helper()
	s, store := afterOldMessages(t, jetstream.DeliverAllPolicy), memtest.New()
	old := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, old, 10)...)
	brokersuite.CloseSource(t, old)

	s.add(t, s.subject, 3)
	s.consumeAll(t, countingConsumer(t, store), worker.Config{TakesOver: "an old service"})
	return s, store
}

func (s *subscription) wantRewindTo(t *testing.T, saved map[string]string, want string) {
	t.Helper()
	source := s.source(t)
	brokersuite.CloseSource(t, source)
	must.Succeed(t, source.Rewind(t.Context(), saved))
	if got := s.positions(t)[s.config.Stream]; got != want {
		t.Errorf("the rewind to %v went to the sequence %s, want %s", saved, got, want)
	}
}

func TestPositionsHoldInARestoredStream(t *testing.T) {
	t.Parallel()
	t.Run("the consumer goes on", func(t *testing.T) {
		t.Parallel()
		s, store := afterTakeover(t)
		older := store.Backup()
		s.add(t, s.subject, 1)
		s.consumeAll(t, countingConsumer(t, store), worker.Config{})

		s.backUp(t)()
		s.wantStart(t, store)
		s.wantBehind(t, older)
	})
	t.Run("the consumer is created again", func(t *testing.T) {
		t.Parallel()
		s, store := afterTakeover(t)
		saved := s.positions(t)
		s.backUp(t)()
		s.replaceConsumer(t, jetstream.ConsumerConfig{})
		s.wantTakeoverKept(t, store)

		s.wantRewindTo(t, saved, "14")
		s.wantStart(t, store)
	})
	t.Run("sequences after the backup are used again", func(t *testing.T) {
		t.Parallel()
		s, store := afterTakeover(t)
		restore := s.backUp(t)
		s.add(t, s.subject, 20)
		s.consumeAll(t, countingConsumer(t, store), worker.Config{})
		saved := s.positions(t)

		restore()
		s.add(t, s.subject, 30)
		s.wantRewindTo(t, saved, "14")
	})
}

func TestPositionsHoldInAMirror(t *testing.T) {
	t.Parallel()

	// A mirror in another cluster can have the name of its origin. Here the positions get its name.
	s := newSubscriptionOn(t, jetstream.StreamConfig{})
	mirror := &subscription{js: s.js, config: natsbroker.SourceConfig{Stream: servers.UniqueName("mirror"), Durable: "inventory"}}
	must.Get(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: mirror.config.Stream, Mirror: &jetstream.StreamSource{Name: s.config.Stream}}))
	must.Succeed(t, natsbroker.EnsureConsumer(t.Context(), s.js, mirror.config))
	s.add(t, s.subject, 10)
	await.True(t, waitTimeout, "the mirror's messages", func() bool { return mirror.stored(t) == 10 })

	created := s.positions(t)[s.config.Stream+" created"]
	mirror.wantRewindTo(t, map[string]string{mirror.config.Stream: "8", mirror.config.Stream + " created": created}, "8")
	must.Succeed(t, s.js.DeleteStream(t.Context(), mirror.config.Stream))
}
