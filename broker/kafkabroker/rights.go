package kafkabroker

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// readableTopics describes topics. It returns kerr.TopicAuthorizationFailed if the broker says
// that the user may not read one. A refused fetch would say that too, but the broker logs it.
func readableTopics(ctx context.Context, admin *kadm.Client, names ...string) (kadm.TopicDetails, error) {
	topics, err := admin.ListTopics(kadm.WithAuthorizedOps(ctx), names...)
	if err != nil {
		return nil, err
	}

	for _, t := range topics.Sorted() {
		// Other products than Apache Kafka may list no rights, not even the one just used.
		listsRights := slices.Contains(t.AuthorizedOperations, kadm.OpDescribe)
		if listsRights && !slices.Contains(t.AuthorizedOperations, kadm.OpRead) {
			return nil, fmt.Errorf("reading the topic %q: %w", t.Topic, kerr.TopicAuthorizationFailed)
		}
	}
	return topics, topics.Error()
}
