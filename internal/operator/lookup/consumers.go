package lookup

import (
	"context"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// A storyConsumer is a consumer, with the layout of its claims.
type storyConsumer struct {
	*claimSearch
	trail.Consumer
	kind        string // of its steps
	topics      []string
	searchedAll bool // for the IDs that were asked for
}

func (s *storyteller) readConsumers(ctx context.Context) error {
	all, err := s.reader.Consumers(ctx)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(c trail.Consumer) bool { return OnlyMarks(c.Name, c.Subscription) })

	searches, err := newClaimSearches(ctx, s.reader, lists.Map(all, func(c trail.Consumer) string { return c.Name })...)
	if err != nil {
		return err
	}
	traffic, err := s.searcher.Traffic(ctx)
	if err != nil {
		return err
	}

	for i, c := range all {
		sc := &storyConsumer{claimSearch: searches[i], Consumer: c, kind: StepConsumer}
		claimsRoutes := c.Subscription == "" && slices.ContainsFunc(sc.Prefixes, isRoute)
		switch {
		case c.Subscription == effect.Subscription:
			sc.kind = StepEffect
		case traffic[c.Name].IsHTTP || claimsRoutes:
			sc.kind = StepRequest
		default:
			sc.topics = traffic[c.Name].Topics
		}

		s.consumers = append(s.consumers, sc)
		if c.Watermark.After(s.story.Watermark) {
			s.story.Watermark = c.Watermark
		}
	}
	return nil
}

// isRoute reports whether httpkey has made a prefix: of a caller, a method and a route.
func isRoute(p trail.Prefix) bool {
	method, _, ok := strings.Cut(p.Source, ":")
	return ok && p.Scope != "" && slices.Contains([]string{"POST", "PUT", "PATCH", "DELETE"}, method)
}

// consumer returns the consumer with this name, or with this former name. A name that only
// a link still knows gets a consumer without claims.
func (s *storyteller) consumer(name string) *storyConsumer {
	for _, c := range s.consumers {
		if c.Name == name || slices.Contains(c.FormerNames, name) {
			return c
		}
	}
	return &storyConsumer{claimSearch: &claimSearch{}, Consumer: trail.Consumer{Name: name}, kind: StepConsumer}
}

// OnlyMarks reports whether the claims of a consumer are httpkey's marks of used keys, and
// no messages.
func OnlyMarks(consumer, subscription string) bool {
	return subscription == "" && strings.HasSuffix(consumer, "/used-keys")
}
