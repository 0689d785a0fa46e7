package redis_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// asUser returns the subscription for a new user, and the right that an ACL rule takes away.
func (s *subscription) asUser(t *testing.T, url, rule string) (*subscription, brokersuite.Right) {
	options, err := redis.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	options.Username = servers.UniqueName("shop")
	options.Password = "sesame"

	right := brokersuite.Right{
		Topic: s.config.Stream,
		Take:  func() { do(t, s.client, "ACL", "SETUSER", options.Username, rule) },
		Give:  func() { do(t, s.client, "ACL", "SETUSER", options.Username, "on", ">sesame", "allkeys", "+@all") },
	}
	right.Give()

	client := redis.NewClient(options)
	t.Cleanup(func() { _ = client.Close() })
	return &subscription{client, s.config}, right
}

func TestRightIsAway(t *testing.T) {
	t.Parallel()
	url := servers.StartRedis(t, servers.Options{}).URL()

	// A command that is refused inside of a script has no error code of its own.
	for i, rule := range []string{"-xreadgroup", "resetkeys", "-@all", "-xpending", "-xack"} {
		t.Run("worker "+rule, func(t *testing.T) {
			if i > 0 {
				servers.Long(t)
			}
			s := newSubscription(t, url, servers.LongLease)
			user, right := s.asUser(t, url, rule)
			right.CheckWorker(t, user.source(t), s.publisher(t))
		})
	}
	t.Run("start", func(t *testing.T) {
		user, right := newSubscription(t, url, servers.LongLease).asUser(t, url, "-xreadgroup")
		right.CheckStart(t, user.source(t))
	})
	t.Run("relay", func(t *testing.T) {
		servers.Long(t)
		s := newSubscription(t, url, servers.LongLease)
		user, right := s.asUser(t, url, "-xadd")
		right.CheckRelay(t, user.publisher(t), s.source(t))
	})
}
