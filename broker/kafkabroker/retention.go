package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker"
)

// defaultCheckInterval is Kafka's default of log.retention.check.interval.ms.
const defaultCheckInterval = 5 * time.Minute

// readRetention returns how long the topics keep messages: declared is retention.ms, and
// longest is the greatest age that a message can reach. Both are 0 if this is unknown or
// unlimited.
func readRetention(ctx context.Context, admin *kadm.Client, topics []string) (declared, longest time.Duration) {
	configs, err := readTopicSettings(ctx, admin, topics...)
	if err != nil {
		return 0, 0
	}

	for _, c := range configs {
		values := settings(c)
		retention, ok := milliseconds(values["retention.ms"])
		if !ok || !strings.Contains(values["cleanup.policy"], "delete") {
			return 0, 0
		}

		declared = max(declared, retention)
		longest = max(longest, maxAge(retention, values))
	}
	return declared, longest + checkInterval(ctx, admin)
}

// KeepsLonger says why a topic keeps messages for longer than d, or returns the zero Risk. A
// worker asks with the retention of its claims. The error is errors.ErrUnsupported if the user may
// not read the topics' settings, or if the server doesn't tell them.
func (s *Source) KeepsLonger(ctx context.Context, d time.Duration) (broker.Risk, error) {
	return keepsLonger(ctx, s.admin, s.config.Topics, d)
}

// KeepsLonger is [Source.KeepsLonger] for a share group.
func (s *ShareSource) KeepsLonger(ctx context.Context, d time.Duration) (broker.Risk, error) {
	return keepsLonger(ctx, s.admin, s.config.Topics, d)
}

func keepsLonger(ctx context.Context, admin *kadm.Client, topics []string, d time.Duration) (broker.Risk, error) {
	configs, err := readTopicSettings(ctx, admin, topics...)
	if errors.Is(err, errors.ErrUnsupported) {
		return broker.Risk{}, err
	}
	if err != nil {
		return broker.Risk{}, problem(err, "the settings of the topics %q can't be read", topics)
	}

	var causes []string
	var untold error
	for _, c := range configs {
		values := settings(c)
		if _, known := values["cleanup.policy"]; !known || values["retention.ms"] == "" {
			untold = fmt.Errorf("%w: this server doesn't tell the retention of the topic %q", errors.ErrUnsupported, c.Name)
		} else if why := whyKeptLonger(values, d); why != "" {
			causes = append(causes, fmt.Sprintf("the topic %q %s", c.Name, why))
		}
	}
	if len(causes) == 0 {
		return broker.Risk{}, untold
	}

	slices.Sort(causes)
	return broker.Risk{
		Text: strings.Join(causes, "; "),
		Mend: "let Kafka delete old messages, if nobody needs them: put delete into cleanup.policy, and set retention.ms plus segment.ms below that retention",
	}, nil
}

// whyKeptLonger says which of a topic's settings keeps messages for longer than d, or returns "".
func whyKeptLonger(values map[string]string, d time.Duration) string {
	policy := values["cleanup.policy"]
	retention, limited := milliseconds(values["retention.ms"])
	switch {
	case !strings.Contains(policy, "delete"):
		return fmt.Sprintf("keeps the last message of each key for ever (cleanup.policy=%s)", policy)
	case !limited:
		return fmt.Sprintf("has no time limit (retention.ms=%s)", values["retention.ms"])
	case maxAge(retention, values) > d:
		return fmt.Sprintf("keeps messages for up to %v", maxAge(retention, values))
	}
	return ""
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
