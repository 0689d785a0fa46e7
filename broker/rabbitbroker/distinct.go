package rabbitbroker

import (
	"fmt"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. Many clusters have the same name, so the ID also
// has the server's address. Sources that connect to different nodes have different IDs.
func (s *Source) QueueIDs() []string { return []string{s.queueID} }

func (conn *connection) queueID(c *SourceConfig) string {
	cluster, _ := conn.client.Properties["cluster_name"].(string)
	return fmt.Sprintf("amqp %q %s %q %q", cluster, adapter.Endpoint(conn.socket.RemoteAddr(), conn.tlsName), c.Connection.VHost, c.Queue)
}
