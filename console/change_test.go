package console

import (
	"bytes"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func noArticle(n int) string { return fmt.Sprintf(`take stock: no article "WX-%d"`, n%3) }

func (l *lab) manyDead(n int) {
	for i := range n {
		l.dead(fmt.Sprint("order-", i), yekbar.ReasonAttempts, noArticle(i))
	}
}

// later lets virtual time pass, so that shared results are read again.
func later(d time.Duration) { <-time.After(d) }

func TestATrialComesFirstAndThenTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.manyDead(40)
		l.get("./").says("One thing needs a person", "40 messages are dead", "no article … in inventory")
		progress := l.get("failures").says("3 values", `"WX-0"14`).submit("replay").says("0 of 10 are applied")
		if parked := l.held(yekbar.StateParked); len(parked) != 10 || parked[9].MessageID != "order-9" {
			t.Fatalf("the trial took %d messages, want the oldest 10", len(parked))
		}
		later(6 * time.Second)
		l.work(succeeds)
		here := webform.Links(progress.html)[slices.IndexFunc(webform.Links(progress.html), func(a string) bool { return strings.HasPrefix(a, "./replay") })]
		l.get(here).says("The replay worked: 10 of 10 were applied", "Go on with the other 30")
		l.get("failures").says("The replay worked").submit("replay").says("0 of 30")
		later(6 * time.Second)
		l.work(succeeds)
		l.get("./").lacks("are dead")
		for i := range 20 {
			l.dead(fmt.Sprint("later-", i), yekbar.ReasonAttempts, noArticle(i))
		}
		later(6 * time.Second)
		l.get("failures").submit("replay").says("0 of 10") // new deaths get a new trial
		l.get("message?id=order-3").says("Died", `no article "WX-0"`, "Replayed by admin: “a test”", "Applied")
	})
}

func TestATrialThatFailsIsFollowedByAnotherTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.manyDead(40)
		l.get("failures").submit("replay")
		later(6 * time.Second)
		l.work(func(string) string { return noArticle(1) })
		if f := l.get("failures").says("10 of 10 died again").form("replay"); f.Fields.Get("count") != "10" {
			t.Errorf("%s is preselected", f.Fields.Get("count"))
		}
	})
}

func TestAReplayChangesWhatItsPageHasCounted(t *testing.T) {
	for _, count := range []string{"10", "all"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, Config{})
			l.park("dies-later", noArticle(0)) // it has the lowest position
			l.manyDead(25)
			l.dead("overlaps", yekbar.ReasonAttempts, `take stock: no article "WX-1" in this warehouse`)
			l.dead("other-reason", yekbar.ReasonPermanent, noArticle(1))
			form := l.get("failures").says("25 messages of inventory").form("replay", "count", count, "pace", "0")
			l.dead("dies-later", yekbar.ReasonAttempts, noArticle(0))
			l.dead("new", yekbar.ReasonAttempts, noArticle(0))
			var want []string
			for i := range map[string]int{"10": 10, "all": 25}[count] {
				want = append(want, fmt.Sprint("admin replay order-", i))
			}
			for range 3 { // the third time they have died again
				l.send(form).says(fmt.Sprint("of ", len(want)))
				l.wantAudit(want...)
				later(time.Second)
				l.work(func(string) string { return noArticle(0) })
			}
		})
	}
}

func TestStopTakesBackTheUntriedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.manyDead(40)
		progress := l.get("failures").submit("replay", "count", "all", "pace", "5")
		later(1900 * time.Millisecond)
		l.work(succeeds)
		progress.submit("stop").says("The replay was stopped: 10 of 40 were applied")
		if dead := l.held(yekbar.StateDead); len(dead) != 30 || dead[0].Errors[0] != noArticle(10) {
			t.Errorf("%d are dead, the first is %+v", len(dead), dead[0])
		}
	})
}

