package redis_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestRedisRisks changes a server's settings so that messages can be lost, and expects each
// risk to be found.
func TestRedisRisks(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	s := newSubscription(t, server.URL(), time.Minute)
	s.publish(t, 5)
	source := s.source(t)
	brokersuite.Receive(t, source, 2)
	set := func(name, value string) {
		t.Helper()
		if err := s.client.ConfigSet(t.Context(), name, value).Err(); err != nil {
			t.Fatal(err)
		}
	}
	set("maxmemory", "100mb")
	for _, step := range []struct {
		do   func()
		want []string
	}{
		{func() {}, nil},
		{func() { set("maxmemory-policy", "volatile-lru") }, nil}, // the stream has no time to live
		{func() { set("maxmemory-policy", "allkeys-lru") }, []string{"allkeys-lru"}},
		{func() {
			set("maxmemory-policy", "volatile-ttl")
			if err := s.client.Expire(t.Context(), s.config.Stream, time.Hour).Err(); err != nil {
				t.Fatal(err)
			}
		}, []string{"volatile-ttl", "expires in"}},
		{func() {
			set("maxmemory", "0")
			if err := s.client.Persist(t.Context(), s.config.Stream).Err(); err != nil {
				t.Fatal(err)
			}
		}, nil},
		{func() { set("appendonly", "no") }, []string{"appendonly"}},
	} {
		step.do()
		risks, err := source.Risks(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(risks) != len(step.want) {
			t.Errorf("the risks are %q, want %q", risks, step.want)
			continue
		}
		for i, r := range risks {
			if !strings.Contains(r.Text, step.want[i]) || r.Mend == "" {
				t.Errorf("risk %d is %q, want %q", i, r, step.want[i])
			}
		}
	}
}

// counts reports whether the server counts the entries that a group has read. Redis 6.2
// does not.
func counts(t testing.TB, client redis.UniversalClient) bool {
	t.Helper()
	return !strings.Contains(client.Info(t.Context(), "server").Val(), "redis_version:6.")
}

// fill adds ten entries with the IDs 1-0 to 10-0.
func (s *subscription) fill(t testing.TB) {
	t.Helper()
	for i := range 10 {
		do(t, s.client, "XADD", s.config.Stream, fmt.Sprint(i+1, "-0"), "data", "x")
	}
}

// lossRisk returns the text of the risk about removed entries, or "".
func lossRisk(t testing.TB, source *redisbroker.Source) string {
	t.Helper()
	risks, err := source.Risks(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range risks {
		if strings.Contains(r.Mend, "MAXLEN") {
			return r.Text
		}
	}
	return ""
}

// TestRedisTrimmedUnread removes entries of a stream with ten, of which the group has read
// some. Each server has another idea of the group's lag after that.
func TestRedisTrimmedUnread(t *testing.T) {
	t.Parallel()
	const lost, perhaps, unread = "their messages are lost", "may have been removed", "has read nothing yet"
	for name, c := range map[string]struct {
		read            int
		rewind          string
		remove          []any
		want, uncounted string // uncounted is for Redis 6.2; "": no risk
	}{
		"nothing is removed":       {read: 2, remove: []any{"XTRIM", "MAXLEN", 10}},
		"read entries are trimmed": {read: 8, remove: []any{"XTRIM", "MAXLEN", 3}},
		"all are read and trimmed": {read: 10, remove: []any{"XTRIM", "MAXLEN", 0}},
		"up to the last read one":  {read: 8, remove: []any{"XTRIM", "MAXLEN", 2}, uncounted: perhaps},
		"unread ones are trimmed":  {read: 2, remove: []any{"XTRIM", "MAXLEN", 3}, want: "about 5 entries", uncounted: perhaps},
		"all are trimmed":          {read: 2, remove: []any{"XTRIM", "MAXLEN", 0}, want: "about 8 entries", uncounted: lost},
		"an unread one is deleted": {read: 2, remove: []any{"XDEL", "5-0"}, want: lost},
		"a read one is deleted":    {read: 3, remove: []any{"XDEL", "2-0"}},
		"a new group":              {remove: []any{"XTRIM", "MAXLEN", 10}},
		"a new group, trimmed":     {remove: []any{"XTRIM", "MAXLEN", 3}, want: unread},
		"a new group, all trimmed": {remove: []any{"XTRIM", "MAXLEN", 0}, want: unread, uncounted: unread},
		"rewound to the first":     {read: 10, rewind: "6-0", remove: []any{"XTRIM", "MAXLEN", 5}},
		"rewound and trimmed":      {read: 10, rewind: "6-0", remove: []any{"XTRIM", "MAXLEN", 3}, want: perhaps, uncounted: perhaps},
	} {
		for server, url := range map[string]func(testing.TB) string{"Redis": servers.Redis, "Valkey": servers.Valkey} {
			t.Run(server+"/"+name, func(t *testing.T) {
				s := newSubscription(t, url(t), time.Minute)
				s.fill(t)
				source := s.source(t)
				brokersuite.Ack(t, brokersuite.Receive(t, source, c.read)...)
				if c.rewind != "" {
					if err := source.Rewind(t.Context(), map[string]string{s.config.Stream: c.rewind}); err != nil {
						t.Fatal(err)
					}
				}
				do(t, s.client, slices.Insert(slices.Clone(c.remove), 1, any(s.config.Stream))...)
				want := c.want
				if !counts(t, s.client) {
					want = c.uncounted
				}
				if got := lossRisk(t, source); !strings.Contains(got, want) || want == "" && got != "" {
					t.Errorf("the risk is %q, want %q", got, want)
				}
			})
		}
	}
}

// TestRedisNoLossAfterRestart restarts the server after it has trimmed entries that were
// read. Redis 7.0 then forgets how many the group has read since it last rewrote its log.
func TestRedisNoLossAfterRestart(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	s := newSubscription(t, server.URL(), time.Minute)
	s.fill(t)
	source := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 2)...)
	do(t, s.client, "BGREWRITEAOF")
	await.True(t, waitTimeout, "the new log", func() bool {
		return strings.Contains(s.client.Info(t.Context(), "persistence").Val(), "aof_rewrite_in_progress:0")
	})
	brokersuite.Ack(t, brokersuite.Receive(t, source, 6)...)
	do(t, s.client, "XTRIM", s.config.Stream, "MAXLEN", 4)
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	if got := lossRisk(t, s.source(t)); got != "" {
		t.Errorf("nothing was lost, but the risk is %q", got)
	}
}

// TestRedisRisksWithoutRights expects an error that names the missing right, beside the
// risks that can be found without it.
func TestRedisRisksWithoutRights(t *testing.T) {
	t.Parallel()
	server := servers.StartRedis(t, servers.Options{})
	s := newSubscription(t, server.URL(), time.Minute)
	s.fill(t)
	do(t, s.client, "XTRIM", s.config.Stream, "MAXLEN", 0)
	for _, right := range []string{"INFO", "PTTL"} {
		do(t, s.client, "ACL", "SETUSER", "ada", "on", ">lovelace", "~*", "+@all", "-"+right)
		source, err := redisbroker.NewSource(t.Context(), connect(t, strings.Replace(server.URL(), "//", "//ada:lovelace@", 1)), s.config)
		if err != nil {
			t.Fatal(err)
		}
		if risks, err := source.Risks(t.Context()); len(risks) != 1 || err == nil || errors.Is(err, redisbroker.ErrNoGroup) || !strings.Contains(err.Error(), right) {
			t.Errorf("without %s, Risks returned %v, %v", right, risks, err)
		}
		brokersuite.CloseSource(t, source)
	}
}
