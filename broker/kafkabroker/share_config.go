package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// ShareConfig configures a ShareSource. Brokers, Topics and Group are required.
type ShareConfig struct {
	// Brokers are one or more brokers of the cluster, as host:port.
	Brokers []string
	// Topics are the topics to consume. They must exist (see EnsureTopics).
	Topics []string
	// Group is the share group. The name must stay the same over restarts, and no consumer
	// group may have it.
	Group string
	// Start says where to start in a partition that the group has never used: Earliest or
	// Latest (share.auto.offset.reset). Default Earliest; the broker's own default is
	// Latest.
	Start Start
	// ReadUncommitted also delivers records of transactions that are open or were aborted
	// (share.isolation.level). Default: only committed records; the broker's own default is
	// all.
	ReadUncommitted bool
	// Lock is how long a delivery is locked for its member (share.record.lock.duration.ms);
	// default: the group's setting, which is 30 s unless it was changed. Brokers allow 15
	// to 60 s.
	Lock time.Duration
	// Deliveries is after how many deliveries the broker gives a message up
	// (share.delivery.count.limit, Kafka 4.4); default: the group's setting, which is 5
	// unless it was changed. Brokers allow 2 to 10. The higher it is, the fewer messages
	// the worker must park in the database, and the more tries it has for that.
	Deliveries int
	// FetchBytes limits one fetch; default 8 MiB. A single batch that is larger is fetched
	// nevertheless.
	FetchBytes int
	// Logger gets what no return value can report; default slog.Default().
	Logger *slog.Logger
	// Options are passed to the client library: TLS, SASL, a dialer.
	Options []kgo.Opt
}

// Validate returns all problems of the configuration, joined. It does not connect.
func (c ShareConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/kafkabroker: ShareConfig."+format, args...))
	}

	validateGroup(bad, c.Brokers, c.Topics, c.Group, "share")
	if !slices.Contains([]Start{"", Earliest, Latest}, c.Start) {
		bad("Start is %q: a share group can have %q or %q", c.Start, Earliest, Latest)
	}
	if c.Lock < 0 || c.Lock%time.Millisecond != 0 {
		bad("Lock is %v: use whole milliseconds, or 0 for the group's setting", c.Lock)
	}
	if c.Deliveries < 0 || c.Deliveries == 1 {
		bad("Deliveries is %d: use at least 2, or 0 for the group's setting", c.Deliveries)
	}
	validateFetchBytes(bad, c.FetchBytes)
	return errors.Join(errs...)
}

func (c ShareConfig) withDefaults() ShareConfig {
	c.Brokers = slices.Clone(c.Brokers)
	c.Options = slices.Clone(c.Options)

	// The topics are part of the subscription's name, which must not depend on their order.
	c.Topics = slices.Clone(c.Topics)
	slices.Sort(c.Topics)
	c.Topics = slices.Compact(c.Topics)

	c.Start = cmp.Or(c.Start, Earliest)
	c.FetchBytes = cmp.Or(c.FetchBytes, defaultFetch)
	c.Logger = adapter.Logger(c.Logger)
	return c
}

const (
	settingStart      = "share.auto.offset.reset"
	settingIsolation  = "share.isolation.level"
	settingLock       = "share.record.lock.duration.ms"
	settingDeliveries = "share.delivery.count.limit"
	settingRenew      = "share.renew.acknowledge.enable"

	readCommitted   = "read_committed"
	readUncommitted = "read_uncommitted"
)

func (c ShareConfig) isolation() string {
	if c.ReadUncommitted {
		return readUncommitted
	}
	return readCommitted
}

// settings returns the settings that the group must have.
func (c ShareConfig) settings() map[string]string {
	m := map[string]string{settingStart: string(c.Start), settingIsolation: c.isolation()}
	if c.Lock > 0 {
		m[settingLock] = strconv.FormatInt(c.Lock.Milliseconds(), 10)
	}
	if c.Deliveries > 0 {
		m[settingDeliveries] = strconv.Itoa(c.Deliveries)
	}
	return m
}

// EnsureShareGroup changes the group's settings to those of c. If the group has been used
// before, Start applies only to new partitions. The user needs the right to alter the
// group's configuration.
func EnsureShareGroup(ctx context.Context, c ShareConfig) error {
	if err := c.Validate(); err != nil {
		return err
	}
	c = c.withDefaults()

	client, err := connectToAnswering(ctx, c.Brokers, c.Options)
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := checkShareVersions(ctx, kadm.NewClient(client)); err != nil {
		return err
	}

	current, err := readShareSettings(ctx, client, c.Group)
	if err != nil {
		return err
	}
	if alreadySet := current.check(c) == nil; alreadySet {
		return nil
	}

	if err := writeShareSettings(ctx, client, c); err != nil {
		return problem(err, "the settings of the share group %q can't be set", c.Group)
	}
	return waitForShareSettings(ctx, client, c)
}

// writeShareSettings sets the group's settings that c names. Its other settings stay.
func writeShareSettings(ctx context.Context, client *kgo.Client, c ShareConfig) error {
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	resource.ResourceName = c.Group
	for name, value := range c.settings() {
		setting := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		setting.Name = name
		setting.Value = new(value)
		resource.Configs = append(resource.Configs, setting)
	}

	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = append(request.Resources, resource)
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}

	if len(answer.Resources) != 1 {
		return errNoAnswer
	}
	return withMessage(answer.Resources[0].ErrorCode, answer.Resources[0].ErrorMessage)
}

