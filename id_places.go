package yekbar

import (
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// This file says where an IDFunc reads the ID. A worker compares that with its last start, because
// with another path or header it would find none of the earlier claims.
//
// A function value doesn't show its captured variables. So the functions of this package answer a
// special message with their place. A user's function never gets that message.

// askPlace is that message. Only its address counts.
var askPlace = new(Message)

// String says where f reads the ID, such as `the JSON fields "charger", "seq"`. The places of
// [FirstID] are joined with " or ". A function of your own is "a function", and is not called.
func (f IDFunc) String() string {
	switch {
	case f == nil, sameFunc(f, IDFromTransport), sameFunc(f, IDFromCloudEvents):
		return messageids.InTransport
	case sameFunc(f, Field(nil).ID), sameFunc(f, headerID("").read), sameFunc(f, firstID(nil).read):
		_, place, _ := f(askPlace) // this message causes no error
		return place
	}
	return messageids.InFunction
}

func (f Field) place() string {
	if !sameFunc(f, headerField("").read) && !sameFunc(f, jsonField(nil).read) {
		return messageids.InFunction
	}
	place, _ := f(askPlace) // this message causes no error
	return place
}

// headerPlace ignores case, as FromHeader does.
func headerPlace(name string) string { return "the header " + strconv.Quote(strings.ToLower(name)) }

func (paths jsonField) place() string {
	quoted := make([]string, len(paths))
	for i, path := range paths {
		quoted[i] = strconv.Quote(path)
	}

	if len(paths) == 1 {
		return "the JSON field " + quoted[0]
	}
	return "the JSON fields " + strings.Join(quoted, ", ")
}

func (fs firstID) place() string {
	places := make([]string, len(fs))
	for i, f := range fs {
		places[i] = f.String()
	}
	return strings.Join(places, messageids.OrElse)
}
