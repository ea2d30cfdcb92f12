package ceph

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// The replacement of an OSD's disk. The old OSD stays in Ceph's map until a usable disk is there: nothing irreversible
// happens before then, and the ID stays reserved. Each step reads the state again, so a run can continue at any point.

// diskRecord keeps what cannot be read once the old OSD is destroyed. It is in the monitors' store, for every controller.
type diskRecord struct {
	Format int    `json:"format"`
	UUID   string `json:"uuid"` // of the old OSD
	Node   string `json:"node"`
	// Declared is the old disk's name in the site, or "".
	Declared string `json:"declared,omitempty"`
	// New has the settings of the new OSD. Its Device is "" until the disk is known.
	New        diskBlock `json:"new"`
	FinishedBy string    `json:"finished_by,omitempty"`
	// Run has written the record last.
	Run string `json:"run,omitempty"`
}

const diskRecordFormat = 1

func diskRecordKey(id int) string { return fmt.Sprint("pxrun/replace/osd.", id) }

// exchange is the state of one replacement.
type exchange struct {
	*world
	args osdArgs
	id   int
	gate string
	// old is the OSD to replace, and exists is false once it is destroyed.
	old    ceph.OSD
	exists bool
	stored diskRecord
	record diskRecord
	// declared are the disks that the site declares for the node.
	declared []declaredDisk
	// withData are the unused disks that would fit if they were empty.
	withData []string
	// ready says that the new disk is there, and inPlace that it is the old OSD's own disk.
	ready, inPlace bool
	// creation makes the new OSD. It is empty if that OSD runs.
	creation []module.Change
}

// surveyExchange reads a replacement. Its error is also the refusal of the next step.
func surveyExchange(ctx context.Context, t module.Target, args osdArgs) (*exchange, error) {
	w, err := look(ctx, t)
	if err != nil {
		return nil, err
	}
	return w.exchange(ctx, t, args)
}

func (w *world) exchange(ctx context.Context, t module.Target, args osdArgs) (*exchange, error) {
	x := &exchange{world: w, args: args, id: args.IDs[0]}
	x.gate = fmt.Sprint("replace osd.", x.id)
	if err := x.read(ctx, t); err != nil {
		return nil, err
	}
	_, err := w.done(t, nil)
	return x, err
}

func (x *exchange) read(ctx context.Context, t module.Target) (err error) {
	if !x.answers(x.gate) {
		return nil
	}
	if x.stored, err = readDiskRecord(ctx, t, x.actor(), x.id); err != nil || x.finished(t) {
		return err
	}
	x.old, x.exists = x.Map.OSD(x.id)
	switch {
	case x.stored.Format > 0 && x.stored.FinishedBy == "" && !x.concernsSuccessor(t.Run()):
		x.record = x.stored
		x.exists = x.old.UUID == x.stored.UUID
	case !x.exists:
		x.refuse("", x.gate, "Ceph has no OSD with this ID", "the ID of an existing OSD", "ceph osd tree", "")
		return nil
	default:
		x.record = diskRecord{Format: diskRecordFormat, UUID: x.old.UUID, Node: x.hostOf(x.old)}
	}
	if !x.need(x.record.Node, x.gate) || !x.writable(x.record.Node, x.gate) {
		return nil
	}
	x.declared = x.declaredDisks(t, x.record.Node)
	begins := x.record.New.Device == ""
	x.chooseDisk()
	if x.exists {
		if err := x.copySettings(ctx, t); err != nil {
			return err
		}
	}
	x.planCreation()
	// A repeated command must not hit the successor. A difference from the site shows that the OSD is meant.
	differs := x.inPlace && len(x.missingSettings(disk{x.record.Node, x.record.New}, x.old)) > 0
	if begins && x.exists && x.old.Up && !differs {
		x.warnOfMistakes()
		x.guardSuccessor(ctx, t, x.old, "if the disk has been replaced already, no action is needed")
	}
	return nil
}

