// Package memtest is memstore for Yekbar's own tests: with its whole contract, as the package whole
// explains, and with a clock and backups.
package memtest

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A Store is a whole memstore.
type Store struct {
	whole.Store[*memstore.Tx]
	controls
	public *memstore.Store
}

// controls are the further methods of memstore's backend, which explains them.
type controls interface {
	Get(key string) (value []byte, ok bool)
	Claims() int
	Begin(ctx context.Context) (*memstore.Tx, error)
	Later(d time.Duration)
	MoveDueTimes(d time.Duration)
	AwaitWaiters(ctx context.Context, n int) error

	Backup() *memstore.Store
	Dump() *memstore.Store
	GoBackTo(backup *memstore.Store)
	Reset(by yekbar.Actor)
}

// New returns an empty store.
func New() *Store { return Of(memstore.New()) }

// NewWith is New with a configuration.
func NewWith(c memstore.Config) *Store { return Of(memstore.NewWith(c)) }

// Of returns the whole of a memstore.
func Of(s *memstore.Store) *Store { return &Store{whole.Of(s), s.Unwrap().(controls), s} }

// Backup returns a new store with all that is committed now.
func (s *Store) Backup() *Store { return Of(s.controls.Backup()) }

// Dump is Backup for a database that shows when it was loaded from a dump.
func (s *Store) Dump() *Store { return Of(s.controls.Dump()) }

// GoBackTo restores a Backup in place.
func (s *Store) GoBackTo(backup *Store) { s.controls.GoBackTo(backup.public) }
