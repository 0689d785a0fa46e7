package natsbroker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A cluster changes a consumer's leader for routine reasons, such as an upgrade. The old leader
// ends the open requests, and nobody answers a question that comes during the change. None of
// that is an outage.

// codeNoLeader is the answer of a server that knows of an election.
const codeNoLeader jetstream.ErrorCode = 10008

// askAgainAfter is how long a question about a replicated consumer waits before it is repeated.
const askAgainAfter = 500 * time.Millisecond

// consumerIsReplicated reports whether several servers keep the consumer's state.
func (s snapshot) consumerIsReplicated() bool {
	return s.consumer.Cluster != nil && len(s.consumer.Cluster.Replicas) > 0
}

// followLeader notes the consumer's leader, and reports whether it has changed since the last call.
func (p *pull) followLeader(now snapshot) (changed bool) {
	cluster := now.consumer.Cluster
	if cluster == nil {
		return false
	}

	// The time, which newer servers tell, shows that the same server was elected again.
	leader := fmt.Sprint(cluster.Leader, " ", cluster.LeaderSince)
	if leader == p.leader {
		return false
	}
	p.leader = leader
	p.lastEnded = time.Time{}
	return true
}

// readAcrossElection calls read, and repeats the call while there is no answer or no leader. Earlier
// calls go on meanwhile, because the server may only be slow. It returns the first other result, or
// an error when ctx has ended.
func readAcrossElection(ctx context.Context, read func(context.Context) (snapshot, error)) (snapshot, error) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type result struct {
		now snapshot
		err error
	}
	first := make(chan result, 1)
	for {
		calls.Go(func() {
			now, err := read(ctx)
			if isCode(err, codeNoLeader) && ctx.Err() == nil {
				return
			}
			select {
			case first <- result{now, err}:
			default:
			}
		})

		select {
		case r := <-first:
			return r.now, r.err
		case <-time.After(askAgainAfter):
		}
	}
}
