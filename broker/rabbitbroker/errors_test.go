package rabbitbroker

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// TestEveryReply checks each reply code in each phase. None may end a worker that has
// worked before. test/brokers/rabbit makes a server send the usual ones.
func TestEveryReply(t *testing.T) {
	passes := []int{amqp.ConnectionForced, amqp.FrameError, amqp.ChannelError, amqp.UnexpectedFrame, amqp.ResourceError, amqp.InternalError}
	noFaultOfAMessage := append([]int{amqp.InvalidPath, amqp.AccessRefused, amqp.ResourceLocked, amqp.NotAllowed}, passes...)
	p := &Publisher{ctx: t.Context()}
	for code, r := range replies {
		onlyTheChannel := code < amqp.ConnectionForced || code >= amqp.AccessRefused && code <= amqp.PreconditionFailed
		err := fmt.Errorf("wrapped: %w", &amqp.Error{Code: code, Reason: "said so", Server: true, Recover: onlyTheChannel})
		for in, want := range map[phase]bool{starting: slices.Contains(passes, code), receiving: true, settling: true} {
			if got := problem(err, in, "a call"); errors.Is(got, broker.ErrOutage) != want {
				t.Errorf("%s in the phase %d: %v, want an outage: %v", r.name, in, got, want)
			}
		}
		got := p.publishProblem(&yekbar.Message{Topic: "orders"}, err)
		if errors.Is(got, broker.ErrOutage) != slices.Contains(noFaultOfAMessage, code) ||
			errors.Is(got, broker.ErrTooLarge) != (code == amqp.ContentTooLarge || code == amqp.PreconditionFailed) ||
			errors.Is(got, broker.ErrUnroutable) != (code == amqp.NotFound) {
			t.Errorf("%s while publishing: %v", r.name, got)
		}
		// The other messages must be published or have an outage, so that no attempt of
		// theirs counts. Only a missing exchange fails all of them.
		if separated := isAboutOneMessage(err); code != amqp.NotFound && !separated && (onlyTheChannel || !errors.Is(got, broker.ErrOutage)) {
			t.Errorf("%s for one message fails the others", r.name)
		}
	}
}

// TestClientLibraryErrors checks errors that the client library returns by itself.
func TestClientLibraryErrors(t *testing.T) {
	for _, err := range []error{
		amqp.ErrClosed, amqp.ErrChannelMax, amqp.ErrCredentials, amqp.ErrVhost, amqp.ErrSyntax, amqp.ErrFrame, amqp.ErrFrameTooLarge,
		amqp.ErrCommandInvalid, amqp.ErrUnexpectedFrame, amqp.ErrFieldType, amqp.ErrSASL,
	} {
		for in := starting; in <= publishing; in++ {
			want := outage
			if err == amqp.ErrSASL && in == starting {
				want = permanent // the server offers neither PLAIN nor EXTERNAL
			}
			if got := meaningOf(err, in); got != want {
				t.Errorf("%v in the phase %d means %d, want %d", err, in, got, want)
			}
		}
	}
}
