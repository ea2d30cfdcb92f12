package health

import (
	"fmt"
	"path"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/patch"
)

// unfinishedPatching names the snapshots of guests whose upgrades have failed or were interrupted.
func (r *Report) unfinishedPatching(n Node, work atWork) {
	for line := range strings.Lines(n.guestLines()) {
		file, rest, isSnapshot := strings.Cut(strings.TrimSpace(line), ".conf:["+patch.SnapshotPrefix)
		run, id := strings.TrimSuffix(rest, "]"), int(number(path.Base(file)))
		if !isSnapshot || work.on(run) {
			continue
		}
		node, _, _ := strings.Cut(file, "/")
		kind, tool := "vm", "qm"
		if path.Base(path.Dir(file)) == "lxc" {
			kind, tool = "ct", "pct"
		}
		name := fmt.Sprint(kind, " ", id)
		if g := lists.First(r.GuestList, func(g Guest) bool { return g.ID == id }); g.Name != "" {
			name += " (" + g.Name + ")"
		}
		r.add(pve.Finding{
			Severity: pve.Warning, Node: r.host(node), Check: "guests", UpgradeSafe: true,
			Fault: checks.Problem{Check: "patching", Subject: fmt.Sprintf("%s%d:unfinished", kind, id)},
			Saw:   fmt.Sprintf("the patching of %s has failed or was interrupted, and has left the snapshot %s%s", name, patch.SnapshotPrefix, run),
			Look:  fmt.Sprintf("%s listsnapshot %d", tool, id),
			// A command here would lack the site's own check, without which a broken guest could lose its snapshot.
			Remedy: "repair the guest if necessary, or roll it back. The next run of the patching verifies the guest, and deletes the snapshot",
		})
	}
}
