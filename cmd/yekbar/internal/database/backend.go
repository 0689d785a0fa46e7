package database

import (
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// A Backend is the whole contract of a sqlstore, which commands need beside the methods for users.
type Backend interface {
	storage.Backend
	storage.SQLStore
	storage.Migrator
}

// BackendOf returns the backend of a store.
func BackendOf(store *sqlstore.Store) Backend { return store.Unwrap().(Backend) }
