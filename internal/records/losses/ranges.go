package losses

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/yekbar-go/yekbar/internal/text/offsets"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// Cover reports whether one of the records has all that r says. An uncertain loss covers none,
// because a worker may find out more.
func (all Records) Cover(r Record) bool {
	return slices.ContainsFunc(all, func(known Record) bool {
		sameLog := known.Consumer == r.Consumer && known.Partition == r.Partition && known.Log == r.Log
		if !sameLog || known.Uncertain || (known.To == "") != (r.To == "") {
			return false
		}
		return offsets.Compare(known.From, r.From) <= 0 && offsets.Compare(r.To, known.To) <= 0
	})
}

// String returns a sentence with the consumer, the partition, the offsets and the cause.
func (r Record) String() string {
	verb := "has lost"
	switch {
	case r.Handled:
		verb = "can't be rewound to"
	case r.Uncertain:
		verb = "may have lost"
	}

	text := fmt.Sprintf("%s %s messages of %s%s: %s", words.ShellQuote(r.Consumer), verb, r.Partition, r.offsets(), r.Cause)
	if r.More {
		text += ". Later losses there are only in the workers' logs"
	}
	return words.Safe(text)
}

func (r Record) offsets() string {
	end, err := strconv.ParseUint(r.To, 10, 64)
	switch {
	case r.From == "":
		return ""
	case r.To == "":
		return fmt.Sprintf(", from offset %s on", r.From)
	case err != nil:
		return fmt.Sprintf(", from %s to just before %s", r.From, r.To)
	case r.From == strconv.FormatUint(end-1, 10):
		return ", at offset " + r.From
	}
	return fmt.Sprintf(", at the offsets %s to %d", r.From, end-1)
}
