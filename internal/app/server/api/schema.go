package api

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"reflect"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

type object = map[string]any

// schemas derives JSON Schemas from Go types. Named structs become components.
type schemas struct {
	components object
	types      map[string]reflect.Type
	err        error
}

// of describes the values of t other than nil.
func (s *schemas) of(t reflect.Type) object {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return s.of(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "description": "Nanoseconds."}
	case kind == reflect.Interface || t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case kind == reflect.String || t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	case kind == reflect.Bool:
		return object{"type": "boolean"}
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return object{"type": "integer", "format": "int64"}
	case kind == reflect.Float32 || kind == reflect.Float64:
		return object{"type": "number"}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return object{"type": "string", "contentEncoding": "base64"}
	case kind == reflect.Slice || kind == reflect.Array:
		return object{"type": "array", "items": s.nullable(t.Elem())}
	case kind == reflect.Map:
		return object{"type": "object", "additionalProperties": s.nullable(t.Elem())}
	case kind == reflect.Struct && t.Name() == "":
		return s.structure(t)
	case kind == reflect.Struct:
		return s.reference(t)
	}
	s.err = errors.Join(s.err, fmt.Errorf("%s has no JSON form", t))
	return object{}
}

// nullable also allows null if t can be nil.
func (s *schemas) nullable(t reflect.Type) object {
	schema := s.of(t)
	if kind := t.Kind(); kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map {
		return schema
	}
	if name, ok := schema["type"].(string); ok {
		schema["type"] = []string{name, "null"}
		return schema
	}
	return object{"anyOf": []object{schema, {"type": "null"}}}
}

func (s *schemas) reference(t reflect.Type) object {
	name := componentName(t)
	if known, ok := s.types[name]; !ok {
		s.types[name] = t // first, since a type may contain itself
		s.components[name] = s.component(t)
	} else if known != t {
		s.err = errors.Join(s.err, fmt.Errorf("%s and %s are both named %s", known, t, name))
	}
	return object{"$ref": "#/components/schemas/" + name}
}

// releasedNames keeps the component names of renamed types, because generated clients depend on them.
var releasedNames = map[string]string{
	"health.Maintenance": "HealthUpkeep", "health.NodeMaintenance": "HealthNodeUpkeep", "rollbacks.Rollback": "TakebackRollback",
}

func componentName(t reflect.Type) string {
	if name, ok := releasedNames[t.String()]; ok {
		return name
	}
	capital := func(word string) string { return strings.ToUpper(word[:1]) + word[1:] }
	owner, name := capital(path.Base(t.PkgPath())), capital(t.Name())
	if owner == "Api" || owner == "Fleet" || owner == name {
		return name
	}
	return owner + name
}

// component refuses a type that encodes itself unless it is described here.
func (s *schemas) component(t reflect.Type) object {
	open := func(common any, description string) object {
		schema := s.structure(reflect.TypeOf(common))
		schema["description"], schema["additionalProperties"] = description, true
		return schema
	}
	switch t {
	case reflect.TypeFor[event.Event]():
		return open(struct {
			event.Event
			Type string `json:"type"`
		}{}, "An event, in the same format as the output of --json. docs/reference/events.md lists the additional fields of each type.")
	case reflect.TypeFor[module.Undo]():
		return open(struct {
			Host    string `json:"host"`
			Summary string `json:"summary"`
		}{}, "How a temporary change is reverted. Additional fields contain the command.")
	case reflect.TypeFor[module.Refusal](): // its encoder only fills in a field
	default:
		if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
			s.err = errors.Join(s.err, fmt.Errorf("%s encodes itself and has no description", t))
		}
	}
	return s.structure(t)
}

func (s *schemas) structure(t reflect.Type) object {
	properties := object{}
	schema := object{"type": "object", "properties": properties}
	var required []string
	for _, f := range fieldsOf(t) {
		properties[f.name] = s.property(f)
		if !f.optional {
			required = append(required, f.name)
			schema["required"] = required
		}
	}
	return schema
}

func (s *schemas) property(f field) object {
	describe := s.nullable
	if f.optional {
		describe = s.of
	}
	schema := describe(f.Type)
	if doc := f.Tag.Get("doc"); doc != "" {
		schema["description"] = doc
	}
	for tag, keyword := range map[string]string{"min": "minimum", "max": "maximum"} {
		if n, ok := f.bound(tag); ok {
			schema[keyword] = n
		}
	}
	return schema
}
