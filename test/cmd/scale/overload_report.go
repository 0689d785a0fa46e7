package main

import (
	"fmt"
	"net/http"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

const (
	longestRecovery = 40 * time.Second
	normalWait      = time.Second // for a message to be applied

	// This is cheaper than a count, and close to it: few handlers are rolled back.
	lastApplied = "SELECT coalesce(max(id), 0) FROM applied"

	waitingRows = "SELECT (SELECT count(*) FROM yekbar.held_messages WHERE state = 'parked') + (SELECT count(*) FROM yekbar.outbox_messages)"
	hasBacklog  = "SELECT (EXISTS (SELECT FROM yekbar.held_messages WHERE state = 'parked') OR EXISTS (SELECT FROM yekbar.outbox_messages))::int"
)

// rateOver lets d pass, and returns the messages a second that were committed meanwhile.
func (t *traffic) rateOver(d time.Duration) float64 {
	const count = "SELECT count(*) FROM applied"
	before, began := t.number(count), time.Now()
	t.pause(d)
	took := time.Since(began)
	return (t.number(count) - before) / took.Seconds()
}

// passes reports whether a probe of the service succeeds.
func (t *traffic) passes(path string) bool {
	client := http.Client{Timeout: 5 * time.Second}
	response, err := client.Get("http://" + t.address + path)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// awaitNormal waits until no request is open, no message waits in the database, Health is fine,
// and a new message is applied within normalWait. It returns the time until that message was sent.
func (t *traffic) awaitNormal() (took time.Duration, ok bool) {
	for began := time.Now(); took < longestRecovery; took = time.Since(began) {
		t.check(t.ctx.Err())
		isQuiet := t.open.Load() == 0 && t.number(hasBacklog) == 0
		if isQuiet && t.passes("/healthz") && t.appliesNewMessage() {
			return took, true
		}
		wait.For(t.ctx, 100*time.Millisecond)
	}
	return took, false
}

func (t *traffic) appliesNewMessage() bool {
	last, began := int(t.number(lastApplied)), time.Now()
	isApplied := fmt.Sprintf("SELECT count(*) FROM applied WHERE id > %d AND number = %d", last, t.request())
	return await.Within(normalWait, func() bool { return t.number(isApplied) > 0 }) && time.Since(began) < normalWait
}

// report adds the figures of a load that has just ended, and stops the service.
func (t *traffic) report(rate, best float64) {
	t.mu.Lock()
	offeredUntil := len(t.answers)
	t.mu.Unlock()
	took, isNormal := t.awaitNormal()
	memory := peakMiB(t.service.PID())

	// A receiver that has just confirmed a message may not have written it yet.
	await.Within(normalWait, func() bool { return t.number(hasBacklog) == 0 && t.missing() == 0 })
	t.check(t.service.Terminate())

	t.row.add("under overload", int(rate))
	t.row.add("ratio", fmt.Sprintf("%.2f", rate/best))
	t.row.add("refused", t.share(refused, offeredUntil))
	t.row.add("no answer", t.share(unanswered, offeredUntil))
	t.row.add("unhealthy", map[bool]string{true: "yes", false: "no"}[t.unhealthy.Load()])
	t.row.add("peak MiB", memory)
	if isNormal {
		t.row.add("normal after", fmt.Sprintf("%.1f s", took.Seconds()))
	} else {
		t.row.add("normal after", fmt.Sprintf("over %.0f s", longestRecovery.Seconds()))
	}
	t.row.add("lost", max(0, t.missing()-int(t.number(waitingRows))))
	t.row.add("doubled", t.number("SELECT count(*) - count(DISTINCT number) FROM applied"))
}

// share returns which part of the offered requests has got an answer.
func (t *traffic) share(want answer, offeredUntil int) string {
	t.mu.Lock()
	defer t.mu.Unlock()

	offered, n := t.answers[t.offeredSince:offeredUntil], 0
	for _, got := range offered {
		if got == want {
			n++
		}
	}
	return fmt.Sprintf("%.0f %%", 100*float64(n)/float64(len(offered)))
}

// missing returns how many messages were accepted, and are not applied.
func (t *traffic) missing() (n int) {
	var numbers []int
	t.mu.Lock()
	for i, got := range t.answers {
		for j := 0; got == accepted && j < t.perRequest; j++ {
			numbers = append(numbers, i*t.perRequest+j)
		}
	}
	t.mu.Unlock()

	const count = "SELECT count(*) FROM (SELECT unnest($1::bigint[]) EXCEPT SELECT number FROM applied) AS missing"
	t.check(t.admin.QueryRowContext(t.ctx, count, numbers).Scan(&n))
	return n
}
