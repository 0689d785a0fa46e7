package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar"
)

// A Placement says whether the recent keys of a topic are in the partitions to which a
// publisher would send them. yekbar doctor shows it.
type Placement struct {
	Topic string
	// Keys is how many different keys were read. Misplaced is how many of them the publisher
	// would send to another partition. Added partitions misplace keys too.
	Keys, Misplaced int
	// Other is the partitioner that has clearly placed the misplaced keys, or "".
	Other Partitioner
	// Warning is set if other producers clearly have another rule than the publisher.
	Warning yekbar.Warning
	// Err says why nothing was compared. It is errors.ErrUnsupported if the user may not read
	// the topic, or if the publisher has a partitioner in its Options.
	Err error

	onlyOther bool // Other has placed the keys, and nothing shows the publisher's own partitioner
}

// Placements compares the publisher's partitioner with the last records of each topic of
// PublisherConfig.Topics. It publishes nothing, and joins no group.
func (p *Publisher) Placements(ctx context.Context) []Placement {
	return p.keyCheck().all(ctx, p.config.Topics)
}

// Placements is [Publisher.Placements] for the source's topics and the default partitioner.
// The source itself works with any partitioner.
func (s *Source) Placements(ctx context.Context) []Placement {
	return keyCheck{s.config.Brokers, s.config.Options, Java}.all(ctx, s.config.Topics)
}

// A keyCheck compares a partitioner with the keys in topics.
type keyCheck struct {
	brokers []string
	options []kgo.Opt
	own     Partitioner
}

func (p *Publisher) keyCheck() keyCheck {
	return keyCheck{p.config.Brokers, p.config.Options, p.config.Partitioner}
}

func (c keyCheck) all(ctx context.Context, topics []string) []Placement {
	var all []Placement
	for _, topic := range topics {
		all = append(all, c.one(ctx, topic, time.Time{}))
	}
	return all
}

// one compares with the last keys before a time; the zero time means now. It has its own
// connections, so that no message waits for it.
func (c keyCheck) one(ctx context.Context, topic string, before time.Time) Placement {
	own := c.own.forClient()
	client, err := connectToAnswering(ctx, c.brokers, append([]kgo.Opt{kgo.RecordPartitioner(own)}, c.options...))
	if err != nil {
		return Placement{Topic: topic, Err: err}
	}
	defer client.Close()

	// A user's partitioner may have a state, or look at more than the key.
	if client.OptValue(kgo.RecordPartitioner) != own {
		return Placement{Topic: topic, Err: fmt.Errorf("%w: the publisher has its own partitioner", errors.ErrUnsupported)}
	}

	sample, err := readKeySample(ctx, client, topic, before)
	switch {
	case forbidden(err): // a publisher doesn't need this right
		return Placement{Topic: topic, Err: fmt.Errorf("%w: this user may not read the keys of the topic %q", errors.ErrUnsupported, topic)}
	case err != nil:
		return Placement{Topic: topic, Err: problem(err, "the keys of the topic %q can't be read", topic)}
	}
	return sample.placement(topic, c.own, time.Now())
}

// placement judges a sample.
func (s keySample) placement(topic string, own Partitioner, now time.Time) Placement {
	p := Placement{Topic: topic, Keys: len(s.keys), Misplaced: len(s.misplaced(own))}
	if p.Misplaced == 0 || s.hasSettledOn(own, now) {
		return p
	}

	const (
		danger    = ": a key's new messages can overtake its earlier ones, which are in another partition"
		onPurpose = ". If all producers have changed to this publisher's partitioner, keep it: the warning ends by itself"
	)
	p.Other = s.otherPartitioner(own)
	switch {
	case p.Other != "" && s.otherPartitioner(p.Other) == own:
		p.Warning = yekbar.Warning{
			Text: fmt.Sprintf("the topic %q has recent keys of two partitioners, %s and this publisher's %s", topic, p.Other, own) + danger,
			Mend: fmt.Sprintf("if the other producers still use %s, set partitioner=%[1]s in the publisher's URL", p.Other) + onPurpose,
		}
	case p.Other != "":
		p.onlyOther = true
		p.Warning = yekbar.Warning{
			Text: fmt.Sprintf("the recent keys of the topic %q were placed by the partitioner %s, but this publisher uses %s", topic, p.Other, own) + danger,
			Mend: fmt.Sprintf("set partitioner=%s in the publisher's URL, or PublisherConfig.Partitioner", p.Other) + onPurpose,
		}
	case s.keepsKeysElsewhere(own):
		p.Warning = yekbar.Warning{
			Text: fmt.Sprintf("the recent keys of the topic %q were placed by another rule than this publisher's partitioner, %s", topic, own) + danger,
			Mend: "use the rule of the other producers: set the option partitioner, or pass kgo.RecordPartitioner in PublisherConfig.Options" + onPurpose,
		}
	}
	return p
}
