package operate

import (
	"context"
	"iter"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// This file counts the messages that wait behind a dead letter of their ordering key. They move only
// when a person deals with that dead letter.

// Blocked is the number of such messages.
type Blocked struct {
	BehindDead     int64 `json:"behind_dead,omitempty"`
	MoreBehindDead bool  `json:"more_behind_dead,omitempty"` // not all messages were read
}

// deadKeys has the position of each ordering key's first dead letter, by keyShare.hash.
type deadKeys map[uint64]int64

func (d deadKeys) add(key uint64, position int64) {
	if first, known := d[key]; !known || position < first {
		d[key] = position
	}
}

// isBehind reports whether a dead letter of the key comes before the position.
func (d deadKeys) isBehind(key uint64, position int64) bool {
	first, known := d[key]
	return known && first < position
}

// sharesOfDead returns the shares of keys for a count that reads at most limit of the dead messages.
// A limit of 0 is none.
func (o *Operator) sharesOfDead(dead int64, limit int) iter.Seq[keyShare] {
	if limit > 0 {
		dead = min(dead, int64(limit))
	}
	return o.keyShares(dead)
}

// BehindDead counts the parked messages of a consumer that wait behind a dead letter. It reads few
// enough messages for a page of the console.
func (o *Operator) BehindDead(ctx context.Context, c *Consumer) (Blocked, error) {
	return o.countBehindDead(ctx, c, scanLimit)
}

// countBehindDead reads at most limit dead messages and limit parked ones. A limit of 0 is none.
func (o *Operator) countBehindDead(ctx context.Context, c *Consumer, limit int) (n Blocked, err error) {
	if c.Dead == 0 || c.Parked == 0 {
		return n, nil
	}

	eachOrdered := func(state yekbar.State, share keyShare, take func(key uint64, position int64)) error {
		filter := yekbar.HeldFilter{Consumer: c.Name, State: state, Limit: limit}
		read := 0
		for h, err := range o.store.Heads(ctx, storage.HeadFilter{HeldFilter: filter, NoErrors: true}) {
			if err != nil {
				return err
			}
			if key, belongs := share.hash(h.Message.OrderingKey); h.Ordered && belongs {
				take(key, h.Position)
			}
			read++
		}
		n.MoreBehindDead = n.MoreBehindDead || (limit > 0 && read == limit)
		return nil
	}

	for share := range o.sharesOfDead(c.Dead, limit) {
		dead := deadKeys{}
		if err := eachOrdered(yekbar.StateDead, share, dead.add); err != nil {
			return n, err
		}
		if len(dead) == 0 {
			continue
		}

		err := eachOrdered(yekbar.StateParked, share, func(key uint64, position int64) {
			if dead.isBehind(key, position) {
				n.BehindDead++
			}
		})
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// countOutbox is CountOutbox with OutboxStats.BehindDead. For that figure it reads at most sample dead
// rows and sample waiting ones. A sample of 0 is all of them.
func (o *Operator) countOutbox(ctx context.Context, q outboxtable.Queue, limit int64, sample int) (OutboxStats, error) {
	s, err := CountOutbox(ctx, q, limit)
	if err != nil || s.Dead == 0 || s.HeldKeys == 0 {
		return s, err
	}

	eachWithKey := func(state outboxtable.State, share keyShare, take func(key uint64, row *outboxtable.Row)) error {
		read := 0
		for row, err := range q.Heads(ctx, outboxtable.Filter{State: state, Limit: sample}) {
			if err != nil {
				return err
			}
			if key, belongs := share.hash(row.Message.OrderingKey); row.Message.OrderingKey != "" && belongs {
				take(key, row)
			}
			read++
		}
		s.MoreBehindDead = s.MoreBehindDead || (sample > 0 && read == sample)
		return nil
	}

	for share := range o.sharesOfDead(s.Dead, sample) {
		dead := deadKeys{}
		if err := eachWithKey(outboxtable.Dead, share, func(key uint64, row *outboxtable.Row) { dead.add(key, row.Position) }); err != nil {
			return s, err
		}
		if len(dead) == 0 {
			continue
		}

		err := eachWithKey(outboxtable.Waiting, share, func(key uint64, row *outboxtable.Row) {
			switch {
			case !dead.isBehind(key, row.Position):
			case row.Attempts > 0:
				// This row was tried, so the dead letter doesn't hold the key. Later rows wait for this row.
				delete(dead, key)
			case row.Held:
				s.BehindDead++
			}
		})
		if err != nil {
			return s, err
		}
	}
	return s, nil
}
