package kernel

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// protected are the keys that find and start the root file system.
var protected = []string{"root", "boot", "rootflags", "rootfstype", "ro", "rw", "init", "rdinit", "initrd", "BOOT_IMAGE", "__"}

var (
	// word keeps quoted spaces. A quote may be escaped for the shell.
	word     = lazy.Compile(`(?:"[^"]*"|'[^']*'|\S)+`)
	unquoter = strings.NewReplacer(`"`, "", `'`, "", `\`, "")
)

// words are the arguments of a command line without their quotes, which GRUB moves. What follows "--" is for init.
func words(line string) (all []string) {
	for _, w := range word.FindAllString(line, -1) {
		if w == "--" {
			break
		}
		all = append(all, unquoter.Replace(w))
	}
	return all
}

// ArgumentOf is the setting that an argument belongs to. Sizes and numbers of huge pages are one: their order pairs them.
func ArgumentOf(argument string) Setting {
	key, _, _ := strings.Cut(argument, "=")
	if key == "hugepagesz" || key == "default_hugepagesz" {
		key = "hugepages"
	}
	return Setting{Argument, Canonical(key)}
}

// ArgumentValues groups arguments by their keys, in their order.
func ArgumentValues(arguments []string) Values {
	v := Values{}
	for _, a := range arguments {
		v[ArgumentOf(a)] = strings.TrimSpace(v[ArgumentOf(a)] + " " + a)
	}
	return v
}

// arguments are those that the files of the loader in use give.
func (s State) arguments() []string {
	switch s.loader() {
	case grub:
		return words(s.fact("grub"))
	case systemdBoot:
		line, _, _ := strings.Cut(s.text(cmdlineFile), "\n")
		return words(line)
	default:
		return nil
	}
}

// argumentsKnown is false for a GRUB whose files the shell cannot evaluate, and a systemd-boot without its file.
func (s State) argumentsKnown() bool {
	return s.loader() == grub && s.has("grub") || ArgumentValues(s.arguments())[Setting{Argument, "root"}] != ""
}

// editLine takes the arguments of some settings out of a command line. It puts the values of added at the end.
func editLine(line string, changed, added Values) string {
	all := word.FindAllString(line, -1)
	end := len(words(line))
	kept := slices.DeleteFunc(slices.Clone(all[:end]), func(w string) bool {
		_, gone := changed[ArgumentOf(unquoter.Replace(w))]
		return gone
	})
	for _, k := range added.Sorted() {
		if added[k] != "" {
			kept = append(kept, added[k])
		}
	}
	if slices.Equal(kept, all[:end]) {
		return line
	}
	return strings.Join(append(kept, all[end:]...), " ")
}

// Recovery entries get only the arguments of grubAlways.
const grubAlways, grubDefault = "GRUB_CMDLINE_LINUX", "GRUB_CMDLINE_LINUX_DEFAULT"

// assignment has the groups: all before the value, the variable, the value with its quotes, the rest.
var assignment = lazy.Compile(
	`(?m)^([ \t]*(?:export +)?(GRUB_CMDLINE_LINUX(?:_DEFAULT)?)=)("(?:[^"\\\n]|\\.)*"|'[^'\n]*'|[\w.,:=/-]*)([ \t]+#.*|[ \t]*)$`)

func isGrub(f File) bool { return strings.HasPrefix(f.Path, grubFile) }

func unquote(value string) (quote, text string) {
	if strings.HasPrefix(value, `"`) || strings.HasPrefix(value, `'`) {
		return value[:1], value[1 : len(value)-1]
	}
	return `"`, value
}

// evaluateGrub gives the arguments as far as plain assignments decide them.
func evaluateGrub(files []File) []string {
	variables := grubVariables(files)
	return words(variables[grubAlways] + " " + variables[grubDefault])
}

func grubVariables(files []File) map[string]string {
	variables := map[string]string{}
	for _, f := range files {
		for _, m := range assignment.FindAllStringSubmatch(f.Text, -1) {
			quote, text := unquote(m[3])
			if quote == `"` { // an escaped $ stands for itself
				text = os.Expand(strings.ReplaceAll(text, `\$`, "\x00"), func(name string) string { return variables[name] })
			}
			if isGrub(f) {
				variables[m[2]] = strings.ReplaceAll(text, "\x00", "$")
			}
		}
	}
	return variables
}

// editGrub removes arguments wherever they are assigned. It adds them to the last assignment of the default arguments that does
// not build on an earlier one. A key that the recovery entries have stays in its assignment instead.
func editGrub(files []File, changed Values) []File {
	base, n := -1, 0
	always, homes := ArgumentValues(words(grubVariables(files)[grubAlways])), map[Setting]int{}
	addedTo := func(place int) Values {
		added := maps.Clone(changed)
		maps.DeleteFunc(added, func(k Setting, _ string) bool { return cmp.Or(homes[k], base) != place })
		return added
	}
	each := func(change func(m []string) string) {
		n = 0
		for i, f := range files {
			if isGrub(f) {
				files[i].Text = assignment.ReplaceAllStringFunc(f.Text, func(line string) string {
					n++
					return change(assignment.FindStringSubmatch(line))
				})
			}
		}
	}
	each(func(m []string) string {
		if m[2] == grubDefault && (base < 0 || !strings.Contains(m[3], grubDefault)) {
			base = n
		}
		_, text := unquote(m[3])
		for k := range ArgumentValues(words(text)) {
			if m[2] == grubAlways && always[k] != "" {
				homes[k] = n
			}
		}
		return m[0]
	})
	each(func(m []string) string {
		quote, text := unquote(m[3])
		if edited := editLine(text, changed, addedTo(n)); edited != text {
			return m[1] + quote + edited + quote + m[4]
		}
		return m[0]
	})
	if added := editLine("", nil, addedTo(-1)); added != "" {
		files = appendLine(files, grubFile, grubDefault+`="`+added+`"`)
	}
	return files
}

// editArguments changes the files of the loader in use.
func (s State) editArguments(files []File, changed Values) ([]File, *module.Diagnosis) {
	switch {
	case len(changed) == 0:
		return files, nil
	case s.loader() == systemdBoot:
		i := slices.IndexFunc(files, func(f File) bool { return f.Path == cmdlineFile })
		line, rest, _ := strings.Cut(files[i].Text, "\n")
		files[i].Text = editLine(line, changed, changed) + "\n" + rest
		return files, nil
	}
	plain := slices.Equal(evaluateGrub(files), s.arguments())
	files = editGrub(files, changed)
	after := ArgumentValues(evaluateGrub(files))
	if !plain || slices.ContainsFunc(changed.Sorted(), func(k Setting) bool { return after[k] != changed[k] }) {
		return nil, &module.Diagnosis{
			Saw: "GRUB's files compute the boot arguments in a way that pxrun cannot edit",
			Fix: "write each GRUB_CMDLINE_LINUX… in /etc/default/grub and grub.d as a single NAME=\"VALUE\" assignment on one line",
		}
	}
	return files, nil
}

// appendLine adds a line to a file, which need not exist.
func appendLine(files []File, name, line string) []File {
	i := slices.IndexFunc(files, func(f File) bool { return f.Path == name })
	if i < 0 {
		return append(files, File{name, line + "\n"})
	}
	files[i].Text += line + "\n"
	return files
}
