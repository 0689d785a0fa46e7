package advice

import (
	"testing"
	"time"
)

// soon is how long a message may last after its advice was followed. A killed process needs
// a minute to count as gone, and its peers look once a minute.
const soon = 2 * time.Minute

// A row is one message with its advice.
type row struct {
	name string
	// says is a literal part of the message.
	says string
	// in has the places that must show the message.
	in place
	// cause brings the message about, on an empty site.
	cause func(*site)
	// ways has each alternative that the message offers. Each gets a site of its own.
	ways ways
}

type ways map[string]func(*site)

// A place is where a person meets a message.
type place int

const (
	refusal place = 1 << iota // the error of Run
	logs
	checks // of yekbar doctor and the console

	lasting = logs | checks
)

// follow runs each way of each row twice: deploys stop the old process, or they kill it.
// Short tests only kill, which leaves more behind.
func follow(t *testing.T, rows []row) {
	for _, r := range rows {
		for name, way := range r.ways {
			if !testing.Short() {
				onSite(t, r.name+"/"+name, func(s *site) { r.run(s, way) })
			}
			onSite(t, r.name+"/"+name+", with kills", func(s *site) {
				s.kills = true
				r.run(s, way)
			})
		}
	}
}

func (r row) run(s *site, way func(*site)) {
	r.cause(s)
	s.see(r.in, r.says)
	way(s)
	s.wantAllWell()
}
