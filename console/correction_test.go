package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

// corrected returns a lab in which the message a was applied with 5050 units in place of 1.
func corrected(t *testing.T) *lab {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonPermanent, "too few units")
	l.get("message?id=a").showValues().submit("correct", "payload", `{"units": 5050}`).says("Corrected and replayed: 1 message")
	l.work(succeeds)
	l.serve(l.store, Config{})
	return l
}

func TestACorrectionIsToldWithBothPayloads(t *testing.T) {
	l := corrected(t)
	l.user = reader

	links := webform.Links(l.get("audit").says("Payload corrected").html)
	story := links[slices.IndexFunc(links, func(address string) bool { return strings.HasPrefix(address, "./message") })]
	hidden := l.get(story).says("Payload corrected by admin: “a test”", "Applied").lacks("5050")

	hidden.showValues().says(`Old payload{ "units": 1 }`, `New payload{ "units": 5050 }`)
	l.wantAudit("admin show a", "admin correct a", "admin replay a", "reader show a")

	l.serve(noAudit{l.store}, Config{})
	l.get(story).showValues().lacks("5050")
}

func TestAViewerSeesACorrectionButNoPayload(t *testing.T) {
	l := corrected(t)
	l.user = viewer
	l.get("message?id=a").says("Payload corrected by admin").lacks("Show values")
	l.crawl(func(_ string, p page) { p.lacks("5050", `"units"`) })
}

func TestErasingLeavesOnlyTheFactOfACorrection(t *testing.T) {
	l := corrected(t)
	trace := erasure.Trace{Place: erasure.InConsumer, Consumer: "inventory", MessageID: "a"}
	_, err := l.store.Eraser().Erase(t.Context(), trace, false, yekbar.Actor{Name: "ada", Reason: "asked for"})
	must.Succeed(l, err)
	l.get("message?id=a").says("Payload corrected by admin", "Erased by ada").lacks("Old payload", "New payload", "Show values")
}

func TestEachCorrectionHasItsOwnPayloads(t *testing.T) {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonPermanent, "too few units")
	for _, payload := range []string{"[2]", "[3]"} {
		l.get("message?id=a").showValues().submit("correct", "payload", payload)
		dead := *l.held(yekbar.StateParked)[0]
		dead.State, dead.Reason = yekbar.StateDead, yekbar.ReasonPermanent
		l.hold(dead)
		l.serve(l.store, Config{})
	}
	l.get("message?id=a").showValues().says(`Old payload{ "units": 1 } New payload[ 2 ]`, "Old payload[ 2 ] New payload[ 3 ]")
}

func TestTheSamePayloadIsNoCorrection(t *testing.T) {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonPermanent, "too few units")
	l.get("message?id=a").showValues().submit("correct").says("Replayed: 1 message").lacks("orrected", "Old payload")
}

// Earlier releases wrote only the replay's entry, with the old payload.
func TestACorrectionOfAnEarlierReleaseIsShown(t *testing.T) {
	l := newLab(t, Config{})
	l.park("a", "not yet")
	must.Succeed(l, l.store.Record(t.Context(), yekbar.AuditEntry{
		Action: audit.Replay, Consumer: "inventory", MessageID: "a", By: yekbar.Actor{Name: "ada", Reason: "a typo"}, Detail: []byte("[7]"),
	}))
	l.get("message?id=a").showValues().says("Payload corrected by ada: “a typo”", "Old payload[ 7 ]", "An earlier release didn’t keep it")
}
