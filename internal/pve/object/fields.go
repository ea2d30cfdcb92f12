package object

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
)

// Field is a parameter of the API. It is declared by a tag on the argument that sets it, `pve:"NAME,WORD,…"`:
//
//	key       it identifies the object
//	set       a list whose order does not matter, sent with commas unless it is an array
//	array     a list that is sent as an array
//	props     a property string; props=KEY names the key that may be left out
//	fixed     it cannot be changed after creation
//	always    every update must send it
//	raw       a secret that Proxmox VE writes to a file of its own: see config.Bytewise
//	unset=V   the value that it has when it is not set
//
// The argument's type makes it a flag, a number or a secret. A nil argument and an empty string leave the field alone;
// a pointer to an empty string and an empty list clear it.
type Field struct {
	Name, Unset, Bare                                                string
	Key, Set, Array, Props, Fixed, Always, Flag, Number, Secret, Raw bool
	// Arg is the name of the argument; "" for a field that is only reached through options.
	Arg string

	index []int
	typ   reflect.Type
}

// Fields are those of one kind.
type Fields []Field

// FieldsOf reads the tags of A. It panics on a wrong one, which the test of all modules finds.
// All callers share the fields, and must not change them.
func FieldsOf[A any]() Fields {
	t := reflect.TypeFor[A]()
	known, ok := fieldsByType.Load(t)
	if !ok {
		known, _ = fieldsByType.LoadOrStore(t, fieldsOf(t))
	}
	return slices.Clip(known.(Fields))
}

var fieldsByType sync.Map

func fieldsOf(t reflect.Type) (fields Fields) {
	for _, sf := range reflect.VisibleFields(t) {
		tag, tagged := sf.Tag.Lookup("pve")
		if !tagged {
			continue
		}
		f := Tagged(tag)
		f.Arg, _, _ = strings.Cut(sf.Tag.Get("hcl"), ",")
		f.index, f.typ = sf.Index, sf.Type
		if f.typ.Kind() == reflect.Pointer {
			f.typ = f.typ.Elem()
		}
		f.Flag, f.Number = f.typ.Kind() == reflect.Bool, f.typ.Kind() == reflect.Int
		f.Secret = f.typ == reflect.TypeFor[secret.String]()
		fields = append(fields, f)
	}
	return fields
}

// Tagged is the field that a tag describes. For one without an argument, the words flag, number and secret stand for the type.
func Tagged(tag string) Field {
	words := strings.Split(tag, ",")
	f := Field{Name: words[0]}
	switches := map[string]*bool{
		"key": &f.Key, "set": &f.Set, "array": &f.Array, "props": &f.Props, "fixed": &f.Fixed, "always": &f.Always,
		"flag": &f.Flag, "number": &f.Number, "secret": &f.Secret, "raw": &f.Raw,
	}
	for _, word := range words[1:] {
		switch word, value, _ := strings.Cut(word, "="); {
		case word == "unset":
			f.Unset = value
		case word == "props":
			f.Props, f.Bare = true, value
		case switches[word] != nil:
			*switches[word] = true
		default:
			panic(fmt.Sprintf("object: unknown word %q in the tag %q", word, tag))
		}
	}
	return f
}

// Named returns the field of a name; a plain one if the kind does not know it.
func (fs Fields) Named(name string) Field {
	if field, ok := lists.Find(fs, func(f Field) bool { return f.Name == name }); ok {
		return field
	}
	return Field{Name: name}
}

// Common are the arguments of every kind. Embed it last.
type Common struct {
	Options map[string]config.Scalar `hcl:"options,optional" doc:"Additional parameters, by their names in Proxmox VE."`
	Remove  []string                 `hcl:"remove,optional" doc:"Proxmox VE parameters to unset."`
	Presence
}

// Presence is the argument of a kind that has no further parameters.
type Presence struct {
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the object should exist."`
}

// Want is the object that arguments declare. args is a struct; its fields Ensure, Options and Remove count as in Common.
func (fs Fields) Want(args any) (Object, error) {
	all := reflect.ValueOf(args)
	o := Object{Absent: argument[string](all, "Ensure") == "absent", Values: Values{}, Secrets: map[string][]secret.String{}}
	for _, f := range fs {
		if f.index == nil || all.FieldByIndex(f.index).IsZero() {
			continue
		}
		switch v := reflect.Indirect(all.FieldByIndex(f.index)); {
		case f.Key:
			o.Key = v.String()
		case f.Secret:
			value, _ := reflect.TypeAssert[secret.String](v)
			o.Secrets[f.Name] = []secret.String{value}
		default:
			o.Values[f.Name] = f.text(v)
		}
	}
	for name, value := range argument[map[string]config.Scalar](all, "Options") {
		if fs.Named(name).Secret {
			return o, fmt.Errorf("%s is a secret and cannot be set in options", name)
		}
		o.Values[name] = string(value)
	}
	for _, name := range argument[[]string](all, "Remove") {
		if o.Values[name] != "" || o.Secrets[name] != nil {
			return o, fmt.Errorf("%s is both set and listed for removal", name)
		}
		o.Values[name] = ""
	}
	return o, nil
}

func argument[T any](args reflect.Value, name string) (value T) {
	if v := args.FieldByName(name); v.IsValid() {
		value, _ = reflect.TypeAssert[T](v)
	}
	return value
}

// text is an argument as the API takes it.
func (f Field) text(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Bool:
		return flag(v.Bool())
	case reflect.Slice:
		elements := make([]string, v.Len())
		for i := range elements {
			elements[i] = f.text(v.Index(i))
		}
		if f.Array {
			return strings.Join(elements, "\n")
		}
		return strings.Join(elements, ",")
	case reflect.Map:
		properties := map[string]string{}
		for key, value := range v.Seq2() {
			properties[key.String()] = f.text(value)
		}
		return config.FormatProperties(properties, f.Bare)
	default:
		return fmt.Sprint(v.Interface())
	}
}
