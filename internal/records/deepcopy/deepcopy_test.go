package deepcopy_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
)

// fill overwrites every value in v with one that is made from mark. It writes into existing
// slices, so a copy that shares a slice changes too. Reflection also finds future fields.
func fill(t *testing.T, v reflect.Value, mark byte) {
	t.Helper()
	if v.Type() == reflect.TypeFor[time.Time]() {
		v.Set(reflect.ValueOf(time.Unix(int64(mark), 0)))
		return
	}

	switch v.Kind() {
	case reflect.String:
		v.SetString(string(rune(mark)))
	case reflect.Uint8:
		v.SetUint(uint64(mark))
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fill(t, v.Field(i), mark)
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		}
		for i := range v.Len() {
			fill(t, v.Index(i), mark)
		}
	default:
		t.Fatalf("a Message now contains a %v: handle it here and in deepcopy.Message", v.Type())
	}
}

func TestACopySharesNoField(t *testing.T) {
	var original, want yekbar.Message
	fill(t, reflect.ValueOf(&original).Elem(), 'a')
	fill(t, reflect.ValueOf(&want).Elem(), 'a')

	got := deepcopy.Message(original)
	fill(t, reflect.ValueOf(&original).Elem(), 'b')

	if !reflect.DeepEqual(got, want) {
		t.Errorf("after a change of the original, the copy is\n%+v, want\n%+v", got, want)
	}
}

func TestNilAndEmptyStayApart(t *testing.T) {
	for _, want := range []yekbar.Message{
		{},
		{Payload: []byte{}, Header: yekbar.Header{}, Unstable: []string{}},
		{Header: yekbar.Header{{Name: "nil"}, {Name: "empty", Value: []byte{}}}},
	} {
		if got := deepcopy.Message(want); !reflect.DeepEqual(got, want) {
			t.Errorf("the copy is\n%#v, want\n%#v", got, want)
		}
	}
}
