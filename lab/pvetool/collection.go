package pvetool

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Collection is a kind of object in a section config. Its routes are get and create on Path, and get, set and delete
// on Path/{Key}. Several collections may share a file: each sees the sections of its own types.
type Collection struct {
	Path, Key string
	// KeyCheck checks a new key. The default is ConfigID.
	KeyCheck func(string) string
	// File is the section config, such as "/etc/pve/status.cfg".
	File string
	// Types are the section types with their options. If there are several, or Typed is set, create needs the
	// parameter type and the answers have it.
	Types map[string]map[string]Option
	Typed bool
	// Bare says that a section's header is its ID alone. The file then has one type, and the list has the digest.
	Bare bool
	// Builtin are the objects that exist while the file has no section with their ID.
	Builtin []Section
	// Secrets keeps the options that are marked Secret.
	Secrets SecretStore

	// CreateOnItem moves create to Path/{Key}.
	CreateOnItem bool
	// Delete and Digest say that set takes these parameters; ShowDigest, that get of one object has the digest.
	Delete, Digest, ShowDigest bool
	// SetRequires are the options that every set must repeat.
	SetRequires []string
	// Parameters are further parameters, by verb ("list" for get on Path). They are not stored: hooks read them.
	Parameters map[string]map[string]Option

	// Check runs under the lock before anything is written. It may refuse the edit, or change it.
	Check func(ctx context.Context, r Request, e *Edit) error
	// Show may change an object in an answer. list tells the list from the get of one object.
	Show func(r Request, o Object, list bool)
	// Refuse words the error for an ID that is taken (verb "create") or missing (the other verbs). If it returns nil
	// for "delete", deleting a missing object succeeds.
	Refuse func(verb, id string) error
	// Failed is the prefix of errors under the lock, by verb: "add auth server failed".
	Failed map[string]string
}

// Edit is a write that is about to happen.
type Edit struct {
	Verb string // create, set or delete
	// Old has no Values at create, and New none at delete. Both include the secrets.
	Old, New Section
	// Others are the other sections of the file, of all types. Changes to them are written too.
	Others []Section
}

// Routes makes the routes of the collection.
func (c Collection) Routes(files ClusterFS) []Route {
	s := store{Collection: c, files: files}
	item := c.Path + "/{" + c.Key + "}"
	create := Route{Verb: "create", Path: item, Options: c.options("create"), Do: s.write("create")}
	set := Route{Verb: "set", Path: item, Options: c.options("set"), Required: c.SetRequires, Do: s.write("set")}
	for _, name := range slices.Sorted(maps.Keys(create.Options)) {
		if c.allRequire(name) {
			create.Required = append(create.Required, name)
		}
	}
	if !c.CreateOnItem {
		create.Path, create.Options[c.Key], create.Required = c.Path, Option{}, append(create.Required, c.Key)
	}
	if c.typed() {
		create.Options["type"] = Option{Check: OneOf(slices.Sorted(maps.Keys(c.Types))...)}
		create.Required = append(create.Required, "type")
		create.Types, set.Types = c.Types, c.Types
	}
	if c.Delete {
		set.Options["delete"] = Option{Array: true}
	}
	if c.Digest {
		set.Options["digest"] = Option{}
	}
	return []Route{
		{Verb: "get", Path: c.Path, Options: c.Parameters["list"], Do: s.list},
		{Verb: "get", Path: item, Options: c.Parameters["get"], Do: s.get},
		create, set,
		{Verb: "delete", Path: item, Options: c.Parameters["delete"], Do: s.write("delete")},
	}
}

func (c Collection) typed() bool { return c.Typed || len(c.Types) > 1 }

// options are those of all types. As in Proxmox, set does not know a fixed one.
func (c Collection) options(verb string) map[string]Option {
	all := map[string]Option{}
	for _, kind := range slices.Sorted(maps.Keys(c.Types)) {
		for name, option := range c.Types[kind] {
			if verb == "create" || !option.Fixed {
				all[name] = option
			}
		}
	}
	maps.Copy(all, c.Parameters[verb])
	return all
}

