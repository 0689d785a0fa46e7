package kafkabroker

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// skipSilentFor is how long a new client leaves out the configured brokers that haven't answered.
// Later it needs them all, because they may be its only way back to the cluster.
const skipSilentFor = time.Minute

// connectToAnswering is connect for a client whose first questions must not fail. The client
// library asks the configured brokers in turn, and a silent one would use up a question's time.
func connectToAnswering(ctx context.Context, brokers []string, options []kgo.Opt) (*kgo.Client, error) {
	client, err := connect(brokers, options)
	if err != nil {
		return nil, err
	}

	all, _ := client.OptValue(kgo.SeedBrokers).([]string) // options may have replaced brokers
	if len(all) < 2 {
		return client, nil
	}

	// UpdateSeedBrokers fails only for addresses that connect has refused. It opens no connection,
	// so it does no harm after Close.
	if answering := answeringSeeds(ctx, client, all); len(answering) > 0 && len(answering) < len(all) {
		_ = client.UpdateSeedBrokers(answering...)
		time.AfterFunc(skipSilentFor, func() { _ = client.UpdateSeedBrokers(all...) })
	}
	return client, nil
}

// answeringSeeds asks all configured brokers at once. addresses are theirs, in the same order.
func answeringSeeds(ctx context.Context, client *kgo.Client, addresses []string) (answering []string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	errs := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, seed := range client.SeedBrokers() {
		asking.Go(func() {
			question := kmsg.NewPtrMetadataRequest()
			question.Topics = []kmsg.MetadataRequestTopic{} // nil means all
			_, errs[i] = seed.Request(ctx, question)
		})
	}
	asking.Wait()

	for i, err := range errs {
		if err == nil {
			answering = append(answering, addresses[i])
		}
	}
	return answering
}
