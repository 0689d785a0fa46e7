package servers

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// slotCount is the number of slots that all test processes of a clone share.
const slotCount = 2

// LongLease is the lease of a test that is not about leases. No busy machine uses it up.
const LongLease = 30 * time.Second

// Lease returns d. If d is shorter than LongLease, it first waits for a [Slot].
func Lease(t testing.TB, d time.Duration) time.Duration {
	t.Helper()
	if d < LongLease {
		Slot(t)
	}
	return d
}

// Slot waits for one of two slots, and keeps it until the test ends. A test needs one if it
// has a short lease, or loads the machine as a starting server does. The functions that start
// a server for a test call it. Subtests use the slot of their parent.
//
// The wait can take minutes. So call Slot after t.Parallel, and before a time limit begins.
func Slot(t testing.TB) {
	t.Helper()
	s, err := processSlots()
	if err != nil {
		t.Fatal(err)
	}
	u := s.ask(t.Name())
	t.Cleanup(func() {
		if held := s.leave(u); held > 0 {
			t.Attr(testrun.SlotTime, held.String())
		}
	})
	for {
		if got, err := s.try(u); err != nil {
			t.Fatalf("take a slot: %v", err)
		} else if got {
			return
		}
		if !wait.For(t.Context(), 25*time.Millisecond) {
			t.Fatal("the test has ended while it waited for a slot")
		}
	}
}

// ShareSlot lets the subtests of t use one slot together, while any of them needs it. It is
// for a suite whose checks mostly wait for a lease to end.
func ShareSlot(t testing.TB) {
	t.Helper()
	s, err := processSlots()
	if err != nil {
		t.Fatal(err)
	}
	s.share(t.Name())
}

var processSlots = sync.OnceValues(func() (*slots, error) {
	f, err := openFolder()
	if err != nil {
		return nil, err
	}
	return &slots{folder: f.base, parallel: flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)}, nil
})

// slots knows which tests of one process have a slot, and which wait. A slot is the lock of
// a file, so a killed process gives it back.
type slots struct {
	folder   string
	parallel int // how many tests go test runs at the same time

	mu     sync.Mutex
	suites []string // tests whose subtests share a slot
	users  []*slotUser
}

type slotUser struct {
	owner string    // the name of the test, or of its suite
	lock  *os.File  // nil while it waits
	since time.Time // when it got the slot, or the test that it has joined did
}

func (s *slots) share(suite string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suites = append(s.suites, suite)
}

// ask adds a test that waits for a slot.
func (s *slots) ask(test string) *slotUser {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &slotUser{owner: test}
	for _, suite := range s.suites {
		if within(u.owner, suite) {
			u.owner = suite
		}
	}
	s.users = append(s.users, u)
	return u
}

// try gives u a slot if it can have one now.
func (s *slots) try(u *slotUser) (got bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var held *os.File
	waiting := 0
	for _, other := range s.users {
		switch {
		case other.lock == nil:
			waiting++
		case within(u.owner, other.owner):
			u.lock = other.lock
			u.since = other.since
			return true, nil
		default:
			held = other.lock
		}
	}
	// If all running tests wait here, the holder of a slot is idle: go test has no room
	// for its subtests. It would never end, so it lends its slot.
	if waiting >= s.parallel {
		u.lock = held
	}
	for i := 0; i < slotCount && u.lock == nil && err == nil; i++ {
		u.lock, err = tryLock(filepath.Join(s.folder, fmt.Sprint("slot-", i)))
	}
	u.since = time.Now()
	return u.lock != nil, err
}

// leave removes u. The last user of a slot gives it back.
//
// It returns how long the slot was held. It returns zero if u's parent or another check of
// its suite still has the slot, because that test will report the whole time.
func (s *slots) leave(u *slotUser) (held time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users = slices.DeleteFunc(s.users, func(other *slotUser) bool { return other == u })
	if u.lock == nil {
		return 0
	}

	inUse := false
	for _, other := range s.users {
		if other.lock != u.lock {
			continue
		}
		if within(u.owner, other.owner) {
			return 0
		}
		inUse = true
	}
	if !inUse {
		u.lock.Close()
	}
	return time.Since(u.since)
}

// within reports whether test is parent, or one of its subtests.
func within(test, parent string) bool { return strings.HasPrefix(test+"/", parent+"/") }
