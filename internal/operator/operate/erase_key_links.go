package operate

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// A key's links have only its hash. But whoever knows the key can find its messages with them, so
// they are erased with the key.

// erasedLinks is how many links one transaction deletes.
const erasedLinks = 500

// hasKeyLinks reports whether links have the hash of the key, as an ordering key or as a subject. It
// looks at those of all consumers.
func (s *eraseSearch) hasKeyLinks(ctx context.Context) (bool, error) {
	if s.Key == "" {
		return false, nil
	}

	for _, key := range []sqlvalue.Key{{Text: s.Key}, {Text: s.Key, Subject: true}} {
		links, err := s.o.store.Trail().KeyLinks(ctx, key, 1)
		if err != nil || len(links) > 0 {
			return len(links) > 0, err
		}
	}
	return false, nil
}

// eraseKeyLinks deletes the key's links that erasing its messages has left: those of applied and of
// sent messages.
func (s *eraseSearch) eraseKeyLinks(ctx context.Context, r *Erased, by yekbar.Actor) error {
	if !r.KeyLinks {
		return nil
	}
	if err := by.Validate(); err != nil {
		return err
	}

	total := 0
	for deleted := erasedLinks; deleted == erasedLinks; total += deleted {
		var err error
		if deleted, err = s.eraser.EraseKeyLinks(ctx, s.Key, s.Consumer, erasedLinks); err != nil {
			return err
		}
	}

	// The links may all have gone with their messages, or belong to other consumers.
	r.KeyLinks = total > 0
	if total == 0 {
		return nil
	}

	// The entry names no message, and must not name the key.
	return s.o.store.Record(ctx, yekbar.AuditEntry{Action: audit.Erase, Consumer: s.Consumer, By: by})
}
