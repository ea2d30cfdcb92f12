package kernel

import (
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve"
)

// Want is what a task declares. All else is left alone.
type Want struct {
	Values Values
	// Without are single arguments KEY=VALUE that must go, while others with that key stay.
	Without []string
}

// NeedsReboot is the intent of a change after which a reboot is due.
type NeedsReboot struct{}

// Edit is a file that is to be written.
type Edit struct{ Path, Old, New string }

// Plan is the work on one node.
type Plan struct {
	// Before and After have the settings that change. If only the running value is wrong, Before has that.
	Before, After Values
	// Reboot are the declared settings that wait for a reboot afterwards, changed or not.
	Reboot []Setting
	// Edits begin with the note, so that the next run finishes an interrupted one.
	Edits []Edit
	// Updates are the commands that take the files to where the boot reads them.
	Updates []string
	// Findings are what keeps declared settings from the next boot, and is not the task's to change.
	Findings []finding.Finding
	// commands come between the edits and the updates, and loads after all else.
	commands, loads []string
}

// Empty reports whether there is nothing to do.
func (p Plan) Empty() bool { return len(p.After) == 0 && len(p.Updates) == 0 }

// resolve gives each declared setting its value.
func (w Want) resolve(have Values) Values {
	want := Values{}
	maps.Copy(want, w.Values)
	for _, argument := range w.Without {
		k := ArgumentOf(argument)
		if _, declared := want[k]; !declared {
			want[k] = have[k]
		}
		want[k] = strings.Join(slices.DeleteFunc(strings.Fields(want[k]), func(a string) bool {
			return Canonical(a) == Canonical(argument)
		}), " ")
	}
	for k := range want {
		if k.same(want[k], have[k]) {
			want[k] = have[k]
		}
	}
	return want
}

// Plan compares what is wanted with the files, with what runs, and with what the next boot will do.
func (s State) Plan(w Want) (Plan, *module.Diagnosis) {
	have := s.configured()
	want := w.resolve(have)
	if pin := (Setting{Kind: Pin}); want[pin] == "" && s.stays() {
		delete(want, pin)
	}
	if r := s.readable(want); r != nil {
		return Plan{}, r
	}
	after := maps.Clone(have)
	maps.Copy(after, want)
	p, attainable := Plan{Before: Values{}, After: Values{}, Findings: s.unread(want)}, maps.Clone(want)
	n := note{maps.Clone(s.note.boots), slices.Clone(s.note.steps)}
	for _, k := range want.Sorted() {
		now, differs := s.running(k, want[k])
		waits := differs && !k.atOnce(want[k]) && s.note.boots[k] == s.fact("boot")
		by, fix := s.overruler(k, have, after)
		if by != "" {
			p.Findings = append(p.Findings, overruled(k, by, fix))
			delete(attainable, k)
		}
		switch st, stale := s.lacking(k, want[k]); {
		case have[k] != want[k]:
			p.Before[k], p.After[k] = have[k], want[k]
		case by != "" && !(differs && k.Kind == Load):
			continue
		case s.outvoted(k, want[k]):
			p.Before[k], p.After[k] = "modprobe: "+s.modprobe()[k], want[k]
		case differs && !waits: // edited by hand, or a boot has missed it
			p.Before[k], p.After[k] = "running: "+now, want[k]
		case stale && !slices.Contains(s.note.steps, stepLoader):
			p.Before[k], p.After[k] = st.has(k), want[k]
		default:
			continue
		}
		if r := s.refuse(k, after); r != nil {
			return Plan{}, r
		}
		s.addSteps(&n, k, have[k] != want[k] || s.outvoted(k, want[k]))
	}
	if len(n.steps) > 0 && s.has("lost") && len(s.answers("loader ")) == 0 {
		return Plan{}, &module.Diagnosis{Saw: "all EFI system partitions of proxmox-boot-tool are missing: " + s.fact("lost"), Fix: fixESP}
	}
	p.Reboot = s.waiting(n, attainable, p.After)
	return p, s.fill(&p, n, have)
}

// addSteps notes a setting, and what must follow its change.
func (s State) addSteps(n *note, k Setting, edited bool) {
	switch {
	case k.ofLoader():
		n.steps = append(n.steps, stepLoader)
	case k.Kind != Load && (edited || s.note.boots[k] != s.fact("boot")): // the initramfs has a copy of modprobe.d
		n.steps = append(n.steps, stepInitramfs)
	}
	n.steps = lists.SortedSet(n.steps)
	switch {
	case k.Kind == Option && !s.loaded(k.Module()):
		n.boots[k] = "-"
	case k.Kind != Pin && k.Kind != Menu:
		n.boots[k] = s.fact("boot")
	}
}

