package memstore

import "context"

// Dump is Backup for a database that shows when it was loaded from a dump, as PostgreSQL does. In the
// new store, effects and relays are paused until yekbar recover or yekbar resume --all.
func (s *Store) Dump() *Store {
	b := s.Backup()
	b.isCopy = true
	return b
}

// IsCopy is for Yekbar's workers, relays and commands. It reports whether the store's content
// comes from Dump, and nobody has accepted that.
func (s *Store) IsCopy(context.Context) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCopy, nil
}

// AcceptCopy is for yekbar recover and yekbar resume --all. It makes IsCopy false.
func (s *Store) AcceptCopy(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isCopy = false
	return nil
}
