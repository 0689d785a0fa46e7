package mqttbroker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
)

// A session keeps the subscriptions of earlier configurations, and MQTT can't list them. This file
// ends them. It knows them from SourceConfig.FormerSubscriptions, from the roster, or by a stray message.

const (
	// filtersAtOnce is the number of filters in one request. AWS IoT accepts no more.
	filtersAtOnce = 8
	// A topic of n levels matches about 3·2ⁿ filters. These limit the search among them.
	mostStrayLevels = 8
	mostStrayTopics = 20
)

// unsubscribeFormer ends the subscriptions that the configuration names as former ones.
func (s *Source) unsubscribeFormer(ctx context.Context, client *autopaho.ConnectionManager) {
	// If the source had no Group before, it has subscribed to the same filters directly.
	former := slices.Clone(s.config.FormerSubscriptions)
	if s.config.Group != "" {
		former = append(former, s.config.Filters...)
	}
	ended, err := unsubscribe(ctx, client, former)
	s.logEnded(ctx, ended, err)
}

// leftovers returns the subscriptions that the session has from an earlier start.
func (c *SourceConfig) leftovers(earlier entry) []string {
	all := slices.Concat(earlier.Leftovers, subscriptions(earlier.Group, earlier.Filters))
	return slices.DeleteFunc(all, func(f string) bool { return slices.Contains(c.subscriptions(), f) })
}

// endLeftovers ends them once the source has subscribed, so that no message is missed in between.
// The caller has the turn.
func (s *Source) endLeftovers(ctx context.Context, w *watch) {
	if len(w.leftovers) == 0 || s.connection().IsZero() {
		return
	}

	ended, err := s.unsubscribe(ctx, w.leftovers)
	s.logEnded(ctx, ended, err)
	w.ended = append(w.ended, ended...)

	// A server that refuses would refuse again, and its stray messages are dead letters.
	if !s.connection().IsZero() && ctx.Err() == nil {
		w.leftovers = nil
	}
}

// isStray reports whether a message belongs neither to the filters nor to FormerSubscriptions.
func (c *SourceConfig) isStray(p *paho.Publish) bool {
	// The server's word counts, because some servers rewrite topics or have prefixes for filters.
	if id := p.Properties.SubscriptionIdentifier; id != nil && *id == c.subscriptionID() {
		return false
	}
	return !matchesAny(c.Filters, p.Topic) && !matchesAny(c.FormerSubscriptions, p.Topic)
}

// strayError makes a dead letter of a stray message. Its handler was not written for it.
func (c *SourceConfig) strayError() error {
	return fmt.Errorf("it is outside the filters %q, and comes from a former subscription of the session, which the source ends. If it is needed, have it sent again to a topic that a consumer reads", c.Filters)
}

// noteStray has the subscription of a stray message ended. s.mu is held.
func (s *Source) noteStray(p *paho.Publish) {
	if len(s.strayTopics) < mostStrayTopics && s.config.isStray(p) && !slices.Contains(s.strayTopics, p.Topic) {
		s.strayTopics = append(s.strayTopics, p.Topic)
		s.askForCheckIn()
	}
}

// endStrays ends subscriptions that the roster doesn't know, such as those of a refused start. It
// unsubscribes from each filter that matches the topic of a stray message.
func (s *Source) endStrays(ctx context.Context, w *watch) {
	if !w.takeTurn(ctx) {
		return
	}
	defer w.endTurn()

	s.mu.Lock()
	topics := slices.Clone(s.strayTopics[w.straysDone:])
	s.mu.Unlock()

	for _, topic := range topics {
		if s.connection().IsZero() {
			return
		}
		w.straysDone++
		if matchesAny(w.ended, topic) || strings.Count(topic, "/") >= mostStrayLevels {
			continue
		}

		filters := filtersOf(topic)
		if s.config.Group != "" {
			filters = append(filters, subscriptions(s.config.Group, filters)...)
		}
		ended, err := s.unsubscribe(ctx, filters)
		s.logEnded(ctx, ended, err)
		w.ended = append(w.ended, ended...)
	}
}

// filtersOf returns all filters that match a topic.
func filtersOf(topic string) (filters []string) {
	starts := []string{""}
	for level := range strings.SplitSeq(topic, "/") {
		var longer []string
		for _, start := range starts {
			filters = append(filters, start+"#")
			longer = append(longer, start+level+"/", start+"+/")
		}
		starts = longer
	}
	for _, start := range starts {
		filters = append(filters, start+"#", strings.TrimSuffix(start, "/"))
	}
	return slices.DeleteFunc(filters, func(f string) bool { return !matches(f, topic) })
}

func (s *Source) logEnded(ctx context.Context, ended []string, err error) {
	for _, former := range ended {
		s.config.Logger.Info("a former MQTT subscription was ended", "client_id", s.config.ClientID, "former", former)
	}
	if err != nil && ctx.Err() == nil {
		s.config.Logger.Warn("former MQTT subscriptions could not be ended", "client_id", s.config.ClientID, "error", err)
	}
}

func (s *Source) unsubscribe(ctx context.Context, filters []string) (ended []string, err error) {
	return unsubscribe(ctx, s.client, filters)
}

// unsubscribe returns those of the subscriptions that the session had. It goes on after a refusal.
func unsubscribe(ctx context.Context, client *autopaho.ConnectionManager, filters []string) (ended []string, refusal error) {
	for some := range slices.Chunk(filters, filtersAtOnce) {
		ack, err := sendUnsubscribe(ctx, client, &paho.Unsubscribe{Topics: some})
		if ack == nil {
			return ended, err
		}
		if err != nil {
			refusal = err
		}

		// The server has another code for a subscription that didn't exist.
		for i, code := range ack.Reasons {
			if code == packets.UnsubackSuccess && i < len(some) {
				ended = append(ended, some[i])
			}
		}
	}
	return ended, refusal
}

// matchesAny reports whether a topic matches one of the subscriptions, which may be shared ones.
func matchesAny(subscriptions []string, topic string) bool {
	return slices.ContainsFunc(subscriptions, func(filter string) bool {
		if rest, isShared := strings.CutPrefix(filter, "$share/"); isShared {
			_, filter, _ = strings.Cut(rest, "/")
		}
		return matches(filter, topic)
	})
}
