package kernel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The kinds of settings.
const (
	Argument  = "argument"  // all boot arguments with one key, separated by spaces
	Load      = "load"      // On if the module is loaded at boot
	Blacklist = "blacklist" // On if the module is blacklisted
	Option    = "option"    // named "module.parameter"
	Menu      = "menu"      // named like a variable of GRUB, in lower case and without GRUB_
	Pin       = "pin"       // has no name
)

// On is the value of a Load or Blacklist that is set.
const On = "yes"

// Setting is one thing that can be configured. The value "" says that it is not set.
type Setting struct{ Kind, Name string }

// The limits of the ZFS cache.
var (
	ARCMax = Setting{Option, "zfs.zfs_arc_max"}
	ARCMin = Setting{Option, "zfs.zfs_arc_min"}
)

func (k Setting) String() string { return strings.TrimSpace(k.Kind + " " + k.Name) }

// Module is the name of the module that a setting is about; "" if there is none.
func (k Setting) Module() string {
	if k.Kind == Argument || k.Kind == Menu {
		return ""
	}
	name, _, _ := strings.Cut(k.Name, ".")
	return name
}

// atOnce reports whether a value can be put into effect without a reboot.
func (k Setting) atOnce(value string) bool {
	return k.Kind == Load || (k == ARCMax || k == ARCMin) && number(value) > 0
}

func (k Setting) ofLoader() bool { return k.Kind == Argument || k.Kind == Pin || k.Kind == Menu }

// same reports whether two values mean the same.
func (k Setting) same(a, b string) bool {
	x, xNumber := optionNumber(a)
	y, yNumber := optionNumber(b)
	return a == b || k.Kind == Option && xNumber && yNumber && x == y || k.Kind == Argument && slices.Equal(k.meant(a), k.meant(b))
}

// meant has the keys of arguments as the kernel compares them, and the last of those that are repeated. Huge pages are all kept.
func (k Setting) meant(arguments string) (all []string) {
	for a := range strings.FieldsSeq(arguments) {
		key, _, _ := strings.Cut(a, "=")
		if a = Canonical(key) + a[len(key):]; k.Name == "modprobe.blacklist" {
			a = Canonical(a)
		}
		all = append(slices.DeleteFunc(all, func(earlier string) bool { return earlier == a && k.Name != "hugepages" }), a)
	}
	return all
}

// Values are settings with their values.
type Values map[Setting]string

// Sorted returns the settings in a stable order.
func (v Values) Sorted() []Setting {
	return slices.SortedFunc(maps.Keys(v), func(a, b Setting) int { return cmp.Compare(a.String(), b.String()) })
}

// noteFile lists the settings that pxrun has changed, and the commands that must still follow. Only these settings can make a
// reboot due. It has no values: the node's own files say what is configured.
const noteFile = "/var/lib/pxrun/kernel-settings"

// The steps that put edited files where the boot reads them.
const stepInitramfs, stepLoader = "initramfs", "loader"

type note struct {
	// boots has the ID of the boot that still ran with the setting's former value; "-" if none did.
	boots Values
	steps []string
}

func parseNote(text string) note {
	n := note{boots: Values{}}
	for line := range strings.Lines(text) {
		switch f := strings.Fields(line); {
		case len(f) == 2 && f[0] == "todo":
			n.steps = append(n.steps, f[1])
		case len(f) == 3:
			n.boots[Setting{f[0], f[1]}] = f[2]
		}
	}
	return n
}

func (n note) String() string {
	var b strings.Builder
	for _, k := range n.boots.Sorted() {
		fmt.Fprintln(&b, k, n.boots[k])
	}
	for _, step := range n.steps {
		fmt.Fprintln(&b, "todo", step)
	}
	return b.String()
}

// configured is what the files say.
func (s State) configured() Values {
	v := ArgumentValues(s.arguments())
	for _, f := range s.files {
		maps.Copy(v, moduleValues(f))
	}
	maps.Copy(v, menuValues(s.text(menuFile)))
	v[Setting{Kind: Pin}] = s.fact("pin")
	return v
}