// waiting are the wanted settings that only a reboot puts into effect.
func (s State) waiting(n note, want, changed Values) (all []Setting) {
	s.note = n
	for _, k := range want.Sorted() {
		_, differs := s.running(k, want[k])
		if _, set := changed[k]; k.Kind == Pin && (set || want[k] != "") {
			differs = s.fact("running") != s.next(want[k])
		}
		if differs && !k.atOnce(want[k]) {
			all = append(all, k)
		}
	}
	return all
}

// next is the kernel that boots with a pin, or with none.
func (s State) next(pin string) string {
	if pin != "" || !s.has("kernel") {
		return pin
	}
	return slices.MaxFunc(s.facts["kernel"], pve.CompareKernels)
}

// fill adds the edits and commands for the plan's settings.
func (s State) fill(p *Plan, n note, have Values) *module.Diagnosis {
	files, arguments := slices.Clone(s.files), Values{}
	for _, k := range p.After.Sorted() {
		switch value := p.After[k]; {
		case value == have[k] && k.Kind != Pin:
		case k.Kind == Argument:
			if err := k.Check(value); err != nil { // what stays of a repeated key would lose its quotes
				return &module.Diagnosis{Saw: err.Error(), Fix: "manually edit the boot arguments that have this key"}
			}
			arguments[k] = value
		case k.Kind == Menu:
			files = editMenu(files, k, value)
		case k.Kind == Pin && value == "":
			p.commands = append(p.commands, "proxmox-boot-tool kernel unpin")
		case k.Kind == Pin:
			p.commands = append(p.commands, "proxmox-boot-tool kernel pin "+shellescape.Quote(value))
		default:
			files = editModule(files, k, value)
		}
		if s.outvoted(k, p.After[k]) {
			files = appendLine(files, lastModprobeFile, optionLine(k, p.After[k]))
		}
		if k.Kind == Load && p.After[k] != "" {
			p.loads = append(p.loads, "modprobe "+shellescape.Quote(k.Name))
		}
	}
	for _, k := range []Setting{ARCMin, ARCMax} { // in this order ZFS accepts both, whether they rise or fall
		if k.atOnce(p.After[k]) && s.loaded("zfs") {
			p.commands = append(p.commands, "echo "+shellescape.Quote(p.After[k])+" >/sys/module/zfs/parameters/"+k.Name[len("zfs."):])
		}
	}
	files, refusal := s.editArguments(files, arguments)
	p.Edits = []Edit{{noteFile, s.text(noteFile), n.String()}}
	for _, f := range files {
		if old := s.text(f.Path); old != f.Text {
			p.Edits = append(p.Edits, Edit{f.Path, old, f.Text})
		}
	}
	p.Updates = s.updates(n.steps)
	return refusal
}

func (s State) updates(steps []string) (commands []string) {
	if slices.Contains(steps, stepInitramfs) {
		commands = append(commands, "update-initramfs -u -k all")
	}
	switch {
	case len(steps) > 0 && s.has("esp"):
		commands = append(commands, "proxmox-boot-tool refresh")
	case slices.Contains(steps, stepLoader):
		commands = append(commands, "update-grub")
	}
	return commands
}

// scriptHead defines same FILE TEXT and put FILE TEXT.
var scriptHead = safefile.Script("change the kernel settings", `set -e
same() { [ "$(cat "$1" 2>/dev/null)" = "$(printf %s "$2")" ] || { echo "$1 has changed since it was read" >&2; exit 1; }; }
put() { mounted "${1%/*}"; mkdir -p "${1%/*}"; rewrite "$1" printf %s "$2"; }
(umask 077; mkdir -p /var/lib/pxrun)
umask 022`)

// flush is for a power cut: update-grub leaves the menu in memory or in the journal, which GRUB does not read.
const flush = "sync -f /boot /etc"

// Script carries the plan out. The note loses its steps only after they have succeeded.
func (p Plan) Script() string {
	lines := []string{scriptHead}
	for _, e := range p.Edits {
		lines = append(lines, shellescape.QuoteCommand([]string{"same", e.Path, e.Old}))
	}
	for _, e := range p.Edits {
		lines = append(lines, shellescape.QuoteCommand([]string{"put", e.Path, e.New}))
	}
	done := note{boots: parseNote(p.Edits[0].New).boots}
	finish := shellescape.QuoteCommand([]string{"put", noteFile, done.String()})
	return strings.Join(slices.Concat(lines, p.commands, p.Updates, []string{flush, finish}, p.loads), "\n") + "\n"
}
