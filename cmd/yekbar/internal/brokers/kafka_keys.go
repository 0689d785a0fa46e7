package brokers

import (
	"context"
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
)

const partitionerCheck = "partitioner"

// IsPublisher reports whether the URL is that of a publisher which the doctor can check: it
// names topics of Kafka, and no group.
func (b *Broker) IsPublisher() bool { return b.kind == kafkaKind && len(b.url.Path()) == 1 }

// AskAsPublisher compares a publisher's URL with its topics. It publishes nothing.
func (b *Broker) AskAsPublisher(ctx context.Context) *doctor.Broker {
	answer := &doctor.Broker{Name: b.String(), Publishes: true}
	publisher, err := kafkabroker.OpenPublisher(ctx, b.raw)
	if err != nil {
		answer.Err = b.Clean(err)
		return answer
	}
	defer func() { _ = publisher.Close(ctx) }() // it has sent no message

	for _, placement := range publisher.Placements(ctx) {
		placement.Err = b.Clean(placement.Err)
		answer.Findings = append(answer.Findings, placementFinding(placement))
	}
	return answer
}

func placementFinding(p kafkabroker.Placement) doctor.Finding {
	f := doctor.Finding{Check: partitionerCheck, Level: doctor.Skipped}
	switch {
	case errors.Is(p.Err, errors.ErrUnsupported):
		f.Text = p.Err.Error()
		f.Mend = "run yekbar doctor as a user who may read the topic"
	case p.Err != nil:
		f.Text = p.Err.Error()
		f.Mend = "run yekbar doctor again"
	case p.Warning.Text != "":
		f.Level = doctor.Warning
		f.Text = p.Warning.Text
		f.Mend = p.Warning.Mend
	case p.Keys == 0:
		f.Text = fmt.Sprintf("the topic %q has no recent keys to compare with", p.Topic)
	case p.Misplaced == 0:
		f.Level = doctor.OK
		f.Text = fmt.Sprintf("%d of %[1]d recent keys of the topic %q are in the partitions to which this publisher sends them", p.Keys, p.Topic)
	default:
		f.Text = fmt.Sprintf("this publisher would send %d of %d recent keys of the topic %q to other partitions, but they show no other partitioner that is in use. "+
			"They may be too few, partitions may have been added, or their producer may ignore keys", p.Misplaced, p.Keys, p.Topic)
		f.Mend = "look up the partitioner in the configuration of the topic's producers"
	}
	return f
}

// Findings names the partitioner of a subscription's topics, if it is not the default. That is
// no warning, because it doesn't matter to a consumer.
func (b *Broker) Findings(ctx context.Context, source broker.Source) (found doctor.Findings) {
	group, ok := source.(*kafkabroker.Source)
	if !ok {
		return nil
	}

	for _, p := range group.Placements(ctx) {
		if p.Other != "" {
			text := fmt.Sprintf("the topic %q has keys of the partitioner %s. If your outbox publishes to this topic too, its URL needs partitioner=%[2]s", p.Topic, p.Other)
			found = append(found, doctor.Finding{Check: partitionerCheck, Level: doctor.OK, Text: text})
		}
	}
	return found
}
