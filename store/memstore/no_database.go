package memstore

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handlertx"
	"github.com/yekbar-go/yekbar/internal/run/writeback"
)

// These methods of storage.Backend ask about a server or a pool, and this store has neither.

func (*backend) Validate() error { return nil }

func (*backend) Check(context.Context) error { return nil }

func (*backend) Risks(context.Context) ([]yekbar.Warning, error) { return nil, nil }

func (*backend) Shard(context.Context) (string, error) { return "", nil }

func (s *backend) Pool() (pool any, connections int) { return s, 0 }

func (*backend) PoolGuarded() error { return nil }

func (*backend) SameDatabase(context.Context, any, handlertx.Ask) bool { return false }

func (*backend) OnlyReads(any, string) bool { return false }

func (*backend) UsesOverPool(context.Context, string, handlertx.Ask) ([]writeback.Use, error) {
	return nil, nil
}

// Glance has no statement to save, and true is always a right answer.
func (*backend) Glance(context.Context, string, bool) (due, keys bool) { return true, true }

// ExpectHeadStarts does nothing, because TakeDue looks at all messages.
func (*backend) ExpectHeadStarts(string) {}
