package storetest_test

import (
	"context"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// restoring is the right store with another Restore.
type restoring struct {
	*right
	restore func(ctx context.Context, consumer, messageID string, by yekbar.Actor) error
}

func (s restoring) Restore(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
	return s.restore(ctx, consumer, messageID, by)
}

// endFinder is the right store that finds claims by the end of their identity.
type endFinder struct{ *right }

func (s endFinder) FindClaims(_ context.Context, consumer, id string) (found []string, err error) {
	for _, messageID := range []string{"7", "17", "/shop 7", "/shop 17", "eu|7", "eu|/shop 7"} {
		if strings.HasSuffix(messageID, id) {
			found = append(found, messageID)
		}
	}
	return found, nil
}

var byHandTwins = []twin{
	{"replays a message with a conflict without being forced", []string{"a message that may have taken effect is replayed by ReplayAnyway only"},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, id string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
				return r.ReplayAnyway(ctx, consumer, id, version, payload, by)
			}
		})},
	{"replays a message that was never decoded as an empty one", []string{"a message that was never decoded is replayed only with a new payload"},
		operates(func(r *right, s *operating) {
			s.replay = func(ctx context.Context, consumer, messageID string, version yekbar.Version, payload []byte, by yekbar.Actor) error {
				if payload == nil {
					payload = []byte{}
				}
				return r.Replay(ctx, consumer, messageID, version, payload, by)
			}
		})},
	{"restores a message behind the later ones of its key", []string{"Restore brings back a discarded message"},
		func(r *right, _ *instance) yekbar.Store[tx] {
			return restoring{r, func(ctx context.Context, consumer, messageID string, by yekbar.Actor) error {
				if err := r.Restore(ctx, consumer, messageID, by); err != nil {
					return err
				}
				for h, err := range r.Held(ctx, yekbar.HeldFilter{Consumer: consumer, MessageID: messageID}) {
					if err != nil {
						return err
					}
					if err := r.Forget(ctx, consumer, messageID, by); err != nil {
						return err
					}
					if _, err := r.Hold(ctx, h, storage.AnyVersion); err != nil {
						return err
					}
				}
				return nil
			}}
		}},
	{"restores a message that still waits to be sent", []string{"outbox: Restore brings back a discarded message"},
		posts(func(_ *right, p *post) {
			p.restore = func(q outboxtable.Queue, ctx context.Context, messageID string, by yekbar.Actor) error {
				for r, err := range q.Rows(ctx, outboxtable.Filter{}) {
					if err != nil {
						return err
					}
					if r.Message.ID == messageID {
						if err := q.Discard(ctx, r.Position, storage.AnyVersion, by); err != nil {
							return err
						}
					}
				}
				return q.Restore(ctx, messageID, by)
			}
		})},
	{"finds claims by the last characters of their identity", []string{"FindClaims finds claims by the message's ID alone"},
		func(r *right, _ *instance) yekbar.Store[tx] { return endFinder{r} }},
	{"reports a last time for a consumer without workers", []string{"SeenAt says when a consumer's workers last wrote to the database"},
		operates(func(_ *right, s *operating) {
			s.consumers = func(all []yekbar.ConsumerStatus) {
				for i := range all {
					all[i].SeenAt = time.Now()
				}
			}
		})},
}
