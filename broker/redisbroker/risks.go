package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// Risks implements broker.Examined. It looks for settings that can delete the stream, and
// for entries that were removed before the group read them. It asks the master that has the
// stream. The user needs the commands INFO and PTTL; without them, Risks returns the risks that it
// could find, and errors.ErrUnsupported.
func (s *Source) Risks(ctx context.Context) ([]broker.Risk, error) {
	progress, err := s.progress(ctx)
	if err != nil {
		return nil, s.risksProblem(err)
	}
	info, infoErr := serverInfo(ctx, s.client, s.config.Stream)
	left, leftErr := s.client.PTTL(ctx, s.config.Stream).Result()

	var risks []broker.Risk
	add := func(mend, text string, args ...any) {
		risks = append(risks, broker.Risk{Text: fmt.Sprintf(text, args...), Mend: mend})
	}

	policy := info["maxmemory_policy"]
	hasMemoryLimit := info["maxmemory"] != "0"
	expires := left > 0 // it is negative if the stream has no time to live
	mayBeEvicted := strings.HasPrefix(policy, "allkeys-") || (strings.HasPrefix(policy, "volatile-") && expires)
	if hasMemoryLimit && mayBeEvicted {
		add("set maxmemory-policy to noeviction: then publishing waits for memory",
			"when its memory is full, the server deletes whole streams, with all that is in them (maxmemory-policy is %s)", policy)
	}
	if expires {
		add("redis-cli persist "+s.config.Stream, "the stream %q expires in %v, with all that is in it", s.config.Stream, left.Round(time.Second))
	}

	if info["aof_enabled"] == "0" {
		add("run CONFIG SET appendonly yes, and then put that into the server's configuration. A restart with the new setting alone can lose all data. You need no log if a replica takes over whenever the server ends",
			"the server keeps no log of its writes (appendonly no): a restart loses what came since the last snapshot, or stream and group")
	}

	progress.read = progress.passed(s.bookmark.Load())
	if loss := progress.loss(s.config.Stream, s.config.Group); loss != "" {
		add("trim by a larger MAXLEN or an older MINID, from Redis 8.2 on with ACKED; have the producers send again", "%s", loss)
	}
	return risks, s.risksProblem(errors.Join(infoErr, leftErr))
}

// risksProblem says why Risks could not look. Hosted servers often lack the commands, and nobody
// can repair that.
func (s *Source) risksProblem(err error) error {
	if mayBeForbidden(err) {
		return fmt.Errorf("%w: the server's settings were not checked, because it refuses INFO, PTTL or XINFO STREAM: %w", errors.ErrUnsupported, err)
	}
	return s.problem(err, "looking for what may delete messages")
}

// A progress says how far a group has read its stream, and what the stream still has.
type progress struct {
	length int64
	added  int64 // all entries that the stream ever had; -1 before Redis 7
	read   int64 // those that the group has read; -1 if the server does not know

	first     entryID // the stream's oldest entry
	last      entryID // the last one that was added
	deleted   entryID // the highest one that XDEL removed; 0-0 before Redis 7
	delivered entryID // the last one that the group has read
}

// progressScript returns the fields of a progress, in their order. Argument: group.
var progressScript = newScript(luaGroup + `
local g = group()
if g.err then return g end
local s = fields(redis.call('XINFO', 'STREAM', KEYS[1]))
return {s.length, s['entries-added'] or -1, g['entries-read'] or -1,
  s['first-entry'] and s['first-entry'][1] or '0-0', s['last-generated-id'],
  s['max-deleted-entry-id'] or '0-0', g['last-delivered-id']}`)

func (s *Source) progress(ctx context.Context) (p progress, err error) {
	reply, err := s.script(ctx, progressScript)
	if err != nil {
		return p, err
	}

	counts := []*int64{&p.length, &p.added, &p.read}
	ids := []*entryID{&p.first, &p.last, &p.deleted, &p.delivered}
	parts, err := list(reply)
	if err != nil || len(parts) != len(counts)+len(ids) {
		return p, errReply
	}

	for i, count := range counts {
		*count, err = number(parts[i])
		if err != nil {
			return p, err
		}
	}
	for i, id := range ids {
		*id, err = parseID(fmt.Sprint(parts[len(counts)+i]))
		if err != nil {
			return p, errReply
		}
	}
	return p, nil
}

// loss describes the entries that were removed ahead of the group; "" means none.
//
// The group's lag can't tell: Redis 8 limits it to the stream's length. The count of read
// entries alone can't either: Redis 7.0 has an old one after a restart or a failover. So
// the IDs must show a gap, too.
func (p progress) loss(stream, group string) string {
	gap := p.delivered.next().before(p.first)
	certain := (p.length == 0 && p.delivered.before(p.last)) || p.delivered.before(p.deleted)
	missing := p.added - p.read - p.length
	removed := fmt.Sprintf("removed from the stream %q before the group %q read them", stream, group)
	counted := p.read >= 0

	switch {
	case !gap && !certain, p.added == p.length:
		return ""
	case p.delivered == entryID{}:
		if p.added < 0 && !certain {
			return "" // the stream may never have been trimmed
		}
		return fmt.Sprintf("entries were removed from the stream %q, and the group %q has read nothing yet: it will never get them", stream, group)
	case counted && missing > 0:
		return fmt.Sprintf("about %d entries were %s: their messages are lost", missing, removed) + p.doubt()
	case certain:
		return fmt.Sprintf("entries were %s: their messages are lost", removed)
	case counted:
		return ""
	}
	return fmt.Sprintf("entries may have been %s: it has read up to %v, and the stream now begins at %v", removed, p.delivered, p.first)
}
