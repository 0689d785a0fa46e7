// Package weakmap attaches values to objects of other packages, such as transactions, without
// keeping these objects alive.
package weakmap

import (
	"maps"
	"reflect"
	"sync"
	"weak"
)

// fewest is the number of entries below which a Map doesn't look for collected objects.
const fewest = 64

// A Map has one value for each living object. The zero value is ready, and safe for concurrent use.
type Map[V any] struct {
	mu      sync.Mutex
	values  map[weak.Pointer[byte]]*V
	sweepAt int // the number of entries at which those of collected objects are deleted
}

// Of returns the value of an object, which is zero at first. An object that is no pointer has no
// identity, and gets a new value each time. The value must not refer to its object.
func (m *Map[V]) Of(object any) *V {
	v := reflect.ValueOf(object)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Type().Elem().Size() == 0 {
		return new(V)
	}

	// The object's type is unknown, so the weak pointer leads to its first byte.
	key := weak.Make((*byte)(v.UnsafePointer()))

	m.mu.Lock()
	defer m.mu.Unlock()
	if value, ok := m.values[key]; ok {
		return value
	}

	if m.values == nil {
		m.values = map[weak.Pointer[byte]]*V{}
	}
	if len(m.values) >= m.sweepAt {
		maps.DeleteFunc(m.values, func(p weak.Pointer[byte], _ *V) bool { return p.Value() == nil })
		m.sweepAt = max(fewest, 2*len(m.values))
	}

	value := new(V)
	m.values[key] = value
	return value
}