func TestFiltersAndTicksNarrowAReplay(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(9)
	l.get("failures?error=wx-1").says("3 messages of inventory").submit("replay")
	l.wantAudit("admin replay order-1", "admin replay order-4", "admin replay order-7")
	l.get("failures?value=" + url.QueryEscape(`"WX-2"`)).says("3 messages of inventory").submit("replay")
	first := fmt.Sprint(l.held(yekbar.StateDead)[0].Position)
	l.get("failures").submit("replay", "selected", first).want(http.StatusBadRequest, "choose “Selected”") // with "All"
	l.get("failures").submit("replay", "count", "selected").want(http.StatusBadRequest, "tick them")
	l.get("failures").submit("replay", "count", "selected", "selected", first).says("of 1")
	if dead := l.held(yekbar.StateDead); len(dead) != 2 || dead[0].MessageID != "order-3" {
		t.Errorf("%d are left", len(dead))
	}
}

func TestMessagesThatNeedALookAreNeverReplayedTogether(t *testing.T) {
	for _, reason := range []string{yekbar.ReasonBoundary, yekbar.ReasonBeyond, yekbar.ReasonUndecodable} {
		l := newLab(t, Config{})
		l.dead("a", reason, "it is odd")
		p := l.get("failures").says("never replayed together")
		if _, ok := webform.Offering(p.html, "replay"); ok {
			t.Errorf("%s: the page offers a replay", reason)
		}
		f := p.form("discard")
		f.Fields.Set("action", "replay")
		l.send(f)
		l.wantAudit()
	}
}

func TestConflictsAreReplayedTogetherOnlyByThoseWhoMayDecide(t *testing.T) {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonConflict, "it is odd")
	l.dead("b", yekbar.ReasonConflict, "it is odd")
	f := l.get("failures").says("Reused IDs", "First deploy a corrected Config.ID").lacks("None of them was applied").form("replay")

	l.user = operator
	l.send(f).want(http.StatusForbidden)
	l.wantAudit()

	l.user = admin
	l.send(f).says("of 2")
	if parked := l.held(yekbar.StateParked); len(parked) != 2 {
		t.Errorf("%d conflicts were replayed, want 2", len(parked))
	}
}

func TestDiscardAsksFirstAndCanBeUndone(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(3)
	question := l.get("failures").submit("discard", "reason", "").says("Discard 3 messages of inventory?")
	l.wantAudit()
	question.submit("discard").says("Discarded: 3 messages", "No message is dead")
	l.get("message?id=order-1").submit("restore").says("Restored: 1 message")
	l.get("failures?state=discarded").says("2 messages of inventory").submit("restore").says("Restored: 2 messages")
	if n := len(l.held(yekbar.StateDead)); n != 3 {
		t.Errorf("%d are dead again", n)
	}
}

// The audit log keeps a discard under the name that the consumer had then.
func TestACauseIsRestoredAfterARename(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(2)
	l.get("failures").submit("discard").submit("discard")
	must.Succeed(l, l.store.Register(t.Context(), storage.Registration{Consumer: "stock", FormerNames: []string{"inventory"}}))
	l.serve(l.store, Config{})
	l.get("failures?state=discarded").says("2 messages of stock").submit("restore").says("Restored: 2 messages")
}

func TestMakeDuePauseAndResume(t *testing.T) {
	l := newLab(t, Config{})
	l.park("a", "not yet")
	l.get("failures?state=parked").submit("due").says("Made due: 1 message")
	l.get("message?id=a").submit("due").says("Made due: 1 message")
	l.get("consumer?name=inventory").submit("pause", "reason", " ").want(http.StatusBadRequest, "needs a reason")
	l.get("consumer?name=inventory").submit("pause").says("Paused by admin: “a test”")
	l.get("./").says("inventory is paused")
	l.get("consumer?name=inventory").submit("resume").says("Resumed")
	l.wantAudit("admin due a", "admin due a", "admin pause", "admin resume")
}

func TestACorrectionKeepsThePersonsText(t *testing.T) {
	l := newLab(t, Config{})
	l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: "a", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent,
		Message: yekbar.Message{Payload: []byte("\n{\"units\": \"</textarea>\"}")}})
	shown := l.get("message?id=a").showValues()
	if got := shown.form("correct").Fields.Get("payload"); got != "\r\n{\"units\": \"</textarea>\"}" {
		t.Fatalf("the form has %q", got)
	}
	refused := shown.submit("correct", "payload", `{"units": 2,}`).want(http.StatusBadRequest, "a comma before", `{"units": 2,}`)
	refused.submit("correct", "payload", "{\r\n\"units\": 12345678901234567890}").says("Corrected and replayed: 1 message")
	if got := string(l.held(yekbar.StateParked)[0].Message.Payload); got != "{\n\"units\": 12345678901234567890}" {
		t.Errorf("the payload is %q", got)
	}
}

