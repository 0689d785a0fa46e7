package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// An outcome has the results of a series.
type outcome struct {
	name    string
	results []result
	audit   audit // empty if the series was cut short
	err     error
}

type report []outcome

// err returns nil if all series ran, and every order took effect once.
func (r report) err() error {
	var errs []error
	for _, out := range r {
		errs = append(errs, out.err)
		if err := out.audit.err(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", out.name, err))
		}
	}
	return errors.Join(errs...)
}

func (r report) print(w io.Writer, o options) error {
	var b strings.Builder
	r.table(&b, partial, "A part of the shop fails. Recovery is the longest time that an order took.")
	r.table(&b, outage, "Outages. Recovery runs from the outage's end until the last late order is finished.")
	if b.Len() > 0 {
		fmt.Fprintf(&b, "\nTimes are seconds, at %d orders a second. An order is late after %.0f s.\n", o.rate, lateAfter.Seconds())
		b.WriteString("A + means that an order waited for about as long as the fault lasted.\n")
	}
	b.WriteString("\n")
	var orders, lost, doubled, wrong int
	for _, out := range r {
		for _, one := range out.results {
			if one.remark != "" {
				fmt.Fprintf(&b, "%s: %s\n", one.name, one.remark)
			}
		}
		orders += out.audit.orders
		lost += len(out.audit.lost)
		doubled += len(out.audit.doubled)
		wrong += len(out.audit.wrongDead)
	}
	if orders > 0 {
		fmt.Fprintf(&b, "%d orders checked: %d lost, %d doubled, %d wrong dead letters.\n", orders, lost, doubled, wrong)
	}
	fmt.Fprintf(&b, "The logs are in %s.\n", o.logs)
	_, err := io.WriteString(w, b.String())
	return err
}

const tableHead = `
                                               longest time of an order in the   largest process afterwards
phase            recovery  fault orders  late  request outbox consumer  effect   live MiB peak MiB goroutines
`

// table writes the results of one kind, if there are any.
func (r report) table(b *strings.Builder, k kind, title string) {
	head := "\n" + title + "\n" + tableHead
	for _, out := range r {
		for _, one := range out.results {
			if one.kind != k {
				continue
			}
			fmt.Fprintf(b, "%s%-16s %8s %6.0f %6d %5d", head, one.name, one.seconds(), one.lasted, one.orders, one.late)
			fmt.Fprintf(b, " %8.1f %6.1f %8.1f %7.1f", one.longest[0], one.longest[1], one.longest[2], one.longest[3])
			fmt.Fprintf(b, " %10.1f %8.0f %10d\n", mebibytes(one.memory.Live), mebibytes(one.memory.Peak), one.memory.Goroutines)
			head = ""
		}
	}
}

func mebibytes(bytes uint64) float64 { return float64(bytes) / (1 << 20) }

// timesCSV lists when each order was sent, and the seconds from then to each of its steps.
func timesCSV(orders []entry) []byte {
	text := []byte("order,culprit,handler,sent,accepted,published,reserved,charged,paid,dead\n")
	for _, e := range orders {
		text = fmt.Appendf(text, "%d,%t,%s,%s", e.Number, e.Culprit, e.handler, e.first[sent].Format("15:04:05.000"))
		for s := accepted; s < stepCount; s++ {
			text = append(text, ',')
			if e.count[s] > 0 {
				text = fmt.Appendf(text, "%.3f", e.between(sent, s).Seconds())
			}
		}
		text = append(text, '\n')
	}
	return text
}
