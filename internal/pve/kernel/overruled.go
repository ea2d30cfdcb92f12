package kernel

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
)

const (
	// lastModprobeFile repeats an option that a package's file would overrule.
	lastModprobeFile = modprobeDir + "zz-pxrun.conf"
	// pinFile is where proxmox-boot-tool tells GRUB of a pin.
	pinFile = grubFile + ".d/proxmox-kernel-pin.cfg"

	fixESP = "see proxmox-boot-tool status; if a disk was replaced, run the proxmox-boot-tool commands \"format\", \"init\" and \"clean\""
)

func overruled(k Setting, by, fix string) finding.Finding {
	return finding.Finding{Subject: k.String(), State: finding.Overruled, Text: "at boot, " + k.String() + " is overridden by " + by, Fix: fix}
}

// unread reports the places from which the node may boot, and of which nothing is known.
func (s State) unread(want Values) (all []finding.Finding) {
	add := func(where, text, fix string) {
		all = append(all, finding.Finding{Subject: where, State: finding.Unreachable, Severity: finding.Warning, Text: where + text, Fix: fix})
	}
	for _, uuid := range s.facts["lost"] {
		add("the EFI system partition "+uuid, " does not exist, and gets no kernel settings", fixESP)
	}
	for _, st := range s.starts() {
		if st.kernel == "" && slices.ContainsFunc(want.Sorted(), Setting.ofLoader) {
			add(st.where, " has no boot entry that pxrun can read", "see proxmox-boot-tool status, and install grub-common if it is missing")
		}
	}
	return all
}

// overruler names what keeps a setting from the next boot, whatever the task writes, and how to end that.
func (s State) overruler(k Setting, have, after Values) (by, fix string) {
	const remove = "remove the setting there"
	st, lacks := s.lacking(k, after[k])
	blacklist, install := Setting{Blacklist, k.Name}, Setting{replaced, k.Name}
	switch argument := byArgument(k, after); {
	case k.Kind == Argument && lacks:
		return st.foreign, "make the normal entry the default, or edit the current default entry manually"
	case k.Kind == Pin && lacks && st.chooser != "":
		return st.chooser, remove
	case k.Kind == Pin && after[k] != "":
		return s.grubSets(pinFile, "GRUB_DEFAULT="), "remove GRUB_DEFAULT there"
	case k.Kind == Pin && lacks && have[k] == "" && s.text(pinFile) == "":
		return s.grubSets("", `GRUB_DEFAULT=["']?[^0"']`), "set GRUB_DEFAULT=0 there"
	case after[k] == "":
	case argument != "":
		return "the boot argument " + argument, "add the argument to remove_arguments"
	case k.Kind == Option && after[k] == have[k] && s.lastFileHas(k) && !k.same(cmp.Or(s.modprobe()[k], after[k]), after[k]):
		return s.source(k), remove
	case k.Kind == Load && s.modprobe()[install] != "":
		return "an install line in " + s.source(install), "remove that line"
	case k.Kind == Load && s.modprobe()[blacklist] != "" && (have[blacklist] == "" || s.vendor(blacklist, "") != ""):
		return "the blacklist in " + s.source(blacklist), "remove the module from the \"load\" argument, and run modprobe in the service that needs the module"
	case k.Kind == Blacklist && valuesOf(loadDir, s.answers("initramfs"))[Setting{Load, k.Name}] != "":
		return "/etc/initramfs-tools/modules, which loads it", remove
	case have[k] != "" && s.holders(k) != "":
		return "the modules that depend on it: " + s.holders(k), "blacklist those modules too, or add this module to reset_modules"
	}
	return "", ""
}

// byArgument finds the boot argument that overrules a module's option or its loading.
func byArgument(k Setting, configured Values) string {
	if given := strings.Fields(configured[Setting{Argument, k.Name}]); k.Kind == Option && len(given) > 0 && configured[k] != "" {
		if _, value := (directive{}).option(given[len(given)-1]); !k.same(value, configured[k]) {
			return given[len(given)-1]
		}
	}
	lists := configured[Setting{Argument, "modprobe.blacklist"}] + " " + configured[Setting{Argument, "module_blacklist"}]
	for a := range strings.FieldsSeq(lists) {
		if _, list, _ := strings.Cut(a, "="); k.Kind == Load && slices.Contains(strings.Split(Canonical(list), ","), k.Name) {
			return a
		}
	}
	return ""
}

// valuesOf reads answers as if they were one file in a folder.
func valuesOf(dir string, answers []File) Values {
	f := File{Path: dir}
	for _, answer := range answers {
		f.Text += answer.Text
	}
	return moduleValues(f)
}

// modprobe is what modprobe -c says. It appends the arguments of the running kernel, which say nothing of the next boot.
func (s State) modprobe() Values {
	var lines []string
	for _, f := range s.answers("modprobe") {
		lines = logicalLines(f.Text)
	}
	for _, a := range words(s.fact("cmdline")) {
		name, option, _ := strings.Cut(a, ".")
		added := []string{"options " + name + " " + option}
		if list, is := strings.CutPrefix(a, "modprobe.blacklist="); is {
			added = strings.Split("blacklist "+strings.ReplaceAll(list, ",", ",blacklist "), ",")
		}
		for i, line := range slices.Backward(lines) {
			if at := slices.IndexFunc(added, func(l string) bool { return Canonical(l+"\n") == Canonical(unquoter.Replace(line)) }); at >= 0 {
				lines[i], added = "", slices.Delete(added, at, at+1)
			}
		}
	}
	return moduleValues(File{modprobeDir, strings.Join(lines, "")})
}

// vendor names the last file outside /etc that gives a setting of modprobe another value than a given one.
func (s State) vendor(k Setting, value string) (name string) {
	for _, f := range s.answers("vendor ") {
		if other := valuesOf(modprobeDir, []File{f})[k]; other != "" && !k.same(other, value) {
			name = f.Path
		}
	}
	return name
}

// source names a file from which modprobe has a setting.
func (s State) source(k Setting) string {
	name := "modprobe's configuration (see modprobe -c)"
	if file, ok := lists.Find(s.files, func(f File) bool { return moduleValues(f)[k] != "" }); ok && k.Kind == replaced {
		name = file.Path
	}
	return cmp.Or(s.vendor(k, ""), name)
}

func (s State) lastFileHas(k Setting) bool {
	return moduleValues(File{lastModprobeFile, s.text(lastModprobeFile)})[k] != ""
}

// outvoted reports whether an option must be repeated in lastModprobeFile: a package's file has another value, and
// modprobe takes that, or may do so once the option is written.
func (s State) outvoted(k Setting, value string) bool {
	if k.Kind != Option || value == "" || s.lastFileHas(k) || s.vendor(k, value) == "" {
		return false
	}
	return !k.same(s.modprobe()[k], value) || !k.same(s.configured()[k], value)
}
