package sqlscan

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/writeback"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Catalog asks a database what stands behind the names in a handler's statements. It asks only for
// the names that it meets, so the size of the database doesn't matter. The zero value is ready for
// use, with one dialect. It is safe for concurrent use.
type Catalog struct {
	current atomic.Pointer[edition]

	mu        sync.Mutex // for changes of current
	postponed []string   // texts whose names could not be asked for
}

// An edition has the answers that a Catalog has got. Its objects are never changed.
type edition struct {
	objects map[objectName]*object
	texts   *textCache[*text]

	// Between these two times, one caller reads the objects again, while the others go on.
	renewAt  time.Time
	expires  time.Time
	renewing *atomic.Bool
}

// An edition lasts for editionFactor times as long as it took to read, within these limits. So a
// migration is noticed soon, and a slow catalog costs little.
const (
	editionFactor = 50
	minEdition    = time.Second
	maxEdition    = time.Minute

	// maxNames bounds the work for handlers that make up names. Beyond it, the next edition begins empty.
	maxNames = 2000
)

// An Asker sends a query without parameters, and returns its rows. NULL is "". It returns ErrCannotAsk
// if its connection is not free.
type Asker interface {
	AskCatalog(ctx context.Context, query string) ([][]string, error)
}

// ErrCannotAsk says that no query can be sent before the handler's statement.
var ErrCannotAsk = errors.New("the catalog can't be read now")

// ReadingCatalog stands before the error of an Asker.
const ReadingCatalog = "read the catalog, which is needed unless Isolation is set"

// Uses returns what a text does that a handler sends to a pool. With a nil Asker, or if that can't ask,
// it goes by the text alone.
func (c *Catalog) Uses(ctx context.Context, d schema.Dialect, sql string, asker Asker) ([]writeback.Use, error) {
	// No query may come before a statement such as SET TRANSACTION.
	if bare := withoutCatalog(d, sql); asker == nil || !bare.hasNames {
		return bare.uses, nil
	}

	var err error
	if !readsLastResult(d, sql) {
		err = c.renew(ctx, d, asker)
	}
	if err != nil && !errors.Is(err, ErrCannotAsk) {
		return nil, err
	}

	t, err := c.read(ctx, d, sql, asker)
	if err != nil && !errors.Is(err, ErrCannotAsk) {
		return nil, err
	}
	return t.uses, nil
}

// renew reads all known names again if their time is over, and the names of postponed texts.
func (c *Catalog) renew(ctx context.Context, d schema.Dialect, asker Asker) error {
	if old := c.current.Load(); old != nil && old.mustRenew() {
		var names []objectName
		if len(old.objects) <= maxNames {
			names = slices.Collect(maps.Keys(old.objects))
		}

		next, err := readEdition(ctx, d, names, asker)
		if err != nil {
			return err
		}
		c.mu.Lock()
		c.current.Store(next)
		c.mu.Unlock()
	}

	c.mu.Lock()
	postponed := c.postponed
	c.postponed = nil
	c.mu.Unlock()
	for _, sql := range postponed {
		if _, err := c.complete(ctx, d, sql, asker); err != nil {
			return err
		}
	}
	return nil
}

func (e *edition) mustRenew() bool {
	now := time.Now()
	return now.After(e.expires) || (now.After(e.renewAt) && !e.renewing.Swap(true))
}

func readEdition(ctx context.Context, d schema.Dialect, names []objectName, asker Asker) (*edition, error) {
	began := time.Now()
	var rows [][]string
	if len(names) > 0 {
		var err error
		if rows, err = asker.AskCatalog(ctx, objectsQuery(d, names)); err != nil {
			return nil, err
		}
	}

	lasts := min(max(editionFactor*time.Since(began), minEdition), maxEdition)
	return &edition{
		objects:  objectsOf(d, names, rows),
		texts:    new(textCache[*text]),
		renewAt:  began.Add(lasts),
		expires:  began.Add(lasts + lasts/4),
		renewing: new(atomic.Bool),
	}, nil
}

// read returns what a text does. With ErrCannotAsk it returns what is known so far, and the next
// call of renew asks for the rest.
func (c *Catalog) read(ctx context.Context, d schema.Dialect, sql string, asker Asker) (*text, error) {
	if e := c.current.Load(); e != nil {
		if t, known := e.texts.get(d, sql); known {
			return t, nil
		}
	}

	if readsLastResult(d, sql) {
		asker = nil
	}
	t, err := c.complete(ctx, d, sql, asker)
	if errors.Is(err, ErrCannotAsk) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.postponed) < maxCached {
			c.postponed = append(c.postponed, sql)
		}
	}
	return t, err
}

// complete asks for the names of a text, and then for the names in their views, routines and triggers.
func (c *Catalog) complete(ctx context.Context, d schema.Dialect, sql string, asker Asker) (*text, error) {
	e := c.current.Load()
	if e == nil {
		e = &edition{objects: map[objectName]*object{}, texts: new(textCache[*text])}
	}

	known := e.objects
	for {
		t, missing := resolve(d, known, sql)
		if len(missing) == 0 {
			e.texts.put(d, sql, t)
			return t, nil
		}
		if asker == nil {
			return t, ErrCannotAsk
		}

		found, err := readEdition(ctx, d, missing, asker)
		if err != nil {
			return t, err
		}
		known = joined(known, found.objects)
		c.add(found)
	}
}

// add adds the objects of new names to the current edition.
func (c *Catalog) add(found *edition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.current.Load(); old != nil {
		grown := *old
		grown.objects = joined(old.objects, found.objects)
		found = &grown
	}
	c.current.Store(found)
}

func joined(a, b map[objectName]*object) map[objectName]*object {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

// lastResult finds what MariaDB and MySQL say about the previous statement.
// It must not match a name of the user, because a pool's statement would then stay unresolved.
var lastResult = regexp.MustCompile(`(?i)\b(row_count|found_rows)\s*\(|@@(\w+\.)?(warning|error)_count\b`)

// readsLastResult reports whether a query that is sent before a text could change its result.
func readsLastResult(d schema.Dialect, sql string) bool {
	return d == schema.MariaDB && lastResult.MatchString(sql)
}

// withoutCatalog returns what a text does if all its names are tables without keys or triggers.
func withoutCatalog(d schema.Dialect, sql string) *text {
	t, known := bareTexts.get(d, sql)
	if !known {
		t, _ = resolve(d, nil, sql)
		bareTexts.put(d, sql, t)
	}
	return t
}

var bareTexts textCache[*text]

// Catalogs has what a store knows of its database's catalog. Each consumer has its own part, so that
// it never waits for a look at another consumer's tables. The zero value is ready for use.
type Catalogs struct {
	byConsumer sync.Map // its values are *Catalog
	sharing    sync.Map // by consumer too; see sharing_catalog.go
}

// Of returns the Catalog of a consumer. That of "" serves all else.
func (cs *Catalogs) Of(consumer string) *Catalog {
	c, known := cs.byConsumer.Load(consumer)
	if !known {
		c, _ = cs.byConsumer.LoadOrStore(consumer, new(Catalog))
	}
	return c.(*Catalog)
}
