package redisbroker

import (
	"context"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/broker"
)

// This file is about a stream or a group that was deleted, or whose server has lost its data. An
// open source never creates them again: an operator may be replacing them.

// explainDeleted returns the error of an open source whose group is gone.
func (s *Source) explainDeleted(err error) error {
	cure := "create the group again (EnsureGroup, or XGROUP CREATE " + s.config.Stream + " " + s.config.Group + " 0 MKSTREAM), and restart the service"
	if s.ensures {
		cure = "restart the service, which creates it again"
	}
	return fmt.Errorf("%w; the group %q of the stream %q was deleted, or the server lost its data (FLUSHALL, DEL, a restart without appendonly yes): %s",
		classify(err), s.config.Group, s.config.Stream, cure)
}

// groupMark is the part of a bookmark that names the group.
func (s *Source) groupMark() string { return fmt.Sprintf(" of %q %q", s.config.Stream, s.config.Group) }

// Replaces reports whether OpenSource has just created the group, although a worker has read a
// group of this name before. bookmark is that of broker.LossWatch. The worker then calls Continue.
func (s *Source) Replaces(bookmark string) bool {
	return s.createdGroup && strings.Contains(bookmark, s.groupMark())
}

// Continue sets a group that was created again back to the positions in the database. Otherwise
// SourceConfig.Start could skip the entries that have arrived since.
func (s *Source) Continue(ctx context.Context, saved map[string]string) error {
	s.config.Logger.Warn("the group was created again. If its stream was deleted too, the entries that were waiting there are lost",
		"stream", s.config.Stream, "group", s.config.Group)
	if saved[s.config.Stream] == "" {
		return nil
	}
	to, err := parseID(saved[s.config.Stream])
	if err != nil {
		return err
	}

	// A position that the stream doesn't reach is of a deleted stream. A user without the right
	// to XINFO STREAM can't tell.
	if p, err := s.progress(ctx); err == nil && (to.before(p.first) || p.last.next().before(to)) {
		to = entryID{}.next()
	}

	at, err := s.position(ctx)
	if err != nil || !to.before(at) {
		return err
	}
	return s.Rewind(ctx, map[string]string{s.config.Stream: to.String()})
}

// waiting returns the entries that the group has not read.
func (s *Source) waiting(p progress) broker.Loss {
	if p.length == 0 || !p.delivered.before(p.last) {
		return broker.Loss{}
	}
	return s.newLoss(p.delivered.next(), p.last.next())
}

// loseBacklogOfDeleted notes a loss if the stream is not the one in which entries were waiting. A
// stream has no ID. But a new one ends before those entries, or begins after them although
// nothing was trimmed or read.
func (s *Source) loseBacklogOfDeleted(p progress) {
	s.backlog.LoseIf(func(waiting broker.Loss) bool {
		end, err := parseID(waiting.To)
		if err != nil || waiting.Partition != s.config.Stream {
			return false
		}
		last := end.previous()
		untouched := p.added == p.length || p.delivered == entryID{}
		return p.last.before(last) || (untouched && last.before(p.first))
	}, &s.losses)
}
