package chosenids

import (
	"crypto/sha256"
	"slices"
	"strconv"

	"github.com/yekbar-go/yekbar"
)

// A Hash stands for a list of texts. Hashes are stored, so HashOf must never change.
type Hash [16]byte

// HashOf returns the Hash of the parts.
func HashOf(parts ...string) Hash {
	text := make([]byte, 0, 256) // the usual parts fit, and then need no allocation
	for _, part := range parts { // with their lengths, so that "a", "bc" and "ab", "c" differ
		text = strconv.AppendInt(text, int64(len(part)), 10)
		text = append(text, ':')
		text = append(text, part...)
	}
	sum := sha256.Sum256(text)
	return Hash(sum[:len(Hash{})])
}

// An Author is the message whose handler has chosen an ID.
type Author struct {
	consumer Hash
	identity Hash // as in the consumer's claim
	content  Hash
}

// AuthorOf returns the Author of a handler's outputs.
func AuthorOf(cause yekbar.Cause) Author {
	m := cause.Message

	// A message without a source is known by the place to which it was published. Its topic may
	// only be the name of one consumer's queue.
	sender := m.Source
	if sender == "" {
		sender = m.Header.Get(yekbar.OriginHeader)
	}
	if sender == "" {
		sender = m.Topic
	}

	return Author{
		consumer: HashOf(cause.Consumer),
		identity: HashOf(cause.MessageID),
		content:  HashOf(sender, m.Type, string(m.Fingerprint())),
	}
}

// Is reports whether both are the same message. Two consumers may make their identities in
// different ways, so between consumers the content decides.
func (a Author) Is(other Author) bool {
	if a.consumer == other.consumer {
		return a.identity == other.identity
	}
	return a.content == other.content
}

// Bytes returns a as it is stored.
func (a Author) Bytes() []byte { return slices.Concat(a.consumer[:], a.identity[:], a.content[:]) }

// ReadAuthor undoes Author.Bytes.
func ReadAuthor(stored []byte) Author {
	hashes := Split(stored)
	return Author{consumer: hashes[0], identity: hashes[1], content: hashes[2]}
}

// Split returns the three hashes of a stored text. Missing bytes are zero.
func Split(stored []byte) (hashes [3]Hash) {
	for i := range hashes {
		n := copy(hashes[i][:], stored)
		stored = stored[n:]
	}
	return hashes
}
