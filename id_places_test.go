package yekbar_test

import (
	"testing"

	"github.com/yekbar-go/yekbar"
)

// The database stores these texts. With another wording, each worker would be refused after an upgrade.
func TestAnIDFuncSaysWhereItReads(t *testing.T) {
	field := yekbar.Field(func(*yekbar.Message) (string, error) {
		t.Error("a user's field was called")
		return "", nil
	})
	function := yekbar.IDFunc(func(m *yekbar.Message) (string, string, error) { return field.ID(m) })

	for _, c := range []struct {
		id   yekbar.IDFunc
		want string
	}{
		{nil, `the transport`},
		{yekbar.IDFromTransport, `the transport`},
		{yekbar.IDFromCloudEvents, `the transport`},
		{yekbar.IDFromHeader("Event-ID"), `the header "event-id"`},
		{yekbar.FromHeader("EVENT-id").ID, `the header "event-id"`},
		{yekbar.FromJSON("event.id").ID, `the JSON field "event.id"`},
		{yekbar.FromJSON("charger", "seq").ID, `the JSON fields "charger", "seq"`},
		{function, `a function`},
		{field.ID, `a function`},
		{
			yekbar.FirstID(yekbar.IDFromTransport, yekbar.FirstID(yekbar.FromJSON("id").ID, function)),
			`the transport or the JSON field "id" or a function`,
		},
	} {
		if got := c.id.String(); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
