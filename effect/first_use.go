package effect

import (
	"context"
	"encoding/hex"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// An effect's claim says neither who has planned it, nor which key it has. Where Plan must know that,
// it writes a second claim under the effect's name, with the user in place of a fingerprint. So all
// processes find it, a rollback removes it, and it is renamed and pruned like the effect's own claim.
//
// Derived IDs, IDs from the payload and the default key need no second claim.

// The kinds of second claims. They are part of the stored keys, so they must never change.
const (
	useOfBorrowedID  = "borrowed ID"
	useOfKey         = "key"
	useOfBorrowedKey = "borrowed key"
)

// firstUse returns the first user of an ID or a key. If there is none, it stores and returns user,
// and isFirst is true. claim is that of the effect.
func firstUse(ctx context.Context, session yekbar.Session, claim yekbar.Claim, kind, name string, user []byte) (first []byte, isFirst bool, err error) {
	hash := chosenids.HashOf(kind, name)
	got, err := session.Claim(ctx, yekbar.Claim{
		Consumer:    claim.Consumer,
		MessageID:   messageids.HashPrefix + "use:" + hex.EncodeToString(hash[:]),
		Fingerprint: user,
		Wait:        claim.Wait,
	})
	switch {
	case err != nil:
		return nil, false, err
	case got.Fresh:
		return user, true, nil
	}
	return got.Fingerprint, false, nil
}
