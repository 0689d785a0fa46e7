package proxy

import (
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A line that slept for each write in turn would deliver the last one after 100 ms.
func TestDelayLineDelaysEachWriteOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writes, gap = 100, 100 * time.Microsecond
		near, far := net.Pipe()
		line := newDelayLine(near, time.Millisecond)
		go line.deliver(func(d time.Duration) { <-time.After(d) })
		begin := time.Now()
		go func() {
			defer net.Conn(line).Close() // while ten writes are on their way
			b := []byte{0}
			for ; b[0] < writes; b[0]++ {
				if _, err := line.Write(b); err != nil {
					t.Error(err)
				}
				<-time.After(gap)
			}
		}()
		b := []byte{0}
		for i := range writes {
			_, err := far.Read(b)
			if at, want := time.Since(begin), time.Duration(i)*gap+time.Millisecond; err != nil || int(b[0]) != i || at != want {
				t.Errorf("read %d returned write %d and the error %v after %v, want it after %v", i, b[0], err, at, want)
			}
		}
		if _, err := far.Read(b); err != io.EOF {
			t.Errorf("the read after Close returned %v, want io.EOF", err)
		}
	})
}

func TestSetLatency(t *testing.T) {
	if least := slices.Min(roundTrips(t, 2*time.Millisecond, 5)); least < 2*time.Millisecond {
		t.Errorf("a round trip took %v, want at least 2 ms", least)
	}
}

// BenchmarkLatency shows how accurate a latency of 1 ms is.
func BenchmarkLatency(b *testing.B) {
	took := slices.Sorted(slices.Values(roundTrips(b, time.Millisecond, b.N)))
	b.ReportMetric(float64(took[b.N/2].Microseconds()), "median-µs")
}

// roundTrips returns the times of n round trips to a server that repeats what it reads.
func roundTrips(t testing.TB, latency time.Duration, n int) []time.Duration {
	t.Helper()
	server, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		if c, err := server.Accept(); err == nil {
			defer c.Close()
			_, _ = io.Copy(c, c) // the client notices an error
		}
	}()
	p := StartTCP(t, TCP{Servers: []string{server.Addr().String()}})
	p.SetLatency(latency)
	c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", p.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	took, b := make([]time.Duration, n), []byte{0}
	for i := range took {
		begin := time.Now()
		if _, err := c.Write(b); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(b); err != nil {
			t.Fatal(err)
		}
		took[i] = time.Since(begin)
	}
	return took
}
