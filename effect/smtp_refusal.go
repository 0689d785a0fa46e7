package effect

import (
	"errors"
	"net/textproto"
	"regexp"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// A mail server may report a fault of the sender, the greeting or the login at any later
// step. Postfix waits for RCPT. The codes decide where they can (RFC 3463). But 5.7.1 stands for
// every policy, and some servers send only 550, so the words count too. They never decide
// whether an e-mail was sent.

var (
	statusCode = regexp.MustCompile(`^[45]\.\d{1,3}\.\d{1,3}\b`)
	// A reply quotes the recipient, who must not be able to choose its meaning.
	quotedAddresses = regexp.MustCompile(`<.*>|".*"|\S*@\S*`)

	// The recipient or the size is at fault.
	emailCodes = regexp.MustCompile(`^.\.(1\.([1-46]|10)|2\.[1-4]|3\.4)$`)
	// Every e-mail would fail.
	senderCodes = regexp.MustCompile(`^.\.(1\.[78]|7\.[89])$`)
	senderWords = regexp.MustCompile(`(sender address|helo command|client host) rejected|sender verify failed`)
	// Other e-mails may pass: the server's state, a quota, relaying, and a domain's policy.
	serverCodes = regexp.MustCompile(`^.\.(3\.[125]|4\.5|7\.\d\d+)$`)
	serverWords = regexp.MustCompile(`relay|rcpthosts|sender|sendas|from address|client host|authenticat|not verified|\b(helo|ehlo|spf|dkim|dmarc)\b`)
)

// markOfRefusal returns the mark for the error of an e-mail that was not sent. sawText says
// that the server has got the e-mail's text, so that a policy may concern that.
func markOfRefusal(err error, sawText bool) func(error) error {
	reply := replyOf(err)
	status, words := statusCode.FindString(reply.Msg), strings.ToLower(quotedAddresses.ReplaceAllString(reply.Msg, ""))
	switch code := reply.Code; {
	case code == 530, code == 534, code == 535, code == 538, senderCodes.MatchString(status):
		return Unreachable
	case emailCodes.MatchString(status):
	case senderWords.MatchString(words) && !strings.Contains(words, "access denied"): // an access table may be that of one recipient
		return Unreachable
	case code == 421, code == 521, serverCodes.MatchString(status), serverWords.MatchString(words), !sawText && strings.Contains(status, ".7."):
		return func(err error) error { return denied(NotDone(err)) }
	}
	if reply.Code >= 500 {
		return yekbar.Permanent
	}
	return NotDone
}

// replyOf returns the server's reply. It is zero if err is none.
func replyOf(err error) textproto.Error {
	if reply := (*textproto.Error)(nil); errors.As(err, &reply) {
		return *reply
	}
	return textproto.Error{}
}
