package console_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/browser"
)

func TestARefreshHidesABannerThatIsNoLongerTrue(t *testing.T) {
	t.Parallel()
	s := newMemorySite(t)
	p := browser.Start(t).NewPage(t, browser.Options{})
	p.Open(mount(t, s.store) + "message?consumer=inventory&id=bad-0")
	p.Eval(`document.querySelector("[value=replay]").click()`, nil)
	submitting(".decision .primary")(p)

	p.Eval(`refresh()`, nil)
	if !p.Is(`!document.getElementById("done").hidden`) {
		t.Fatal("a refresh has hidden the banner of a message that is still parked")
	}

	s.hold("inventory", "bad-0", yekbar.ReasonPermanent, "units are negative")
	p.Wait(`document.querySelector(".story .is-dead")`)
	if !p.Is(`document.getElementById("done").hidden`) {
		t.Error("the banner of the replay stands beside a dead message")
	}
}
