package brokertest_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
	"github.com/yekbar-go/yekbar/broker/brokertest"
)

// A folder is a queue for the processes of one machine. Each message is a file, whose name
// is NUMBER.ATTEMPTS.DUE.TOKEN. When the time DUE has passed, any source may take the
// message. It does so by renaming the file, which gives it the message until the new DUE.
// Only one process can rename a file with a given name.
type folder struct{ path, topic string }

const folderLease = time.Second

// A place is a file's name.
type place struct {
	number   string
	attempts int
	due      time.Time
	token    string
}

func (p place) name() string {
	return fmt.Sprintf("%s.%d.%d.%s", p.number, p.attempts, p.due.UnixNano(), p.token)
}

func parsePlace(name string) (p place, ok bool) {
	var due int64
	n, err := fmt.Sscanf(strings.ReplaceAll(name, ".", " "), "%s %d %d %s", &p.number, &p.attempts, &due, &p.token)
	p.due = time.Unix(0, due)
	return p, err == nil && n == 4
}

// move renames a file. If another process has renamed it first, it returns ErrLost.
func (f folder) move(from, to place) error {
	err := os.Rename(filepath.Join(f.path, from.name()), filepath.Join(f.path, to.name()))
	return f.problem(err)
}

// problem finds the meaning of an error by its type, never by its text.
func (f folder) problem(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return broker.ErrLost
	}
	return fmt.Errorf("folder %s: %w: %w", f.path, broker.ErrOutage, err)
}

type folderSource struct {
	folder folder
	closed chan struct{}

	mu   sync.Mutex
	held map[*folderDelivery]struct{}
	once sync.Once
}

var _ broker.Source = (*folderSource)(nil)

func newFolderSource(f folder) *folderSource {
	return &folderSource{folder: f, closed: make(chan struct{}), held: map[*folderDelivery]struct{}{}}
}

func (s *folderSource) Capabilities() broker.Capabilities {
	return broker.Capabilities{
		StableID:    true, // NUMBER stays the same
		Counts:      true,
		NackDelay:   true,
		Lease:       folderLease,
		Extendable:  true,
		Order:       broker.Unordered, // a message that is given back comes after later ones
		ConfirmsAck: true,             // the file is gone when Ack returns nil

		Subscription: "folder " + s.folder.topic,
	}
}

func (s *folderSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	for {
		ds, err := s.take(ctx, limit)
		if err != nil || len(ds) > 0 {
			return ds, err
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
		case <-s.closed:
		}
	}
}

// take returns up to limit messages that are due.
func (s *folderSource) take(ctx context.Context, limit int) ([]broker.Delivery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.closed:
		return nil, broker.ErrClosed
	default:
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	files, err := os.ReadDir(s.folder.path)
	if err != nil {
		return nil, fmt.Errorf("folder %s: %w: %w", s.folder.path, broker.ErrOutage, err)
	}
	var ds []broker.Delivery
	size := 0
	for _, file := range files {
		was, ok := parsePlace(file.Name())
		if !ok || was.due.After(time.Now()) {
			continue
		}
		is := place{was.number, was.attempts + 1, time.Now().Add(folderLease), rand.Text()}
		if err := s.folder.move(was, is); errors.Is(err, broker.ErrLost) {
			continue // another source was faster
		} else if err != nil {
			return ds, err
		}
		raw, err := os.ReadFile(filepath.Join(s.folder.path, is.name()))
		if err != nil {
			return ds, s.folder.problem(err) // the message is due again after its lease
		}
		ds = append(ds, s.hold(is, raw))
		size += len(raw)
		if len(ds) == limit || size >= broker.ReceiveBytes {
			break
		}
	}
	return ds, nil
}

// hold returns the delivery of a message that this source has just taken. s.mu is locked.
func (s *folderSource) hold(at place, raw []byte) *folderDelivery {
	d := &folderDelivery{source: s, number: at.number, attempts: at.attempts, place: at, raw: raw}
	s.held[d] = struct{}{}
	d.Begin(time.Now(), folderLease, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.held, d)
	})
	return d
}

func (s *folderSource) Close(context.Context) error {
	var errs []error
	s.once.Do(func() {
		s.mu.Lock()
		close(s.closed)
		held := slices.Collect(maps.Keys(s.held))
		s.mu.Unlock()
		for _, d := range held {
			if d.Lose(broker.ErrLost) {
				errs = append(errs, s.folder.move(d.place, d.back(0)))
			}
		}
	})
	return errors.Join(errs...)
}

