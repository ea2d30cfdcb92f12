package upgrade

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// Gates are the safety checks that must pass just before a node is drained. This file evaluates them in advance, on the
// cluster state (world) that the plan has read. The user then learns of a lasting problem, such as a broken corosync
// link, from the plan and not in the middle of the run.
//
// The plan also finds VMs whose ISO image has been deleted. They keep running, but can no longer migrate.

// previewNodeCount is the number of nodes whose gates must be checked to find all problems of the cluster. The gates ignore
// the node to be drained, so a broken link between pve1 and pve2 shows only in the gates of pve3.
const previewNodeCount = 3

// previewGates returns a refusal for each lasting problem that would stop the drain of the given nodes. If an earlier
// task of the plan may repair the cluster, it only warns.
func (w *world) previewGates(t module.Target, block module.Roll, nodes []string) (refusals module.Refusals) {
	facts := w.seen // the states of the nodes, in the form that the gates take
	facts.HA = w.HA
	drained := slices.Collect(maps.Keys(w.ledgers))
	options := gateOptions{
		Away: slices.Concat(block.Away, block.Failed, drained, w.disconnected),
		// Ours may be in HA maintenance mode. Each drain later checks that it was pxrun that enabled the mode.
		Ours:   nodes,
		Policy: accept.PolicyOf(t),
	}
	condition := "" // when a problem stops the run; empty if it always does
	if forecast.Of(t).Some(mayRepair) {
		condition = unlessRepaired
	}
	reported := map[string]bool{}
	for _, node := range nodes[:min(len(nodes), previewNodeCount)] {
		facts.Node = node
		for _, verdict := range gates.Preview(facts, options) {
			if !reported[verdict.Problem] {
				refusals = append(refusals, reportPreview(t, verdict, node, "drain "+node, condition)...)
			}
			reported[verdict.Problem] = true
		}
	}
	return refusals
}

const unlessRepaired = "unless an earlier task fixes it"

// reportPreview records an accepted problem, and refuses any other. If the run may not encounter the problem, condition
// says when it does, such as "if a reboot is needed", and reportPreview only warns.
func reportPreview(t module.Target, v gates.Verdict, node, gate, condition string) module.Refusals {
	switch {
	case !v.Stops():
		t.Record(v.Fault.Node, v.Reading) // the report shows what was seen and why it was accepted
	case condition != "":
		t.Warn(v.Fault.Node, v.Problem+": "+v.Saw+"; this problem stops the run "+condition)
	default:
		return module.Refusals{v.Refusal(node, gate)}
	}
	return nil
}

// mayRepair reports whether an earlier change is expected to be able to remove a problem of the cluster. That excludes
// downloads (CacheOnly), bare commands, which declare no resulting state (Imperative), and the upgrade's own steps,
// which only concern one node's packages and boot loader.
func mayRepair(c forecast.Change) bool {
	return !c.CacheOnly && !c.Imperative && !c.Does(forecast.Upgrades|forecast.NextRelease|forecast.RepairsBoot)
}

// deleteRecordChangeID identifies the last change of a node's return to service, which deletes the drain record.
func deleteRecordChangeID(node string) string { return node + "/forget" }

// followsRelease reports whether the plan first returns another drained node to service. The present state of the
// cluster then says nothing about this drain, so its gates and targets are evaluated during the run.
func followsRelease(t module.Target) bool {
	return !t.Performing() && forecast.Of(t).Some(func(c forecast.Change) bool {
		return c.Host != t.Host().Name && c.ID == deleteRecordChangeID(c.Host)
	})
}

// migratingGuests returns the IDs of the guests that migrate in the simulated run p.
func migratingGuests(p rolling.Proof) (ids []int) {
	for _, step := range p.Steps() {
		for _, g := range step.Guests {
			if g.Fate == rolling.Moves {
				ids = append(ids, g.ID)
			}
		}
	}
	return ids
}

// findDeletedMedia returns the migrating VMs whose ISO is gone, since their QEMU would not start on the target. The ISO of
// a migrating VM is on a shared storage, so each storage is listed once. A failed listing proves nothing.
func (w *world) findDeletedMedia(ctx context.Context, t module.Target, ids []int) (found []int) {
	type listing struct {
		images []string
		err    error
	}
	byStorage := map[string]listing{}
	for _, id := range ids {
		g, _ := w.Guest(id)
		for _, v := range g.Volumes {
			name, isImage := strings.CutPrefix(v.File, v.Storage+":iso/")
			if !isImage || v.Detached || strings.Contains(name, "/") { // a listing omits subfolders
				continue
			}
			l, listed := byStorage[v.Storage]
			if !listed {
				l.images, l.err = guest.ListVolumes(ctx, t.Conn, g.Node, v.Storage, url.Values{"content": {"iso"}})
				byStorage[v.Storage] = l
			}
			if l.err == nil && !slices.Contains(l.images, v.File) {
				found = lists.AppendNew(found, id)
			}
		}
	}
	return found
}