func TestAFileReplacesAPayloadThatIsNotText(t *testing.T) {
	l := newLab(t, Config{})
	l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: "a", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: yekbar.Message{Payload: []byte{8, 0xff, 0}}})
	f := l.get("message?id=a").showValues().says("08 ff 00").form("correct")
	upload := func(content []byte) page {
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		for name := range f.Fields {
			must.Succeed(l, w.WriteField(name, f.Fields.Get(name)))
		}
		file, err := w.CreateFormFile("file", "payload.bin")
		must.Succeed(l, err)
		_, err = file.Write(content)
		must.Succeed(l, err)
		must.Succeed(l, w.Close())
		r := httptest.NewRequest(http.MethodPost, prefix+f.Target[2:], &body)
		r.Header.Set("Content-Type", w.FormDataContentType())
		return l.do(r)
	}
	upload(nil).want(http.StatusBadRequest, "The new payload is empty")
	upload(make([]byte, mostFormSize)).want(http.StatusRequestEntityTooLarge, "at most 4 MB")
	upload([]byte{8, '\r', '\n', 0xfe}).says("Corrected and replayed")
	if got := l.held(yekbar.StateParked)[0].Message.Payload; !bytes.Equal(got, []byte{8, '\r', '\n', 0xfe}) {
		t.Errorf("the payload is %q", got)
	}
}

func TestAMessageThatMayHaveTakenEffectNeedsATick(t *testing.T) {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonBoundary, "it committed")
	p := l.get("message?id=a").says("It may have taken effect in inventory")
	p.submit("replay").want(http.StatusBadRequest, "even though it may take effect twice")
	l.wantAudit()
	p.submit("replay", "even-if-applied", "on").says("Replayed: 1 message")
}

func TestDecisionsAboutAnUnknownCall(t *testing.T) {
	for action, entry := range map[string]string{"done": "done", "again": "again", "drop": "discard"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, Config{})
			l.unknown("a")
			l.get("./").says("1 call of charge-card may have been made")
			p := l.get("message?id=a").says("Was this call made?", "key-of-a")
			f := p.form(action)
			untouched := webform.Forms(p.html)[1]
			untouched.Fields.Set("reason", "a test")
			l.send(untouched).want(http.StatusBadRequest, "Choose what to do") // nothing is preselected
			l.send(f).says("1 message")
			later(time.Second)
			if action == "again" {
				l.unknown("a") // the second call gets no answer either
			}
			l.send(f).want(http.StatusConflict, "Nothing was changed")
			l.wantAudit("admin " + entry + " a")
		})
	}
}

func TestTheOutboxIsRetried(t *testing.T) {
	l := newLab(t, Config{})
	for _, id := range []string{"a", "b", "c", "d"} {
		l.undeliverable(yekbar.Message{ID: id, Source: "/shop", Topic: "topic-" + id}, "too large")
	}
	l.get("./").says("4 messages of the outbox were not sent")
	rows := l.outgoing(outboxtable.Dead)
	l.get("outbox?topic=topic-a").submit("retry").says("Retried in the outbox: 1 message")
	l.get("outbox").submit("retry", "count", "selected", "selected", fmt.Sprint(rows[1].Position)).says("1 message")
	l.get(href("message", "id", "/shop c", "position", rows[2].Position)).submit("discard").says("Discarded from the outbox")
	l.get("message?id=c").submit("restore").says("Restored to the outbox")
	l.wantAudit("admin outbox-retry a", "admin outbox-retry b", "admin outbox-discard c", "admin outbox-restore c")
}

func TestPositionsAreReadAsTheyWereWritten(t *testing.T) {
	all := []int64{1, 3, 4, 5, 9, 10, 1<<63 - 1}
	if got, ok := readPositions(writePositions(all)); !ok || !slices.Equal(got, all) {
		t.Errorf("%s: %v", writePositions(all), got)
	}
	for _, text := range []string{"", "a", "-1", "5-4", "1-2-3", "1,", "1-10001", "1-9223372036854775807", "1-6000,7001-12000"} {
		if _, ok := readPositions(text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}
