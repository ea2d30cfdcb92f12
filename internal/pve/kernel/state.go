// Package kernel compares what a node's files say about boot arguments and kernel modules with what runs, and edits those
// files. It makes no calls.
package kernel

import (
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

const (
	// FallbackNote exists while a reboot with a fallback kernel holds the pins.
	FallbackNote = "/var/lib/pxrun/kernel-pin"
	// StayNote exists while pxrun's lasting pin keeps a node off a rejected kernel.
	StayNote = "/var/lib/pxrun/kernel-stay"
	// AttemptMark begins the arguments that only the one attempt of such a reboot has. They are no settings.
	AttemptMark = "pxrun.attempt"

	grubFile    = "/etc/default/grub"
	cmdlineFile = "/etc/kernel/cmdline"
	modprobeDir = "/etc/modprobe.d/"
	loadDir     = "/etc/modules-load.d/"
)

// script takes the names of further modules to look at. It evaluates GRUB's files as update-grub does. modules.conf is a
// link to /etc/modules. The echo of dash would garble the backslashes in systemd-boot's command line.
var script = shellfile.Fill(stateFile, "FallbackNote", FallbackNote, "StayNote", StayNote, "noteFile", noteFile) + "\n"

//go:embed state.sh
var stateFile string

//go:embed ask.sh
var askScript string

//go:embed naming.sh
var namingScript string

// namingScheme selects the rules by which udev names NICs.
var namingScheme = Setting{Argument, "net.naming_scheme"}

// Read is the read that Parse takes. It also looks at what is wanted: modules that the files may not name yet, and the
// effect of a naming scheme.
func Read(want Want) frame.Read {
	text := script + loaderScript + askScript
	value, changes := want.Values[namingScheme]
	if changes || slices.ContainsFunc(want.Without, func(a string) bool { return ArgumentOf(a) == namingScheme }) {
		text = "scheme=" + shellescape.Quote(value[strings.LastIndexByte(value, '=')+1:]) + "\n" + shellfile.Fill(namingScript) + "\n" + text
	}
	modules := lists.Without(lists.Map(want.Values.Sorted(), Setting.Module), "")
	words := append([]string{"sh", "-c", text, "sh"}, lists.SortedSet(modules)...)
	return frame.Read{Name: "boot_settings", Seconds: 20, Command: shellescape.QuoteCommand(words)}
}

// NotedRead is Read for a node on which pxrun has set something. On any other it prints nothing.
func NotedRead() frame.Read {
	r := Read(Want{})
	r.Command = "sh -c " + shellescape.Quote("[ -e "+noteFile+" ] || exit 0\n"+script+"exit 0")
	r.EmptyIf = "[ ! -e " + noteFile + " ]"
	return r
}

// File is a file with its content.
type File struct{ Path, Text string }

// State is what a node has configured, and what it runs.
type State struct {
	// facts are the values of the lines "key value".
	facts map[string][]string
	// files are in the order in which their programs read them.
	files []File
	// asked are the answers of loader.sh and ask.sh.
	asked []File
	// parameters are those that loaded modules show, by "module.name".
	parameters map[string]string
	note       note
}

// Parse reads the answer to Read or NotedRead.
func Parse(a frame.Answer) (State, error) {
	s := State{facts: map[string][]string{}, parameters: map[string]string{}}
	if a.RC != 0 {
		said := strings.TrimSpace(string(a.Text))
		return s, fmt.Errorf("reading the kernel settings failed (exit %d): %s", a.RC, said[strings.LastIndexByte(said, '\n')+1:])
	}
	for line := range strings.SplitSeq(string(a.Text), "\n") {
		switch key, value, _ := strings.Cut(line, " "); {
		case strings.HasPrefix(line, "|") && len(s.files) > 0:
			s.files[len(s.files)-1].Text += line[1:] + "\n"
		case strings.HasPrefix(line, "/sys/module/"):
			name, value, _ := strings.Cut(strings.TrimPrefix(line, "/sys/module/"), ":")
			s.parameters[strings.Replace(name, "/parameters/", ".", 1)] = value
		case key == "file":
			s.files = append(s.files, File{Path: value})
		case key == "cmdline":
			configured, _, _ := strings.Cut(value, " "+AttemptMark)
			s.facts[key] = append(s.facts[key], strings.TrimSpace(configured))
		case key == "builtin":
			s.facts[key] = append(s.facts[key], Canonical(strings.TrimSuffix(value, ".ko")))
		default:
			s.facts[key] = append(s.facts[key], strings.TrimSpace(value))
		}
	}
	if i := slices.IndexFunc(s.files, func(f File) bool { return strings.HasPrefix(f.Path, "@") }); i >= 0 {
		s.files, s.asked = s.files[:i:i], s.files[i:]
	}
	s.note = parseNote(s.text(noteFile))
	return s, nil
}

// Canonical is the name of a module or parameter as the kernel has it, for which - and _ are the same.
func Canonical(name string) string { return strings.ReplaceAll(name, "-", "_") }

func (s State) has(key string) bool { return len(s.facts[key]) > 0 }

func (s State) fact(key string) string { return strings.Join(s.facts[key], " ") }

func (s State) text(name string) string {
	return lists.First(s.files, func(f File) bool { return f.Path == name }).Text
}

// answers are those of one kind, each named by its source.
func (s State) answers(kind string) (all []File) {
	for _, f := range s.asked {
		if source, is := strings.CutPrefix(f.Path, "@"+kind); is {
			all = append(all, File{source, f.Text})
		}
	}
	return all
}

func (s State) builtIn(module string) bool { return slices.Contains(s.facts["builtin"], module) }

func (s State) loaded(module string) bool {
	return s.builtIn(module) || slices.Contains(strings.Fields(s.fact("loaded")), module)
}

// holders names the modules that have loaded a blacklisted one, although the node has booted since that was set.
func (s State) holders(k Setting) string {
	if k.Kind != Blacklist || s.note.boots[k] == s.fact("boot") {
		return ""
	}
	return strings.Join(s.facts["holder:"+k.Name], ", ")
}

// drives returns a connected NIC that a module drives; "" if there is none.
func (s State) drives(module string) string {
	for _, line := range s.facts["driver"] {
		if nic, link, _ := strings.Cut(line, " "); path.Base(link) == module {
			return nic
		}
	}
	return ""
}

// memory is in bytes; 0 if it is unknown.
func (s State) memory() int64 { return number(strings.TrimSuffix(s.fact("MemTotal:"), " kB")) << 10 }

// number is 0 for what is none.
func number(text string) int64 {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil {
		return 0
	}
	return n
}

type loader int

const (
	unknownLoader loader = iota
	grub
	systemdBoot
)

// loader tells the loader in use by what it has passed to the running kernel. Another one may be installed too.
func (s State) loader() loader {
	switch line := s.fact("cmdline"); {
	case strings.HasPrefix(line, "BOOT_IMAGE=") && (s.has("esp") || s.has("menu")):
		return grub
	case strings.Contains(line, `initrd=\EFI\proxmox\`) && s.has("esp"):
		return systemdBoot
	}
	return unknownLoader
}
