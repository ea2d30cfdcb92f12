package guest

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/diskkey"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/provision"
)

//go:embed move_disk.md
var moveDiskDoc string

type moveDiskArgs struct {
	Guest           int           `hcl:"guest" min:"100" doc:"The ID of the guest."`
	Disk            string        `hcl:"disk" doc:"The disk's key, such as scsi0, unused0 or rootfs."`
	Storage         string        `hcl:"storage" doc:"The target storage."`
	Format          string        `hcl:"format,optional" oneof:"raw qcow2 vmdk" doc:"A VM's format on file storages (default: unchanged, if supported)."`
	DeleteSource    bool          `hcl:"delete_source,optional" doc:"Delete the old volume instead of keeping it as unused."`
	Restart         bool          `hcl:"restart,optional" doc:"Allow stopping and restarting a running container."`
	ShutdownTimeout time.Duration `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time limit for a container's shutdown."`
	Force           bool          `hcl:"force,optional" doc:"Power off after shutdown_timeout instead of failing."`
	Allow           []string      `hcl:"allow,optional" oneof:"cannot_start" doc:"Checks to override if they wrongly predict a failure."`
	Bwlimit         int           `hcl:"bwlimit,optional" min:"0" doc:"Bandwidth limit in KiB/s; 0 uses the datacenter's limit."`
	MoveTimeout     time.Duration `hcl:"move_timeout,optional" default:"6h" min:"1m" doc:"Fail if the move takes longer, without cancelling it."`
}

// Traits implements traits.Declarer.
func (*moveDiskArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Guests,
		Rank:    6,
		Effects: forecast.Moves,
		Needs:   []traits.Ref{{Thing: traits.Storage, In: "storage"}},
		Part:    traits.AfterStart,
	}
}

// Validate checks the disk's name.
func (a *moveDiskArgs) Validate() error {
	if !diskkey.Is(a.Disk) {
		return schema.At("disk", fmt.Errorf("%q is not a valid disk: write its key in the guest's config, like scsi0 or rootfs", a.Disk))
	}
	return nil
}

type moveDiskOut struct {
	Volume string `hcl:"volume" doc:"The volume that the disk is on."`
}

func moveDisk() module.Module {
	return module.Define(module.Spec{
		Name: "move_disk", Summary: "Move a guest's disk to another storage", Doc: moveDiskDoc, Scope: module.PerCluster,
		Purpose: module.Procedure,
	}, module.Funcs[moveDiskArgs, moveDiskOut]{
		Probes: func(t module.Target, _ moveDiskArgs) []module.Probe { return probes(t) },
		Plan:   planMoveDisk,
		Read: func(ctx context.Context, t module.Target, args moveDiskArgs) (moveDiskOut, error) {
			w, err := look(ctx, t, "the guest")
			if err != nil {
				return moveDiskOut{}, err
			}
			g, _ := w.Guest(args.Guest)
			v, _ := diskOf(g, args.Disk)
			return moveDiskOut{Volume: v.File}, nil
		},
	})
}

func diskOf(g guest.Guest, key string) (guest.Volume, bool) {
	return lists.Find(g.Volumes, func(v guest.Volume) bool { return v.Key == key && !v.Detached })
}

// disk is the volume of a disk, as plans show it.
type disk struct {
	Volume string `json:"volume"`
	Size   string `json:"size,omitempty"`
	Source string `json:"source,omitempty"` // what becomes of the old volume
	Takes  string `json:"takes,omitempty"`
}

