package abilities

import "github.com/yekbar-go/yekbar"

// These abilities are for yekbartest.Reset. They are no fields of Set, because no store has both.

// A MemoryStore can empty itself. No store with a database has such a method.
type MemoryStore interface {
	Reset(by yekbar.Actor)
}

// Memory returns the store as a MemoryStore, if it is one.
func (s *Set) Memory() (MemoryStore, bool) { return yekbar.Find[MemoryStore](s.store) }

// ForgetInstallation makes a store that remembers the installation's ID read it again.
func (s *Set) ForgetInstallation() {
	if store, ok := yekbar.Find[interface{ ForgetInstallation() }](s.store); ok {
		store.ForgetInstallation()
	}
}
