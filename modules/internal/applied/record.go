// Package applied records the arguments with which an object was created, where Proxmox VE cannot tell them afterwards.
// A later edit of such an argument can then be applied or reported. Each object has one file in /etc/pve/priv, which
// all nodes share and only root can read.
package applied

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-crypt/x/crypt"
)

// Folder holds the records.
const Folder = "/etc/pve/priv/pxrun-applied"

// created is the entry of a record that pxrun began when it created the object. An argument without an entry was then
// not set. In any other record, such an argument is unknown.
const created = "@created"

// Argument is a declared value that cannot be compared with the object itself.
type Argument struct {
	// Name is the argument's path in the task, such as disk.scsi0.image.
	Name string
	// Value is "" if the task does not set the argument.
	Value string
	// Secret values are recorded as a salted hash, and never shown.
	Secret bool
	// InEffect says that the object is known to have the value, whatever it was created with.
	InEffect bool
	// Fix says how to give the object the value.
	Fix string
}

// State is the result of comparing an argument with a record.
type State int

// The states.
const (
	Same    State = iota // also if the task does not set the argument
	Edited               // since the object was created
	Unknown              // the record does not say
)

// Record holds what was applied to one object. Its methods do not modify it.
//
// The file has a line `NAME "VALUE"` for each entry, and the last line of a name counts. A name alone makes the value
// unknown, so that an admin can accept an edit by appending one line.
type Record struct {
	file      string
	text      string // as it was read
	values    map[string]string
	forgotten map[string]bool
}

// For returns an empty record for an object, which is named like "guest-100".
func For(object string) Record { return Record{file: url.QueryEscape(object)} }

// Created returns the record of an object that pxrun creates with some arguments.
func Created(object string, args ...Argument) Record {
	return For(object).With(args...).With(Argument{Name: created, Value: "yes"})
}

// parse returns the record with the content of its file. It skips lines that it does not understand.
func (r Record) parse(text string) Record {
	r.text, r.values, r.forgotten = text, map[string]string{}, map[string]bool{}
	for line := range strings.Lines(text) {
		name, quoted, _ := strings.Cut(strings.TrimSpace(line), " ")
		if value, err := strconv.Unquote(quoted); err == nil {
			r.values[name], r.forgotten[name] = value, false
		} else if name != "" && quoted == "" {
			delete(r.values, name)
			r.forgotten[name] = true
		}
	}
	return r
}

func (r Record) format() string {
	var lines []string
	for name, value := range r.values {
		lines = append(lines, name+" "+strconv.Quote(value)+"\n")
	}
	for name, forgotten := range r.forgotten {
		if forgotten {
			lines = append(lines, name+"\n")
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// Path is that of the record's file.
func (r Record) Path() string { return Folder + "/" + r.file }

// Empty reports whether the record has no entry.
func (r Record) Empty() bool { return len(r.values) == 0 }

// Cleared returns the record without its entries, for an object that has replaced the recorded one.
func (r Record) Cleared() Record { return Record{file: r.file, text: r.text} }

// Value returns an entry, or "".
func (r Record) Value(name string) string { return r.values[name] }

// Compare says whether an argument is as recorded.
func (r Record) Compare(a Argument) State {
	recorded, known := r.values[a.Name]
	switch {
	case a.Value == "":
		return Same
	case !known && (r.values[created] == "" || r.forgotten[a.Name]):
		return Unknown
	case a.Secret && recorded == hash(a.Value, saltOf(recorded)), !a.Secret && recorded == a.Value:
		return Same
	}
	return Edited
}

// With returns the record with entries for the arguments that are set.
func (r Record) With(args ...Argument) Record {
	values := map[string]string{}
	maps.Copy(values, r.values)
	r.values, r.forgotten = values, maps.Clone(r.forgotten)
	for _, a := range args {
		if r.Compare(a) == Same {
			continue
		}
		delete(r.forgotten, a.Name)
		if values[a.Name] = a.Value; a.Secret {
			values[a.Name] = hash(a.Value, rand.Text()[:16])
		}
	}
	return r
}

// Without returns the record without some entries.
func (r Record) Without(names ...string) Record {
	r.values = maps.Clone(r.values)
	maps.DeleteFunc(r.values, func(name, _ string) bool { return slices.Contains(names, name) })
	return r
}

// hash is the scheme $5$ of crypt(3), applied to a digest because its cost grows with the square of the length.
func hash(value, salt string) string {
	const rounds = 5000
	digest := fmt.Appendf(nil, "%x", sha256.Sum256([]byte(value)))
	return "$5$" + salt + "$" + string(crypt.KeySHACrypt(sha256.New, digest, []byte(salt), rounds))
}

func saltOf(hash string) string {
	salt, _, _ := strings.Cut(strings.TrimPrefix(hash, "$5$"), "$")
	return cmp.Or(salt, "none")
}
