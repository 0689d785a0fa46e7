package effects_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// A mistake is what an otherwise right implementation does wrong.
type mistake string

const (
	plansFirst      mistake = "plans in a transaction of its own"
	changesKeys     mistake = "sends another key with each call"
	recordsLater    mistake = "records a call when it has ended"
	countsFromLast  mistake = "counts Config.Repeat from the last call"
	callsInChange   mistake = "makes the call in the transaction of the change"
	replayForgets   mistake = "forgets the calls of an effect that is replayed"
	repeatsRequests mistake = "uses the client of net/http as it is"
	reversesOrder   mistake = "gives planned effects positions in the opposite order"
	asksOnce        mistake = "believes an answer to Config.Ask that is older than the last call"
)

// parts are what an effect is made of.
type parts struct {
	store yekbar.Store[tx]
	do    effect.DoFunc
	then  effect.ThenFunc[tx]
}

// spoil puts the service's mistake into the parts. Those that aren't here are in
// wrongStore and process.place.
func (s service) spoil(p *parts) {
	right := *p
	p.store = &wrongStore{whole.Of(right.store), s}
	switch s.Mistake {
	case changesKeys:
		p.do = func(ctx context.Context, c *effect.Call) ([]byte, error) {
			c.Key = rand.Text()
			return right.do(ctx, c)
		}
	case recordsLater:
		p.do = func(ctx context.Context, c *effect.Call) ([]byte, error) {
			answer, err := right.do(ctx, c)
			_, _, recordErr := whole.Backend(right.store).BeginCall(ctx, effectName, c.ID, storage.AnyVersion, 0)
			return answer, errors.Join(err, recordErr)
		}
	case callsInChange:
		p.do = func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }
		p.then = func(ctx context.Context, tx tx, c *effect.Call, _ []byte) error {
			answer, err := right.do(ctx, c)
			if err != nil {
				return err
			}
			return right.then(ctx, tx, c, answer)
		}
	case repeatsRequests:
		p.do = s.charge(newClient())
	}
}

// A wrongStore makes the mistakes that concern the database.
type wrongStore struct {
	whole.Store[tx]
	service
}

func (s *wrongStore) BeginCall(ctx context.Context, consumer, messageID string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	if s.Mistake != recordsLater && s.Mistake != countsFromLast {
		return s.Store.BeginCall(ctx, consumer, messageID, version, repeat)
	}
	found, err := s.FindCalls(ctx, consumer, []string{messageID})
	c, known := found[messageID]
	switch {
	case err != nil:
		return c, false, err
	case s.Mistake == recordsLater && !known:
		return storage.EffectCalls{Calls: 1}, true, nil
	case s.Mistake == countsFromLast && c.Now.Sub(c.CalledAt) < repeat:
		repeat = effect.Forever
	}
	return s.Store.BeginCall(ctx, consumer, messageID, version, repeat)
}

func (s *wrongStore) UndoCalls(ctx context.Context, consumer, messageID string, c storage.EffectCalls) (bool, error) {
	if s.Mistake == asksOnce {
		found, err := s.FindCalls(ctx, consumer, []string{messageID})
		if err != nil {
			return false, err
		}
		c = found[messageID]
	}
	return s.Store.UndoCalls(ctx, consumer, messageID, c)
}

func (s *wrongStore) ReplayAnyway(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
	if s.Mistake == replayForgets {
		return s.RepeatEffect(ctx, consumer, messageID, version, "", by)
	}
	return s.Store.ReplayAnyway(ctx, consumer, messageID, version, payload, by)
}

func (s *wrongStore) Bind(tx tx) (yekbar.Session, error) {
	session, err := s.Store.Bind(tx)
	if err != nil || s.Mistake != reversesOrder {
		return session, err
	}
	return reversingSession{session.(storage.Session), s.service, tx}, nil
}

type reversingSession struct {
	storage.Session
	service
	tx tx
}

func (s reversingSession) PlanEffect(ctx context.Context, h *yekbar.HeldMessage, wait time.Duration) (yekbar.Claimed, error) {
	got, err := s.Session.PlanEffect(ctx, h, wait)
	if err != nil {
		return got, err
	}
	d, _ := drivers.Find(s.Driver)
	table := schema.Names{}.Table(d.Dialect, schema.HeldMessages)
	return got, s.tx.exec(ctx, fmt.Sprintf("UPDATE %s SET position = -%d WHERE message_id = '%s'", table, time.Now().UnixNano(), h.MessageID))
}
