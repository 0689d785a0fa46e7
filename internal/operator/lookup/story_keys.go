package lookup

import (
	"context"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

const (
	// maxKeyed bounds the messages that are found by a key. It leaves room for three further steps
	// of each.
	maxKeyed = maxSteps / 4
	// maxKeyLinks bounds the links that are read for them. A message may have several.
	maxKeyLinks = 3 * maxKeyed
)

// findKeyed adds the newest messages whose ordering key or subject is the text.
func (s *storyteller) findKeyed(ctx context.Context, text string, options StoryOptions) error {
	if text == "" {
		return nil
	}

	links, err := s.readKeyLinks(ctx, text, options)
	if err != nil {
		return err
	}

	// A held message can be older than all links, and may need a person. So these messages come first.
	readsHeld := options.SearchAll || (s.searcher.Thorough && (len(s.nodes) == 0 || len(links) > 0))
	if readsHeld {
		held, err := s.reader.HeldWithKey(ctx, text, !options.NoSubjects, maxKeyed+1)
		if err != nil {
			return err
		}
		for _, k := range held {
			s.addKeyed(trail.KeyLink{Keyed: sqlvalue.Keyed{Name: k.Consumer, MessageID: k.Key}})
		}
	}

	for _, l := range links {
		isSuperseded, err := s.isSuperseded(ctx, l)
		if err != nil {
			return err
		}
		if !isSuperseded {
			s.addKeyed(l)
		}
	}

	// Only its own link has the cause of a message, and its position in the outbox.
	var keyed []Wanted
	for _, n := range s.nodes {
		if n.keyed {
			keyed = append(keyed, Wanted{Identity: identityOf(n.key)})
		}
	}
	return s.findLinks(ctx, keyed)
}

// readKeyLinks returns the newest links of an ordering key and of such a subject, newest first.
func (s *storyteller) readKeyLinks(ctx context.Context, text string, options StoryOptions) (all []trail.KeyLink, _ error) {
	keys := []sqlvalue.Key{{Text: text}}
	if !options.NoSubjects {
		keys = append(keys, sqlvalue.Key{Text: text, Subject: true})
	}

	for _, key := range keys {
		links, err := s.reader.KeyLinks(ctx, key, maxKeyLinks+1)
		if err != nil {
			return nil, err
		}
		s.story.MoreKeyed = s.story.MoreKeyed || len(links) > maxKeyLinks
		all = append(all, links...)
	}

	slices.SortStableFunc(all, func(a, b trail.KeyLink) int { return b.At.Compare(a.At) })
	return all, nil
}

// isSuperseded reports whether a link names the substitute ID of a message that was applied under
// its real ID. The story would otherwise show that message as applied twice. A message that is
// applied under the substitute itself gets a new link in that transaction.
func (s *storyteller) isSuperseded(ctx context.Context, l trail.KeyLink) (bool, error) {
	isSubstitute := !l.InOutbox && strings.HasPrefix(l.MessageID, messageids.HeldPrefix)
	if !isSubstitute || s.story.Keyed == maxKeyed {
		return false, nil
	}

	records, err := s.reader.Records(ctx, s.consumer(l.Name).Name, []string{l.MessageID})
	r := records[l.MessageID]
	return r.State == "" || (r.State == yekbar.StateApplied && l.At.Before(r.At)), err
}

// addKeyed adds the message of a key link, if there is room for it.
func (s *storyteller) addKeyed(l trail.KeyLink) {
	k := nodeKey{message: true, name: l.Name, key: l.MessageID}
	if !l.InOutbox {
		k = nodeKey{name: s.consumer(l.Name).Name, key: l.MessageID}
	}
	if n := s.byKey[k]; n != nil && n.keyed {
		return
	}
	if s.story.Keyed == maxKeyed {
		s.story.MoreKeyed = true
		return
	}

	n := s.add(k, identityOf(k.key))
	if n == nil {
		return
	}
	n.keyed = true
	s.story.Keyed++
	s.story.Linked = s.story.Linked || !l.At.IsZero()

	// A message of the outbox always has a link. Its own may just have been pruned.
	if n.message && n.link == nil {
		n.link = &trail.Link{Link: sqlvalue.Link{Name: l.Name, MessageID: l.MessageID}, At: l.At}
	}
}

// onlyKeyed reports whether the asked text has turned out to be a key, and no ID.
func (s *storyteller) onlyKeyed() bool {
	return s.story.Keyed > 0 && !slices.ContainsFunc(s.nodes, s.isAskedNode)
}
