package adopt

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Units are the units of times that are numbers since 1970.
var Units = []string{"s", "ms", "us"}

var (
	errNoTime  = errors.New("is not a time: correct the row, or import a view that has a time such as 2026-12-20 10:15:00+01:00 (without a zone it is UTC)")
	errNoUnit  = errors.New("is a number: does it count s, ms or us since 1970? Add --time-unit. If a spreadsheet has counted days, format the column as a date there")
	errNoOrder = errors.New("doesn't show which number is the day: add --date-order dmy, mdy or ymd")
	// Such a claim would be pruned at once, and its message could be applied again.
	errTooEarly = errors.New("is before 1980: it stands for no time, or --time-unit is wrong. If every row was processed, add --untimed")
)

var (
	number = regexp.MustCompile(`^-?\d+(?:[.,]\d+)?$|^\d\.\d{9,}[Ee]\+?\d+$`)
	// digitsDate matches 20261220 and 20261220101500, which are no likely numbers since 1970.
	digitsDate = regexp.MustCompile(`^20\d\d[01]\d[0-3]\d(?:\d{6})?$`)
)

// parseTime reads a time. format is one of Units, one of Orders, or "". It never guesses
// the unit of a number, or which part of a date is the day. Its errors continue a sentence
// that begins with the column's name.
func parseTime(v any, format string) (t time.Time, err error) {
	t, ok := v.(time.Time)
	switch {
	case ok && t.IsZero():
		return t, errNoTime // MariaDB's 0000-00-00
	case !ok:
		t, err = parseText(strings.TrimSpace(valueText(v)), format)
	}
	if err == nil && t.Year() < 1980 {
		return time.Time{}, errTooEarly
	}
	return t, err
}

func parseText(s, format string) (time.Time, error) {
	if t, ok := parseISO(s); ok {
		return t, nil
	}
	perSecond := map[string]float64{"s": 1, "ms": 1e3, "us": 1e6}[format]
	if !number.MatchString(s) || (perSecond == 0 && digitsDate.MatchString(s)) {
		return readings(s).choose(format)
	}
	n, err := strconv.ParseFloat(strings.Replace(s, ",", ".", 1), 64)
	switch {
	case perSecond == 0:
		return time.Time{}, errNoUnit
	case err != nil:
		return time.Time{}, errNoTime
	}
	n = max(0, min(n, 1e11*perSecond)) // up to the year 5138, which every database can take
	return time.UnixMicro(int64(math.Round(n * (1e6 / perSecond)))).UTC(), nil
}

// parseISO reads times as databases write them, and much faster than readings.
func parseISO(s string) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateTime + "Z07", time.DateTime + "Z07:00", "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

func valueText(v any) string {
	switch v := v.(type) {
	case []byte:
		return string(v)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(v)
}
