package minutes

import (
	"slices"
	"strings"
	"sync/atomic"
)

// Every row repeats the topics, so only the first ones are kept.
const (
	maxTopics     = 16
	maxTopicBytes = 512 // of all together
)

// topics is a bounded set. Adding a known topic takes no lock.
type topics struct{ list atomic.Pointer[topicList] }

type topicList struct {
	names []string
	bytes int
}

func (t *topics) add(name string) {
	for name != "" {
		old, l := t.list.Load(), topicList{}
		if old != nil {
			l = *old
		}
		if len(l.names) == maxTopics || l.bytes+len(name) > maxTopicBytes || slices.Contains(l.names, name) {
			return
		}
		if t.list.CompareAndSwap(old, &topicList{append(slices.Clip(l.names), strings.Clone(name)), l.bytes + len(name)}) {
			return
		}
	}
}

func (t *topics) all() []string {
	if l := t.list.Load(); l != nil {
		return l.names
	}
	return nil
}
