package kernel

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// entry is an entry of a boot loader's menu.
type entry struct {
	// names has what selects it on each level of the menu.
	names             [][]string
	kernel, arguments string
	// foreign says where it comes from, if an update of the loader does not give it the configured arguments.
	foreign string
}

// start is what a boot loader will do by itself, according to the configuration that was generated for it.
type start struct {
	entry
	where  string
	values Values
	// chooser is what selects the entry in place of the generated configuration. fix removes it.
	chooser, fix string
	// menu has the kernels of all entries.
	menu []string
	// attempt says that the entries of a reboot with a fallback kernel take precedence.
	attempt bool
}

// starts has one start for each place from which the node can boot. It has no kernel if nothing could be read.
func (s State) starts() (all []start) {
	read, known := map[loader]func(string) start{grub: grubStart, systemdBoot: systemdStart}[s.loader()]
	for _, f := range s.answers("loader ") {
		if known {
			st := read(f.Text)
			st.where = f.Path
			all = append(all, st)
		}
	}
	return all
}

// take completes a start with its entry. A loader that was told to take a certain one is pinned to its kernel.
func (st start) take(e entry, pinned bool) start {
	st.entry = e
	maps.Copy(st.values, ArgumentValues(words(e.arguments)))
	if pinned {
		st.values[Setting{Kind: Pin}] = e.kernel
	}
	return st
}

func kernelOf(image string) string { return strings.TrimPrefix(path.Base(image), "vmlinuz-") }

// customHeading precedes custom.cfg in the output of loader.sh.
const customHeading = "### BEGIN custom.cfg ###\n"

var (
	attemptBlock = lazy.Compile(`(?ms)^# BEGIN pxrun$.*?^# END pxrun$`)
	setsDefault  = lazy.Compile(`(?m)^\s*(set )?default=`)
)

// grubStart reads grub.cfg, followed by custom.cfg and grubenv.
func grubStart(text string) start {
	st := start{values: Values{}}
	generated, rest, _ := strings.Cut(text, customHeading)
	custom, environment, _ := strings.Cut(rest, "# GRUB Environment Block")
	if !strings.Contains(generated, "/custom.cfg") {
		custom = ""
	}
	st.attempt = attemptBlock.MatchString(custom)
	custom = attemptBlock.ReplaceAllString(custom, "")
	text = generated + "\n" + customHeading + custom + environment
	set := map[string]string{}
	for line := range strings.Lines(text) {
		line = strings.Replace(strings.TrimSpace(line), "terminal_output ", "terminal=", 1)
		name, value, _ := strings.Cut(strings.TrimPrefix(line, "set "), "=")
		// The last plain value counts. The script also resets and copies the variables that it has read from grubenv.
		if value = strings.Trim(value, `"'`); value == "${saved_entry}" || (value != "" && !strings.Contains(value, "$")) {
			set[name] = value
		}
	}
	for name := range menuForms {
		st.values[Setting{Menu, name}] = set[name]
	}
	chosen := strings.ReplaceAll(set["default"], "${saved_entry}", set["saved_entry"])
	switch {
	case setsDefault.MatchString(custom):
		st.chooser = "the default in GRUB's custom.cfg"
		st.fix = "remove the default from /boot/grub/custom.cfg"
	case set["next_entry"] != "":
		chosen, st.chooser = set["next_entry"], "next_entry in GRUB's grubenv"
		st.fix = "grub-editenv /boot/grub/grubenv unset next_entry"
	}
	entries := grubEntries(text)
	if len(entries) == 0 {
		return st
	}
	st.menu = lists.Map(entries, func(e entry) string { return e.kernel })
	at := slices.IndexFunc(entries, func(e entry) bool {
		return slices.EqualFunc(e.names, strings.Split(chosen, ">"), slices.Contains[[]string])
	})
	return st.take(entries[max(at, 0)], at > 0) // GRUB takes the first entry in place of one that it does not find
}

// grubEntries lists the entries that start a kernel. A number, a title or an ID selects one.
func grubEntries(text string) (entries []entry) {
	var open [][]string
	section, counts := "", []int{0}
	for line := range strings.Lines(text) {
		switch w := append(words(line), "", ""); {
		case w[0] == "###" && w[1] == "BEGIN":
			section = w[2]
		case w[0] == "menuentry" || w[0] == "submenu":
			open = append(open, []string{strconv.Itoa(counts[len(open)]), w[1], w[max(len(w)-4, 1)]})
			counts[len(open)-1]++
			counts = append(counts[:len(open)], 0)
		case len(open) == 0:
		case w[0] == "}":
			open = open[:len(open)-1]
		case w[0] == "linux":
			e := entry{names: slices.Clone(open), kernel: kernelOf(w[1])}
			_, e.arguments, _ = strings.Cut(line, w[1])
			if own := open[len(open)-1]; !strings.Contains(section, "10_linux") || strings.Contains(own[2], "-recovery-") {
				e.foreign = "GRUB's default entry " + strconv.Quote(own[1]) + " from " + section
			}
			entries = append(entries, e)
		}
	}
	return entries
}

// lacking finds a start that does not have a setting of the boot loader.
func (s State) lacking(k Setting, value string) (start, bool) {
	for _, st := range s.starts() {
		switch {
		case st.kernel == "" || !k.ofLoader() || k.same(st.values[k], value):
		case k.Kind == Menu && value == "": // then GRUB's own files decide
		case k.Kind == Pin && (s.has("once") || value == "" && st.kernel == s.next("")):
		default:
			return st, true
		}
	}
	return start{}, false
}

func (st start) has(k Setting) string { return st.where + ": " + cmp.Or(st.values[k], "not set") }
