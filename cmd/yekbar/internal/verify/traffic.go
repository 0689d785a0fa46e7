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

// read returns a copy of the record. Its progress combines that of all workers but except, which
// may be nil.
func (t *traffic) read(except *worker) seen {
	t.mu.Lock()
	defer t.mu.Unlock()

	s := t.seen
	s.kinds = maps.Clone(s.kinds)

	for w, sender := range t.senders {
		if w == except {
			continue
		}
		s.hasID = s.hasID || sender.hasID
		s.touched = cmp.Or(s.touched, sender.touched)
		s.changed = cmp.Or(s.changed, sender.changed)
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

// note records a request that a worker has sent to the database. The worker's proxy calls it.
func (t *traffic) note(w *worker, n names, m proxy.Message) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.seen.connected = true
	if t.senders[w] == nil {
		t.senders[w] = &sender{kinds: map[string]bool{}, open: map[int][]string{}}
	}
	s := t.senders[w]

	kind := kindOf(m.Text)
	if !s.kinds[kind] {
		s.kinds[kind] = true
		s.lastNew = time.Now()
	}

	// CREATE, ALTER and DROP belong to a migration, so they don't count as the message's work.
	t.seen.kinds[kind] = !defining.MatchString(m.Text)

	t.noteTables(n, m.Text)
	t.noteTransaction(s, n, m)
	t.noteProgress(s, n, m, kind)
}

// noteTables records which tables a statement creates, wipes and uses.
func (t *traffic) noteTables(n names, text string) {
	created := createTable.FindStringSubmatch(text)
	if created != nil && !strings.Contains(created[1], "yekbar") {
		t.seen.created = cmp.Or(t.seen.created, unquote.Replace(created[1]))
	}

	for _, wipe := range n.wipedBy(text) {
		t.seen.wipes = appendNew(t.seen.wipes, wipe)
	}

	for _, table := range mentioned(n.tables, text) {
		t.usedAt[table] = time.Now()
	}
}

// noteProgress records how far a worker has come with the present message.
func (t *traffic) noteProgress(s *sender, n names, m proxy.Message, kind string) {
	// A client may write the ID into the statement as hexadecimal digits.
	id := []byte(t.subject.id)
	if len(id) > 0 && !s.hasID {
		s.hasID = bytes.Contains(m.Raw, id) || strings.Contains(m.Text, hex.EncodeToString(id))
	}

	if s.hasID && s.changed.IsZero() {
		changesTable := len(mentioned(t.subject.tables, n.changedBy(m.Text))) > 0
		if changesTable {
			s.changed = time.Now()
		}
	}

	if s.touched.IsZero() {
		worksOnTable := t.subject.kinds[kind] && len(mentioned(t.subject.tables, m.Text)) > 0
		if s.hasID || worksOnTable {
			s.touched = time.Now()
		}
	}
}

// noteTransaction finds the COMMITs that change the worker's tables, and the statements that lead
// to them. These are the statements of the transaction, and earlier reads such as a search for
// the message's ID.
func (t *traffic) noteTransaction(s *sender, n names, m proxy.Message) {
	open := s.open[m.Connection]

	endsTransaction := len(m.Commits) > 0 || rollback.MatchString(m.Text)
	if !endsTransaction {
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

	// The transaction has changed nothing, but its reads may lead to a later COMMIT. Each kind of
	// read is kept once, because a worker may poll.
	for _, text := range append(open, m.Text) {
		isRead := len(mentioned(n.tables, text)) > 0 && !defining.MatchString(text)
		sameKind := func(read string) bool { return kindOf(read) == kindOf(text) }
		if isRead && !slices.ContainsFunc(t.reads, sameKind) {
			t.reads = append(t.reads, text)
		}
	}
}

// olderThan reports whether something has happened, and at least so long ago.
func olderThan(at time.Time, d time.Duration) bool { return !at.IsZero() && time.Since(at) >= d }