type folderDelivery struct {
	adapter.Lease
	source   *folderSource
	number   string
	attempts int
	raw      []byte
	place    place
}

func (d *folderDelivery) Ack(ctx context.Context) error {
	return d.Settle(ctx, func() error {
		return d.source.folder.problem(os.Remove(filepath.Join(d.source.folder.path, d.place.name())))
	})
}

func (d *folderDelivery) Nack(ctx context.Context, delay time.Duration) error {
	return d.Settle(ctx, func() error { return d.source.folder.move(d.place, d.back(delay)) })
}

// back returns the name of the message's file after the message is given back.
func (d *folderDelivery) back(delay time.Duration) place {
	return place{d.number, d.attempts, time.Now().Add(delay), "free"}
}

func (d *folderDelivery) Extend(ctx context.Context) error {
	return d.Lease.Extend(ctx, func() (time.Duration, error) {
		to := d.place
		to.due = time.Now().Add(folderLease)
		err := d.source.folder.move(d.place, to)
		if err == nil {
			d.place = to
		}
		return folderLease, err
	})
}

func (d *folderDelivery) Raw() []byte          { return slices.Clone(d.raw) }
func (d *folderDelivery) Coordinates() string  { return "folder " + d.number }
func (d *folderDelivery) Attempt() (int, bool) { return d.attempts, d.attempts > 1 }

func (d *folderDelivery) Message() (*yekbar.Message, error) {
	var m yekbar.Message
	if err := json.Unmarshal(d.raw, &m); err != nil {
		return nil, fmt.Errorf("file %s: %w", d.place.number, err)
	}
	return &m, nil
}

type folderPublisher struct {
	folders map[string]folder
	calls   adapter.Calls
}

var _ broker.Publisher = (*folderPublisher)(nil)

func (p *folderPublisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	ctx, end, err := p.calls.Begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	errs := make([]error, len(ms))
	for i, m := range ms {
		errs[i] = p.publish(ctx, m)
	}
	return adapter.Result(errs, nil)
}

func (p *folderPublisher) Close(ctx context.Context) error {
	p.calls.Close(ctx)
	return ctx.Err()
}

func (p *folderPublisher) publish(ctx context.Context, m *yekbar.Message) error {
	f, ok := p.folders[m.Topic]
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !ok:
		return fmt.Errorf("topic %q: %w", m.Topic, broker.ErrUnroutable)
	}
	b, err := json.Marshal(m)
	if err != nil {
		return yekbar.Permanent(err)
	}
	return f.put(b)
}

// put writes the file with another name first, so that no source reads half a message.
func (f folder) put(b []byte) error {
	number := fmt.Sprintf("%020d-%s", time.Now().UnixNano(), rand.Text())
	draft := filepath.Join(f.path, "draft-"+number)
	err := os.WriteFile(draft, b, 0o600)
	if err == nil {
		err = os.Rename(draft, filepath.Join(f.path, place{number, 0, time.Now(), "free"}.name()))
	}
	if err != nil {
		return fmt.Errorf("folder %s: %w: %w", f.path, broker.ErrOutage, err)
	}
	return nil
}

func (*folderPublisher) MaxSize() int { return 0 }

func TestFolder(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) *brokertest.Fixture {
		f := folder{t.TempDir(), "orders"}
		return &brokertest.Fixture{
			Topic:      f.topic,
			Unroutable: "nowhere",
			Source:     func(context.Context) (broker.Source, error) { return newFolderSource(f), nil },
			Publisher: func(context.Context) (broker.Publisher, error) {
				return &folderPublisher{folders: map[string]folder{f.topic: f}}, nil
			},
			PublishUndecodable: func(context.Context) ([]byte, error) { return []byte("{half"), f.put([]byte("{half")) },
			HeaderValues:       [][]byte{{0xff, 0}},
		}
	})
}

// TestTheGuideShowsTheExample checks that the code in docs/inside/adding-a-broker.md is that of
// this file.
func TestTheGuideShowsTheExample(t *testing.T) {
	guide, err := os.ReadFile(filepath.Join("..", "..", "docs", "inside", "adding-a-broker.md"))
	if err != nil {
		t.Fatal(err)
	}
	example, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(guide), "```go\n")[1:]
	if len(blocks) < 1 {
		t.Errorf("docs/inside/adding-a-broker.md has %d code blocks, want at least 1", len(blocks))
	}
	for _, b := range blocks {
		code, _, _ := strings.Cut(b, "```")
		if !strings.Contains(string(example), code) {
			t.Errorf("docs/inside/adding-a-broker.md shows code that is not in example_test.go:\n%s", code)
		}
	}
}
