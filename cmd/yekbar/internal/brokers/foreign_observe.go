package brokers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// Sightings say what a worker has asked of the broker.
type Sightings struct {
	Facts  []string // sentences
	Flags  []string // of verify, which would fit these facts
	Likely string   // the cause, if the broker knows it better than verify
}

// maxFacts limits the facts about a worker that makes up names.
const maxFacts = 12

// A Restart runs a new worker that reaches the broker at another address. latest returns
// when that worker was last seen to do something new, or the zero time.
type Restart func(serverURL, host string, latest func() time.Time) error

// Observe finds out what a worker does that doesn't take its message.
func (f *Foreign) Observe(ctx context.Context, restart Restart) (s Sightings) {
	if err := f.observe(ctx, &s, restart); err != nil {
		s.note("The worker's requests to the broker could not be watched: %v.", f.url.Clean(err))
	}
	return s
}

func (s *Sightings) note(format string, args ...any) {
	if fact := fmt.Sprintf(format, args...); len(s.Facts) < maxFacts && !slices.Contains(s.Facts, fact) {
		s.Facts = append(s.Facts, fact)
	}
}

// suggest adds a flag, unless this run has that value already.
func (s *Sightings) suggest(flag, value string, have ...string) {
	flag += " " + words.ShellQuote(value)
	if len(s.Flags) < maxFacts && !slices.Contains(have, value) && !slices.Contains(s.Flags, flag) {
		s.Flags = append(s.Flags, flag)
	}
}

// watch starts the worker once more, behind a proxy, and gives its requests to see. The
// other runs have no proxy there, because it can't read every connection.
func (f *Foreign) watch(s *Sightings, restart Restart, see func(proxy.Message)) error {
	if f.url.Secure() {
		s.note("The worker's requests to the broker can't be watched, because they use TLS.")
		return nil
	}
	p, err := proxy.New(f.url.Scheme() + "://" + f.Hosts[0])
	if err != nil {
		return err
	}
	var (
		mu     sync.Mutex
		latest time.Time
	)
	nothing := "The worker doesn't connect to the broker that BROKER_URL names."
	p.Watch(func(m proxy.Message) {
		mu.Lock()
		defer mu.Unlock()
		nothing = "The worker connects to the broker, but asks for no messages."
		known := len(s.Facts)
		see(m)
		if len(s.Facts) > known {
			latest = time.Now()
		}
	})
	err = restart(f.url.Via(p.Address()), p.Address(), func() time.Time {
		mu.Lock()
		defer mu.Unlock()
		return latest
	})
	if unreadable := p.Close(); unreadable != nil {
		return unreadable
	}
	if err == nil && latest.IsZero() {
		s.note("%s", nothing)
	}
	return err
}
