package reasons

import "testing"

func TestEachRowIsConsistent(t *testing.T) {
	for _, r := range table {
		switch {
		case Of(r.Name) != r:
			t.Errorf("the reason %q has two rows", r.Name)
		case r.Text == "":
			t.Errorf("the reason %q has no Text", r.Name)
		case r.MayExpire && r.MayRepeat():
			t.Errorf("the reason %q may expire, although its message may have taken effect", r.Name)
		case r.Parked && (r.MayExpire || r.MayRepeat() || r.NoPayload):
			t.Errorf("the reason %q is parked, but has a property of dead messages", r.Name)
		}
	}
}

func TestAnUnknownReasonIsDeadAndNeverExpires(t *testing.T) {
	if r := Of("of-a-later-release"); r.Parked || r.MayExpire {
		t.Errorf("got %+v", r)
	}
}
