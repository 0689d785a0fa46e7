package worker

import "context"

// A replacer is a source that creates its subscription when it is opened, perhaps at the end of
// the stream, as that of redisbroker does. If the subscription was deleted, the skipped messages
// would look like the gap of a restore.
type replacer interface {
	Replaces(bookmark string) bool
	Continue(ctx context.Context, saved map[string]string) error
}

// continueReplaced lets a subscription that was created again go on from the stored positions.
func (d *restoreDetector) continueReplaced(ctx context.Context) error {
	source, ok := d.source.(replacer)
	if !ok || d.can.Positions == nil || !source.Replaces(d.remembered.own.Bookmark) {
		return nil
	}

	saved, err := d.can.Positions.Positions(ctx, d.consumer)
	if err != nil {
		return err
	}
	return source.Continue(ctx, saved)
}