// waitForShareSettings reads the group's settings until they are those of c, because each broker
// learns of them separately.
func waitForShareSettings(ctx context.Context, client *kgo.Client, c ShareConfig) error {
	tick := time.NewTicker(retryPause)
	defer tick.Stop()

	for {
		current, err := readShareSettings(ctx, client, c.Group)
		if err == nil {
			err = current.check(c)
		}
		if err == nil {
			return nil
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return problem(errors.Join(ctx.Err(), err), "the settings of the share group %q were set, but are not in effect yet", c.Group)
		}
	}
}

var errNoAnswer = errors.New("the broker's answer does not contain the result")

// withMessage returns the error for a code, with the broker's message.
func withMessage(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%w: %s", err, *message)
	}
	return err
}

// checkShareVersions returns an error unless all brokers support share groups, and a fetch
// that returns no more records than it asks for.
func checkShareVersions(ctx context.Context, admin *kadm.Client) error {
	versions, err := admin.ApiVersions(ctx)
	if err != nil {
		return problem(err, "the brokers' versions can't be read")
	}

	const neededVersion = 2 // of the request to fetch; Kafka 4.2 has it
	for _, v := range versions {
		if v.Err != nil {
			continue // the broker can't be reached; the others answer for the cluster
		}
		if version, has := v.KeyMaxVersion(shareFetchKey); !has || version < neededVersion {
			return fmt.Errorf("yekbar/broker/kafkabroker: broker %d does not support share groups, or only an old version: use Kafka 4.2 or later, with the feature share.version=1 (kafka-features.sh): %w", v.NodeID, errors.ErrUnsupported)
		}
	}
	return nil
}

var shareFetchKey = (*kmsg.ShareFetchRequest)(nil).Key()

// shareSettings are the settings of a share group.
type shareSettings struct {
	start, isolation string
	lock             time.Duration
	deliveries       int
	renews           bool
}

func readShareSettings(ctx context.Context, client *kgo.Client, group string) (shareSettings, error) {
	values, err := readConfigs(ctx, client, kmsg.ConfigResourceTypeGroupConfig, group)
	if err != nil {
		return shareSettings{}, problem(err, "the settings of the share group %q can't be read", group)
	}

	// Before Kafka 4.4, the limit of deliveries is a setting of the brokers.
	if _, has := values[settingDeliveries]; !has {
		brokers, err := readConfigs(ctx, client, kmsg.ConfigResourceTypeBroker, "")
		if err != nil {
			return shareSettings{}, problem(err, "the brokers' settings can't be read")
		}
		values[settingDeliveries] = brokers["group."+settingDeliveries]
	}

	lock, err := strconv.ParseInt(values[settingLock], 10, 64)
	if err != nil {
		return shareSettings{}, fmt.Errorf("yekbar/broker/kafkabroker: share group %q: %s: %w", group, settingLock, err)
	}
	deliveries, err := strconv.Atoi(values[settingDeliveries])
	if err != nil {
		return shareSettings{}, fmt.Errorf("yekbar/broker/kafkabroker: share group %q: %s: %w", group, settingDeliveries, err)
	}

	return shareSettings{
		start:      values[settingStart],
		isolation:  values[settingIsolation],
		lock:       time.Duration(lock) * time.Millisecond,
		deliveries: deliveries,
		renews:     values[settingRenew] != "false",
	}, nil
}

// readConfigs reads the settings of the group with this name, or those of the first broker.
func readConfigs(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name string) (map[string]string, error) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType = kind
	resource.ResourceName = name

	if kind == kmsg.ConfigResourceTypeBroker {
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		if err != nil {
			return nil, err
		}
		if len(brokers) == 0 {
			return nil, errNoAnswer
		}
		resource.ResourceName = strconv.Itoa(int(brokers[0].NodeID))
	}

	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = append(request.Resources, resource)
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}

	if len(answer.Resources) != 1 {
		return nil, errNoAnswer
	}
	described := answer.Resources[0]
	if err := withMessage(described.ErrorCode, described.ErrorMessage); err != nil {
		return nil, err
	}

	values := map[string]string{}
	for _, c := range described.Configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
	}
	return values, nil
}

// check returns an error if the group's settings differ from those of c.
func (g shareSettings) check(c ShareConfig) error {
	var errs []error
	differ := func(setting string, is, want any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/kafkabroker: the share group %q has %s=%v instead of %v: set it (ensure=true in the URL, EnsureShareGroup, or kafka-configs.sh --entity-type groups), or change the ShareConfig", c.Group, setting, is, want))
	}

	if g.start != string(c.Start) {
		differ(settingStart, g.start, c.Start)
	}
	if g.isolation != c.isolation() {
		differ(settingIsolation, g.isolation, c.isolation())
	}
	if c.Lock > 0 && g.lock != c.Lock {
		differ(settingLock, g.lock.Milliseconds(), c.Lock.Milliseconds())
	}
	if c.Deliveries > 0 && g.deliveries != c.Deliveries {
		differ(settingDeliveries, g.deliveries, c.Deliveries)
	}
	return errors.Join(errs...)
}
