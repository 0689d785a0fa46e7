package demo

import (
	"context"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
	"github.com/yekbar-go/yekbar/internal/probe/freeport"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// brokerConfig is the first line that a broker process reads.
type brokerConfig struct {
	Dir  string `json:"dir"`
	Port int    `json:"port"`
}

// Serve is a broker process: a NATS server whose files survive it.
func Serve(in io.Reader, out io.Writer) error {
	return serve(in, out, func(c brokerConfig) (stop func(), addresses []string, err error) {
		s, err := startEmbedded(c.Dir, c.Port)
		return s.Stop, nil, err
	})
}

// A brokerProcess is the parent's view of the broker process. A broker that was
// killed is started again with the same port and files.
type brokerProcess struct {
	serverProcess
	config brokerConfig
	mu     sync.Mutex // held while the broker is down, and while whileUp runs
}

// startBroker starts a broker process on a free port.
func startBroker(ctx context.Context, c Config, dir string) (*brokerProcess, error) {
	port, err := freeport.Take("127.0.0.1")
	if err != nil {
		return nil, fmt.Errorf("find a port for the broker: %w", err)
	}
	b := &brokerProcess{serverProcess: newServerProcess(isBroker, c.Executable, c.BrokerArgs), config: brokerConfig{dir, port}}
	if err := b.start(ctx); err != nil {
		b.starter.close()
		return nil, err
	}
	return b, nil
}

func (b *brokerProcess) url() string {
	return "nats://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(b.config.Port))
}

// start returns when the broker accepts connections. It retries, because
// another program may have taken the port for a moment while the broker was
// down.
func (b *brokerProcess) start(ctx context.Context) error {
	return retry(ctx, serverReady, func() error {
		_, err := b.serverProcess.start(b.config)
		return err
	})
}

// kill kills the broker, and starts it again after a time. It does so even if
// ctx ends, because the workers need the broker to stop properly. It returns
// when checkConnection succeeds.
func (b *brokerProcess) kill(ctx context.Context, long time.Duration, checkConnection func(context.Context) error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case n := <-b.notices:
		return b.exitedUnexpectedly(n)
	default:
	}
	b.process.kill()
	<-b.notices // the process has ended
	wait.For(ctx, long)
	ctx = context.WithoutCancel(ctx)
	if err := b.start(ctx); err != nil {
		return err
	}
	return retry(ctx, serverReady, func() error { return checkConnection(ctx) })
}

// whileUp calls f, and makes kill wait until f returns. b may be nil.
func (b *brokerProcess) whileUp(f func() error) error {
	if b == nil {
		return f()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return f()
}

// startEmbedded starts a NATS server in this process that takes the largest order.
func startEmbedded(dir string, port int) (*brokers.Embedded, error) {
	return brokers.StartEmbedded(dir, port, orders.MaxLine+headerRoom)
}
