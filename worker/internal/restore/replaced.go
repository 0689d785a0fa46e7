package restore

import (
	"context"
)

// A replacer is a source that creates its subscription when it is opened, perhaps at the end of
// the stream, as that of redisbroker does. If the subscription was deleted, the skipped messages
// would look like the gap of a restore.
type replacer interface {
	Replaces(bookmark string) bool
	Continue(ctx context.Context, saved map[string]string) error
}

// ContinueReplaced lets a subscription that was created again go on from the stored positions.
func (d *Detector) ContinueReplaced(ctx context.Context) error {
	source, ok := d.Source.(replacer)
	if !ok || d.Can.Positions == nil || !source.Replaces(d.Remembered.Own.Bookmark) {
		return nil
	}

	saved, err := d.Can.Positions.Positions(ctx, d.Consumer)
	if err != nil {
		return err
	}
	return source.Continue(ctx, saved)
}
