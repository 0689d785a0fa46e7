package advice

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/worker"
)

func TestAdviceAboutACopy(t *testing.T) {
	ends := ways{
		"it has moved": func(s *site) {
			s.told("yekbar resume --all --reason TEXT")
			s.takeLogs()
			pausingAll(false)(s)
			wantInvoices(1)(s)
		},
		"it was restored": func(s *site) {
			s.stopAll()
			options := s.recoveryOfOrders()
			options.SameKeysSince = time.Now().Add(-time.Hour)
			plan, err := recovering.PlanBegin(s.Context(), s.told("yekbar recover --reason TEXT"), options)
			apply(s, plan, err)

			// The relay goes on, because the recovery waits for the outbox. The calls wait for its end.
			restart(s)
			wantInvoices(1)(s)
			s.wantNoCharge()

			plan, err = recovering.PlanFinish(s.Context(), s.operator(), options)
			apply(s, plan, err)
			s.takeLogs()
		},
	}

	follow(t, []row{
		{name: "a dump", says: recovery.CopyMend, in: lasting, cause: startingOnADump, ways: ends},
		{name: "a dump under a running service", says: recovery.CopyMend, in: lasting, cause: loadingUnderAService, ways: ends},
	})
}

// dumpWithWaitingWork returns a dump in which three charges and an invoice wait. The service keeps
// running on the original, where it has nothing to do: the charges are paused there.
func (s *site) dumpWithWaitingWork() *memtest.Store {
	shop := relayTo(s.invoices, outbox.RelayConfig{})
	shop.charges.Repeat = effect.Forever
	s.deploy(shop)
	pausing("charge", true)(s)
	s.order(3)
	s.pass(moment)
	s.takeLogs()

	original := s.store
	dump := original.Dump()
	must.Succeed(s, dump.SetPaused(s.Context(), "charge", false, ada))
	s.store = dump
	addInvoice(s)
	s.store = original
	return dump
}

func startingOnADump(s *site) {
	s.restore(s.dumpWithWaitingWork())
	s.wantPausedInACopy()
}

func loadingUnderAService(s *site) {
	s.store.GoBackTo(s.dumpWithWaitingWork())
	s.pass(moment)
	s.wantPausedInACopy()
}

func (s *site) wantNoCharge() {
	s.Helper()
	if s.charged("1")+s.charged("2")+s.charged("3") > 0 {
		s.Fatal("an order was charged")
	}
}

// wantPausedInACopy wants nothing to be sent, and every place to say why.
func (s *site) wantPausedInACopy() {
	s.Helper()
	s.wantNoCharge()
	if n := len(s.invoices.Messages("invoices")); n > 0 {
		s.Fatalf("%d invoices were published", n)
	}

	app := s.pods[0].app
	if health := fmt.Sprint(app.Health()); strings.Count(health, recovery.CopyMend) != 2 {
		s.Errorf("Health doesn't name the pause of the effect and of the relay: %s", health)
	}
	must.Succeed(s, app.Ready())
	if !slices.ContainsFunc(app.Workers(), func(w *worker.Worker) bool { return w.Stats().Paused == worker.PausedByRestore }) {
		s.Error("no worker's Stats have the pause")
	}

	status := must.Get(s.operator().Status(s.Context(), operate.StatusOptions{}))
	if len(status.Standstills) != 1 || status.Standstills[0].Mend != recovery.CopyMend {
		s.Errorf("status has the standstills %+v", status.Standstills)
	}
	if overview := s.overview(); !slices.ContainsFunc(overview, func(title string) bool { return strings.Contains(title, "charge is paused") }) {
		s.Errorf("the overview has %q", overview)
	}
	if !strings.Contains(s.page("/consumer?name=charge"), "yekbar resume --all") {
		s.Error("the effect's page doesn't name the command")
	}
	for _, finding := range s.findings() {
		if strings.Contains(finding, "yekbar resume charge") {
			s.Errorf("doctor gives advice that can't work: %s", finding)
		}
	}
}

func TestOtherCommandsLeaveACopyPaused(t *testing.T) {
	onSite(t, "resume of one effect", func(s *site) {
		startingOnADump(s)
		if _, err := s.operator().PlanPause(s.Context(), "charge", false); !strings.Contains(fmt.Sprint(err), "yekbar resume --all") {
			s.Errorf("got the error %v", err)
		}
	})

	onSite(t, "nothing restored", func(s *site) {
		startingOnADump(s)
		plan, err := recovering.PlanNothingRestored(s.Context(), s.operator())
		if result := apply(s, plan, err); !strings.Contains(fmt.Sprint(result.Warnings), "yekbar resume --all") {
			s.Errorf("got the warnings %q", result.Warnings)
		}
		s.pass(moment)
		s.wantPausedInACopy()
	})

	onSite(t, "the finish of a recovery from before the dump", func(s *site) {
		deploying(release{})(s)
		s.stopAll()
		plan, err := recovering.PlanBegin(s.Context(), s.operator(), s.recoveryOfOrders())
		apply(s, plan, err)

		s.restore(s.store.Dump())
		if _, err := recovering.PlanFinish(s.Context(), s.operator(), s.recoveryOfOrders()); !strings.Contains(fmt.Sprint(err), "without --finish") {
			s.Errorf("got the error %v", err)
		}
	})
}
