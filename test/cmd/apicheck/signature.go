package main

import (
	"go/types"
	"slices"
)

// A part is a piece of a declaration that users see.
type part struct {
	selector string // such as ".Close" for a field or a method; otherwise empty
	typ      types.Type
}

// partsOf returns the type of a function, variable or constant. For a declared type it returns
// the constraints, the definition, and the exported fields and methods.
func partsOf(object types.Object) []part {
	if _, isType := object.(*types.TypeName); isType {
		switch t := object.Type().(type) {
		case *types.Alias:
			return append(constraints(t.TypeParams()), part{typ: t.Rhs()})
		case *types.Named:
			parts := append(constraints(t.TypeParams()), methods(t)...)
			return append(parts, inside(t.Underlying())...)
		}
	}
	return []part{{typ: object.Type()}}
}

// internalTypes returns the names of the internal types that users meet in t. seen ends the
// search in a type that contains itself.
func internalTypes(t types.Type, seen map[types.Type]bool) (names []string) {
	if seen[t] {
		return nil
	}
	seen[t] = true

	parts := inside(t)
	if declared, ok := t.(declaredType); ok {
		for argument := range declared.TypeArgs().Types() {
			parts = append(parts, part{typ: argument})
		}
		switch object := declared.Obj(); {
		case object.Pkg() == nil: // built in, such as error
		case isInternal(object.Pkg().Path()):
			names = append(names, object.Pkg().Name()+"."+object.Name())
		case !object.Exported():
			// An exported type is checked under its own name. This one is reached only here.
			parts = append(parts, partsOf(object)...)
		}
	}

	for _, p := range parts {
		names = append(names, internalTypes(p.typ, seen)...)
	}
	return names
}

// A declaredType is a *types.Named or a *types.Alias.
type declaredType interface {
	Obj() *types.TypeName
	TypeArgs() *types.TypeList
}

// inside returns the visible parts of a type literal, such as the key and the element of a map.
func inside(t types.Type) (parts []part) {
	switch t := t.(type) {
	case *types.Map:
		return []part{{typ: t.Key()}, {typ: t.Elem()}}
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		return []part{{typ: t.Elem()}}
	case *types.Signature:
		parts = constraints(t.TypeParams())
		for _, v := range slices.AppendSeq(slices.Collect(t.Params().Variables()), t.Results().Variables()) {
			parts = append(parts, part{typ: v.Type()})
		}
	case *types.Struct:
		for field := range t.Fields() {
			// An embedded field passes on its fields and methods, even if it isn't exported.
			if field.Exported() || field.Embedded() {
				parts = append(parts, part{"." + field.Name(), field.Type()})
			}
		}
	case *types.Interface:
		for method := range t.ExplicitMethods() {
			if method.Exported() {
				parts = append(parts, part{"." + method.Name(), method.Type()})
			}
		}
		for embedded := range t.EmbeddedTypes() {
			parts = append(parts, part{typ: embedded})
		}
	case *types.Union:
		for term := range t.Terms() {
			parts = append(parts, part{typ: term.Type()})
		}
	}
	return parts
}

// methods returns the exported methods of a concrete type, also those of its embedded fields.
func methods(t *types.Named) (parts []part) {
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if method.Obj().Exported() {
			parts = append(parts, part{"." + method.Obj().Name(), method.Type()})
		}
	}
	return parts
}

func constraints(list *types.TypeParamList) (parts []part) {
	for parameter := range list.TypeParams() {
		parts = append(parts, part{typ: parameter.Constraint()})
	}
	return parts
}
