package examples_test

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestMoving follows docs/develop/moving.md under traffic. Each wrong twin leaves out one step.
func TestMoving(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Build(t, "cmd/yekbar") // before any traffic
	before, after := buildMoving(t, "before"), buildMoving(t, "after")
	noStart := buildMoving(t, "after", "&start_after=pricing", "")
	logCost(t, before, after)

	run := func(name string, wantWrong, wantTwice bool, steps func(*priceList)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPriceList(t)
			p.makeHistory(before)
			stop := p.traffic()
			defer stop()
			p.settle("recent", 30)
			p.yekbar("migrate")
			steps(p)
			stop()
			if wrong, twice := p.books(); (wrong > 0) != wantWrong || (twice > 0) != wantTwice {
				t.Errorf("want wrong prices: %t, and double bookings: %t", wantWrong, wantTwice)
			}
		})
	}
	run("with an inbox", false, false, func(p *priceList) {
		p.kill("in_commit", "unacknowledged")
		p.importInbox()
		p.wantRefusal(noStart, "start_after=pricing")
		p.start(after)
		p.send("recent", 1) // the producer repeats an imported event
		p.killOften()
		p.failForAWhile()
		p.goBack(before)
		p.signal(syscall.SIGTERM)
		p.importInbox()
		p.wantRefusal(after, "nats consumer rm PRICES pricing-2")
		must.Succeed(p, p.js.DeleteConsumer(p.Context(), "PRICES", "pricing-2"))
		p.start(after)
		p.settle("moved-again", 3)
	})
	run("without an inbox", false, false, func(p *priceList) {
		p.moveWithoutInbox(after)
		must.Succeed(p, p.js.DeleteConsumer(p.Context(), "PRICES", "pricing"))
		p.killOften()
	})

	run("twin without the start", false, true, func(p *priceList) { p.moveWithoutInbox(noStart) })
	// The lease outlasts a slow restart, so that the newer price comes first.
	noLimit := buildMoving(t, "after", "&max_ack_pending=1&ack_wait=5s", "&ack_wait=20s")
	run("twin without max_ack_pending", true, false, func(p *priceList) {
		p.moveWithoutInbox(noLimit)
		p.killOften()
	})
	noKey := buildMoving(t, "after", "Order: worker.ByKey, SingleProcess: true", "Concurrency: 1", "OrderingKey:", "//")
	run("twin without the key", true, false, func(p *priceList) {
		p.moveWithoutInbox(noKey)
		p.failForAWhile()
	})
}

func logCost(t *testing.T, before, after string) {
	lines, _ := exec.Command("git", "diff", "--no-index", "--shortstat", movingFolder+"/before", movingFolder+"/after").Output() // a difference is exit status 1
	megabytes := func(program string) float64 { return float64(must.Get(os.Stat(program)).Size()) / 1e6 }
	t.Logf("%s; the binary grows from %.1f to %.1f MB", strings.TrimSpace(string(lines)), megabytes(before), megabytes(after))
}

// makeHistory lets the old service book 80 events, and prune them from its inbox.
func (p *priceList) makeHistory(before string) {
	p.start(before)
	p.settle("early", 80)
	p.signal(syscall.SIGTERM)
	p.exec("UPDATE inbox SET processed_at = processed_at - interval '2 days'")
	p.start(before)
	p.waitFor("the inbox is pruned", func() bool { return p.count("inbox") == 0 })
}

func (p *priceList) importInbox() {
	p.exec("BEGIN; LOCK inbox; COMMIT") // waits for the COMMIT of a killed process
	p.yekbar("import", "--table", "inbox", "--id-column", "message_id", "--consumer", "pricing", "--new", "--reason", "move")
}

func (p *priceList) moveWithoutInbox(program string) {
	p.signal(syscall.SIGTERM)
	p.exec("DROP TABLE inbox")
	p.start(program)
	p.settle("moved", 3)
}

func (p *priceList) wantRefusal(program, cure string) {
	p.start(program)
	await.True(p, time.Minute, "the start is refused", p.process.HasEnded)
	if !strings.Contains(p.process.Output(), cure) {
		p.Fatalf("the error doesn't name %s", cure)
	}
	p.Log(p.process.Output())
}

func (p *priceList) killOften() {
	for i, trigger := range []string{"in_handler", "in_commit", "in_handler", "in_commit", "in_handler"} {
		p.kill(trigger, fmt.Sprint("killed", i))
		p.start(p.program)
	}
}

// failForAWhile fails a price until it is parked, and a newer one has arrived.
func (p *priceList) failForAWhile() {
	p.exec("ALTER TABLE bookings ADD CONSTRAINT broken CHECK (event <> 'failing-1')")
	p.raise("failing", 2)
	p.waitFor("the newer price has arrived", func() bool { return p.count("yekbar.processed_messages WHERE message_id = 'failing-2'") == 1 })
	p.exec("ALTER TABLE bookings DROP CONSTRAINT broken")
}

func (p *priceList) goBack(before string) {
	p.waitFor("nothing is parked", func() bool { return p.count(unfinished) == 0 })
	p.signal(syscall.SIGTERM)
	p.exec("INSERT INTO inbox SELECT message_id FROM yekbar.processed_messages ON CONFLICT DO NOTHING")
	must.Succeed(p, p.js.DeleteConsumer(p.Context(), "PRICES", "pricing"))
	p.createPushConsumer(p.newConsumer().AckFloor.Stream + 1)
	p.start(before)
	p.send("failing", 1) // the producer repeats an event that Yekbar has applied
	p.settle("back", 3)
}
