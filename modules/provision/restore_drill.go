package provision

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed restore_drill.md
var restoreDrillDoc string

type drillArgs struct {
	Guest   int            `hcl:"guest" min:"100" max:"999999999" doc:"ID of the guest, even a deleted one." example:"100"`
	From    string         `hcl:"from,optional" doc:"Backup storage (default: all)." example:"\"pbs\""`
	Backup  string         `hcl:"backup,optional" doc:"Backup volume (default: the newest)."`
	MaxAge  time.Duration  `hcl:"newest_within,optional" min:"1s" doc:"Refuse if the newest backup is older than this." example:"\"26h\""`
	ID      int            `hcl:"id,optional" min:"100" max:"999999999" doc:"The copy's ID (default: 900000000 plus the guest's)."`
	Node    inventory.Refs `hcl:"node,optional" doc:"The copy's node (default: the guest's, or the first suitable)." example:"cluster.lab.pve3"`
	Storage string         `hcl:"storage,optional" doc:"The copy's storage (default: the guest's, or the first suitable)."`
	Limit   int            `hcl:"bwlimit,optional" min:"1" doc:"Limit in KiB/s (default: the cluster's)."`
	Restore time.Duration  `hcl:"restore_within,optional" default:"6h" min:"1s" doc:"How long the restore may take."`
	Ready   time.Duration  `hcl:"ready_within,optional" default:"5m" min:"1s" doc:"Time allowed for the agent and the command."`
	StayUp  time.Duration  `hcl:"stay_up,optional" default:"30s" min:"0s" doc:"How long the copy must keep running."`
	Agent   string         `hcl:"agent,optional" default:"check" oneof:"check ignore" doc:"Whether a configured guest agent must respond."`
	Command []string       `hcl:"command,optional" doc:"A program and its arguments, repeated in the copy until it succeeds. VMs need the guest agent." example:"[\"pg_isready\"]"`
}

// Traits implements traits.Declarer.
func (*drillArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic: traits.Storages,
		Rank:  8,
		Needs: []traits.Ref{{Thing: traits.Storage, In: `(.*\.)?storage`}},
		Part:  traits.AfterStart,
	}
}

// Validate checks that the copy is not the guest.
func (a *drillArgs) Validate() error {
	switch {
	case len(a.Node) > 1:
		return schema.At("node", fmt.Errorf("specify exactly one node for the copy, not %d", len(a.Node)))
	case a.spare() == a.Guest:
		return schema.At("id", fmt.Errorf("the copy would have the guest's own ID %d: set \"id\" to an unused ID", a.Guest))
	}
	return nil
}

// spare is the ID that the task asks for. The default lies far above the IDs that Proxmox VE proposes.
func (a *drillArgs) spare() int { return cmp.Or(a.ID, 900_000_000+a.Guest%100_000_000) }

type drillOut struct {
	Backup  string `hcl:"backup" doc:"The volume ID of the backup."`
	Age     int    `hcl:"age_seconds" doc:"How old the backup was."`
	Restore int    `hcl:"restore_seconds" doc:"How long the restore took."`
	Start   int    `hcl:"start_seconds" doc:"How long the start took."`
	Check   int    `hcl:"check_seconds" doc:"Time from the start until the checks passed."`
}

// drills is what the tasks of one process share.
type drills struct {
	// turn admits one drill at a time. Under it and the run's lease, every copy that is found is a leftover.
	turn    chan struct{}
	results sync.Map // drillOut by drillKey
}

func drillKey(t module.Target, a drillArgs) string { return fmt.Sprint(t.Run(), t.Task(), a) }

func restoreDrill() module.Module {
	all := &drills{turn: make(chan struct{}, 1)}
	return module.Define(module.Spec{
		Name: "restore_drill", Summary: "Restore a guest's newest backup as an isolated copy, check it, and remove it",
		Doc: restoreDrillDoc, Scope: module.PerCluster, Purpose: module.Procedure,
	}, module.Funcs[drillArgs, drillOut]{
		Plan: all.plan,
		Read: func(_ context.Context, t module.Target, a drillArgs) (drillOut, error) {
			found, _ := all.results.LoadAndDelete(drillKey(t, a))
			out, _ := found.(drillOut)
			return out, nil
		},
	})
}

func (all *drills) plan(ctx context.Context, t module.Target, a drillArgs) ([]module.Change, error) {
	predicted := ""
	if forecast.Of(t).Any() {
		predicted = "earlier tasks change the cluster first"
	}
	d, err := planDrill(ctx, t, a)
	if _, refused := errors.AsType[*module.Refusal](err); refused && predicted != "" {
		return []module.Change{{
			ID: fmt.Sprint("restore_drill/", a.Guest), Host: t.Host().Name, Action: module.Run, Imperative: true,
			Summary:   fmt.Sprintf("restore the newest backup of guest %d as %d, check the copy, and remove it", a.Guest, a.spare()),
			Predicted: predicted + "; now: " + err.Error(),
		}}, nil
	}
	if err != nil {
		return nil, err
	}
	change := d.change()
	change.Predicted = predicted
	change.Apply = func(ctx context.Context, t module.Target) error { return all.run(ctx, t, d) }
	return []module.Change{change}, nil
}

func (d *drill) change() module.Change {
	name := fmt.Sprint(d.backup.kind, " ", d.copy.id)
	if d.ID == 0 && parseIDRule(d.nextID).unique { // each drill uses an ID up, so the run may choose another
		name = fmt.Sprint("a temporary ", d.backup.kind)
	}
	after := map[string]any{
		"backup": d.backup.Volume, "backup_time": d.backup.Time.UTC().Format(time.RFC3339), "storage": d.copy.storage,
		"disks": guest.FormatBytes(d.backup.size), "memory": guest.FormatBytes(d.backup.memory), "checks": d.checks(),
	}
	if len(d.backup.dropped) > 0 {
		after["without"] = strings.Join(d.backup.dropped, ", ")
	}
	undoes := []string{d.copy.changeID()}
	var stale []string
	for _, old := range d.leftovers {
		undoes = append(undoes, old.changeID())
		stale = append(stale, fmt.Sprintf("%d on %s", old.id, old.node))
	}
	var impact module.Impact
	if len(stale) > 0 {
		leftovers := "what interrupted drills have left: " + strings.Join(stale, ", ")
		after["first_removes"] = leftovers
		impact.Permanent = "the removal of " + leftovers
	}
	c := module.Change{
		ID: d.copy.changeID(), Host: d.copy.node, Action: module.Run, Imperative: true, After: after, Impact: impact,
		Summary: fmt.Sprintf("restore guest %d as %s on %s without network, check the copy, and remove it", d.Guest, name, d.copy.node),
		Undoes:  slices.Compact(undoes),
		Undo: &module.Undo{
			Host: d.copy.node, Summary: "remove " + name + ", the copy of a restore drill", Command: d.copy.removal(), Apart: true,
			State: fmt.Sprintf("%s, a copy of guest %d, may be on %s", name, d.Guest, d.copy.node),
		},
	}
	return c
}

func (d *drill) asksAgent() bool { return d.backup.agent && d.Agent == "check" }

func (d *drill) checks() string {
	text := "runs for " + d.StayUp.String()
	if d.asksAgent() {
		text += ", the guest agent answers"
	}
	if len(d.Command) > 0 {
		text += ", `" + strings.Join(d.Command, " ") + "` succeeds"
	}
	return text
}
