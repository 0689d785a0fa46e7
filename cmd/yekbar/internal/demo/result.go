package demo

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/store/schema"
)

// resultTimeout bounds reading the result from the database.
const resultTimeout = 2 * time.Minute

// report compares the database with the ledger.
func (r *run) report(ctx context.Context, interrupted bool) (*Report, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resultTimeout)
	defer cancel()
	var f *found
	err := retry(ctx, r.tables.patience, func() (err error) {
		f, err = r.tables.read(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if b, err := r.queue.backlog(ctx); err == nil {
		r.keepBacklog(b)
	} else if !interrupted {
		return nil, err
	}
	l, c := r.ledger, r.config
	p := &Report{
		Naive: c.Naive, Database: r.database.String(), Broker: r.queue.brokerName, Tables: r.tables.where(),
		Kept: !r.temporaryDatabase(), Seed: c.Seed, Workers: c.Workers,
		Orders: int64(len(l.orders)), Messages: r.shop.messages.Load(), Twice: r.shop.twice,
		Deliveries: r.deliveries(), Counted: r.brokerCounts(), Applied: f.applied, Duplicates: r.crew.duplicates,
		Conflicts: f.held.dead[yekbar.ReasonConflict], Dead: f.held.allDead(),
		KillsAsked: c.Kills, Kills: r.crew.killer.done,
		Lost: int64(len(l.orders)) - f.orders, Doubled: f.doubled, Examples: f.examples,
		Articles: len(l.units), Differing: f.differing(l), Expected: l.total(), Found: f.units(),
		BadLines: r.shop.badLines, Interrupted: interrupted, Took: r.took,
		Attribution: attribute(l), articles: f.articles,
	}
	if r.temporaryDatabase() {
		p.Database = "SQLite"
	}
	p.Exact = !interrupted && p.Differing == 0 && p.Lost == 0 && p.Doubled == 0 &&
		(c.Naive != "" || f.claims == p.Orders)
	if c.Chaos {
		r.addChaos(p, f)
	}
	if r.second != nil {
		if p.Second, err = r.second.report(ctx, l); err != nil {
			return nil, err
		}
		if r.second.temporaryDatabase(r.dir) {
			p.Second.Database = "SQLite"
			p.Second.Tables = ""
		}
		p.Exact = p.Exact && p.Second.Exact
	}
	if r.stubs != nil {
		if p.Effects, err = r.stubs.report(ctx, r.tables, l); err != nil {
			return nil, err
		}
		p.Effects.List = r.listCommands()
		p.Exact = p.Exact && len(p.Effects.Wrong) == 0
	}
	return p, nil
}

// listCommands returns the commands that list the unclear effects.
func (r *run) listCommands() []string {
	url, where := database.Mask(r.config.Database), "--prefix "+r.tables.prefix
	if r.tables.dialect == schema.PostgreSQL {
		where = "--schema " + r.tables.schema
	}
	var commands []string
	if r.temporaryDatabase() {
		url = "sqlite:shop.db"
		commands = append(commands, "yekbar demo --effects --database "+url)
	}
	return append(commands, fmt.Sprintf("yekbar effects list --database %s %s", url, where))
}

// addChaos adds the chaos report.
func (r *run) addChaos(p *Report, f *found) {
	// If the answer to COMMIT was lost, a worker finds its own claim and reports a
	// duplicate, although the order was applied by this delivery.
	p.Duplicates = max(0, min(p.Duplicates, p.Deliveries-p.Applied-p.Dead))
	c := &ChaosReport{
		BadExpected: r.shop.badSent, BadUnclear: r.queue.unclear, Repeats: r.queue.repeats.Load(), BadFound: f.held.dead, Parked: f.held.parked,
		Crashed: r.crew.crashed, Faults: map[fault]int{}, Asked: len(r.faults.kinds), OwnBroker: r.queue.process != nil,
	}
	for _, kind := range allFaults {
		c.Faults[kind] = r.faults.count(kind)
	}
	p.Chaos = c
	p.Exact = p.Exact && c.right()
}
