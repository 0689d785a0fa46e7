package natsbroker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// SourceConfig.SingleActive keeps the order of messages with any number of processes:
//
//	single_active.go  refuses a server, a consumer or a user with which that can't work
//	pin.go            has the server deliver to one source at a time
//	reset.go          makes sure that this source gets every message from the oldest unacknowledged one on
//
// Only the last file is needed for the order. If two sources believe that they have the pin, each
// handles the messages of a key in order, and the claims let each message take effect once.

// priorityGroup names the group of a consumer that EnsureConsumer creates.
const priorityGroup = "yekbar"

// metaVersion has the server's version in the metadata of streams and consumers, from 2.11 on.
const metaVersion = "_nats.ver"

// setPinned makes a new consumer's configuration fit SingleActive.
func (c SourceConfig) setPinned(ctx context.Context, js jetstream.JetStream, config *jetstream.ConsumerConfig) error {
	stream, err := js.Stream(ctx, c.Stream)
	if err != nil {
		return problem(js, err, "stream %q", c.Stream)
	}

	// After a crash, a standby may get no message before AckWait. So a shorter pin would gain little.
	config.PriorityPolicy = jetstream.PriorityPolicyPinned
	config.PriorityGroups = []string{priorityGroup}
	config.PinnedTTL = config.AckWait

	// A new consumer has as many replicas as its stream.
	have := stream.CachedInfo().Config
	return c.checkCanReset(have.Metadata, have.Replicas > 1)
}

// checkCanReset refuses a server that can't reset a consumer safely. metadata is that of a stream
// or a consumer. It names the server that has the stream, which a leaf node's connection doesn't.
func (c SourceConfig) checkCanReset(metadata map[string]string, replicated bool) error {
	version := metadata[metaVersion]
	switch {
	case !isAtLeast(version, 2, 14, 0):
		return fmt.Errorf("yekbar/broker/natsbroker: single_active needs nats-server 2.14 or later, but the server of the stream %q is %s: upgrade it. "+
			"Until then, keep the order with one process, worker.Config.SingleProcess and max_ack_pending=1", c.Stream, cmp.Or(version, "2.10 or older"))

	case replicated && !resetsReplicasSafely(version):
		return fmt.Errorf("yekbar/broker/natsbroker: with single_active, nats-server %s can skip messages of the replicated stream %q: upgrade the cluster to 2.14.10 or a later 2.14, or to 2.15.3 or later",
			version, c.Stream)
	}
	return nil
}

// resetsReplicasSafely reports whether a server of this version stops delivering while the replicas
// of a consumer agree on a reset. Other servers store such a delivery after the reset, so that the
// next leader skips the messages before it. A client can't rule that out: with a filter, even the
// request of a standby moves the consumer.
func resetsReplicasSafely(version string) bool {
	if isAtLeast(version, 2, 15, 0) {
		return isAtLeast(version, 2, 15, 3)
	}
	return isAtLeast(version, 2, 14, 10)
}

// isAtLeast reports whether a server's version is not older than major.minor.patch.
func isAtLeast(version string, major, minor, patch int) bool {
	v := make([]int, 3)
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	return err == nil && slices.Compare(v, []int{major, minor, patch}) >= 0
}

// checkSingleActive returns an error if the order can't be kept with this consumer.
func (c SourceConfig) checkSingleActive(now snapshot) error {
	info := now.consumer.Config
	if err := c.checkCanReset(info.Metadata, now.consumerIsReplicated()); err != nil {
		return err
	}

	edit := fmt.Sprintf("nats consumer edit %s %s", c.Stream, c.Durable)
	again := fmt.Sprintf("delete it (nats consumer rm %s %s), and create it with the sequence of its first unhandled message (nats consumer add %[1]s %[2]s --pull --deliver SEQUENCE --pinned-groups %[3]s --pinned-ttl %[4]v, with its subjects)",
		c.Stream, c.Durable, priorityGroup, info.AckWait)
	switch {
	case info.DeliverPolicy == jetstream.DeliverLastPerSubjectPolicy:
		return c.unsuitable("delivers the last message of each subject, so single_active would skip messages whenever it resets the consumer: %s", again)
	case hasForgottenStart(now):
		return c.unsuitable("was created to leave earlier messages out, but the server doesn't say where it began, so single_active would deliver them: %s", again)
	case info.MaxDeliver > 0:
		return c.unsuitable("has max_deliver, which single_active can't keep, because a reset erases the counts of deliveries: remove it (%s --max-deliver=-1)", edit)
	case info.PriorityPolicy != jetstream.PriorityPolicyPinned:
		raise := ""
		if info.MaxAckPending == 1 {
			raise = ". Also set \"max_ack_pending: 1000\", or it goes on delivering one message at a time"
		}
		return c.unsuitable("shares its messages among all processes, but single_active needs a pinned consumer: stop all processes that read it, run %s --interactive, and set \"priority_policy: pinned_client\", \"priority_groups: [%s]\" and \"priority_timeout: %v\"%s",
			edit, priorityGroup, info.AckWait, raise)
	}
	return nil
}

// hasForgottenStart reports whether a reset would go back to messages before the consumer's start.
// A cluster forgets that start if it changes the consumer's leader before the first reset or
// acknowledgement. A start sequence does no harm, because it stays in the configuration.
func hasForgottenStart(now snapshot) bool {
	c := now.consumer
	if c.Config.DeliverPolicy == jetstream.DeliverAllPolicy || c.Config.OptStartSeq > 0 || c.AckFloor.Stream > 0 {
		return false
	}

	start := c.Created
	if at := c.Config.OptStartTime; at != nil && at.Before(start) {
		start = *at
	}
	state := now.stream.State
	return now.streamUnknown() || (state.Msgs > 0 && state.FirstTime.Before(start))
}

// checkResetRights refuses a user who may not reset or unpin the consumer. It sends both requests
// with a body that is no JSON. The server answers that with an error and changes nothing, but it
// doesn't answer a forbidden request at all.
func (c SourceConfig) checkResetRights(ctx context.Context, js jetstream.JetStream) error {
	subjects := []string{c.consumerAPI(js, "RESET"), c.consumerAPI(js, "UNPIN")}
	for _, subject := range subjects {
		earlier := lastViolation(js.Conn())
		asking, cancel := context.WithTimeout(ctx, streamsTimeout)
		_, err := js.Conn().RequestWithContext(asking, subject, []byte("?"))
		cancel()

		if wasForbidden(js.Conn(), earlier, err) {
			return fmt.Errorf("yekbar/broker/natsbroker: single_active needs a right that this user lacks: allow it to publish to %s and %s", subjects[0], subjects[1])
		}
		if err != nil {
			return problem(js, err, "consumer %q of the stream %q", c.Durable, c.Stream)
		}
	}
	return nil
}
