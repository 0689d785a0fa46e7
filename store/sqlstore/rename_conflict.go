package sqlstore

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/displaced"
)

// conflictsAmong returns the dead letters for those messages of a consumer that conflict with the
// claims in kept. lost has the messages' own claims, which the move deletes. name is the new name.
func (t *transaction) conflictsAmong(consumer, name string, ids []string, lost, kept map[string]yekbar.Claimed) ([]*yekbar.HeldMessage, error) {
	var conflicts []*yekbar.HeldMessage
	for _, id := range ids {
		// Most messages are copies, and their payloads needn't be read.
		own := yekbar.Claim{Fingerprint: lost[id].Fingerprint, Envelope: lost[id].Envelope}
		if own.Conflict(kept[id]) == nil {
			continue
		}

		h, err := t.lockHeld(consumer, id)
		if err != nil {
			return nil, err
		}
		if h == nil { // it was applied or discarded
			continue
		}
		if conflict := displaced.AsConflict(*h, name, kept[id]); conflict != nil {
			conflicts = append(conflicts, conflict)
		}
	}
	return conflicts, nil
}

// holdConflicts stores the dead letters whose IDs have no claim yet.
func (t *transaction) holdConflicts(conflicts []*yekbar.HeldMessage) error {
	for _, h := range conflicts {
		fresh, err := t.claimToHold(h, "")
		if err != nil {
			return err
		}
		if !fresh {
			continue
		}
		if err := t.writeHeld(h, &h.Position); err != nil {
			return err
		}
	}
	return nil
}
