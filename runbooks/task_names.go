package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// namesakes groups the task blocks of a runbook by name. As in Terraform, tasks of different modules may have the same
// name. In the run, the first task keeps the name, and the others are called NAME-MODULE.
type namesakes map[string][]*hcl.Block

// rename returns a block under the name that it has in the run.
func (n namesakes) rename(b *hcl.Block) *hcl.Block {
	if b.Type != "task" || !n.isLaterDuplicate(b, b.Labels[1]) {
		return b
	}
	renamed := *b
	renamed.Labels = []string{b.Labels[0], b.Labels[1] + "-" + strings.ReplaceAll(b.Labels[0], ".", "-")}
	return &renamed
}

// originalName undoes rename.
func (n namesakes) originalName(b *hcl.Block) string {
	if name := strings.TrimSuffix(b.Labels[1], "-"+strings.ReplaceAll(b.Labels[0], ".", "-")); n.isLaterDuplicate(b, name) {
		return name
	}
	return b.Labels[1]
}

func (n namesakes) isLaterDuplicate(b *hcl.Block, name string) bool {
	return slices.IndexFunc(n[name], func(other *hcl.Block) bool { return other.DefRange == b.DefRange }) > 0
}

// add registers a task block, unless a task with the same module and name is registered.
func (n namesakes) add(b *hcl.Block) {
	if name := b.Labels[1]; !slices.ContainsFunc(n[name], func(other *hcl.Block) bool { return other.Labels[0] == b.Labels[0] }) {
		n[name] = append(n[name], b)
	}
}

// rejectAmbiguousReference refuses a reference that comes after several tasks of its name.
func (n namesakes) rejectAmbiguousReference(name string, visible visibleTasks, at hcl.Range) diag.List {
	for i, b := range n[name] {
		if _, ended := visible.get(n.rename(b).Labels[1]); ended && i > 0 {
			return diag.Error("Ambiguous task", fmt.Sprintf("The tasks at %s and %s are both named %q. Rename one of them.",
				place(n[name][0].DefRange), place(b.DefRange), name), at)
		}
	}
	return nil
}
