package yekbar

import (
	"errors"
	"fmt"

	"github.com/yekbar-go/yekbar/internal/text/words"
)

// With these errors a worker refuses to start or to call, because work could be done twice.

// A SubscriptionError reports a consumer that was started over another subscription
// than before. Messages there that have the same IDs as earlier ones would be taken
// for duplicates.
type SubscriptionError struct{ Consumer, Stored, Subscription string }

func (e *SubscriptionError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q is registered for %q, but was started for %q. If both have the same messages, run: yekbar consumers confirm %s --subscription %s --reason TEXT. "+
		"Only if the messages are different, use another consumer name: under that name, each message is new",
		e.Consumer, e.Stored, e.Subscription, words.ShellQuote(e.Consumer), words.ShellQuote(e.Subscription))
}

// A RenamedError reports a worker that uses the former name of a consumer.
type RenamedError struct{ Consumer, Now string }

func (e *RenamedError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q was renamed to %q, which has its claims: stop the workers that use the old name. To take the rename back, start them with worker.Config{FormerNames: []string{%[2]q}}", e.Consumer, e.Now)
}

// A FormerNameError reports a consumer that was renamed without
// worker.Config.FormerNames: the broker counts a message as acknowledged that has a
// claim only under the former name. For errors.Is it is ErrBehindBroker.
type FormerNameError struct{ Consumer, Former, MessageID string }

func (e *FormerNameError) Error() string {
	return fmt.Sprintf("yekbar: consumer %q has no claim of message %q, which was handled under the name %q: if that is the consumer's former name, set worker.Config{FormerNames: []string{%q}}, which moves the claims. If both consumers need the messages, give the new one a subscription of its own. Don't rewind the broker: without the claims, each message would take effect again", e.Consumer, e.MessageID, e.Former, e.Former)
}

// Is makes every FormerNameError an ErrBehindBroker.
func (e *FormerNameError) Is(target error) bool { return target == ErrBehindBroker }

// ErrBehindBroker means that the broker counts messages as acknowledged that
// have no claim in the database.
var ErrBehindBroker = errors.New("yekbar: the database is behind the broker")

// ErrRestoreAlarm says that an effect can neither begin a call nor be resumed, because a worker has
// raised the alarm of a restore. Only the command yekbar recover ends the alarm.
var ErrRestoreAlarm = errors.New("yekbar: a worker has found that the database has lost claims, so calls could be made twice. " +
	"After a restore, stop all workers and run yekbar recover --reason TEXT; if you have done that, complete it with --finish. " +
	"If nothing was restored, run: yekbar recover --nothing-restored --reason TEXT")
