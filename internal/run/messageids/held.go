package messageids

import (
	"crypto/sha256"
	"encoding/hex"
)

// HeldPrefix begins the results of [Held].
const HeldPrefix = HashPrefix + "raw:"

// Held returns the ID under which a message without a usable ID is held. It is a hash of place, the
// message's place in the broker. If the broker has no lasting places, pass the delivery's bytes. A
// redelivery then gets the same ID. No identity of another message can be equal to it.
func Held(place []byte) string {
	sum := sha256.Sum256(place)
	return HeldPrefix + hex.EncodeToString(sum[:])
}
