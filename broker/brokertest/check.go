package brokertest

import (
	"cmp"
	"context"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A check tests one guarantee. To fail, it calls the env's fail.
type check struct {
	name string // the guarantee
	// needs returns why the check can't run, or "". Nil: it always can.
	needs func(f *Fixture, c broker.Capabilities) string
	run   func(e *env)
	// outage marks a check that stops the broker.
	outage bool
	// lease marks a check that may wait until a lease has ended.
	lease bool
	// alone marks a check whose load would let the short leases of others end.
	alone bool
}

// checkLimit is how long a check may take.
const checkLimit = 5 * time.Minute

// perform runs a check. It returns the check's failure, or why it was skipped.
func perform(ctx context.Context, c check, f *Fixture) (skip string, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	e := &env{ctx: ctx, f: f}
	defer func() {
		switch v := recover().(type) {
		case nil:
		case failure:
			err = v.err
		case skipped:
			skip = string(v)
		default:
			panic(v)
		}
		if closed := e.close(); closed != nil && err == nil {
			err = closed
		}
	}()
	e.caps = e.source().Capabilities()
	if c.needs != nil {
		if skip := c.needs(f, e.caps); skip != "" {
			return skip, nil
		}
	}
	c.run(e)
	return "", nil
}

// The functions below are for check.needs.

func needOrder(_ *Fixture, c broker.Capabilities) string {
	if c.Order == broker.Unordered {
		return "the source declares no order (Capabilities.Order)"
	}
	return ""
}

// needShared is for checks in which two sources share the messages. A broker that
// assigns whole partitions without a time limit gives none to the second source.
func needShared(f *Fixture, c broker.Capabilities) string {
	if c.KeyAffinity && c.Lease == 0 {
		return "the source declares KeyAffinity without a lease, so one source may get all messages"
	}
	return f.FetchesAhead
}

func needDelay(_ *Fixture, c broker.Capabilities) string {
	if !c.NackDelay {
		return "the source does not declare Capabilities.NackDelay"
	}
	return ""
}

func needLease(_ *Fixture, c broker.Capabilities) string {
	if c.Lease == 0 {
		return "the source does not declare Capabilities.Lease"
	}
	return ""
}

func needExtend(_ *Fixture, c broker.Capabilities) string {
	if c.Lease == 0 || !c.Extendable {
		return "the source does not declare a lease with Capabilities.Extendable"
	}
	return ""
}

func needNoExtend(_ *Fixture, c broker.Capabilities) string {
	if c.Extendable {
		return "the source declares Capabilities.Extendable"
	}
	return ""
}

func needAffinity(_ *Fixture, c broker.Capabilities) string {
	if !c.KeyAffinity {
		return "the source does not declare Capabilities.KeyAffinity"
	}
	return ""
}

func needUndecodable(f *Fixture, _ broker.Capabilities) string {
	if f.PublishUndecodable == nil {
		return "the Fixture has no PublishUndecodable"
	}
	return ""
}

func needUnroutable(f *Fixture, _ broker.Capabilities) string {
	if f.Unroutable == "" {
		return "the Fixture has no Unroutable topic"
	}
	return ""
}

func needRecreate(f *Fixture, _ broker.Capabilities) string {
	if f.Recreate == nil {
		return "the Fixture has no Recreate"
	}
	return ""
}

func needOutage(f *Fixture, _ broker.Capabilities) string {
	if f.Stop == nil || f.Start == nil {
		return "the Fixture has no Stop and Start"
	}
	return ""
}

func needNotice(f *Fixture, c broker.Capabilities) string {
	return cmp.Or(needOutage(f, c), f.Unnoticed)
}

func needOutageAndLease(f *Fixture, c broker.Capabilities) string {
	if c.Lease > 0 && !c.Extendable {
		return "the lease can't be extended, so the handler's timeout ends first"
	}
	return needOutage(f, c)
}
