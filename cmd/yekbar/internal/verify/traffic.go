package verify

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// traffic records what workers send to the database.
type traffic struct {
	mu      sync.Mutex
	subject subject
	seen    seen // without its progress
	senders map[*worker]*sender
	reads   []string             // of tables, outside the transactions that change them; since the last COMMIT
	usedAt  map[string]time.Time // by table
}

// A subject is the message that traffic looks for.
type subject struct {
	id     string
	tables []string // and routines, of the COMMIT that is tested
	// kinds are those of the message's statements in the clean run. They tell its work
	// from a migration of the same tables.
	kinds map[string]bool
}

type seen struct {
	connected bool
	created   string   // the first table that a worker has created
	wipes     []string // see wipedBy

	// These are about the present message.
	commits    []string        // see changedBy
	statements []string        // that have led to these commits
	kinds      map[string]bool // of all its statements
	progress
}

// progress is how far a worker has come with the present message.
type progress struct {
	hasID   bool      // a statement had the message's ID
	touched time.Time // of the first statement with that ID, or with one of the tables
	changed time.Time // of the first statement since the ID that changes one of the tables
}

// A sender has the traffic of one worker.
type sender struct {
	progress
	kinds   map[string]bool  // of all its statements
	lastNew time.Time        // when it last sent a new kind
	open    map[int][]string // by connection: the statements of its open transaction
}

var (
	rollback    = regexp.MustCompile(`(?i)^\s*rollback[\s;]*$`)
	defining    = regexp.MustCompile(`(?i)^\s*(create|alter|drop)\s`)
	createTable = regexp.MustCompile(`(?i)\bcreate\s+table\s+(?:if\s+not\s+exists\s+)?([^\s(]+)`)
)

func newTraffic() *traffic {
	return &traffic{seen: seen{kinds: map[string]bool{}}, senders: map[*worker]*sender{}, usedAt: map[string]time.Time{}}
}

// reset begins the record of a message.
func (t *traffic) reset(s subject) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.subject = s
	t.seen.commits = nil
	t.seen.statements = nil
	t.reads = nil
	t.seen.kinds = map[string]bool{}
	for _, w := range t.senders {
		w.progress = progress{}
		clear(w.open)
	}
}

// read returns the record, with the progress of all workers but one.
func (t *traffic) read(except *worker) seen {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.seen
	s.kinds = maps.Clone(s.kinds)
	for w, of := range t.senders {
		if w != except {
			s.progress = progress{s.hasID || of.hasID, cmp.Or(s.touched, of.touched), cmp.Or(s.changed, of.changed)}
		}
	}
	return s
}

// lastNew returns when a worker last sent a new kind of statement, or the zero time.
func (t *traffic) lastNew(w *worker) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.senders[w], &sender{}).lastNew
}

// lastUse returns when a statement last named a table, or the zero time.
func (t *traffic) lastUse(table string) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.usedAt[table]
}

func (t *traffic) note(w *worker, n names, m proxy.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seen.connected = true
	if t.senders[w] == nil {
		t.senders[w] = &sender{kinds: map[string]bool{}, open: map[int][]string{}}
	}
	s, kind := t.senders[w], kindOf(m.Text)
	if !s.kinds[kind] {
		s.kinds[kind], s.lastNew = true, time.Now()
	}
	t.seen.kinds[kind] = !defining.MatchString(m.Text)
	if found := createTable.FindStringSubmatch(m.Text); found != nil && !strings.Contains(found[1], "yekbar") {
		t.seen.created = cmp.Or(t.seen.created, unquote.Replace(found[1]))
	}
	for _, wipe := range n.wipedBy(m.Text) {
		if !slices.Contains(t.seen.wipes, wipe) {
			t.seen.wipes = append(t.seen.wipes, wipe)
		}
	}
	for _, table := range mentioned(n.tables, m.Text) {
		t.usedAt[table] = time.Now()
	}
	t.noteTransaction(s, n, m)
	if id := []byte(t.subject.id); len(id) > 0 {
		s.hasID = s.hasID || bytes.Contains(m.Raw, id) || strings.Contains(m.Text, hex.EncodeToString(id))
	}
	if s.changed.IsZero() && s.hasID && len(mentioned(t.subject.tables, n.changedBy(m.Text))) > 0 {
		s.changed = time.Now()
	}
	if s.touched.IsZero() && (s.hasID || (t.subject.kinds[kind] && len(mentioned(t.subject.tables, m.Text)) > 0)) {
		s.touched = time.Now()
	}
}

// noteTransaction finds the COMMITs that change the worker's tables, and the statements that
// lead to them: those of their transactions, and earlier reads such as a look for the ID.
func (t *traffic) noteTransaction(s *sender, n names, m proxy.Message) {
	open := s.open[m.Connection]
	if ends := len(m.Commits) > 0 || rollback.MatchString(m.Text); !ends {
		if m.Text != "" {
			s.open[m.Connection] = append(open, m.Text)
		}
		return
	}
	delete(s.open, m.Connection)

	if changes := n.changedBy(m.Commits...); changes != "" {
		t.seen.commits = append(t.seen.commits, changes)
		t.seen.statements = slices.Concat(t.seen.statements, t.reads, open)
		t.reads = nil
		return
	}
	for _, text := range append(open, m.Text) {
		isRead := len(mentioned(n.tables, text)) > 0 && !defining.MatchString(text)
		if isRead && !slices.ContainsFunc(t.reads, func(read string) bool { return kindOf(read) == kindOf(text) }) {
			t.reads = append(t.reads, text)
		}
	}
}

// olderThan reports whether something has happened, and at least so long ago.
func olderThan(at time.Time, d time.Duration) bool { return !at.IsZero() && time.Since(at) >= d }