// concernsSuccessor reports whether the ID now belongs to a new OSD, and the run is not merely finishing the stored replacement.
func (x *exchange) concernsSuccessor(run string) bool {
	hasSuccessor := x.exists && x.old.UUID != x.stored.UUID && x.old.NodeName != ""
	namesOtherDisk := x.args.Device != "" && x.args.Device != x.stored.New.Device
	wasAbandoned := x.stored.Run != "" && x.Status.Clean() == "" // older releases have not recorded their run
	isAskedAnew := x.stored.Run != run && (namesOtherDisk || !x.old.In || wasAbandoned)
	return hasSuccessor && (!x.old.Up || isAskedAnew)
}

func (x *exchange) finished(t module.Target) bool {
	return x.stored.FinishedBy != "" && x.stored.FinishedBy == t.Run()
}

func readDiskRecord(ctx context.Context, t module.Target, actor string, id int) (record diskRecord, err error) {
	key := diskRecordKey(id)
	var values map[string]string
	text, err := answer(ctx, t, actor, ceph.Question{Prefix: "config-key dump", Key: key})
	if err == nil {
		err = json.Unmarshal([]byte(text), &values)
	}
	if err == nil && values[key] != "" {
		err = json.Unmarshal([]byte(values[key]), &record)
	}
	if record.Format > diskRecordFormat {
		err = errors.New("a newer version of pxrun has written it")
	}
	if err != nil {
		return record, fmt.Errorf("%s: cannot read Ceph's config-key %s: %w", actor, key, err)
	}
	return record, nil
}

func (x *exchange) writeRecord(ctx context.Context, t module.Target) error {
	x.record.Run = t.Run()
	text, err := json.Marshal(x.record)
	if err != nil {
		return err
	}
	return tell(ctx, t, x.actor(), "config-key", "set", diskRecordKey(x.id), string(text))
}

// planExchange plans the steps that remain.
func (w *world) planExchange(ctx context.Context, t module.Target, args osdArgs) ([]module.Change, error) {
	x, err := w.exchange(ctx, t, args)
	if err != nil || x.finished(t) {
		return nil, err
	}
	host, name := x.record.Node, fmt.Sprint("osd.", x.id)
	step := func(id, summary string, apply func(now *exchange, ctx context.Context, t module.Target) error) module.Change {
		return module.Change{
			ID: host + "/" + name + "/" + id, Host: host, AboutHost: true, Action: module.Run, Summary: summary, Inputs: x.record.UUID,
			Apply: func(ctx context.Context, t module.Target) error {
				now, err := surveyExchange(ctx, t, args)
				if err != nil {
					return module.Untouched(err)
				}
				return apply(now, ctx, t)
			},
		}
	}
	var changes, creation []module.Change
	if !x.ready && x.exists && x.old.Up {
		changes = append(changes, step("stop", "mark "+name+" out, and stop it when Ceph can work without it", (*exchange).stopOld))
	}
	if !x.ready {
		wait := step("await", "wait for a new, empty disk in "+host, (*exchange).awaitDisk)
		wait.Impact.Excludes = []string{"the exchange of the disk"}
		changes = append(changes, wait)
	}
	if !x.ready || x.inPlace || len(x.creation) > 0 {
		create := step("create", "create an OSD on "+x.describeNew(), (*exchange).createNew)
		create.Action = module.Create
		create.After = x.settings()
		create.Varies = true
		if x.ready && !x.inPlace {
			planned := x.creation[0]
			create.Summary, create.Risk, create.Before = planned.Summary, planned.Risk, planned.Before
			create.Inputs = []any{x.record.UUID, x.record.New.Device}
		}
		creation = append(creation, create)
	}
	if x.createsFirst() {
		changes = append(changes, creation...)
		creation = nil
	}
	if x.exists {
		x.gateRemoval()
		destroy := step("destroy", fmt.Sprintf("destroy %s on %s (%s)", name, host, x.describeOld()), (*exchange).destroyOld)
		destroy.Action, destroy.Risk, destroy.Final = module.Delete, module.RiskDestructive, "the destruction of "+name
		changes = append(changes, x.guardKeys(destroy, "allow_key_loss", args.KeyLoss, x.old))
	}
	finish := step("clean", "wait until Ceph is clean", (*exchange).finish)
	finish.Impact.Excludes = []string{"Ceph's recovery"}
	return x.done(t, slices.Concat(changes, creation, []module.Change{finish}))
}

