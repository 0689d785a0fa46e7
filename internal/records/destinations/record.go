package destinations

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// A Record says where the messages of an outbox go. Relays of later releases read it, so the names
// and the meaning of the values must stay.
type Record struct {
	Programs []string `json:"programs"` // whose relays were admitted
	Routes   []Route  `json:"routes"`
}

// A Relay is a relay that asks to publish.
type Relay struct {
	Program string // its main package, or Unnamed
	Routes  []Route
	// Alone says that the lanes have had no relay for a while.
	Alone bool
}

// A Route leads matching topics to a destination. The first route that matches counts.
type Route struct {
	Pattern string   `json:"pattern,omitempty"` // "": all other topics
	To      []string `json:"to,omitempty"`      // results of Hash; none: the addresses are unknown
	AddedBy string   `json:"added_by,omitempty"`
	// Unopened says that the relay's publisher has not connected yet. Its addresses will follow.
	Unopened bool `json:"-"`
}

// Hash returns addresses in the form in which they are stored. That form must never change.
func Hash(addresses []string) (hashes []string) {
	for _, address := range addresses {
		sum := sha256.Sum256([]byte(address))
		hashes = append(hashes, hex.EncodeToString(sum[:4]))
	}
	slices.Sort(hashes)
	return slices.Compact(hashes)
}

// mostAddresses limits the addresses of a route. A NATS server has a new ID after each restart.
const mostAddresses = 256

// learn adds hashes to the route, and forgets the oldest if they are too many.
func (r *Route) learn(hashes []string) {
	for _, hash := range hashes {
		if !slices.Contains(r.To, hash) {
			r.To = append(slices.Clip(r.To), hash)
		}
	}
	r.To = r.To[max(len(r.To)-mostAddresses, 0):]
}

const (
	// Unnamed stands for a program whose main package is unknown.
	Unnamed = "a program without a name"
	// command runs the relays of any service.
	command = "github.com/yekbar-go/yekbar/cmd/yekbar"
)

// namesService reports whether a program's name tells its service from others.
func namesService(program string) bool { return program != Unnamed && program != command }
