package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// As in Terraform, tasks of different modules may have the same name:
//
//	task "package" "nginx" { … }
//	task "service" "nginx" { … }
//
// A run needs unique names, so the first task stays "nginx" and the second becomes "nginx-service". After the second
// task, the reference task.nginx is an error, because it could mean either.

// namesakes lists a runbook's task blocks under the names that the user wrote. A block's two labels are its module and name.
type namesakes map[string][]*hcl.Block

// add registers a task block. A second block with the same module and name is left out, so it keeps its name and
// builder.define reports it as a duplicate.
func (n namesakes) add(b *hcl.Block) {
	module, name := b.Labels[0], b.Labels[1]
	hasSameModule := func(other *hcl.Block) bool { return other.Labels[0] == module }
	if !slices.ContainsFunc(n[name], hasSameModule) {
		n[name] = append(n[name], b)
	}
}

// rename returns a block under the name that it has in the run.
func (n namesakes) rename(b *hcl.Block) *hcl.Block {
	if b.Type != "task" || !n.followsNamesake(b, b.Labels[1]) {
		return b
	}
	module, name := b.Labels[0], b.Labels[1]
	renamed := *b
	renamed.Labels = []string{module, name + namesakeSuffix(module)}
	return &renamed
}

// originalName returns the name that the user wrote for a block from rename.
func (n namesakes) originalName(b *hcl.Block) string {
	module, name := b.Labels[0], b.Labels[1]
	if written := strings.TrimSuffix(name, namesakeSuffix(module)); n.followsNamesake(b, written) {
		return written
	}
	return name
}

func namesakeSuffix(module string) string { return "-" + strings.ReplaceAll(module, ".", "-") }

// followsNamesake reports whether b is registered under name, but not as the first block. b may be a renamed copy, so
// it is recognized by its place in the file.
func (n namesakes) followsNamesake(b *hcl.Block, name string) bool {
	return slices.IndexFunc(n[name], func(other *hcl.Block) bool { return other.DefRange == b.DefRange }) > 0
}

// rejectAmbiguousReference refuses task.NAME if it comes after a second task of that name. earlier holds the tasks that
// end before the reference is evaluated.
func (n namesakes) rejectAmbiguousReference(name string, earlier visibleTasks, at hcl.Range) diag.List {
	blocks := n[name]
	if len(blocks) < 2 {
		return nil
	}
	for _, b := range blocks[1:] {
		nameInRun := n.rename(b).Labels[1]
		if _, isEarlier := earlier.get(nameInRun); isEarlier {
			return diag.Error("Ambiguous task", fmt.Sprintf("The tasks at %s and %s are both named %q. Rename one of them.",
				place(blocks[0].DefRange), place(b.DefRange), name), at)
		}
	}
	return nil
}
