package upgrade

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file has the last step of a whole cluster's start. Each node has a copy of the shutdown record, which lists what
// must be restored. An entry has a kind and a name, such as power.Ran and "vm:100" for a guest that was running. It is
// "open" until it is marked as done, and record.Has finds only open entries.

// verifyAndCloseRecord reads the cluster again, marks the restored entries as done, and fails if any entry remains.
func (r clusterRestore) verifyAndCloseRecord(ctx context.Context, t module.Target) error {
	r.powerView = readPowerView(ctx, t, r.expectedNodes, powerReadTimeout)
	if !r.hasCurrentConfigs() {
		return errNoQuorum
	}
	open, problems := r.findUnrestored(t)
	isRestored := func(e power.Entry) bool { return !open[power.Entry{Kind: e.Kind, Name: e.Name}] }
	if err := r.markDone(ctx, t, isRestored); err != nil {
		return err
	}
	if len(problems) > 0 {
		return fmt.Errorf("%s\nThese items stay in the shutdown record. Fix the cause, then run: pxrun apply cluster_start\n"+
			"If a node stays off, add --arg 'dead=[\"NODE\"]' to let HA recover its guests. "+
			"To leave a guest stopped, add --arg 'skip=[ID]'", strings.Join(problems, "\n"))
	}
	if len(r.up) < len(t.Cluster().Nodes) { // keep the record: its done entries must override the old copy on a node that returns
		return nil
	}
	return runOnEach(ctx, t, r.up, "remove the shutdown record", transport.Command{
		Argv: []string{"rm", "-f", power.File}, Mutates: true, Timeout: time.Minute,
	})
}

// findUnrestored returns the entries that must stay open, keyed by kind and name only, and the reasons for the user.
// It also warns about guests that run although they did not before the stop.
func (r clusterRestore) findUnrestored(t module.Target) (map[power.Entry]bool, []string) {
	open := map[power.Entry]bool{}
	var problems []string
	keepOpen := func(name, why string, kinds ...string) {
		problems = append(problems, why)
		for _, kind := range kinds {
			open[power.Entry{Kind: kind, Name: name}] = true
		}
	}
	for _, g := range r.site.Guests {
		if r.needsStart(g) {
			why := fmt.Sprintf("%s is not running on %s", g, g.Node)
			if g.Lock != "" {
				why += fmt.Sprintf(". It is locked (%s): check the guest, then run on its node: %s unlock %d", g.Lock, g.Kind.Tool(), g.ID)
			}
			keepOpen(g.SID(), why, power.Ran, power.HAState)
		}
		if !g.OnBoot && r.record.Has(power.Onboot, g.SID()) {
			keepOpen(g.SID(), "onboot is still off for "+g.String(), power.Onboot)
		}
		if r.record.Has(power.Onboot, g.SID()) && !r.record.Has(power.Ran, g.SID()) && r.runs(g) {
			t.Warn(g.Node, g.String()+" is running, but was not running before the cluster stopped")
		}
	}
	if r.record.Has(power.Flag, "noout") && len(r.cephNodes()) > 0 {
		keepOpen("noout", "Ceph's noout is still set", power.Flag)
	}
	// These entries name the guests that others need, such as a storage VM. Another attempt needs them for its start order.
	for _, name := range r.record.Pending(power.Serves) {
		open[power.Entry{Kind: power.Serves, Name: name}] = len(problems) > 0
	}
	return open, problems
}

// markDone marks entries of the shutdown record as done on the reachable nodes.
func (r clusterRestore) markDone(ctx context.Context, t module.Target, done func(power.Entry) bool) error {
	for entry, alreadyDone := range r.record {
		r.record[entry] = alreadyDone || done(entry)
	}
	return runOnEach(ctx, t, r.up, "write the shutdown record", power.Append(r.record))
}
