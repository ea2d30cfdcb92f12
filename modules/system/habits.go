package system

import (
	"path"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/zclconf/go-cty/cty"
)

// habits collects the arguments of a task that mean something else in Ansible.
type habits struct {
	// written has the arguments without defaults. Some may not be known yet.
	written  map[string]cty.Value
	warnings []*schema.Error
}

func (h *habits) has(name string) bool { return !h.written[name].IsNull() }

func (h *habits) is(name string, value cty.Value) bool {
	return h.has(name) && h.written[name].RawEquals(value)
}

func (h *habits) warnIf(differs bool, name, detail string) {
	if differs {
		h.warnings = append(h.warnings, &schema.Error{Path: cty.GetAttrPath(name), Summary: "Different meaning in Ansible", Detail: detail})
	}
}

// HabitWarnings lets the loader warn of arguments that mean something else in Ansible.
func (a fileArgs) HabitWarnings(written map[string]cty.Value) []*schema.Error {
	h := habits{written: written}
	hasContent := h.has("content") || h.has("source") || h.has("remote_source")
	h.warnIf(hasContent && h.is("force", cty.False) && !h.has("overwrite"), "force",
		"force = false does not keep an existing file: this task overwrites it. To write the file only if it is missing, "+
			"set overwrite = false. Otherwise remove force.")
	h.warnIf(!hasContent && a.Force && a.State == "file", "force",
		"Without content, force = true replaces a symbolic link with an empty file. To change the link's target, remove force.")
	h.warnIf(!hasContent && h.is("state", cty.StringVal("file")), "state",
		`state = "file" creates an empty file if the path is missing, whereas Ansible fails. If you want the file created, remove state.`)
	if source := written["source"]; a.copiesTree() && a.Path != "" && source.Type() == cty.String {
		name := path.Base(source.AsString())
		h.warnIf(!strings.HasSuffix(source.AsString(), "/") && name != path.Base(a.Path), "source",
			"pxrun copies the contents of this directory into path, whereas Ansible copies the directory itself. "+
				"To copy the contents, end source with a slash. To copy the directory, add /"+name+" to path.")
	}
	return h.warnings
}

// HabitWarnings lets the loader warn of arguments that mean something else in Ansible.
func (a templateArgs) HabitWarnings(written map[string]cty.Value) []*schema.Error {
	return a.file().HabitWarnings(written)
}

// HabitWarnings lets the loader warn of arguments that mean something else in Ansible.
func (a lineArgs) HabitWarnings(map[string]cty.Value) []*schema.Error {
	const start = `"BOF" is a regular expression here, so the text goes to the end of the file. For the start, write insert_before = "^".`
	var h habits
	h.warnIf(a.Before == "BOF", "insert_before", start)
	h.warnIf(a.After == "BOF", "insert_after", start)
	h.warnIf(a.After == "EOF", "insert_after", `"EOF" is a regular expression here. For the end of the file, remove insert_after.`)
	h.warnIf(strings.Contains(a.Marker, "{mark}"), "marker",
		`marker is the block's name, and {mark} is not expanded. pxrun writes "# BEGIN pxrun NAME", and does not find a block that Ansible wrote.`)
	if a.Ensure == "absent" && !a.Line.Empty() {
		matches, err := regexp.MatchString(a.Match, a.Line.Reveal())
		h.warnIf(err == nil && !matches, "line",
			"pxrun removes this line as well as the lines that match, whereas Ansible keeps it. Remove line, or use two tasks.")
	}
	return h.warnings
}

// HabitWarnings lets the loader warn of arguments that mean something else in Ansible.
func (a commandArgs) HabitWarnings(map[string]cty.Value) []*schema.Error {
	var h habits
	input := a.Stdin.Reveal()
	h.warnIf(!a.Stdin.Sensitive() && strings.Contains(input, "\n") && !strings.HasSuffix(input, "\n"), "stdin",
		`Unlike Ansible, pxrun adds no newline to stdin, so the command may ignore the last line. End the text with \n.`)
	return h.warnings
}
