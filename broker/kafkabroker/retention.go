package kafkabroker

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// defaultCheckInterval is Kafka's default of log.retention.check.interval.ms.
const defaultCheckInterval = 5 * time.Minute

// readRetention returns how long the topics keep messages: declared is retention.ms, and
// longest is the greatest age that a message can reach. Both are 0 if this is unknown or
// unlimited.
func readRetention(ctx context.Context, admin *kadm.Client, topics []string) (declared, longest time.Duration) {
	configs, err := admin.DescribeTopicConfigs(ctx, topics...)
	if err != nil {
		return 0, 0 // the user lacks the right to read it
	}
	for _, c := range configs {
		values := settings(c)
		retention, ok := milliseconds(values["retention.ms"])
		if c.Err != nil || !ok || !strings.Contains(values["cleanup.policy"], "delete") {
			return 0, 0
		}
		declared, longest = max(declared, retention), max(longest, maxAge(retention, values))
	}
	return declared, longest + checkInterval(ctx, admin)
}

// maxAge returns how old a message can get before its segment may be removed. Kafka removes
// a whole segment when its newest message is older than retention.ms. The segment's oldest
// message is then older by up to segment.ms, which is how long a segment grows. A
// producer's clock may also be fast, by up to message.timestamp.after.max.ms.
func maxAge(retention time.Duration, values map[string]string) time.Duration {
	age := retention
	if segment, ok := milliseconds(values["segment.ms"]); ok {
		age += segment
	}
	if ahead, ok := milliseconds(values["message.timestamp.after.max.ms"]); ok && values["message.timestamp.type"] == "CreateTime" {
		age += ahead
	}
	return age
}

// checkInterval returns how often brokers look for segments to remove.
func checkInterval(ctx context.Context, admin *kadm.Client) time.Duration {
	brokers, err := admin.ListBrokers(ctx)
	if err != nil {
		return defaultCheckInterval
	}
	configs, err := admin.DescribeBrokerConfigs(ctx, brokers.NodeIDs()...)
	if err != nil {
		return defaultCheckInterval // the user lacks the right to read it
	}
	longest := time.Duration(0)
	for _, c := range configs {
		if interval, ok := milliseconds(settings(c)["log.retention.check.interval.ms"]); ok {
			longest = max(longest, interval)
		}
	}
	return cmp.Or(longest, defaultCheckInterval)
}

// settings returns a resource's configuration as a map.
func settings(c kadm.ResourceConfig) map[string]string {
	values := map[string]string{}
	for _, v := range c.Configs {
		values[v.Key] = v.MaybeValue()
	}
	return values
}

// milliseconds reads a time setting. It returns false if there is none or no limit; more
// than a century counts as no limit.
func milliseconds(value string) (time.Duration, bool) {
	const century = 100 * 365 * 24 * time.Hour
	ms, err := strconv.ParseInt(value, 10, 64)
	if err != nil || ms < 0 || ms > century.Milliseconds() {
		return 0, false
	}
	return time.Duration(ms) * time.Millisecond, true
}
