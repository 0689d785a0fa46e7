package operate

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/trail"
)

// A story is made in three parts:
//
//	story_claims.go  finds the claims of an ID in all consumers
//	story_links.go   follows the links to causes and consequences
//	story_tree.go    arranges what was found, without I/O

// maxSteps bounds a story.
const maxSteps = 200

// A Story has the states of the messages with one ID, their causes and their
// consequences. It has no payloads, results or answers. But errors can contain data.
type Story struct {
	ID    string // as it was asked for
	Now   time.Time
	Steps []*Step // depth first, at most 200
	Cut   bool    // there are more steps
	// Incomplete are the consumers whose claims were not all searched. That is usual for
	// one with many IDs that have no source, or with many scopes. After SearchAll only those
	// remain that store long identities as hashes.
	Incomplete  []string
	Linked      bool      // links were found
	NotMigrated bool      // links and history are missing
	Watermark   time.Time // the latest one: older claims may be deleted
}

// StoryOptions are the options of Operator.Story.
type StoryOptions struct {
	// SearchAll reads all claims of a consumer if jumping through them is not enough. That
	// takes about a second for each million.
	SearchAll bool
}

// The kinds of steps.
const (
	StepRequest  = "request" // of httpkey
	StepMessage  = "message" // in the outbox
	StepConsumer = "consumer"
	StepEffect   = "effect"
)

// The states of steps.
const (
	StepApplied   = "applied"
	StepOutdated  = "outdated" // it was held, and then skipped: see yekbar.Config.Entity
	StepParked    = "parked"
	StepDead      = "dead"
	StepDiscarded = "discarded"
	StepUnknown   = "unknown"   // an effect whose call may have been made
	StepFailing   = "failing"   // no claim yet, but failed attempts
	StepWaiting   = "waiting"   // in the outbox
	StepSent      = "sent"      // by the outbox
	StepUnclaimed = "unclaimed" // the consumer reads the topic, and has no claim yet
	StepGone      = "gone"      // the claim was pruned or forgotten
)

// A Step is one message in one place.
type Step struct {
	Depth     int    // 0 for roots
	Kind      string // one of the kinds above
	Name      string // the consumer, effect or topic
	MessageID string // the claim's key; in the outbox, the one it will get
	ID        string // the bare ID
	Asked     bool   // it has the ID that was asked for
	State     string // one of the states above
	HeldAs    string // why it is parked or dead
	Erased    bool   // or expired, so that it can't be restored
	// At is when the claim got its state, or when the message was added to the outbox. It is
	// zero if that is unknown.
	At       time.Time
	Position int64 // of the outbox's row, if it still exists
	// Events are the last 30, oldest first. A step that succeeded at once has none.
	Events []Event
}

// An Event is something that happened to a step.
type Event struct {
	At   time.Time // may be zero
	Kind string    // "failed", "died", "call", "applied", or an audit action such as "replay"
	By   string
	// Reason is the person's. For "died" it is the reason for which the message was held.
	Reason   string
	Error    string
	Release  string // in which the error happened, if that is known
	Attempts int    // for "call", the number of calls
	Batch    string // of a bulk replay
}

// Story returns the story of a bare ID, or of a claim's whole message_id. If nothing is
// found, Steps is empty. Don't conclude that there is no claim unless Incomplete is empty too.
func (o *Operator) Story(ctx context.Context, id string, options StoryOptions) (*Story, error) {
	s := &storyteller{o: o, reader: o.can.Trail(), story: &Story{ID: id}, byKey: map[nodeKey]*node{}}
	var err error
	if s.story.Now, err = o.Now(ctx); err != nil {
		return nil, err
	}
	if err := s.readConsumers(ctx); err != nil {
		return nil, err
	}
	if err := s.findAsked(ctx, id, options); err != nil {
		return nil, err
	}
	for _, read := range []func(context.Context) error{s.followLinks, s.readRecords, s.readOutbox, s.readCalls} {
		if err := read(ctx); err != nil {
			return nil, err
		}
	}
	s.addUnclaimed()
	if err := s.readHistory(ctx); err != nil {
		return nil, err
	}
	s.arrange()
	for _, step := range s.story.Steps {
		for i, e := range step.Events {
			step.Events[i].Error = withoutNames(&yekbar.HeldMessage{Consumer: step.Name, MessageID: step.MessageID}, e.Error)
		}
	}
	return s.story, nil
}