// warnOfMistakes points out the signs of a mistyped argument, before a working OSD is replaced.
func (x *exchange) warnOfMistakes() {
	if down, found := lists.Find(x.Map.OSDs, func(o ceph.OSD) bool { return !o.Up }); found {
		x.warn(x.record.Node, "osd.%d works, but osd.%d is down: check that the argument \"osd\" names the right OSD", x.id, down.ID)
	}
	if other, found := x.osdOn(x.record.Node, x.record.New.Device); found && !x.inPlace {
		x.warn(x.record.Node, "%s is osd.%d already, so osd.%d is destroyed and no further OSD is created", x.describeNew(), other, x.id)
	}
}

// createsFirst reports whether the new OSD precedes the removal. A working OSD can then hand over its copies, and a pool
// below its min_size can recover.
func (x *exchange) createsFirst() bool {
	switch {
	case x.inPlace:
		return false
	case x.ready && len(x.creation) == 0:
		return true // the new OSD runs already
	case x.old.Up:
		return x.ready && !x.needsOldSpace()
	}
	return x.mayHoldLastCopy()
}

// isSettling reports whether placement groups are between two states, as for some seconds after each change of an OSD.
func (x *exchange) isSettling() bool { return x.Status.InState("peering", "activating") != "" }

func (x *exchange) mayHoldLastCopy() bool {
	return !x.old.Up && x.Status.Unavailable() != "" && !x.isSettling()
}

func (x *exchange) needsOldSpace() bool {
	return x.inPlace || x.old.DBSize+x.old.WALSize > 0
}

// gateRemoval refuses to take away an OSD that Ceph needs, unless its copies can move first.
func (x *exchange) gateRemoval() {
	why, fix := x.Status.Unavailable(), "start the other OSDs that are down. Keep the old disk: it may hold the last copy of some data"
	if x.old.Up {
		why = x.AtRisk([]ceph.OSD{x.old})
		fix = "repair Ceph first, or add the new disk beside the old one"
	}
	canMove := x.old.Up && x.Lost([]int{x.id}) == ""
	switch {
	case canMove || x.createsFirst():
	case x.isSettling(): // the removal checks again
	case why != "":
		x.refuse(x.record.Node, x.gate, why, "enough copies of all data without this OSD", "ceph health detail; ceph osd tree", fix)
	case x.old.Up:
		x.warn(x.record.Node, "no other OSD can take the copies of osd.%d, so Ceph has one copy fewer until the new OSD is filled", x.id)
	}
}

func (x *exchange) stopOld(ctx context.Context, t module.Target) error {
	return stopOSD(ctx, t, x.record.Node, x.actor(), x.id, x.args)
}

