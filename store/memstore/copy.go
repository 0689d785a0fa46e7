package memstore

import "context"

// Dump is Backup for a database that shows when it was loaded from a dump, as PostgreSQL does. In the
// new store, effects and relays are paused until yekbar recover or yekbar resume --all.
func (s *backend) Dump() *Store {
	b := s.Backup()
	b.backend.isCopy = true
	return b
}

// IsCopy implements storage.Backend. It reports whether the store's content
// comes from Dump, and nobody has accepted that.
func (s *backend) IsCopy(context.Context) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCopy, nil
}

// AcceptCopy is for yekbar recover and yekbar resume --all. It makes IsCopy false.
func (s *backend) AcceptCopy(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isCopy = false
	return nil
}
