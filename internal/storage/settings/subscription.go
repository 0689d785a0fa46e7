package settings

import "strings"

// SameSubscription reports whether two names of subscriptions stand for the same messages.
//
// The name for MQTT is "mqtt READER FILTER...", where READER is a client ID or a group. Only the
// filters choose the messages. So each replica may have its own client ID, and a consumer may join
// or leave a group.
func SameSubscription(a, b string) bool {
	filters := mqttFilters(a)
	return a == b || (filters != "" && filters == mqttFilters(b))
}

// mqttFilters returns the filters in the name of a subscription, or "" for another broker.
func mqttFilters(subscription string) string {
	rest, isMQTT := strings.CutPrefix(subscription, "mqtt ")
	if !isMQTT {
		return ""
	}
	_, filters, _ := strings.Cut(rest, " ")
	return filters
}