// A storyteller collects the nodes of one story.
type storyteller struct {
	o         *Operator
	reader    trail.Reader
	story     *Story
	consumers []*storyConsumer
	asked     []wanted
	nodes     []*node // in the order in which they were found
	byKey     map[nodeKey]*node
}

// A nodeKey names a claim by its consumer and key, or a message by its topic and identity.
type nodeKey struct {
	message   bool
	name, key string
}

// A node is a step, with its rows.
type node struct {
	nodeKey
	identity
	link     *trail.Link      // of a message or an effect
	row      *trail.OutboxRow // of a message
	record   *trail.Record    // of a claim; nil: not read yet
	calls    yekbar.EffectCalls
	history  []yekbar.AuditEntry // newest first
	expected bool                // the consumer has no claim, but reads the topic of parent

	parent *node
}

// An identity has the parts of a key.
type identity struct {
	trail.Prefix
	id string
}

func identityOf(key string) identity {
	scope, source, id := yekbar.SplitIdentity(key)
	return identity{trail.Prefix{Scope: scope, Source: source}, id}
}

// mayBe reports whether two identities can be those of one message. Consumers choose their
// own scopes, and may take the ID without its source.
func (a identity) mayBe(b identity) bool {
	alike := func(a, b string) bool { return a == b || a == "" || b == "" }
	return a.id == b.id && alike(a.Source, b.Source) && alike(a.Scope, b.Scope)
}

// add returns the node of a key, and adds it if it is new. It returns nil if the story is full.
func (s *storyteller) add(k nodeKey, id identity) *node {
	n := s.byKey[k]
	switch {
	case n != nil:
	case len(s.nodes) == maxSteps:
		s.story.Cut = true
	default:
		n = &node{nodeKey: k, identity: id}
		s.nodes, s.byKey[k] = append(s.nodes, n), n
	}
	return n
}

// full reports whether further searches would change nothing.
func (s *storyteller) full() bool { return s.story.Cut && len(s.nodes) == maxSteps }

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
	all = slices.DeleteFunc(all, func(c trail.Consumer) bool { return onlyMarks(c.Name, c.Subscription) })
	searches, err := newClaimSearches(ctx, s.reader, lists.Map(all, func(c trail.Consumer) string { return c.Name })...)
	if err != nil {
		return err
	}
	activity, err := s.o.Activity(ctx, time.Hour)
	if errors.Is(err, yekbar.ErrNotMigrated) || errors.Is(err, yekbar.ErrUnsupported) {
		activity = &Activity{}
	} else if err != nil {
		return err
	}
	for i, c := range all {
		sc := &storyConsumer{claimSearch: searches[i], Consumer: c, kind: StepConsumer}
		series := activity.Consumers[c.Name]
		switch {
		case IsEffect(yekbar.ConsumerStatus{Subscription: c.Subscription}):
			sc.kind = StepEffect
		case series != nil && series.Kind == "http", c.Subscription == "" && slices.ContainsFunc(sc.Prefixes, isRoute):
			sc.kind = StepRequest
		case series != nil:
			sc.topics = series.Topics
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

// unlessNotMigrated notes that the tables are too old for a read.
func (s *storyteller) unlessNotMigrated(err error) error {
	if errors.Is(err, yekbar.ErrNotMigrated) {
		s.story.NotMigrated = true
		return nil
	}
	return err
}
