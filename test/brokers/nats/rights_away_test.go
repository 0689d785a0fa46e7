package nats

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// startWithUser starts a server, and returns its URL, that of the user shop, and the right
// that the user lacks under the given permissions. A reload of the server changes it.
func startWithUser(t *testing.T, permissions string) (all, shop string, right brokersuite.Right) {
	const granted = `publish: ">"`
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{
		"accounts":     `{ A: { jetstream: enabled, users: [ {user: all, password: x}, {user: shop, password: x, permissions: {` + granted + `}} ] } }`,
		"no_auth_user": "all",
	}})

	right = brokersuite.Right{
		Topic: "orders",
		Take:  func() { server.ReloadNATS(t, granted, permissions) },
		Give:  func() { server.ReloadNATS(t, permissions, granted) },
	}
	return server.URL(), strings.Replace(server.URL(), "//", "//shop:x@", 1), right
}

func openOrders(t *testing.T, sourceURL, publisherURL string) (*natsbroker.Source, *natsbroker.Publisher) {
	source, err := natsbroker.OpenSource(t.Context(), sourceURL+"/ORDERS/inventory?ensure=true&stream_subjects=orders&ack_wait=15s")
	if err != nil {
		t.Fatal(err)
	}
	publisher, err := natsbroker.OpenPublisher(t.Context(), publisherURL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = publisher.Close(t.Context()) })
	return source, publisher
}

func TestRightIsAway(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.ShareSlot(t)

	// The server also ends the subscriptions that a user may no longer have.
	const noAnswers = `subscribe: {deny: ">"}`
	for name, permissions := range map[string]string{
		"pull":        `publish: {deny: "$JS.API.CONSUMER.MSG.>"}`,
		"acknowledge": `publish: {deny: "$JS.ACK.>"}`,
		"answers":     noAnswers,
	} {
		t.Run("worker "+name, func(t *testing.T) {
			t.Parallel()
			all, shop, right := startWithUser(t, permissions)
			source, publisher := openOrders(t, shop, all)
			right.CheckWorker(t, source, publisher)
		})
	}

	for name, permissions := range map[string]string{"publish": `publish: {deny: "orders"}`, "answers": noAnswers} {
		t.Run("relay "+name, func(t *testing.T) {
			t.Parallel()
			all, shop, right := startWithUser(t, permissions)
			source, publisher := openOrders(t, all, shop)
			right.CheckRelay(t, publisher, source)
		})
	}
}
