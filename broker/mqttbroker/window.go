package mqttbroker

import "github.com/eclipse/paho.golang/paho"

// Window implements broker.Windowed. Usually it is SourceConfig.ReceiveMaximum.
//
// A server may send fewer messages than that, and doesn't have to say so. But such servers tend to
// use the Receive Maximum that they announce for the other direction. So that number counts for as
// long as the connection has reached it, and has never passed it.
func (s *Source) Window() int {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.conn != nil && s.serverMaximum > 0 && s.conn.mostUnacknowledged == s.serverMaximum {
		return s.serverMaximum
	}
	return int(s.config.ReceiveMaximum)
}

// noteServerMaximum remembers the server's own Receive Maximum. s.mu is held.
func (s *Source) noteServerMaximum(server *paho.ConnackProperties) {
	s.serverMaximum = 0
	if server != nil && server.ReceiveMaximum != nil {
		s.serverMaximum = int(min(*server.ReceiveMaximum, s.config.ReceiveMaximum))
	}
}
