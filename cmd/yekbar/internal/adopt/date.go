package adopt

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/unicode/norm"
)

// Orders are the orders of day, month and year in a date.
var Orders = []string{"dmy", "mdy", "ymd"}

// These match text in upper case.
var (
	weekday = regexp.MustCompile(`^(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*[., ]+`)
	compact = regexp.MustCompile(`^(\d{4})(\d\d)(\d\d)(?:[T ]?(\d\d):?(\d\d):?(\d\d))?`)
	clock   = regexp.MustCompile(`(?: AT |[ ,_]+|T)` +
		`(\d\d?)[:.](\d\d)(?:[:.](\d\d)(?:[.,:](\d+))?)? ?` + // hour, minute, second, fraction
		`(?:([AP])\.? ?M\.? ?)?` +
		`(?:(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?` + // the zone's offset
		`(?: [A-Z]{3,5}| [+-]\d+)?(?: M=\S+| \(.*\)|\[.*\])?` + // its name, as Go, JavaScript and Java add it
		`|Z(?:\[UTC\])?|UTC|GMT)?`)
	ordinal = regexp.MustCompile(`(\d)(?:ST|ND|RD|TH)\b`)
)

// A reading has the possible meanings of a date that a person or a spreadsheet wrote.
type reading struct {
	times map[string]time.Time // by order; only dates that exist
	// open: the form of the date doesn't give the order, as a month's name or a
	// year of four digits in front does.
	open bool
	// dotted: dates with dots have the day first, unless a row shows otherwise.
	dotted bool
}

func readings(s string) reading {
	s = strings.Join(strings.Fields(strings.ToUpper(norm.NFKC.String(s))), " ")
	s = weekday.ReplaceAllString(s, "")
	s = strings.TrimSuffix(compact.ReplaceAllString(s, "$1-$2-$3 $4:$5:$6"), " ::")
	var sinceMidnight time.Duration
	if m := clock.FindStringSubmatch(s); m != nil {
		var ok bool
		sinceMidnight, ok = clockTime(m)
		if !ok {
			return reading{}
		}
		s = strings.Replace(s, m[0], " ", 1)
	}
	parts := strings.FieldsFunc(ordinal.ReplaceAllString(s, "$1"), func(c rune) bool { return strings.ContainsRune(" /.-,年月日년월일", c) })
	if len(parts) != 3 {
		return reading{}
	}
	orders := Orders
	switch {
	case len(parts[0]) == 4 && isDigits(parts[0]):
		orders = []string{"ymd"}
	case !isDigits(parts[0]):
		orders = []string{"mdy"}
	case !isDigits(parts[1]):
		orders = []string{"dmy"}
	}
	r := reading{map[string]time.Time{}, len(orders) > 1, strings.Contains(s, ".")}
	for _, order := range orders {
		part := func(letter byte) string { return parts[strings.IndexByte(order, letter)] }
		day, ok := date(part('y'), part('m'), part('d'))
		// 30/11/26 is not in 2030: the message was processed.
		if ok && (!r.open || order != "ymd" || time.Until(day) < 48*time.Hour) {
			r.times[order] = day.Add(sinceMidnight)
		}
	}
	return r
}

// choose returns the time in an order. For any other format it returns the only time
// that the date can mean.
func (r reading) choose(format string) (time.Time, error) {
	if r.open && slices.Contains(Orders, format) {
		if t, ok := r.times[format]; ok {
			return t, nil
		}
		return time.Time{}, errNoTime
	}
	if t, ok := r.times["dmy"]; ok && r.dotted {
		return t, nil
	}
	switch times := slices.CompactFunc(slices.Collect(maps.Values(r.times)), time.Time.Equal); len(times) {
	case 0:
		return time.Time{}, errNoTime
	case 1:
		return times[0], nil
	}
	return time.Time{}, errNoOrder
}

// clockTime returns how long after midnight in UTC a match of clock is.
func clockTime(m []string) (time.Duration, bool) {
	hour, minute, second, half := whole(m[1]), whole(m[2]), whole(m[3]), m[5]
	if hour > 23 || minute > 59 || second > 60 || (half != "" && hour > 12) || whole(m[7]) > 14 || whole(m[8]) > 59 {
		return 0, false
	}
	switch half {
	case "A":
		hour %= 12
	case "P":
		hour = hour%12 + 12
	}
	offset := whole(m[7])*60 + whole(m[8])
	if m[6] == "-" {
		offset = -offset
	}
	nanoseconds := whole((m[4] + "000000000")[:9])
	return time.Duration((hour*60+minute-offset)*60+second)*time.Second + time.Duration(nanoseconds), true
}

// date returns the beginning of a day in UTC, if the day exists.
func date(year, month, day string) (time.Time, bool) {
	y, m := whole(year), time.Month(whole(month))
	for named := time.January; named <= time.December; named++ {
		if len(month) >= 3 && strings.HasPrefix(strings.ToUpper(named.String()), month) {
			m = named
		}
	}
	switch {
	case !isDigits(year) || (len(year) != 2 && len(year) != 4):
		return time.Time{}, false
	case len(year) == 2:
		y = 1969 + (y+31)%100 // 1969 to 2068, as in POSIX
	}
	t := time.Date(y, m, whole(day), 0, 0, 0, 0, time.UTC)
	return t, t.Month() == m && t.Day() == whole(day)
}

// whole returns 0 if s is not a whole number.
func whole(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// An orderSurvey finds the order of day, month and year that all dates of a column have.
type orderSurvey struct {
	misfit   map[string]string // by order: the first date that doesn't exist in it
	sums     map[string]int64  // by order: a checksum of all times
	open     string            // the first date whose form doesn't give the order
	undotted bool              // such a date has no dots
}

func (s *orderSurvey) add(text string) {
	if _, ok := parseISO(text); ok {
		return
	}
	r := readings(text)
	if !r.open || len(r.times) == 0 {
		return
	}
	if s.open == "" {
		s.open = text
		s.misfit = map[string]string{}
		s.sums = map[string]int64{}
	}
	s.undotted = s.undotted || !r.dotted
	for _, order := range Orders {
		t, ok := r.times[order]
		if !ok && s.misfit[order] == "" {
			s.misfit[order] = text
		}
		s.sums[order] = s.sums[order]*1_000_003 + t.Unix()
	}
}

// order returns the order of the dates; "" if none needs one. flag is --date-order. An
// error continues a sentence that begins with the column's name.
func (s *orderSurvey) order(flag string) (string, error) {
	fitting := slices.DeleteFunc(slices.Clone(Orders), func(order string) bool { return s.misfit[order] != "" })
	switch {
	case s.open == "":
		return flag, nil
	case flag != "" && len(fitting) > 0 && s.misfit[flag] != "":
		return "", fmt.Errorf("has %q, which is no date with --date-order %s; all dates fit %s", s.misfit[flag], flag, strings.Join(fitting, " or "))
	case flag != "":
		return flag, nil
	case len(fitting) == 0:
		return "", fmt.Errorf("has dates in different orders, such as %q and %q. Export the table again, or add --date-order, which refuses the rows that don't fit", s.misfit["dmy"], s.misfit["mdy"])
	case fitting[0] == "dmy" && !s.undotted, !slices.ContainsFunc(fitting, func(order string) bool { return s.sums[order] != s.sums[fitting[0]] }):
		return fitting[0], nil
	}
	return "", fmt.Errorf("has dates such as %q, and no row shows which number is the day. Add --date-order %s", s.open, strings.Join(fitting, " or "))
}
