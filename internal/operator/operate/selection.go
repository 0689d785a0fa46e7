package operate

import (
	"context"
	"iter"
	"slices"
	"time"
)

// messagesAtOnce is how many chosen messages a plan keeps in memory, and how many its result lists.
const messagesAtOnce = 5000

// perTransaction is how many messages a store changes, or looks up, at once.
const perTransaction = 500

// A lister lists the messages that match a choice, in the order of their positions. It begins
// after a position; 0: at the start.
type lister func(ctx context.Context, after int64) iter.Seq2[Chosen, error]

// A selection is the messages that a plan changes.
//
// It keeps a small number of messages. Of a large number it keeps only where each page begins and
// ends, and reads a page again when its turn comes. It then takes the messages as they are now,
// but none that has failed later than all the counted ones.
type selection struct {
	count int
	kept  []Chosen // the oldest first; only without pages
	// hasOrdered says that a message may wait for an earlier one of its ordering key.
	hasOrdered bool

	pages       []pageBounds // the oldest first
	list        lister
	oldestFirst bool      // the order of list
	latest      time.Time // the last failure of a counted message
}

// pageBounds has the lowest and the highest position of a page, and the number of its messages.
type pageBounds struct {
	low, high int64
	count     int
}

// add adds a message that was named.
func (s *selection) add(m Chosen) {
	s.kept = append(s.kept, m)
	s.count++
	s.hasOrdered = s.hasOrdered || m.place.ordered
}

// fill counts the messages of first, which lists the same messages as s.list. It selects the
// oldest ones, up to a limit. A limit of 0 is none.
func (s *selection) fill(ctx context.Context, first iter.Seq2[Chosen, error], limit, pageSize int) error {
	for m, err := range first {
		if err != nil {
			return err
		}

		position := m.place.position
		if s.count%pageSize == 0 {
			s.pages = append(s.pages, pageBounds{low: position, high: position})
			s.kept = s.kept[:0]
		}
		page := &s.pages[len(s.pages)-1]
		page.low = min(page.low, position)
		page.high = max(page.high, position)
		page.count++
		s.latest = later(s.latest, m.place.at)
		s.add(m)
	}
	if !s.oldestFirst {
		slices.Reverse(s.pages)
		slices.Reverse(s.kept)
	}

	if len(s.pages) <= 1 {
		s.keep(oldest(s.kept, limit))
		return nil
	}
	s.kept = nil
	if limit > 0 && limit < s.count {
		return s.cut(ctx, limit, pageSize)
	}
	return nil
}

// keep replaces the selection by these messages.
func (s *selection) keep(messages []Chosen) {
	*s = selection{}
	for _, m := range messages {
		s.add(m)
	}
}

// cut drops all but the oldest messages of a selection that has pages.
func (s *selection) cut(ctx context.Context, limit, pageSize int) error {
	last, before := 0, 0
	for before+s.pages[last].count < limit {
		before += s.pages[last].count
		last++
	}
	s.pages = s.pages[:last+1]
	s.pages[last].count = limit - before
	s.count = limit

	// A batch must know its newest message beforehand.
	if limit > pageSize {
		messages, err := s.read(ctx, s.pages[last])
		if len(messages) > 0 {
			s.pages[last].high = messages[len(messages)-1].place.position
		}
		return err
	}

	var all []Chosen
	err := s.eachPage(ctx, func(page []Chosen) error {
		all = append(all, page...)
		return nil
	})
	s.keep(all)
	return err
}

// end returns the position of the newest message. The selection must not be empty.
func (s *selection) end() int64 {
	if len(s.pages) > 0 {
		return s.pages[len(s.pages)-1].high
	}
	return s.kept[len(s.kept)-1].place.position
}

// eachPage calls do for the messages, the oldest first. It never passes more than were counted.
func (s *selection) eachPage(ctx context.Context, do func([]Chosen) error) error {
	if len(s.kept) > 0 {
		return do(s.kept)
	}

	for _, page := range s.pages {
		messages, err := s.read(ctx, page)
		if err == nil && len(messages) > 0 {
			err = do(messages)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// read returns the messages that a page has now, the oldest first.
func (s *selection) read(ctx context.Context, page pageBounds) (messages []Chosen, _ error) {
	after, last := page.high+1, page.low
	if s.oldestFirst {
		after, last = page.low-1, page.high
	}

	for m, err := range s.list(ctx, after) {
		if err != nil {
			return nil, err
		}

		position := m.place.position
		isInside := page.low <= position && position <= page.high
		if isInside && !m.place.at.After(s.latest) {
			messages = append(messages, m)
		}
		if !isInside || position == last {
			break
		}
	}

	if !s.oldestFirst {
		slices.Reverse(messages)
	}
	return oldest(messages, page.count), nil
}

// selectAll returns a selection of the oldest messages of a list that begins with the newest.
func (o *Operator) selectAll(ctx context.Context, list lister, limit int) (selection, error) {
	s := selection{list: list}
	err := s.fill(ctx, list(ctx, 0), limit, o.pageSize)
	return s, err
}

// inParts joins the messages of a list into parts, each for one statement.
func inParts(list iter.Seq2[Chosen, error]) iter.Seq2[[]Chosen, error] {
	return func(yield func([]Chosen, error) bool) {
		var part []Chosen
		for m, err := range list {
			if err != nil {
				yield(nil, err)
				return
			}

			part = append(part, m)
			if len(part) == perTransaction {
				if !yield(part, nil) {
					return
				}
				part = nil
			}
		}
		if len(part) > 0 {
			yield(part, nil)
		}
	}
}

// sift lists the messages that keep returns. It asks keep about many messages at a time.
func sift(list iter.Seq2[Chosen, error], keep func(part []Chosen) ([]Chosen, error)) iter.Seq2[Chosen, error] {
	return func(yield func(Chosen, error) bool) {
		for part, err := range inParts(list) {
			if err == nil {
				part, err = keep(part)
			}
			if err != nil {
				yield(Chosen{}, err)
				return
			}

			for _, m := range part {
				if !yield(m, nil) {
					return
				}
			}
		}
	}
}

// chosenOf lists the messages that choose makes of the rows of a store. It leaves out a row for
// which choose returns false.
func chosenOf[Row any](rows iter.Seq2[Row, error], choose func(Row) (Chosen, bool, error)) iter.Seq2[Chosen, error] {
	return func(yield func(Chosen, error) bool) {
		for row, err := range rows {
			var m Chosen
			var isChosen bool
			if err == nil {
				m, isChosen, err = choose(row)
			}
			if err != nil {
				yield(Chosen{}, err)
				return
			}
			if isChosen && !yield(m, nil) {
				return
			}
		}
	}
}

func idsOf(messages []Chosen) []string {
	ids := make([]string, len(messages))
	for i, m := range messages {
		ids[i] = m.ID
	}
	return ids
}
