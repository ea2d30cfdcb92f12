package kernel

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// menuFile is read after /etc/default/grub and the files that Proxmox VE puts beside it.
const menuFile = grubFile + ".d/zz-pxrun.cfg"

// menuForms have no negative timeout, with which a node would wait for a key forever.
var menuForms = map[string]struct {
	form *regexp.Regexp
	hint string
}{
	"timeout":       {regexp.MustCompile(`^(0|[1-9]\d{0,2})$`), "0 to 999"},
	"timeout_style": {regexp.MustCompile(`^(menu|countdown|hidden)$`), "menu, countdown or hidden"},
	"terminal":      {regexp.MustCompile(`^(console|serial|console serial)$`), `console, serial or "console serial"`},
}

var menuLine = regexp.MustCompile(`(?m)^GRUB_(TIMEOUT|TIMEOUT_STYLE|TERMINAL)="(.*)"$`)

func checkMenu(k Setting, value string) error {
	switch f, known := menuForms[k.Name]; {
	case !known:
		return fmt.Errorf("%q is not a GRUB menu setting: use timeout, timeout_style or terminal", k.Name)
	case value != "" && !f.form.MatchString(value):
		return fmt.Errorf("%s must be %s", k.Name, f.hint)
	}
	return nil
}

func menuValues(text string) Values {
	v := Values{}
	for _, m := range menuLine.FindAllStringSubmatch(text, -1) {
		v[Setting{Menu, strings.ToLower(m[1])}] = m[2]
	}
	return v
}

func menuVariable(k Setting) string { return "GRUB_" + strings.ToUpper(k.Name) + "=" }

func editMenu(files []File, k Setting, value string) []File {
	if i := slices.IndexFunc(files, func(f File) bool { return f.Path == menuFile }); i >= 0 {
		kept := slices.DeleteFunc(logicalLines(files[i].Text), func(line string) bool { return strings.HasPrefix(line, menuVariable(k)) })
		files[i].Text = strings.Join(kept, "")
	}
	if value == "" {
		return files
	}
	return appendLine(files, menuFile, menuVariable(k)+`"`+value+`"`)
}

// refuseMenu finds what would keep a setting from the menu.
func (s State) refuseMenu(k Setting) *module.Diagnosis {
	if s.loader() != grub {
		return &module.Diagnosis{Saw: "the node was not booted by its own GRUB", Fix: "exclude this node from the task that sets grub_menu"}
	}
	if later := s.grubSets(menuFile, menuVariable(k)); later != "" {
		return &module.Diagnosis{Saw: later + " is read later, and overrides the setting " + k.Name, Fix: "remove the line from that file"}
	}
	return nil
}

// grubSets names the first of GRUB's files after a given one with an assignment that matches a regular expression.
func (s State) grubSets(after, assignment string) string {
	sets := regexp.MustCompile(`(?m)^[ \t]*(export +)?` + assignment)
	for _, f := range s.files {
		if s.loader() == grub && isGrub(f) && f.Path > after && sets.MatchString(f.Text) {
			return f.Path
		}
	}
	return ""
}
