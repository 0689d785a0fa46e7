package lastrelease

import (
	"regexp"
	"slices"
	"strings"
)

// An acceptedFailure is a released test that fails although no right program breaks.
type acceptedFailure struct {
	commits string // the releases that have this failure
	test    testID
	says    string // a part of each of its complaints, so that no other failure of this test is accepted
	reason  string
}

const wrapperWarning = "a wrapper without Unwrap has always hidden abilities of its source, and now gets a warning; the test wants none"

var acceptedFailures = []acceptedFailure{
	{
		commits: "d833b7bc f734c3b5",
		test:    testID{"worker", "TestAKeyFromThePayload/later_messages_wait_behind_a_parked_one,_also_after_a_kill"},
		says:    "hides the source that it wraps",
		reason:  wrapperWarning,
	},
	{
		commits: "d833b7bc f734c3b5",
		test:    testID{"worker", "TestByKeyWithoutKeysIsWarnedOf"},
		says:    "hides the source that it wraps",
		reason:  wrapperWarning,
	},
	{
		commits: "d833b7bc",
		test:    testID{"worker", "TestHowMuchOfThePoolABusyConsumerGets"},
		says:    "{connections:4 idle:29 want:2}: it uses 4 connections",
		reason:  "corrected: beside idle workers, two of four connections halved the rate of the release before",
	},
	{
		commits: "f734c3b5",
		test:    testID{".", "TestAVersionIsReadOrItsMessageIsDead"},
		says:    "the payload is not JSON",
		reason:  `wording: it was "not a JSON object"`,
	},
	{
		commits: "f734c3b5",
		test:    testID{".", "TestAnIDFromThePayload"},
		says:    "the payload is not JSON",
		reason:  `wording: it was "not a JSON object"`,
	},
	{
		commits: "f734c3b5",
		test:    testID{"worker", "TestAReplayThatHidesItsAge"},
		says:    "its producer dates before the deleted claims",
		reason:  `wording: the warning no longer has the word "replayed"`,
	},
	{
		commits: "f734c3b5",
		test:    testID{"worker", "TestDatabaseFailover/a_standby_that_lacks_the_last_COMMITs_is_noticed,_even_if_it_lacks_a_single_one"},
		says:    "--to='inventory:orders=100'",
		reason:  "wording: the error names the position only for yekbar recover, and no longer also for yekbar rewind",
	},
	{
		commits: "f734c3b5",
		test:    testID{"worker", "TestUnsettledDeliveriesAreReported"},
		says:    "1 deliveries could not be acknowledged or given back",
		reason:  `wording: it was "settled"`,
	},
	{
		commits: "f734c3b5",
		test:    testID{"store/schema", "TestPrintedSQLIsInSync"},
		says:    "the SQL differs from testdata",
		reason:  "later migrations add SQL; test/databases/released checks that the released ones stay the same",
	},
}

func acceptedFor(commit string) []acceptedFailure {
	return slices.DeleteFunc(slices.Clone(acceptedFailures), func(a acceptedFailure) bool { return !strings.Contains(a.commits, commit) })
}

// complaint matches the first line of each message in a test's output.
var complaint = regexp.MustCompile(`(?m)^ +\w+\.go:\d+: .*`)

// explains reports whether the output of the failed test has only the accepted complaints.
func (a acceptedFailure) explains(output string) bool {
	complaints := complaint.FindAllString(output, -1)
	isOther := func(line string) bool { return !strings.Contains(line, a.says) }
	return len(complaints) > 0 && !slices.ContainsFunc(complaints, isOther)
}
