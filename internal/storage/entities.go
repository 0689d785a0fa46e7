package storage

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// entityVersions keeps the highest version of each entity of a consumer, for yekbar.Config.Entity.
// Session.RaiseVersions writes them.
//
// Only ResetEntity deletes a row: a held message of any age may still need it. The rows
// follow a consumer to a new name. If both names have an entity, the higher version stays.
type entityVersions interface {
	// Entities returns up to limit entities, the highest version first. If name is not "",
	// it returns only that one.
	Entities(ctx context.Context, consumer, name string, limit int) ([]yekbar.StoredEntity, error)
	// ResetEntity gives an entity the version of to, or deletes its row if to is nil. The
	// error is ErrChanged unless the entity has the version of from. The audit log's action
	// is "reset". The entry belongs to the message that had raised the version, and its
	// Detail has the name and both versions.
	ResetEntity(ctx context.Context, consumer string, from yekbar.Entity, to *yekbar.Entity, by yekbar.Actor) error
}