func (c Collection) allRequire(name string) bool {
	for _, options := range c.Types {
		if !options[name].Required {
			return false
		}
	}
	return true
}

func (c Collection) refusal(verb, id string) error {
	switch {
	case c.Refuse != nil:
		return c.Refuse(verb, id)
	case verb == "create":
		return fmt.Errorf("'%s' already exists", id)
	}
	return fmt.Errorf("'%s' does not exist", id)
}

// create makes the section that a create asks for.
func (c Collection) create(id string, given Options) (Section, error) {
	s := Section{Type: given.Values["type"], ID: id, Values: map[string]string{}}
	if !c.typed() {
		s.Type = slices.Collect(maps.Keys(c.Types))[0]
	}
	if err := c.assign("create", s, given); err != nil {
		return s, err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Types[s.Type])) {
		_, set := s.Values[name]
		switch option := c.Types[s.Type][name]; {
		case set:
		case option.Default != "":
			s.Values[name] = option.Default
		case option.Required:
			return s, fmt.Errorf("missing value for required option '%s'", name)
		}
	}
	return s, nil
}

// update makes the section that a set asks for.
func (c Collection) update(old Section, given Options) (Section, error) {
	s := Section{Type: old.Type, ID: old.ID, Values: maps.Clone(old.Values)}
	separates := func(r rune) bool { return strings.ContainsRune(",; "+arraySeparator, r) }
	for name := range strings.FieldsFuncSeq(given.Values["delete"], separates) {
		option, known := c.Types[s.Type][name]
		_, set := given.Values[name]
		switch {
		case !known:
			return s, fmt.Errorf("no such option '%s'", name)
		case option.Required:
			return s, fmt.Errorf("unable to delete required option '%s'", name)
		case option.Fixed:
			return s, fmt.Errorf("unable to delete fixed option '%s'", name)
		case set:
			return s, fmt.Errorf("cannot set and delete property '%s' at the same time!", name) // Proxmox's words
		}
		delete(s.Values, name)
	}
	return s, c.assign("set", s, given)
}

// assign copies the given options into a section.
func (c Collection) assign(verb string, s Section, given Options) error {
	for _, name := range slices.Sorted(maps.Keys(c.options(verb))) {
		value, set := given.Values[name]
		if _, unstored := c.Parameters[verb][name]; !set || unstored {
			continue
		}
		switch option, known := c.Types[s.Type][name]; {
		case !known:
			return fmt.Errorf("unexpected property '%s'", name)
		case option.Fixed && verb == "set":
			return fmt.Errorf("can't change value of fixed parameter '%s'", name)
		case !option.Secret && strings.ContainsAny(value, "\r\n"):
			return fmt.Errorf("property '%s' contains a line feed", name)
		}
		if s.Values[name] = value; c.Secrets.Files[name] != "" {
			s.Values[name] = Unencoded(value)
		}
	}
	return nil
}

// object is a section as the API shows it.
func (c Collection) object(s Section) Object {
	o := Object{c.Key: s.ID}
	if c.typed() {
		o["type"] = s.Type
	}
	for name, option := range c.Types[s.Type] {
		list := s.List(name)
		if list == nil || option.Secret {
			continue
		}
		values := make([]any, len(list))
		for i, value := range list {
			values[i] = option.typedValue(value)
		}
		if o[name] = values[len(values)-1]; option.Array {
			o[name] = values
		}
	}
	return o
}

// typedValue is a stored value in JSON. A boolean is a number there, and is true in the file without a value.
func (d Option) typedValue(value string) any {
	if d.Kind == Bool {
		value, _ = d.Normalise(cmp.Or(value, "1"))
	}
	if n, err := strconv.Atoi(value); err == nil && d.Kind != String {
		return n
	}
	return value
}
