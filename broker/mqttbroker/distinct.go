package mqttbroker

import (
	"fmt"
	"net"
	"strings"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

var _ broker.Distinct = (*Source)(nil)

// QueueIDs implements broker.Distinct. It names each filter of a Group, or else the session.
// An MQTT server tells no ID, so the IDs have its address. They also depend on the user,
// because a server may give each user topics of its own.
func (s *Source) QueueIDs() (ids []string) {
	socket := s.session.socket.Load()
	if socket == nil { // see InspectSource
		return nil
	}
	conn, ok := socket.WriteCloser.(net.Conn)
	if !ok {
		return nil
	}
	tlsName := ""
	if names := s.config.serverNames(); strings.Contains(names, "mqtts:") {
		tlsName = names
		if s.config.TLS != nil {
			tlsName += " " + s.config.TLS.ServerName
		}
	}
	server := fmt.Sprintf("mqtt %s %x ", adapter.Endpoint(conn.RemoteAddr(), tlsName), socket.user)
	if s.config.Group == "" {
		return []string{server + "session " + s.config.ClientID}
	}
	for _, filter := range s.config.Filters {
		ids = append(ids, server+"$share/"+s.config.Group+"/"+filter)
	}
	return ids
}
