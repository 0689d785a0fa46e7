package yekbar

import (
	"context"
	"time"
)

// An EntityStore keeps the highest version of each entity of a consumer, for
// Config.Entity. Its sessions are EntitySessions.
//
// Only ResetEntity deletes a row: a held message of any age may still need it. The rows
// follow a consumer to a new name. If both names have an entity, the higher version stays.
// On tables before version 6, both methods return ErrNotMigrated.
type EntityStore interface {
	// Entities returns up to limit entities, the highest version first. If name is not "",
	// it returns only that one.
	Entities(ctx context.Context, consumer, name string, limit int) ([]StoredEntity, error)
	// ResetEntity gives an entity the version of to, or deletes its row if to is nil. The
	// error is ErrChanged unless the entity has the version of from. The audit log's action
	// is "reset". The entry belongs to the message that had raised the version, and its
	// Detail has the name and both versions.
	ResetEntity(ctx context.Context, consumer string, from Entity, to *Entity, by Actor) error
}

// An EntitySession keeps the versions of entities in a handler's transaction.
type EntitySession interface {
	Session
	// RaiseVersions locks entities until the transaction ends, also new ones. It stores
	// each that is new, or has a higher version of the same kind. It returns the versions
	// that are stored then, in any order. It also sets the MessageID of each of es to the
	// stored one. A store that leaves that out hides ties: see [Tied].
	//
	// The caller has sorted the entities by name, and names each once. wait is as
	// Claim.Wait.
	RaiseVersions(ctx context.Context, consumer string, es []StoredEntity, wait time.Duration) ([]Entity, error)
	// Record writes By, Action, Consumer and MessageID of e to the audit log.
	Record(ctx context.Context, e AuditEntry) error
}

// A StoredEntity is a row of the table entity_versions.
type StoredEntity struct {
	Entity
	MessageID string    // the message that raised the version; "" after a reset
	At        time.Time // when, by the database's clock; the store sets it
}
