// Package kafka_test tests kafkabroker with real brokers.
package kafka_test

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
)

func TestMain(m *testing.M) { os.Exit(brokersuite.Main(m, openURL)) }
