package abilities

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// Sources and publishers don't declare their abilities. So to find out what a wrapper hides, this
// file looks at its fields, which also works with the adapters of others. It reads only types, and
// calls no method but Unwrap.

// deepest limits the search among wrappers, whose fields may form a cycle.
const deepest = 10

type unwrapper interface{ Unwrap() any }

// A feature is something that works only if an ability is found.
type feature struct {
	name    string
	ability reflect.Type
	found   bool
}

func featureOf[Ability any](owner any, name string) feature {
	_, found := yekbar.Find[Ability](owner)
	return feature{name: name, ability: reflect.TypeFor[Ability](), found: found}
}

// hiddenOf returns a warning if a wrapper without Unwrap switches features off. Kind is the
// interface that is wrapped, and noun its name.
func hiddenOf[Kind any](outermost any, noun string, features []feature) (_ yekbar.Warning, hidden bool) {
	wrapper := lastUnwrapped(outermost)
	inner := wrappedTypes(reflect.ValueOf(wrapper), reflect.TypeFor[Kind]())

	var off []string
	for _, f := range features {
		hasAbility := func(t reflect.Type) bool { return t.AssignableTo(f.ability) }
		if !f.found && slices.ContainsFunc(inner, hasAbility) {
			off = append(off, f.name)
		}
	}
	if len(off) == 0 {
		return yekbar.Warning{}, false
	}

	return yekbar.Warning{
		Text: fmt.Sprintf("the %s, a %T, hides the %[1]s that it wraps, which switches off %[3]s", noun, wrapper, strings.Join(off, ", ")),
		Mend: "give it a method Unwrap() any that returns the wrapped " + noun,
	}, true
}

// lastUnwrapped follows Unwrap to its end. The result is nil if a wrapper hides the rest on purpose.
func lastUnwrapped(v any) any {
	for {
		wrapper, ok := v.(unwrapper)
		if !ok {
			return v
		}
		v = wrapper.Unwrap()
	}
}

// wrappedTypes returns the type of the value that v wraps, of the value that this one wraps, and so on.
func wrappedTypes(v reflect.Value, kind reflect.Type) (types []reflect.Type) {
	for range deepest {
		v = wrappedField(v, kind)
		if v.Kind() == reflect.Interface {
			v = v.Elem()
		}
		if !v.IsValid() {
			break
		}
		types = append(types, v.Type())
	}
	return types
}

// wrappedField returns the only field of v that implements kind, or the zero Value. A struct with
// several such fields joins them, and no Unwrap could return them all.
func wrappedField(v reflect.Value, kind reflect.Type) (field reflect.Value) {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}

	for i := range v.NumField() {
		if !v.Field(i).Type().Implements(kind) {
			continue
		}
		if field.IsValid() {
			return reflect.Value{}
		}
		field = v.Field(i)
	}
	return field
}

// borrowsPositions reports whether a source is a Positioner only through the source that it wraps:
// by its method Unwrap, or because it embeds an adapter's type.
func borrowsPositions(source any) bool {
	if _, own := source.(broker.Positioner); !own {
		_, found := yekbar.Find[broker.Positioner](source)
		return found
	}

	v := reflect.Indirect(reflect.ValueOf(source))
	if v.Kind() != reflect.Struct {
		return false
	}
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if field.Anonymous && field.Type.Implements(reflect.TypeFor[rewindableSource]()) {
			return true
		}
	}
	return false
}

type rewindableSource interface {
	broker.Source
	broker.Positioner
}
