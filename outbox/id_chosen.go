package outbox

import (
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
)

// This file checks the IDs that handlers have chosen, against those of other transactions.

// A sender is a consumer that has added a chosen ID under its default source.
type sender struct {
	consumer string
	content  uint64 // see contentOf
}

// checkChosen refuses a chosen ID that would make the receiver drop a message, or apply it twice.
// source is that of the message or of the Config; if it is "", the consumer's name takes its place.
func (h *history) checkChosen(handler ids, m *yekbar.Message, source string) error {
	if handler.memory == nil {
		return nil
	}
	hasDefaultSource := source == ""
	transportID := handler.cause.Message.ID
	isBorrowed := m.ID == transportID || chosenids.Contains(m.ID, transportID)
	if !isBorrowed && !hasDefaultSource {
		return nil
	}

	// Tables that a test has reset have another installation, and so no history.
	installation, err := handler.session.Installation(handler.ctx)
	if err != nil {
		return err
	}

	if hasDefaultSource {
		if err := h.checkSender(handler.cause, installation, m); err != nil {
			return err
		}
		source = sourceOf(handler.cause.Consumer)
	}
	if isBorrowed {
		return h.checkBorrower(handler, installation, source, m)
	}
	return nil
}

// checkSender refuses an ID that another consumer has added to the topic. Each consumer's name is
// the source of its copy, so the receiver would apply both copies.
func (h *history) checkSender(cause yekbar.Cause, installation string, m *yekbar.Message) error {
	this := sender{cause.Consumer, contentOf(m)}
	first := h.senders.First(chosenids.HashOf(installation, m.Topic, m.ID), this)
	if first.consumer == this.consumer {
		return nil
	}

	// Consumers that pass m.ID on haven't agreed on an ID. Their different messages stay apart
	// because of their sources.
	if m.ID == cause.Message.ID && first.content != this.content {
		return nil
	}

	return yekbar.Permanent(fmt.Errorf("consumers %q and %q both add the ID %q to the topic %q without a source, so the receiver would apply it twice. "+
		"If it is one message, set outbox.Config.Source. If they are two, set Message.Source to the name of each consumer",
		first.consumer, this.consumer, m.ID, m.Topic))
}

// checkBorrower looks for another message whose handler has borrowed the same ID.
func (h *history) checkBorrower(handler ids, installation, source string, m *yekbar.Message) error {
	author := chosenids.AuthorOf(handler.cause)
	first := h.borrowers.First(chosenids.HashOf(installation, m.Topic, source, m.ID), author)
	if first.Is(author) {
		return nil
	}

	if m.ID == handler.cause.Message.ID {
		return yekbar.Permanent(chosenids.ErrBorrowed)
	}
	handler.memory.Warner.Warn(chosenids.SharedOutboxID, "message", handler.cause.MessageID, "topic", m.Topic)
	return nil
}
