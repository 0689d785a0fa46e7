package main

import (
	"encoding/json"
	"strings"
	"time"
)

// rows is the number of rows that orders change.
const rows = 10_000

// An order is the payload of every message, about 256 bytes.
type order struct {
	ID    string `json:"id" river:"unique"`
	Rows  []int  `json:"rows"`
	Units int    `json:"units"`           // taken from each row
	Reads bool   `json:"reads,omitempty"` // see workload.reads
	Sent  int64  `json:"sent"`            // nanoseconds since 1970; 0: it waited in the queue
	Note  string `json:"note"`

	keyless bool // see workload.keyless
}

var note = strings.Repeat("-", 170)

func (o order) payload() []byte {
	b, err := json.Marshal(o)
	if err != nil {
		panic(err) // can't happen: an order has only strings and numbers
	}
	return b
}

// distinctOrders returns up to rows orders, each of which changes its own row. So a
// lost order and a doubled one can't hide each other.
func distinctOrders(n int) []order {
	all := workloads[0].orders("order", n)
	for i := range all {
		all[i].Rows, all[i].Units = []int{i + 1}, 1
	}
	return all
}

// withCopies adds a copy of every tenth order. Half of the copies follow their
// original, the others come at the end.
func withCopies(orders []order) []order {
	var all, late []order
	for i, o := range orders {
		all = append(all, o)
		switch i % 20 {
		case 0:
			all = append(all, o)
		case 10:
			late = append(late, o)
		}
	}
	return append(all, late...)
}

// tally compares the units taken from each row with its orders, and returns how many are
// missing and how many too many. orders has no copies.
func tally(orders []order, taken map[int]int) (lost, doubled int) {
	wanted := map[int]int{}
	for _, o := range orders {
		for _, row := range o.Rows {
			wanted[row] += o.Units
		}
	}
	for row := range rows + 1 {
		lost += max(wanted[row]-taken[row], 0)
		doubled += max(taken[row]-wanted[row], 0)
	}
	return lost, doubled
}

// age returns the time since the order was published.
func (o order) age(now time.Time) time.Duration { return now.Sub(time.Unix(0, o.Sent)) }