func (x *exchange) awaitDisk(ctx context.Context, t module.Target) error {
	host, before := x.record.Node, x.withData
	if x.ready {
		return nil
	}
	t.Output().Tell(host, fmt.Sprintf("replace the disk of osd.%d in %s now: %s. If the node must be powered off for that, "+
		"interrupt this run, use pxrun maintenance %[2]s, and then resume. If the disk is not at fault, or the new disk is an OSD already, "+
		"repeat the command with --arg device= and the disk's name", x.id, host, x.describeOld()))
	return module.Untouched(t.WaitFor(ctx, module.Condition{
		Name: host + " has a new disk", Timeout: x.args.DiskWait, Every: 10 * time.Second,
		Check: func(ctx context.Context) error {
			now, err := surveyExchange(ctx, t, x.args)
			if now == nil || len(now.errs) > 0 {
				return err // the node may be rebooting
			}
			if !now.ready && err == nil {
				now.refuseDisks(lists.Without(now.withData, before...))
			}
			switch {
			case len(now.refusals) > 0:
				return module.Fatal(now.refusals)
			case !now.ready:
				return errors.New(now.describeNew() + ` is not there yet, or is too small or not empty. ` +
					`To use another disk, or one that is an OSD already, set the argument "device"`)
			}
			return nil
		},
	}))
}

// commit records the new OSD's settings before a step that cannot be reverted.
func (x *exchange) commit(ctx context.Context, t module.Target) error {
	if !x.ready {
		return module.Untouched(errors.New(x.describeNew() + " is no longer there: resume the run"))
	}
	return x.writeRecord(ctx, t)
}

func (x *exchange) destroyOld(ctx context.Context, t module.Target) error {
	if err := x.commit(ctx, t); err != nil || !x.exists {
		return err
	}
	x.args.Cleanup = x.needsOldSpace() // otherwise the faulty disk should not look like an empty one
	return removeOSD(ctx, t, x.record.Node, x.actor(), x.id, x.args)
}

func (x *exchange) createNew(ctx context.Context, t module.Target) error {
	if err := x.commit(ctx, t); err != nil {
		return err
	}
	for _, c := range x.creation {
		t.Log(c.Host, c.Summary)
		if err := c.Apply(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// reportDelay is how long the monitors may still report the placement groups' states from before a change.
const reportDelay = 15 * time.Second

// awaitRecovery waits until Ceph is as clean as its running OSDs allow, and describes what is still unclean.
func awaitRecovery(ctx context.Context, t module.Target, actor string, within time.Duration) (unclean string, err error) {
	if err := t.Sleep(ctx, reportDelay); err != nil {
		return "", err
	}
	err = await(ctx, t, "Ceph is clean", actor, within, func(c *ceph.Cluster) string {
		unclean = c.Status.Clean()
		down := slices.DeleteFunc(slices.Clone(c.Map.OSDs), func(o ceph.OSD) bool { return o.Up })
		if c.Lost(ceph.IDs(down)) != "" { // waiting for a clean state would hold up the next repair
			return cmp.Or(c.Status.Unavailable(), c.Status.Moving())
		}
		return unclean
	})
	return unclean, err
}

func (x *exchange) finish(ctx context.Context, t module.Target) error {
	unclean, err := awaitRecovery(ctx, t, x.actor(), x.args.Drain)
	if err != nil {
		return err
	}
	if unclean != "" {
		t.Warn("", "the new OSD is filled, but Ceph lacks further OSDs to become clean (check: pxrun status): "+unclean)
	}
	t.Record("", remedy.Closing(x.siteEdit(t)))
	x.record.FinishedBy = t.Run()
	return x.writeRecord(ctx, t)
}

// siteEdit says which line of the site must change.
func (x *exchange) siteEdit(t module.Target) string {
	old, device := x.record.Declared, x.record.New.Device
	_, oldIsDeclared := x.declarationOf(old)
	_, newIsDeclared := x.declarationOf(device)
	host, _ := t.Site().Host(x.record.Node)
	place := fmt.Sprintf("edit the disks of node %q (%s:%d): ", host.Name, host.Range.Filename, host.Range.Start.Line)
	switch {
	case !oldIsDeclared || x.sameDisk(old, device):
		return "the site needs no change, because it does not name a removed disk"
	case newIsDeclared:
		return place + "delete the entry with device = " + strconv.Quote(old)
	}
	return place + fmt.Sprintf("change device = %q to device = %q", old, device)
}
