package rabbitbroker

import (
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// This file keeps the source's picture of its queue up to date. All functions but settings
// are for the holder of the source's token.

// settingsMaxAge is how long settings count as current while the source has no consumer. The
// server tells only consumers that a queue was deleted.
const settingsMaxAge = time.Second

// settings returns the queue's settings as they were last read.
func (s *Source) settings() queueSettings { return *s.queue.Load() }

func (s *Source) setSettings(q queueSettings) {
	// If the server didn't tell whether the queue is auto-delete, the earlier answer stays. The
	// user may lack a right only for a moment, and fetching harms no queue.
	if known := s.queue.Load(); known != nil && q.mayAutoDelete {
		q.autoDelete = known.autoDelete
	}

	s.queue.Store(&q)
	s.couldConfigure = s.couldConfigure || !q.unread
	s.queueReadAt = time.Now()
}

// prepareQueue reads the queue's settings. With Ensure and a new connection, it also creates a
// missing queue. It runs before each new channel, because somebody may have replaced the queue.
func (s *Source) prepareQueue(newConnection bool) error {
	if !s.config.Ensure || !newConnection {
		return s.readQueue()
	}

	wasDeleted := false
	if s.queueFound {
		_, err := s.conn.countConsumers(s.config.Queue)
		wasDeleted = replyCode(err) == amqp.NotFound
	}

	q, err := s.conn.ensureQueue(&s.config)
	if err != nil {
		return err
	}
	if wasDeleted {
		s.config.Logger.Warn("the queue was gone, and the source has created it again. If messages were waiting in it, they are lost", "queue", s.config.Queue)
	}

	// SourceConfig.Arguments can ask for a stream.
	if q.queueType() == stream {
		return errStream
	}

	s.queueFound = true
	s.setSettings(q)
	return nil
}

// queueProblem explains an error about the queue.
func (s *Source) queueProblem(err error) error {
	deleted := s.queueFound && replyCode(err) == amqp.NotFound
	if !deleted || !s.config.Ensure {
		return problem(err, s.phase(), "queue %q", s.config.Queue)
	}

	// The usual advice recommends Ensure. This source has it, but creates the queue only with a
	// new connection.
	return fmt.Errorf("yekbar/broker/rabbitbroker: the queue %q was deleted with its messages, unless its node is only down: restart the service, which creates it again: %w",
		s.config.Queue, classify(err, receiving))
}

// refreshQueue reads the settings again if they may be outdated. It doesn't repeat a request
// that the server has always refused, which would fill the server's log.
func (s *Source) refreshQueue() error {
	if !s.couldConfigure || time.Since(s.queueReadAt) < settingsMaxAge {
		return nil
	}
	return s.readQueue()
}

// readQueue reads the settings of a queue that must exist.
func (s *Source) readQueue() error {
	if known := s.queue.Load(); known != nil && s.conn.stillHas(s.config.Queue, *known) {
		s.queueReadAt = time.Now()
		return nil
	}

	// Counting shows whether the queue exists. RabbitMQ 4.2.6 and 4.3.0 refuse that unless the
	// user may also create the queue. Such a user finds out when the source starts a consumer.
	_, err := s.conn.countConsumers(s.config.Queue)
	if err != nil && replyCode(err) != amqp.AccessRefused {
		return err
	}
	found := err == nil

	// A missing right doesn't matter yet: yekbar doctor opens a source, and never receives.
	queueType, err := s.conn.askType(s.config.Queue)
	if deletedJustNow := found && replyCode(err) == amqp.NotFound; deletedJustNow {
		return err
	}
	if queueType == stream {
		return errStream
	}

	q, err := s.conn.readSettings(s.config, queueType)
	if err != nil {
		return err
	}

	// askType doesn't recognize a stream on every server.
	if q.queueType() == stream {
		return errStream
	}

	s.queueFound = s.queueFound || found
	s.setSettings(q)
	return nil
}
