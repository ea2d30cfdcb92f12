package traits

import (
	"regexp"
	"sync"
)

// A module declares which objects its tasks create and need by pointing at the arguments that name them. For example,
// Ref{Thing: Bridge, In: `nic\.bridge`} says that the argument bridge of each nic block names a bridge. pxrun uses this
// to relate a task's problem to an earlier task, and to give a lab the objects that a site expects.

// Thing is a kind of object that tasks create or need. It can be any noun that refusals also use, such as "realm".
type Thing string

// The kinds that several packages use. A lab also uses these words to list the objects that it assumes to exist.
const (
	Bridge   Thing = "bridge"
	Storage  Thing = "storage"
	Volume   Thing = "volume"
	Path     Thing = "path"
	Tree     Thing = "tree" // a path with all below it
	Device   Thing = "device"
	PCI      Thing = "PCI"
	USB      Thing = "USB"
	Guest    Thing = "template" // the only guest that a lab assumes
	Pool     Thing = "pool"
	Dataset  Thing = "data set"
	DiskPool Thing = "storage-pool"
	Members  Thing = "members" // the cluster's nodes in the inventory; no argument names them
	// The kinds of mappings start with the name of their file.
	PCIMapping Thing = "pci-mapping"
	USBMapping Thing = "usb-mapping"
	DirMapping Thing = "directory-mapping"
)

// Ref says which arguments of a module name an object of one kind.
type Ref struct {
	// Thing may be empty if refusals give only the name.
	Thing Thing
	// In is a regular expression for the whole path of an argument, such as `id` or `nic\.bridge`. The task's label
	// counts as the argument Label, and the text of a command as "script".
	In string
	// Form, if set, is a regular expression that finds the names in a value: each is its last group, or its match.
	Form string
}

// Label stands for a task's label in Ref.In.
const Label = "label"

// AbsolutePath is the Form of an option that may start with a path.
const AbsolutePath = `^(?:path=)?(/[^, ]+)`

// PCIAddress is the Form of an option with addresses of PCI devices.
const PCIAddress = `(?i)(?:^|[=;])((?:[0-9a-f]{4}:)?[0-9a-f]{2}:[0-9a-f]{2}(?:\.\d)?)`

// MatchesArgument reports whether an argument names the thing.
func (r Ref) MatchesArgument(argument string) bool {
	return r.In != "" && compiled(`^(?:`+r.In+`)$`).MatchString(argument)
}

// Names returns the names in the value of such an argument.
func (r Ref) Names(value string) (names []string) {
	form := r.Form
	if form == "" {
		form = `.+`
	}
	for _, match := range compiled(form).FindAllStringSubmatch(value, -1) {
		names = append(names, match[len(match)-1])
	}
	return names
}

// expressions are compiled on first use, since most commands need none. A test compiles those of all modules.
var expressions sync.Map

func compiled(text string) *regexp.Regexp {
	known, ok := expressions.Load(text)
	if !ok {
		known, _ = expressions.LoadOrStore(text, regexp.MustCompile(text))
	}
	re, _ := known.(*regexp.Regexp)
	return re
}
