package httpkey

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// A key belongs to the pattern of its route, and a deploy may widen that pattern. To find the keys
// of the former pattern, the database remembers which patterns a handler's name has lately served.
// This file keeps that list, and widened.go uses it.
//
// A process reads the list only once a minute. So a pattern that had no request for a whole
// retention is protected only from a minute after its next one.

const (
	// readRoutesEvery is how long a process relies on its copy of the list.
	readRoutesEvery = time.Minute
	// renewRouteEvery is how often the list notes that a pattern is still in use.
	renewRouteEvery = time.Hour
	// refreshTimeout limits a read or a write that a request can do without.
	refreshTimeout = time.Second
	// maxRoutes limits the list, in case a router puts whole paths into Request.Pattern.
	maxRoutes = 256
)

// routes is a Handler's copy of the list. It is safe for concurrent use.
type routes struct {
	backend   storage.Backend
	name      string
	retention time.Duration
	timeout   time.Duration // for a read or a write that a request must wait for

	turn    chan struct{} // has a value while a request reads or writes the list
	current atomic.Pointer[routeList]
}

// A routeList is the list at one moment.
type routeList struct {
	usedAt   map[string]time.Time // by pattern, by the database's clock
	readAt   time.Time            // likewise
	staleAt  time.Time            // by this process's clock
	failed   bool                 // the last refresh has failed, so the next one waits until staleAt
	matchers sync.Map             // by a request's pattern: its *formerRoutes
}

// covers reports whether a request with this pattern can begin. Its pattern must be stored first.
func (l *routeList) covers(pattern string) bool {
	if l == nil {
		return false
	}
	_, stored := l.usedAt[pattern]
	return stored || len(l.usedAt) >= maxRoutes
}

// isStale reports whether a request with this pattern should read the list again, or renew its pattern.
func (l *routeList) isStale(pattern string) bool {
	usedAt, stored := l.usedAt[pattern]
	mustRenew := stored && l.readAt.Sub(usedAt) >= renewRouteEvery
	return (mustRenew && !l.failed) || !time.Now().Before(l.staleAt)
}

// formerPattern returns the pattern that has served r before a deploy has widened it, or "".
func (rs *routes) formerPattern(r *http.Request) (string, error) {
	if r.Pattern == "" {
		return "", nil
	}
	list, err := rs.listFor(r.Context(), r.Pattern)
	if err != nil {
		return "", fmt.Errorf("yekbar/httpkey: handler %q can't read or store its routes: %w", rs.name, err)
	}
	if _, stored := list.usedAt[r.Pattern]; !stored {
		return "", nil
	}

	matcher, ok := list.matchers.Load(r.Pattern)
	if !ok {
		matcher = newFormerRoutes(r.Pattern, list.usedAt)
		list.matchers.Store(r.Pattern, matcher)
	}
	return matcher.(*formerRoutes).match(r), nil
}

// listFor returns a list that covers a pattern.
func (rs *routes) listFor(ctx context.Context, pattern string) (*routeList, error) {
	if list := rs.current.Load(); list.covers(pattern) {
		return rs.refreshIfStale(ctx, list, pattern), nil
	}

	ctx, cancel := context.WithTimeout(ctx, rs.timeout)
	defer cancel()
	select {
	case rs.turn <- struct{}{}:
		defer func() { <-rs.turn }()
	case <-ctx.Done():
		return nil, errors.Join(yekbar.ErrUnavailable, ctx.Err())
	}

	if list := rs.current.Load(); list.covers(pattern) {
		return list, nil
	}
	list, err := rs.load(ctx, pattern)
	if err != nil && ctx.Err() != nil {
		err = errors.Join(yekbar.ErrUnavailable, err)
	}
	return list, err
}

// refreshIfStale lets one request read the list again. The others don't wait for that.
func (rs *routes) refreshIfStale(ctx context.Context, list *routeList, pattern string) *routeList {
	if !list.isStale(pattern) {
		return list
	}
	select {
	case rs.turn <- struct{}{}:
		defer func() { <-rs.turn }()
	default:
		return list
	}

	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	if fresh, err := rs.load(ctx, pattern); err == nil {
		return fresh
	}

	// The request's own transaction reports what is wrong with the database.
	kept := &routeList{usedAt: rs.current.Load().usedAt, staleAt: time.Now().Add(readRoutesEvery), failed: true}
	rs.current.Store(kept)
	return kept
}

// load reads the list, and notes the use of a pattern if that is due. The caller has the turn.
func (rs *routes) load(ctx context.Context, pattern string) (*routeList, error) {
	all, now, err := settings.Read(ctx, rs.backend)
	if err != nil {
		return nil, err
	}
	stored := all[rs.name].Routes

	if now.Sub(stored[pattern]) >= renewRouteEvery {
		stored, err = rs.store(ctx, pattern, stored == nil, now)
		if err != nil {
			return nil, err
		}
	}

	list := &routeList{usedAt: rs.withoutExpired(stored, now), readAt: now, staleAt: time.Now().Add(readRoutesEvery)}
	rs.current.Store(list)
	return list, nil
}

// store notes the use of a pattern, and returns the new list.
func (rs *routes) store(ctx context.Context, pattern string, isFirst bool, now time.Time) (usedAt map[string]time.Time, err error) {
	var earlier map[string]time.Time
	if isFirst {
		if earlier, err = rs.fromMinutes(ctx, now); err != nil {
			return nil, err
		}
	}

	err = rs.backend.ChangeSettings(ctx, rs.name, func(s *settings.Settings, now time.Time) {
		usedAt = map[string]time.Time{}
		maps.Copy(usedAt, earlier)
		maps.Copy(usedAt, s.Routes)
		usedAt = rs.withoutExpired(usedAt, now)

		if _, stored := usedAt[pattern]; stored || len(usedAt) < maxRoutes {
			usedAt[pattern] = now
		}
		s.Routes = usedAt
	})
	return usedAt, err
}

// fromMinutes returns the patterns that the statistics know. A list begins with these, because
// keys may be older than the list.
func (rs *routes) fromMinutes(ctx context.Context, now time.Time) (map[string]time.Time, error) {
	rows, err := rs.backend.LastMinutes(ctx, minutes.Wide, now.Add(-minutes.Keep).Truncate(minutes.Wide))
	if err != nil {
		return nil, err
	}

	usedAt := map[string]time.Time{}
	for _, row := range rows {
		if row.Kind != minutes.HTTP || row.Consumer != rs.name {
			continue
		}
		for _, pattern := range row.Topics {
			// Without a pattern, the topic is the handler's name.
			if pattern != rs.name && row.SeenAt.After(usedAt[pattern]) {
				usedAt[pattern] = row.SeenAt
			}
		}
	}
	return usedAt, nil
}

// withoutExpired returns the patterns whose keys may still be within their retention.
func (rs *routes) withoutExpired(usedAt map[string]time.Time, now time.Time) map[string]time.Time {
	kept := maps.Clone(usedAt)
	maps.DeleteFunc(kept, func(_ string, at time.Time) bool {
		// The last use may have come just before the next renewal.
		sinceLastUse := now.Sub(at) - renewRouteEvery - readRoutesEvery
		return rs.retention != yekbar.KeepForever && sinceLastUse > rs.retention
	})
	return kept
}
