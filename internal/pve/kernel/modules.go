package kernel

import (
	"slices"
	"strings"
)

// replaced is the kind of an install line that runs something else in place of loading the module. It cannot be declared.
const replaced = "install"

// directive is a line of modprobe.d, or of a list of modules to load.
type directive struct {
	kind, module string
	// head are the words up to the module's name, and options those after it.
	head, options []string
}

func parseDirective(file, line string) directive {
	w := word.FindAllString(line, -1)
	switch {
	case len(w) == 0 || strings.ContainsAny(w[0][:1], "#;"):
	case file == "/etc/modules" || strings.HasPrefix(file, loadDir):
		return directive{kind: Load, module: Canonical(w[0])}
	case !strings.HasPrefix(file, modprobeDir) || len(w) < 2:
	case w[0] == "blacklist":
		return directive{kind: Blacklist, module: Canonical(w[1])}
	case w[0] == "install" && !strings.Contains(line, "modprobe") && !strings.Contains(line, "insmod"):
		return directive{kind: replaced, module: Canonical(w[1])}
	case w[0] == "options":
		return directive{Option, Canonical(w[1]), w[:2], w[2:]}
	}
	return directive{}
}

// option reads one of the directive's options. A flag without a value is on.
func (d directive) option(text string) (Setting, string) {
	name, value, found := strings.Cut(text, "=")
	if !found {
		value = "1"
	}
	return Setting{Option, d.module + "." + Canonical(name)}, unquoter.Replace(value)
}

// logicalLines keeps continued lines together.
func logicalLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if last := len(lines) - 1; last >= 0 && strings.HasSuffix(lines[last], "\\\n") {
			lines[last] += line
		} else {
			lines = append(lines, line)
		}
	}
	return lines
}

func joined(line string) string { return strings.ReplaceAll(line, "\\\n", "") }

// moduleValues is what a file says about modules. The last value of an option counts.
func moduleValues(f File) Values {
	v := Values{}
	for _, line := range logicalLines(f.Text) {
		d := parseDirective(f.Path, joined(line))
		if d.kind != "" && d.kind != Option {
			v[Setting{d.kind, d.module}] = On
		}
		for _, text := range d.options {
			if k, value := d.option(text); !strings.HasPrefix(text, "#") {
				v[k] = value
			} else {
				break
			}
		}
	}
	return v
}

// editModule changes a setting in every file that has it, so that no other file overrides it. A new one gets a line.
func editModule(files []File, k Setting, value string) []File {
	found := false
	for i, f := range files {
		if _, has := moduleValues(f)[k]; !has {
			continue
		}
		found, files[i].Text = true, ""
		for _, line := range logicalLines(f.Text) {
			files[i].Text += parseDirective(f.Path, joined(line)).edit(line, k, value)
		}
	}
	switch {
	case found || value == "":
		return files
	case k.Kind == Load:
		return appendLine(files, loadDir+"pxrun.conf", k.Name)
	case k.Kind == Blacklist:
		return appendLine(files, modprobeDir+"pxrun.conf", "blacklist "+k.Name)
	case k.Module() == "zfs": // where the installer and the manual have them
		return appendLine(files, modprobeDir+"zfs.conf", optionLine(k, value))
	}
	return appendLine(files, modprobeDir+"pxrun.conf", optionLine(k, value))
}

func optionLine(k Setting, value string) string {
	return "options " + strings.Replace(k.Name, ".", " ", 1) + "=" + value
}

// edit returns the directive's line with a setting changed; "" if nothing is left of it.
func (d directive) edit(line string, k Setting, value string) string {
	if value == "" && k == (Setting{d.kind, d.module}) {
		return ""
	}
	var options []string
	for _, text := range d.options {
		switch is, _ := d.option(text); {
		case is != k:
			options = append(options, text)
		case value != "":
			options = append(options, strings.TrimPrefix(k.Name, d.module+".")+"="+value)
		}
	}
	switch {
	case slices.Equal(options, d.options):
		return line
	case len(options) == 0:
		return ""
	}
	return strings.Join(slices.Concat(d.head, options), " ") + "\n"
}