func planMoveDisk(ctx context.Context, t module.Target, args moveDiskArgs) ([]module.Change, error) {
	gate := fmt.Sprintf("move %s of guest %d to storage %s", args.Disk, args.Guest, args.Storage)
	w, err := look(ctx, t, gate)
	if err != nil {
		return nil, err
	}
	g, there := w.Guest(args.Guest)
	if !there && forecast.Of(t).AnyFor(forecast.Need{Thing: traits.Guest}) {
		return []module.Change{args.withLoss(module.Change{
			ID: diskID(args), Host: w.actor, Action: module.Update, Summary: gate, After: disk{Volume: args.Storage + ":…"},
			Predicted: "the guest does not exist yet: an earlier task may create it",
			Apply:     func(context.Context, module.Target) error { return fmt.Errorf("guest %d does not exist", args.Guest) },
		})}, nil
	}
	v, has := diskOf(g, args.Disk)
	var start []module.Change
	if there && sitegate.HasMade(t, diskID(args)+"/stop") { // The run was interrupted, and may have left the container down.
		w.ask(ctx, t, []string{g.Node})
		if running, _ := w.Runs(g); !running {
			start = append(start, w.planStart(g, args))
		}
	}
	if there && has && v.Storage == args.Storage && (args.Format == "" || v.Format == args.Format) {
		return start, nil
	}
	if there && leftOut(t, g, g.Node) {
		return nil, nil
	}
	w.ask(ctx, t, []string{g.Node})
	if refusals := w.refuseDisk(gate, g, there, args); len(refusals) > 0 {
		obstacle, _ := w.driveMove(g, v, args).obstacle()
		if w.plannedStorage(t, args.Storage) == "" || len(refusals) > 1 || obstacle != "" {
			return nil, refusals
		}
	}
	if running, _ := w.Runs(g); g.Kind == guest.CT && running && len(args.Allow) == 0 {
		refusals := provision.StartRefusals(ctx, t, g.ID)
		for _, r := range refusals {
			r.Gate = gate
			module.Offer(r, permit.List("allow", "cannot_start"))
		}
		if len(refusals) > 0 {
			return nil, refusals
		}
	}
	changes := w.diskChanges(g, v, args)
	for i := range changes {
		changes[i].Predicted = w.plannedStorage(t, args.Storage)
	}
	if last := len(changes) - 1; last > 0 { // The container stops for the move.
		refused := gates.Stop{Guest: g, Verb: "restart"}.Guard(ctx, t, &changes[0])
		return changes, sitegate.Join(refused, sitegate.GuardRestart(ctx, t, &changes[0], &changes[last], moves.Gated(g)))
	}
	return append(changes, start...), nil
}

// withLoss declares what delete_source destroys. Snapshots of the storage itself, such as those of ZFS, are not copied.
func (a *moveDiskArgs) withLoss(move module.Change) module.Change {
	if a.DeleteSource {
		move.Risk = module.RiskDestructive
		move.Final = fmt.Sprintf("the old volume of %s of guest %d is deleted, with any snapshots that its storage has of it", a.Disk, a.Guest)
	}
	return move
}

func diskID(args moveDiskArgs) string { return fmt.Sprintf("guest/%d/%s", args.Guest, args.Disk) }

// plannedStorage is why a storage is there only later: an earlier task makes it.
func (w *world) plannedStorage(t module.Target, name string) string {
	if action := forecast.Of(t).Storage(name); action != "" && action != module.Delete {
		return "storage " + name + " is created by an earlier task"
	}
	if _, there := config.FindSection(w.Storages, name); !there {
		return forecast.Of(t).MayAddStorage(name)
	}
	return ""
}

