// Package whole gives tests a store with its whole contract, which they can call or wrap.
//
// A store's own type has only the methods for users, and workers call its backend. So a wrapper that
// embeds a store and overrides Hold would be passed over, and its test would show nothing. Embed a
// [Store] instead. If the wrapper's method then has a wrong signature, the wrapper is no store any
// more, and its test fails.
package whole

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Store has the methods of a store and of its backend.
type Store[Tx any] struct {
	yekbar.Store[Tx]
	storage.Backend
}

// Of returns the whole of a store.
func Of[Tx any](store yekbar.Store[Tx]) Store[Tx] {
	return Store[Tx]{store, Backend(store)}
}

// Backend is storage.Of for a store that has a backend.
func Backend(store any) storage.Backend { return must.Get(storage.Of(store)) }

// An SQL store has these optional interfaces.
type SQL interface {
	storage.SQLStore
	storage.Migrator
	storage.StatementStore
	yekbar.StandbyStore
}

// SQLOf returns the optional interfaces of a store, or nil if it has no database.
func SQLOf(store any) SQL {
	optional, _ := yekbar.Find[SQL](store)
	return optional
}

// Unwrap leads only to the optional interfaces, and never to a backend that could take a wrapper's place.
func (s Store[Tx]) Unwrap() any {
	if optional := SQLOf(s.Backend); optional != nil {
		return struct{ SQL }{optional}
	}
	return nil
}
