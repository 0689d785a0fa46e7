package redisbroker

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

// dialer returns the client library's own way to connect, but with connections on which bytes that
// move are a sign of life. The library has one timeout for a whole command, and one for its reply.
func dialer(timeout time.Duration, config *tls.Config) func(ctx context.Context, network, address string) (net.Conn, error) {
	dial := redis.NewDialer(&redis.Options{DialTimeout: timeout})
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		socket, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}

		conn := adapter.NewConn(socket)
		if config == nil {
			return conn, nil
		}
		return conn.StartTLS(ctx, config, address)
	}
}
