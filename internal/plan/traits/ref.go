package traits

import (
	"cmp"
	"regexp"
	"sync"
)

// A module declares which objects its tasks create and need by pointing at the arguments that name them. For example,
// Ref{Thing: Bridge, In: `nic\.bridge`} says that the argument bridge of each nic block names a bridge. There are two uses:
//
//   - If a task is refused with a text such as "bridge vmbr1 does not exist", pxrun searches that text for the kinds and names
//     of the objects that earlier tasks would create, to find the task that is to blame.
//   - The lab, a simulated cluster, creates the objects that a site needs and that none of its tasks creates.

// Thing is a kind of object that tasks create or need. It can be any noun that refusals also use, such as "realm".
type Thing string

// The kinds that several packages use. The lab shows these words when it lists the objects that it has created.
const (
	Bridge   Thing = "bridge"
	Storage  Thing = "storage"
	Volume   Thing = "volume"
	Path     Thing = "path"
	Tree     Thing = "tree" // a path with all below it
	Device   Thing = "device"
	PCI      Thing = "PCI"
	USB      Thing = "USB"
	Guest    Thing = "template" // any guest; the word is for the lab's list, whose only guests are templates to clone
	Pool     Thing = "pool"
	Dataset  Thing = "data set"
	DiskPool Thing = "storage-pool"
	Members  Thing = "members" // the cluster's nodes in the inventory; no argument names them
	// The lab derives a file name from these words: "pci-mapping" is stored in /etc/pve/mapping/pci.cfg.
	PCIMapping Thing = "pci-mapping"
	USBMapping Thing = "usb-mapping"
	DirMapping Thing = "directory-mapping"
)

// Ref says which arguments of a module name an object of one kind.
type Ref struct {
	// Thing is the kind. If it is empty, the text of a refusal is searched only for the object's name.
	Thing Thing
	// In is a regular expression for the whole path of an argument, such as `id` or `nic\.bridge`. The task's label
	// counts as the argument Label, and the text of a command as "script".
	In string
	// Form, if set, is a regular expression that extracts names from the argument's value. Each match gives one name: the text
	// of the last capture group, if there is one. For example, AbsolutePath finds "/mnt/a" in "path=/mnt/a,ro=1".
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
	form := cmp.Or(r.Form, `.+`)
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
