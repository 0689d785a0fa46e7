package operate

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// warnOfBlocked warns of chosen messages that no worker will take, because an earlier
// message of their ordering key stays dead.
func (o *Operator) warnOfBlocked(ctx context.Context, b *bulk) error {
	if !b.messages.hasOrdered {
		return nil
	}

	blocked := 0
	for share := range o.keyShares(int64(b.messages.count)) {
		n, someStay, err := o.countBlocked(ctx, b, share)
		if err != nil || !someStay {
			return err
		}
		blocked += n
	}

	if blocked > 0 {
		b.Warn("%s until an earlier dead message of the same ordering key is replayed or discarded", words.Plural(blocked, "message waits", "messages wait"))
	}
	return nil
}

// countBlocked counts the blocked messages of some keys. It also reports whether an ordered message
// of any key stays dead.
func (o *Operator) countBlocked(ctx context.Context, b *bulk, share keyShare) (blocked int, someStay bool, _ error) {
	dead := yekbar.HeldFilter{Consumer: b.Consumer, State: yekbar.StateDead, After: b.messages.end() + 1}

	// The dead messages come newest first. later counts the chosen ones so far, by ordering key.
	// They are blocked if an older message of their key follows that is not chosen.
	later := map[uint64]int{}
	for h, err := range o.candidates(ctx, dead) {
		if err != nil {
			return 0, false, err
		}
		if !h.Ordered {
			continue
		}

		isChosen, err := b.chooses(ctx, h)
		if err != nil {
			return 0, false, err
		}
		someStay = someStay || !isChosen

		switch key, belongs := share.hash(h.Message.OrderingKey); {
		case !belongs:
		case isChosen:
			later[key]++
		default:
			blocked += later[key]
			delete(later, key)
		}
	}
	return blocked, someStay, nil
}
