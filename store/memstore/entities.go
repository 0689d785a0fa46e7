package memstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage/entitysql"
)

type entityKey struct{ consumer, name string }

// higher returns the row that stays when e is written over old, which may be zero.
func higher(old, e yekbar.StoredEntity) yekbar.StoredEntity {
	if old.Name == "" || (e.IsTime == old.IsTime && e.Version > old.Version) {
		return e
	}
	return old
}

// lockEntity locks an entity as if it were an ordering key.
func (t *Tx) lockEntity(ctx context.Context, k entityKey, wait time.Duration) error {
	for timeout := time.After(wait); ; {
		ended, err := t.lockKey("\x00entity\x00" + k.consumer + "\x00" + k.name)
		if ended == nil {
			return err
		}
		if ok, err := t.s.await(ctx, ended, timeout); !ok {
			return t.claimFailed(fmt.Errorf("memstore: wait for an entity: %w", cmp.Or(err, yekbar.ErrInFlight)))
		}
	}
}

// RaiseVersions implements storage.Session.
func (s session) RaiseVersions(ctx context.Context, consumer string, es []yekbar.StoredEntity, wait time.Duration) (stored []yekbar.Entity, _ error) {
	t := s.t
	for _, e := range es {
		if err := t.lockEntity(ctx, entityKey{consumer, e.Name}, wait); err != nil {
			return nil, err
		}
	}
	t.s.mu.Lock()
	defer t.s.mu.Unlock()
	if t.entities == nil {
		t.entities = map[entityKey]yekbar.StoredEntity{}
	}
	for i, e := range es {
		k := entityKey{consumer, e.Name}
		e.At = t.s.now()
		t.entities[k] = higher(cmp.Or(t.entities[k], t.s.entities[k]), e)
		es[i].MessageID = t.entities[k].MessageID
		stored = append(stored, t.entities[k].Entity)
	}
	return stored, nil
}

// Record implements storage.Session.
func (s session) Record(_ context.Context, e yekbar.AuditEntry) error {
	s.t.s.mu.Lock()
	defer s.t.s.mu.Unlock()
	s.t.recorded = append(s.t.recorded, e)
	return s.t.usable()
}

// Entities implements storage.Backend.
func (s *backend) Entities(_ context.Context, consumer, name string, limit int) (es []yekbar.StoredEntity, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, e := range s.entities {
		if k.consumer == consumer && (name == "" || k.name == name) {
			es = append(es, e)
		}
	}
	slices.SortFunc(es, func(x, y yekbar.StoredEntity) int {
		return cmp.Or(cmp.Compare(y.Version, x.Version), cmp.Compare(x.Name, y.Name))
	})
	return es[:min(max(limit, 0), len(es))], nil
}

// ResetEntity implements storage.Backend. It waits up to 5 s for a handler of the entity.
func (s *backend) ResetEntity(ctx context.Context, consumer string, from yekbar.Entity, to *yekbar.Entity, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	t, err := s.Begin(ctx)
	if err != nil {
		return err
	}
	defer t.rollback() // it only holds the lock
	k := entityKey{consumer, from.Name}
	if err := t.lockEntity(ctx, k, 5*time.Second); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old, ok := s.entities[k]
	if !ok || old.Entity != from {
		return fmt.Errorf("memstore: reset an entity of consumer %q: %w", consumer, yekbar.ErrChanged)
	}
	delete(s.entities, k)
	if to != nil {
		s.entities[k] = yekbar.StoredEntity{Entity: yekbar.Entity{Name: k.name, Version: to.Version, IsTime: to.IsTime}, At: s.now()}
	}
	s.log(yekbar.AuditEntry{Action: audit.ResetVersion, Consumer: consumer, MessageID: old.MessageID, By: by, Detail: entitysql.ResetDetail(from, to)})
	return nil
}

// moveEntities moves entities to a consumer's new name. The caller holds the lock.
func (s *backend) moveEntities(former, name string) {
	for k, e := range s.entities {
		if to := (entityKey{name, k.name}); k.consumer == former {
			s.entities[to] = higher(s.entities[to], e)
			delete(s.entities, k)
		}
	}
}
