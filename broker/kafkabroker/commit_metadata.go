package kafkabroker

import (
	"strconv"
	"strings"
)

// commitMetadata is stored by the broker beside each committed offset.
type commitMetadata struct {
	// clean says that the member closed, and that no message after the offset had been
	// delivered. If it is false, the next member may get messages that this one already
	// had.
	clean bool
	// startedAt is the offset at which Yekbar started, if it skipped earlier messages or
	// another program has handled them; else 0.
	startedAt int64
	// topic is the ID of the offset's topic, or "" if it is unknown. Brokers before Kafka
	// 4.1 store a commit by the topic's name, even if that topic was deleted and created
	// again meanwhile.
	topic string
	// foreign says that another program has committed the offset. It is not stored.
	foreign bool
}

// ownFrom returns the offset from which only Yekbar has committed.
func (m commitMetadata) ownFrom(committed int64) int64 {
	if m.foreign {
		return committed
	}
	return m.startedAt
}

const (
	metadataOpen  = "yekbar open"
	metadataClean = "yekbar clean"
	metadataStart = " from "
	metadataTopic = " of "
)

// String returns the stored text, such as "yekbar open from 120 of TOPIC-ID".
func (m commitMetadata) String() string {
	text := metadataOpen
	if m.clean {
		text = metadataClean
	}
	if m.startedAt > 0 {
		text += metadataStart + strconv.FormatInt(m.startedAt, 10)
	}
	if m.topic != "" {
		text += metadataTopic + m.topic
	}
	return text
}

// parseMetadata reads the text of String. Any other text is that of another program.
func parseMetadata(text string) commitMetadata {
	text, topic, _ := strings.Cut(text, metadataTopic)
	state, start, hasStart := strings.Cut(text, metadataStart)
	if state != metadataOpen && state != metadataClean {
		return commitMetadata{foreign: true}
	}

	m := commitMetadata{clean: state == metadataClean, topic: topic}
	if !hasStart {
		return m
	}

	startedAt, err := strconv.ParseInt(start, 10, 64)
	if err != nil {
		return commitMetadata{foreign: true}
	}
	m.startedAt = startedAt
	return m
}
