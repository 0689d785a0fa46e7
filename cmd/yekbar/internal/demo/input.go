package demo

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
)

// An input has the orders to publish.
type input struct {
	orders.Source
	count int // approximate number of orders; 0: unknown
	close func() error
}

func openInput(c Config) (*input, error) {
	nothing := func() error { return nil }
	switch c.Input {
	case "":
		return &input{orders.NewMade(c.Orders, c.Seed), c.Orders, nothing}, nil
	case "-":
		r, err := orders.NewReader(c.Stdin)
		if err != nil {
			return nil, fmt.Errorf("--input -: %w", err)
		}
		source, err := peek(r)
		if err != nil {
			return nil, fmt.Errorf("--input -: %w", err)
		}
		return &input{source, 0, nothing}, nil
	}
	f, err := os.Open(c.Input)
	if err != nil {
		return nil, fmt.Errorf("--input: %w", err)
	}
	in, err := readTwice(f)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("--input %s: %w", c.Input, err), f.Close())
	}
	return in, nil
}

// readTwice first counts a file's lines, so that the kills can be spread over
// them, and then reads it from the beginning. The lines of a pipe can't be
// counted, because it can't be read twice.
func readTwice(f *os.File) (*input, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, errors.New("is a directory")
	}
	n := 0
	if info.Mode().IsRegular() {
		r, err := orders.NewReader(f)
		if err != nil {
			return nil, err
		}
		// An error is returned again when the orders are read.
		n, _ = r.Count()
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return nil, err
		}
	}
	r, err := orders.NewReader(f)
	if err != nil {
		return nil, err
	}
	source, err := peek(r)
	if err != nil {
		return nil, err
	}
	return &input{source, n, f.Close}, nil
}

// maxSkipped is how many lines that are not orders may come before the first order.
const maxSkipped = 1000

// A peeked source was read up to its first order. Next returns those lines again.
type peeked struct {
	orders.Source
	read []reading
}

// A reading is a result of Next.
type reading struct {
	order *orders.Order
	text  []byte
	err   error
}

// peek makes sure that the source has an order. Without one, the demo would
// find the stock right, although it has proved nothing.
func peek(s orders.Source) (orders.Source, error) {
	b := &peeked{Source: s}
	for {
		o, text, err := s.Next()
		var line *orders.LineError
		switch bad := errors.As(err, &line); {
		case errors.Is(err, io.EOF) && len(b.read) == 0:
			return nil, errors.New("it is empty")
		case errors.Is(err, io.EOF) || (bad && len(b.read) == maxSkipped):
			return nil, fmt.Errorf("it has no order. The first line is wrong: %w", b.read[0].err)
		default:
			b.read = append(b.read, reading{o, bytes.Clone(text), err})
			if !bad {
				return b, nil
			}
		}
	}
}

// Next implements orders.Source.
func (b *peeked) Next() (*orders.Order, []byte, error) {
	if len(b.read) == 0 {
		return b.Source.Next()
	}
	r := b.read[0]
	b.read = b.read[1:]
	return r.order, r.text, r.err
}

// The first order of the data set whose licence requires the attribution.
const (
	retailInvoice = "536365"
	retailHash    = "2744987a1450def5b9667c900d3a1e37"
	attribution   = `Orders: "Online Retail", D. Chen (2015), UCI Machine Learning Repository,
  doi 10.24432/C5BW33, licence CC BY 4.0; changed: lines grouped to orders.`
)

// attribute returns the attribution if the orders come from that data set.
func attribute(l *ledger) string {
	if hash, ok := l.orders[retailInvoice]; ok && hex.EncodeToString(hash[:]) == retailHash {
		return attribution
	}
	return ""
}
