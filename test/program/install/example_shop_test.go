package install

import (
	"net/http"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestExampleRefusesAnExpiredKey(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := exampleShop(t)
	s.launch()
	s.order("a")
	s.execute("DELETE FROM yekbar.results WHERE consumer_name = 'shop'")
	s.execute("DELETE FROM yekbar.processed_messages WHERE consumer_name = 'shop'")
	if status, body := s.post("/orders", "a"); status != http.StatusUnprocessableEntity || !strings.Contains(body, "send a new key") {
		t.Errorf("got %d %s, want a refusal", status, body)
	}
	s.wantBooks(1, 1)
}

func TestExampleKeepsItsTablesAsRoleYekbar(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := exampleShop(t)
	s.env = append(s.env, "PGOPTIONS=-c search_path=yekbar,public") // as for that role
	for _, customer := range []string{"a", "b"} {
		s.launch()
		s.order(customer)
		s.shutDown()
	}
	s.await("SELECT count(*) FROM public.orders", 2)
}
