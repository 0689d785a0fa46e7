package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

func TestEffects(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for name, test := range map[string]struct {
		c     yekbar.ConsumerStatus
		want  Level
		texts []string
	}{
		"idle":             {yekbar.ConsumerStatus{SeenAt: now}, OK, nil},
		"at work":          {yekbar.ConsumerStatus{SeenAt: now, Parked: 3, OldestParked: ago(time.Minute)}, OK, nil},
		"no worker":        {yekbar.ConsumerStatus{Parked: 1, OldestParked: ago(time.Second)}, Warning, []string{"no worker runs", "Effect.Worker"}},
		"no worker, later": {yekbar.ConsumerStatus{SeenAt: ago(time.Hour), Parked: 1, OldestParked: ago(2 * time.Minute)}, Problem, []string{"no worker runs"}},
		"parked for long":  {yekbar.ConsumerStatus{SeenAt: now, Parked: 1, OldestParked: ago(2 * time.Hour)}, Warning, []string{"has waited for 2h0m0s", "effects list 'charge card' --all"}},
		"paused for long":  {yekbar.ConsumerStatus{SeenAt: now, Parked: 1, OldestParked: ago(2 * time.Hour), Paused: true, PausedBy: yekbar.Actor{Name: "ada"}}, Warning, []string{"resume 'charge card'", "ada has paused it"}},
		"too many":         {yekbar.ConsumerStatus{SeenAt: now, Parked: 20_000, OldestParked: ago(time.Minute)}, Warning, []string{"too many to tell", "--exact"}},
		"many, for long":   {yekbar.ConsumerStatus{SeenAt: now, Parked: 20_000, OldestParked: ago(2 * time.Hour)}, Warning, []string{"2h0m0s or longer"}},
		"unknown":          {yekbar.ConsumerStatus{SeenAt: now, Dead: 2, Reasons: map[string]int64{yekbar.ReasonUnknown: 2}}, Warning, []string{"2 unknown", "effects list 'charge card'"}},
	} {
		e := &examination{}
		test.c.Name = "charge card"
		e.effect(test.c, &operate.Consumer{Parked: test.c.Parked, Sampled: test.c.Parked > operate.StatusSample}, now)
		text := ""
		for _, f := range e.findings {
			text += f.Text + "\n" + f.Mend + "\n"
		}
		if got := e.findings.Worst(); got != test.want {
			t.Errorf("%s: %s, want %s: %s", name, got, test.want, text)
		}
		for _, want := range test.texts {
			if !strings.Contains(text, want) {
				t.Errorf("%s: no %q in %s", name, want, text)
			}
		}
	}
}

// After a restore of the database, each effect needs its own command.
func TestRestoredEffects(t *testing.T) {
	restored := &Broker{Consumer: "inventory", Compared: Comparison{Done: true, Missing: "m-1", OthersHaveClaims: true}}
	e := &examination{effects: []string{"charge-card", "receipt"}}
	e.restored(restored)
	if f := e.findings; len(f) != 3 || !strings.Contains(f[2].Mend, "yekbar recover") {
		t.Errorf("%+v", f)
	}
	e = &examination{effects: []string{"charge-card"}}
	restored.Compared.Missing = ""
	e.restored(restored)
	if e.findings.Worst() != OK {
		t.Errorf("%+v", e.findings)
	}
}
