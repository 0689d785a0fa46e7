package kafka_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestATruncatedLogSkipsNothing has a group acknowledge 100 messages. Then the broker loses
// the last 20 of them, and gets 40 new ones, at offsets 80 to 119. All new ones must be
// delivered.
func TestATruncatedLogSkipsNothing(t *testing.T) {
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{})
	s := newSubscription(t, brokerAddresses(server.URL()), kafkabroker.TopicConfig{}).withSession(t, shortSession)
	for i := range 10 { // ten batches, so that the log can be cut between two
		s.publish(t, s.numbered(10*i, 10, 3)...)
	}
	source := s.source(t)
	brokersuite.Ack(t, receiveOverOutages(t, source, 100)...)
	before, err := source.Positions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	brokersuite.CloseSource(t, source)
	source = s.source(t) // a member that gets no message must keep the epoch, too
	expectNone(t, source, time.Second)
	brokersuite.CloseSource(t, source)

	segment := s.segment(t)
	if err := server.Kill(); err != nil {
		t.Fatal(err)
	}
	cutSegment(t, segment, 80)
	if err := server.Restart(); err != nil {
		t.Fatal(err)
	}
	s.publish(t, s.numbered(200, 40, 3)...)

	source = s.source(t)
	for m, err := range source.Acknowledged(t.Context(), nil, 1000) {
		if number, _ := strconv.Atoi(strings.TrimPrefix(m.ID, "m-")); err != nil || number >= 80 {
			t.Fatalf("%s counts as acknowledged, %v, although it is lost or was not delivered yet", m.ID, err)
		}
	}
	kept := brokersuite.WatchLosses(t, source)
	ds := receiveOverOutages(t, source, 40)
	kept("80 100")
	for i, d := range ds {
		if want := fmt.Sprintf("m-%d", 200+i); brokersuite.ID(t, d) != want {
			t.Fatalf("delivery %d is %s, want %s", i, brokersuite.ID(t, d), want)
		}
	}
	expectLoss(t, s, kafkabroker.Loss{Topic: s.topic, From: 100, To: 80})
	brokersuite.Ack(t, ds...)
	// Positions that were saved before the loss lead to where the log changed.
	var back []string
	for m, err := range source.Acknowledged(t.Context(), before, 100) {
		if err != nil {
			t.Fatal(err)
		}
		back = append(back, m.ID)
	}
	if len(back) != 40 {
		t.Errorf("since the positions before the loss, %d messages were acknowledged, want 40: %q", len(back), back)
	}
	brokersuite.CloseSource(t, source)
	source = s.source(t)
	if err := source.Rewind(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	if again := receiveOverOutages(t, source, 40); brokersuite.ID(t, again[0]) != "m-200" {
		t.Errorf("after Rewind the first message is %s, want m-200", brokersuite.ID(t, again[0]))
	}
	if all := s.losses.list(); len(all) != 1 {
		t.Errorf("the loss was reported %d times: %v", len(all), all)
	}
}

// segment returns the file with the topic's messages.
func (s *subscription) segment(t testing.TB) string {
	t.Helper()
	all, err := s.admin(t).DescribeAllLogDirs(t.Context(), kadm.TopicsSet{s.topic: {0: {}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, dirs := range all {
		for _, dir := range dirs {
			return filepath.Join(dir.Dir, s.topic+"-0", "00000000000000000000.log")
		}
	}
	t.Fatal("the broker names no log directory")
	return ""
}

// cutSegment removes the batch that begins at an offset, and all after it.
func cutSegment(t testing.TB, path string, offset uint64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var header [12]byte // the base offset, and the length of the rest
	for at := int64(0); ; at += int64(len(header)) + int64(binary.BigEndian.Uint32(header[8:])) {
		if _, err := f.ReadAt(header[:], at); err != nil {
			t.Fatalf("%s has no batch at offset %d: %v", path, offset, err)
		}
		if binary.BigEndian.Uint64(header[:]) == offset {
			if err := f.Truncate(at); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
}
