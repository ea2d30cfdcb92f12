package members

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
)

// Lacking has a refusal for each node without a feature that all nodes need, such as an option of a file that they all parse.
// Where a version could not be read, Proxmox VE decides.
func (v *View) Lacking(gate, what string, f pve.Feature, fix string) (out module.Refusals) {
	for _, s := range v.States {
		if slices.Contains(v.Nodes, s.Host) && s.Packages[f.Package] != "" && !f.In(s.Packages) {
			out = append(out, &module.Refusal{
				Host: s.Host, Gate: gate, Saw: fmt.Sprintf("%s has %s, which does not support %s", s.Host, f.Saw(s.Packages), what),
				Want: f.Want() + " on every node", Look: f.Look(), Fix: fix,
			})
		}
	}
	return out
}