// refuseDisk is what speaks against moving a disk (reference §6.2 and the refusals of qm move-disk).
func (w *world) refuseDisk(gate string, g guest.Guest, there bool, args moveDiskArgs) module.Refusals {
	var out module.Refusals
	no := func(saw, want, look, fix string) *module.Listed {
		return out.Add(&module.Refusal{Host: g.Node, Gate: gate, Saw: saw, Want: want, Look: look, Fix: fix})
	}
	if !there {
		no(fmt.Sprintf("guest %d does not exist", args.Guest), "a guest of the cluster", "pvesh get /cluster/resources --type vm", "correct the id")
		return out
	}
	show := fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID)
	v, has := diskOf(g, args.Disk)
	running, known := w.Runs(g)
	if !has {
		no(fmt.Sprintf("%s has no disk %s", g, args.Disk), "an existing disk of the guest", show, "correct the name of the disk")
		return out
	}
	if saw, fix := w.driveMove(g, v, args).obstacle(); saw != "" {
		no(saw, "a drive that Proxmox VE can move to this storage", show, fix)
	}
	if !known {
		no("cannot determine whether the guest is running on "+g.Node, "a known guest state", fmt.Sprintf("%s status %d", g.Kind.Tool(), g.ID), "bring the node back")
	}
	if g.Lock != "" {
		no(fmt.Sprintf("the guest is locked (%s)", g.Lock), "no lock", fmt.Sprintf("pvesh get /nodes/%s/tasks --vmid %d --source active", g.Node, g.ID),
			"wait for the task that holds the lock; pxrun never removes a lock")
	}
	if s := g.Managed.Service.State; g.ByHA() && s != "" && s != "started" && s != "stopped" {
		no(fmt.Sprintf("the HA manager is busy with the guest: state %s on %s", s, g.Managed.Service.Node), "the HA state \"started\" or \"stopped\"", "ha-manager status",
			"wait until the HA manager has finished")
	}
	if g.Kind == guest.CT && running && !args.Restart {
		refusal := no("the volumes of a running container cannot be moved", "a container that is stopped",
			fmt.Sprintf("pct status %d", g.ID), "stop the container first")
		module.Offer(refusal, permit.Set("restart", true).Then(", which stops the container during the move"))
	}
	if g.Kind == guest.CT && running && args.Restart && g.ByHA() {
		no("the container is managed by HA, which would restart it after the shutdown", "a container that may be stopped", "ha-manager status",
			"first remove the container from HA, or set its HA state to \"stopped\"")
	}
	if g.Kind == guest.CT && args.Format != "" {
		no("the argument \"format\" applies only to VM images", "no format", show, "remove the \"format\" argument")
	}
	if args.DeleteSource && v.Snapshot != "" && !v.CloudInit {
		no(fmt.Sprintf("the snapshot %s needs the old volume", v.Snapshot), "no snapshots of the disk", fmt.Sprintf("%s listsnapshot %d", g.Kind.Tool(), g.ID),
			"remove the snapshot, or set delete_source = false")
	}
	w.refuseStorage(no, g, args)
	return out
}

// refuseStorage is what speaks against the storage.
func (w *world) refuseStorage(no func(saw, want, look, fix string) *module.Listed, g guest.Guest, args moveDiskArgs) {
	content, look := "images", "pvesm status; cat /etc/pve/storage.cfg"
	if g.Kind == guest.CT {
		content = "rootdir"
	}
	s, there := config.FindSection(w.Storages, args.Storage)
	switch {
	case !there:
		no(fmt.Sprintf("storage %s does not exist", args.Storage), "a storage of the cluster", look, "correct the name, or put a \"storage\" task before this one")
	case s.Is("disable"):
		no(fmt.Sprintf("storage %s is disabled", args.Storage), "an enabled storage", look, "enable the storage")
	case !storage.DefinedOn(s, g.Node):
		no(fmt.Sprintf("storage %s is not available on %s", args.Storage, g.Node), "a storage that is available on the guest's node", look,
			"choose another storage, or migrate the guest first")
	case storage.Rejects(s, content):
		no(fmt.Sprintf("storage %s does not allow the content type %s", args.Storage, content), "a storage that allows this content type", look,
			fmt.Sprintf("add %s to the storage's content types", content))
	}
}