// running returns the value in effect, and whether it differs from a given one.
func (s State) running(k Setting, value string) (now string, differs bool) {
	switch loaded := s.loaded(k.Module()); {
	case k.Kind == Argument:
		now = ArgumentValues(words(s.fact("cmdline")))[k]
		return cmp.Or(now, "not set"), !k.same(now, value)
	case k.Kind == Load:
		return "not loaded", value != "" && !loaded
	case k.Kind == Blacklist:
		return "loaded", value != "" && loaded
	case k.Kind == Pin || k.Kind == Menu || !loaded: // a pin is compared with the other reasons for a reboot
		return "", false
	}
	now, shown := s.parameters[k.Name]
	a, aNumber := optionNumber(now)
	b, bNumber := optionNumber(value)
	switch {
	case aNumber && bNumber:
		return now, a != b
	case shown && value != "" && now == value:
		return now, false
	}
	// The module hides the parameter, or shows it in a form of its own.
	return "the former value", s.note.boots[k] == s.fact("boot")
}

// optionNumber reads a number or a flag.
func optionNumber(text string) (int64, bool) {
	flags := map[string]string{"y": "1", "n": "0"}
	n, err := strconv.ParseInt(cmp.Or(flags[strings.ToLower(text)], text), 0, 64)
	return n, err == nil
}

// Difference is a setting that is configured and not in effect.
type Difference struct {
	Setting
	Configured, Running string
	// Missed says that the node has booted since it was set.
	Missed, NeedsNoReboot bool
}

func (d Difference) String() string {
	if d.Kind == Load || d.Kind == Blacklist {
		return fmt.Sprintf("%s (now %s)", d.Setting, d.Running)
	}
	return fmt.Sprintf("%s (configured: %s, running: %s)", d.Setting, cmp.Or(d.Configured, "not set"), d.Running)
}

// List is differences in one line.
func List(all []Difference) string {
	return strings.Join(lists.Map(all, Difference.String), ", ")
}

// Differences are those of the settings that pxrun has changed.
func (s State) Differences() (all []Difference) {
	have := s.configured()
	for _, k := range s.note.boots.Sorted() {
		if k.Kind == Option && byArgument(k, have) != "" || s.holders(k) != "" { // no reboot would help
			continue
		}
		if now, differs := s.running(k, have[k]); differs && (k.Kind != Argument || s.argumentsKnown()) {
			all = append(all, Difference{k, have[k], now, s.note.boots[k] != s.fact("boot"), k.atOnce(have[k])})
		}
	}
	return all
}

// Unfinished reports whether files were edited, and the boot loader or the initramfs has not been updated.
func (s State) Unfinished() bool { return len(s.note.steps) > 0 }

// packaged are the files of modprobe.d that packages bring.
var packaged = []string{
	"pve-blacklist.conf", "intel-microcode-blacklist.conf", "amd64-microcode-blacklist.conf", "mdadm.conf", "dkms.conf",
}

// Own returns what somebody has configured, if it is in effect and can be declared. left names the rest.
func (s State) Own() (own Values, left []string) {
	s.files = slices.DeleteFunc(slices.Clone(s.files), func(f File) bool {
		return slices.Contains(packaged, strings.TrimPrefix(f.Path, modprobeDir))
	})
	own, have := Values{}, s.configured()
	for _, k := range have.Sorted() {
		switch _, differs := s.running(k, have[k]); {
		case have[k] == "", k.Kind == replaced, k.Kind == Argument && (have[k] == "quiet" || slices.Contains(protected, k.Name)):
		case k.Kind == Pin && s.stays():
		case differs, k.Check(have[k]) != nil, k.Kind == Pin && s.has("once"), k.Kind == Load && have[Setting{Blacklist, k.Name}] != "":
			left = append(left, k.String())
		default:
			own[k] = have[k]
		}
	}
	return own, left
}

// stays reports whether the pin is pxrun's lasting one, which is no part of the node's configuration.
func (s State) stays() bool { return s.has("stay") && s.fact("stay") == s.fact("pin") }
