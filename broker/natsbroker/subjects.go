package natsbroker

import (
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// isLiteral reports whether messages can be published to a subject: it has no
// wildcard, no empty token and no space.
func isLiteral(subject string) bool {
	for token := range strings.SplitSeq(subject, ".") {
		if token == "" || token == "*" || token == ">" || strings.ContainsAny(token, " \t\r\n\x00") {
			return false
		}
	}
	return true
}

// covers reports whether pattern matches every subject that the second pattern
// matches.
func covers(pattern, subject string) bool {
	ps, ss := strings.Split(pattern, "."), strings.Split(subject, ".")
	for i, p := range ps {
		switch {
		case p == ">":
			return len(ss) > i
		case i == len(ss), ss[i] == ">":
			return false
		case p != "*" && p != ss[i]:
			return false
		}
	}
	return len(ps) == len(ss)
}

// anyCovers reports whether one of the patterns covers a subject or pattern.
func anyCovers(patterns []string, subject string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return covers(pattern, subject) })
}

// filtersOf returns the subject patterns whose messages a consumer gets.
func filtersOf(c jetstream.ConsumerConfig) []string {
	switch {
	case len(c.FilterSubjects) > 0:
		return c.FilterSubjects
	case c.FilterSubject != "":
		return []string{c.FilterSubject}
	}
	return []string{">"}
}

// delivers reports whether a consumer gets all messages of a subject or pattern.
func delivers(c jetstream.ConsumerConfig, subject string) bool {
	return anyCovers(filtersOf(c), subject)
}

// takesWholeStream reports whether the consumer gets all messages of the stream.
func takesWholeStream(now snapshot) bool {
	subjects := now.stream.Config.Subjects
	if len(subjects) == 0 { // the stream copies another one
		subjects = []string{">"}
	}
	return !slices.ContainsFunc(subjects, func(s string) bool { return !delivers(now.consumer.Config, s) })
}

// manySubjects reports whether the consumer can get messages of several subjects.
func manySubjects(now snapshot) bool {
	subjects := filtersOf(now.consumer.Config)
	if subjects[0] == ">" {
		subjects = now.stream.Config.Subjects
	}
	return len(subjects) != 1 || !isLiteral(subjects[0])
}
