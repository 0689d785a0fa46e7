package sqlclaim_test

import (
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// pieces have a meaning in a key, or bring it close to its limit of 512 bytes.
var pieces = []string{
	"a", "A", "7", " ", "|", "sha256:", "base64:", "\n", "\t", "\u0085", "\u00a0", "\u1680", "\u200a", "\u200b", "\u2028", "\u3000",
	"é", "e\u0301", "یک", "😀", "%", "'", `\x41`, strings.Repeat("é", 255), strings.Repeat("x", 511), strings.Repeat("y", 512),
}

func randomText(r *rand.Rand, most int) string {
	var b strings.Builder
	for range r.IntN(most + 1) {
		b.WriteString(pieces[r.IntN(len(pieces))])
	}
	return b.String()
}

// One side claims a message. The other must see a duplicate, and a conflict in another payload.
func TestSQLAndGoAgreeOnIdentitiesAndFingerprints(t *testing.T) {
	seeds := uint64(1500)
	if testing.Short() {
		seeds = 150
	}
	prove(t, func(s *site) {
		c := s.consumer(name, yekbar.Config{Scope: yekbar.ScopeTopic})
		for seed := range seeds {
			s.exec("DELETE FROM @.processed_messages")
			r := rand.New(rand.NewPCG(seed, 0))
			m := yekbar.Message{ID: randomText(r, 3), Source: randomText(r, 1), Topic: randomText(r, 1), Payload: []byte(randomText(r, 3))}
			kind := "text"
			if r.IntN(2) == 0 {
				kind, m.Payload = "bytea", append(m.Payload, 0, byte(r.Uint32()))
			}
			first := func() string { return s.process(c, m) }
			second := func() string {
				return s.claimIn(s.begin(), "$1, $2, $3::"+kind+", $4, $5", name, m.ID, m.Payload, m.Source, m.Topic)
			}
			if r.IntN(2) == 0 {
				first, second = second, first
			}
			got := [3]string{first(), second()}
			m.Payload = append(m.Payload, ' ')
			got[2] = second()
			if got != [3]string{fresh, duplicate, conflict} && got != [3]string{badID, badID, badID} {
				s.fail("seed %d: %v for the ID %.30q, source %.30q and scope %.30q", seed, got, m.ID, m.Source, m.Topic)
				return
			}
		}
	},
		twin{"length(convert_to(key, 'UTF8')) >", "length(key) >"},
		twin{"> 512", ">= 512"},
		twin{"|^sha256:", ""},
		twin{"|c2a0", ""},
		twin{"decode('01'", "decode('02'"},
		twin{"pg_catalog.convert_to(payload, 'UTF8')", "payload::bytea"})
}

func TestArguments(t *testing.T) {
	prove(t, func(s *site) {
		for _, consumer := range []string{"NULL", "''", "' a'", "E'a\\n'", "repeat('é', 128)"} {
			s.wantClaim(consumer+", 'a', 'x'", unfit)
		}
		s.wantClaim("'inventory', NULL, 'x'", badID)
		s.wantClaim("'inventory', 'a', '', NULL, NULL", fresh)
		s.wantClaim("'inventory'::varchar, 'a'::varchar, ''::varchar, source => ''", duplicate)
		s.wantClaim("'inventory', 'a', NULL", duplicate)
		s.wantClaim("'inventory', 'a', 'x'", conflict)
		s.wantClaim("'inventory', 'b', NULL", fresh)
		s.wantClaim("'inventory', 'b', 'x'", duplicate)

		if s.ask(s.pool, "count(*) FROM pg_collation WHERE collprovider = 'i'") != "0" { // some builds lack ICU
			s.exec("CREATE COLLATION @.folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")
			s.wantClaim("'inventory', 'A' COLLATE @.folded, 'x'", fresh)
		}

		json := s.consumer(name, yekbar.Config{Fingerprint: yekbar.JSONFingerprint()})
		s.want("Go", s.process(json, yekbar.Message{ID: "c", Payload: []byte("{}")}), fresh)
		s.wantClaim("'inventory', 'c', '{ }'", duplicate)
	}, twin{"length(stored) = length(digest) AND substr(stored, 1, 1) = substr(digest, 1, 1)", "true"})
}

func TestAnotherEncodingTakesOnlyASCIIInKeys(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	u, database := must.Get(url.Parse(servers.PostgreSQL(t))), servers.UniqueName("latin")
	admin := newSite(t, u.String())
	admin.exec("CREATE DATABASE " + database + " TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'")
	defer admin.exec("DROP DATABASE " + database + " WITH (FORCE)")
	u.Path = database
	newSite(t, u.String()+"&client_encoding=UTF8") // as most drivers connect; the server then converts the migrations
	s := newSite(t, u.String())
	s.wantClaim("'inventory', chr(233), 'x'", unfit)
	s.wantClaim("'inventory', 'a', chr(233)", fresh)
	s.want("the same in UTF-8", s.claimIn(s.begin(), "'inventory', 'a', $1::bytea", []byte("é")), duplicate)
}