// diskChanges are the changes that move a disk: a container that runs is stopped before and started after.
func (w *world) diskChanges(g guest.Guest, v guest.Volume, args moveDiskArgs) []module.Change {
	after := disk{Volume: args.Storage + ":…", Size: guest.FormatBytes(v.Size), Source: "stays as an unused disk"}
	if args.DeleteSource || v.CloudInit { // Proxmox VE keeps no unused cloud-init drive
		after.Source = "is deleted"
	}
	if v.Size > 0 {
		after.Takes = "about " + rough(time.Duration(float64(v.Size)/float64(speedOf(args.Bwlimit))*float64(time.Second))) + " at " + guest.FormatBytes(int64(speedOf(args.Bwlimit))) + "/s"
	}
	move := args.withLoss(module.Change{
		ID: diskID(args), Host: g.Node, Action: module.Update, Summary: fmt.Sprintf("move %s of %s from %s to %s", args.Disk, g, v.Storage, args.Storage),
		Before: disk{Volume: v.File, Size: guest.FormatBytes(v.Size)}, After: after, Varies: true,
		Apply: func(ctx context.Context, t module.Target) error {
			return (&diskMover{actor: w.actor, guest: g, volume: v, args: args}).move(ctx, t)
		},
	})
	move.Impact.Warnings = w.driveMove(g, v, args).warnings()
	if running, _ := w.Runs(g); g.Kind != guest.CT || !running {
		return []module.Change{move}
	}
	id := strconv.Itoa(g.ID)
	op := guest.Shutdown{Timeout: args.ShutdownTimeout, Force: args.Force}
	return []module.Change{
		{
			ID: diskID(args) + "/stop", Host: g.Node, Action: module.Run, Risk: module.RiskDisruptive,
			Summary: fmt.Sprintf("shut down %s while %s is copied%s", g, args.Disk, op.Threat()),
			Impact:  module.Impact{Stops: []module.Stop{{Guest: g.String()}}},
			Undo: &module.Undo{Host: g.Node, Summary: fmt.Sprintf("start %s", g), State: g.String() + " is shut down", Command: transport.Command{
				Script: guest.StartFunc + `pct status "$1" | grep -q running || start_guest pct "$1"`,
				Argv:   []string{id}, Mutates: true, Timeout: 5 * time.Minute,
			}, Apart: true, Guest: &module.Moved{Guest: g.String(), From: g.Node, To: g.Node, Why: "put back"}},
			Apply: func(ctx context.Context, t module.Target) error {
				return moves.ShutDown(ctx, t, g, op, "stopped")
			},
		},
		move,
		w.planStart(g, args),
	}
}

func (w *world) planStart(g guest.Guest, args moveDiskArgs) module.Change {
	return module.Change{
		ID: diskID(args) + "/start", Host: g.Node, Action: module.Run, Summary: fmt.Sprintf("start %s", g), Undoes: []string{diskID(args) + "/stop"},
		Apply: func(ctx context.Context, t module.Target) error { return w.startContainer(ctx, t, g) },
	}
}

// speedOf is what the estimate of a copy within a node rests on: what a single good disk writes.
func speedOf(bwlimit int) guest.Speed {
	const local = 200 << 20
	if bwlimit > 0 {
		return min(guest.Speed(bwlimit)<<10, local)
	}
	return local
}

// startContainer starts a container and waits until it runs.
func (w *world) startContainer(ctx context.Context, t module.Target, g guest.Guest) error {
	failure := moves.Start{Guest: g, Command: g.StartCommand(5 * time.Minute), Job: fmt.Sprint("start-", g.ID)}.Run(ctx, t)
	err := t.WaitFor(ctx, module.Condition{Name: g.String() + " runs", Timeout: time.Minute, Check: func(ctx context.Context) error {
		now, err := again(ctx, t, w.actor, g.Node)
		if err != nil {
			return err
		}
		if running, known := now.Runs(g); !known || !running {
			return moves.RecordStart(ctx, t, g, cmp.Or(failure, fmt.Errorf("not running yet (check: pct status %d)", g.ID)))
		}
		return nil
	}})
	if err != nil {
		err = cmp.Or(failure, err)
	}
	return moves.RecordStart(ctx, t, g, err)
}
