package sqlerror

import (
	"regexp"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// Vitess reports its own failures under a few general numbers of MySQL, so only the text tells
// them apart. It translates no text. Each pattern is tied to the start, where no value of a
// message can stand.
const (
	unknownDatabase = 1049 // ER_BAD_DB_ERROR
	unknownError    = 1105 // ER_UNKNOWN_ERROR
	needsKey        = 1173 // ER_REQUIRES_PRIMARY_KEY
	interrupted     = 1317 // ER_QUERY_INTERRUPTED
	internalError   = 1815 // ER_INTERNAL_ERROR

	fromGate   = `(?s)^(?:[a-z ]+ partial DML execution.*: |lookup\.\w+: )?`
	fromShard  = fromGate + `target: \S+: `
	fromTablet = fromShard + `vttablet: rpc error: code = \S+ desc = `
)

// A vitessError is a kind of error that only Vitess sends.
type vitessError struct {
	numbers []uint16
	text    *regexp.Regexp
	class   error
	cure    string
}

const oneShardCure = "A transaction with Yekbar's rows must stay on their shard, because Vitess commits shards one by one. " +
	"Give each shard its own store, with a database such as KEYSPACE:-80, and change other shards by messages through the outbox. " +
	"To read them, use another pool"

var (
	general = []uint16{unknownError, interrupted, internalError}

	tooLong = vitessError{
		general, regexp.MustCompile(fromTablet + `transaction \d+: (ended at .* \(exceeded timeout|in use: for tx killer)`), yekbar.ErrTransient,
		"Vitess has rolled the transaction back. Shorten the handler or the batch, or raise vttablet's --queryserver-config-transaction-timeout",
	}

	// The first one that matches counts.
	vitessErrors = []vitessError{
		{general, regexp.MustCompile(fromGate + `multi-db transaction attempted`), yekbar.ErrEnvironment, oneShardCure},
		{[]uint16{unknownDatabase}, regexp.MustCompile(fromTablet), yekbar.ErrEnvironment, oneShardCure},
		{[]uint16{needsKey}, regexp.MustCompile(`^(VT09001: )?table \S+ does not have a primary vindex`), yekbar.ErrEnvironment, "In a sharded keyspace, give the store one shard as its database, as in KEYSPACE:-80"},
		{general, regexp.MustCompile(`^(VT\d+: )?table \S+ not found$|` + fromTablet + `disallowed due to rule`), yekbar.ErrEnvironment, ""},
		{general, regexp.MustCompile(fromTablet + `(?i)(caller id: \S*: )?row count exceeded`), nil, "Use a smaller batch or limit, or raise vttablet's --queryserver-config-max-result-size"},
		tooLong,

		// A shard is down, or gets another primary. Code(17) is CLUSTER_EVENT.
		{general, regexp.MustCompile(fromGate + `(target: \S+: )?VT(15001|09032)|` + fromShard + `vttablet: rpc error: code = (Unavailable|Code\(17\))`), yekbar.ErrUnavailable, ""},
		{general, regexp.MustCompile(fromTablet + `(transaction (\d+:|was aborted)|connection (pool )?(is closed|was aborted)|grpc: the client connection|(wrong|invalid) tablet type)`), yekbar.ErrUnavailable, ""},
		{general, regexp.MustCompile(fromTablet), nil, ""},
		{general, regexp.MustCompile(fromShard), yekbar.ErrUnavailable, ""}, // no tablet has answered
	}
)

func (v vitessError) matches(number uint16, message string) bool {
	return slices.Contains(v.numbers, number) && v.text.MatchString(message)
}

func ofVitess(number uint16, message string) (vitessError, bool) {
	for _, v := range vitessErrors {
		if v.matches(number, message) {
			return v, true
		}
	}
	return vitessError{}, false
}

// TooLongForVitess reports whether Vitess has rolled a transaction back at its time limit.
func TooLongForVitess(err error) bool {
	number, _ := Number(err)
	return tooLong.matches(number, detail(err, "Message"))
}

var (
	statementAndValues = regexp.MustCompile(`(?s)(\(errno \d+\) \(sqlstate \w+\)).*(: Sql: "| during query: ).*`)
	sessionDetails     = regexp.MustCompile(`\s+(tablet_type:\w+|(transaction_id|reserved_id|rows_affected):\w+|tablet_alias:\{[^}]*\})`)
)

// Amend corrects the text of an error of Vitess, and returns err. It removes the statement and
// its values, which can be a whole payload, and adds the cure.
//
// It changes the driver's error itself, because ORMs look for its type without errors.As. So
// call it before err is wrapped or shared.
func Amend(err error) error {
	message := field(mysqlError.find(err), "Message")
	if !message.CanSet() {
		return err
	}
	text := statementAndValues.ReplaceAllString(message.String(), "$1")
	number, _ := Number(err)
	if v, _ := ofVitess(number, message.String()); v.cure != "" && !strings.HasSuffix(text, v.cure) {
		first, _, _ := strings.Cut(text, "\n") // each shard adds a line
		text = sessionDetails.ReplaceAllString(first, "") + ". " + v.cure
	}
	if text != message.String() {
		message.SetString(text)
	}
	return err
}
