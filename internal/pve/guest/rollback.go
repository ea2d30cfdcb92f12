package guest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// Rollback returns a guest to a snapshot (pve-guest-common 6.0.2, AbstractConfig.pm, snapshot_rollback).
type Rollback struct {
	Name string
	// Start says whether it runs afterwards; nil is as before. A snapshot with memory always runs.
	Start *bool
}

func (r Rollback) resumes(d Detail) bool {
	snapshot, _ := d.Snapshot(r.Name)
	return snapshot.Memory
}

func (r Rollback) starts(d Detail) bool {
	if r.Start != nil {
		return *r.Start
	}
	if d.ByHA() {
		return d.Managed.State == "started" || r.resumes(d)
	}
	return d.Running() || r.resumes(d)
}

// Decide implements Operation.
func (r Rollback) Decide(d Detail) (*Step, error) {
	if err := r.refuse(d); err != nil {
		return nil, err
	}
	step := &Step{Summary: fmt.Sprintf("roll %s back to snapshot %s", d, r.Name), Script: rollbackScript}
	if d.Running() {
		step.Summary += ", which powers it off"
	}
	after := "stopped"
	if r.starts(d) {
		after = "started"
		step.Summary += ", and start it"
	}
	g := d.Guest
	if !r.starts(d) && g.Managed.State != "started" {
		g.Managed.State = "" // the HA manager leaves it alone anyway, and a disabled guest stays so
	}
	if g.ByHA() {
		step.HAState = after
	}
	_, step.Argv = Shutdown{}.Command(g, after)
	step.Argv = append(step.Argv, r.Name)
	return step, nil
}

func (r Rollback) refuse(d Detail) error {
	switch snapshot, exists := d.Snapshot(r.Name); {
	case d.Template:
		return fmt.Errorf("%s is a template and cannot be rolled back", d)
	case !exists:
		return fmt.Errorf("%s has no snapshot %q.%s", d, r.Name, diag.DidYouMean(r.Name, d.Snapshots))
	case snapshot.State != "":
		return fmt.Errorf("snapshot %s of %s is incomplete (%s); wait for its task, or choose another snapshot", r.Name, d, snapshot.State)
	case r.resumes(d) && !r.starts(d):
		return fmt.Errorf("snapshot %s includes memory, so %s will be running after the rollback; remove start = false", r.Name, d)
	}
	if r.starts(d) {
		if _, err := (Start{}).Decide(d); err != nil {
			return err
		}
	}
	return d.canSwitchPower()
}

// Predict implements Operation.
func (r Rollback) Predict(d Detail) Detail {
	status, requested := "stopped", "stopped"
	if r.starts(d) {
		status, requested = "running", "started"
	} else if d.Managed.State == "disabled" {
		requested = "disabled"
	}
	options := map[string]string{}
	for key, value := range d.Saved[r.Name] {
		ofSnapshot := key == "snaptime" || key == "vmstate" || strings.HasPrefix(key, "running")
		if !ofSnapshot && !outlastsRollback(key) {
			options[key] = value
		}
	}
	for key, value := range d.Current {
		if outlastsRollback(key) {
			options[key] = value
		}
	}
	options["parent"] = r.Name
	d.Current, d.Options = options, options
	d.plain(options)
	return d.withPower(status, requested)
}

func outlastsRollback(key string) bool {
	return key == "description" || strings.HasPrefix(key, "unused")
}

// Task implements Cycle.
func (Rollback) Task(k Kind) string { return k.task("rollback") }

// DisksOf lists the volumes whose data a snapshot holds.
func (d Detail) DisksOf(snapshot string) (disks []Volume) {
	options := d.Saved[snapshot]
	for _, key := range slices.Sorted(maps.Keys(options)) {
		v, ok := d.volume(key, options[key])
		if ok && !v.CDROM && !v.Unused {
			disks = append(disks, v)
		}
	}
	return disks
}

// RefuseDisk returns an error if a disk's storage cannot roll it back (pve-storage 9.1.7, volume_rollback_is_possible).
func (r Rollback) RefuseDisk(d Detail, disk Volume, at config.Section) error {
	if at.ID == "" || !storage.EnabledOn(at, d.Node) {
		return fmt.Errorf("snapshot %s of %s needs %s, whose storage is not available on %s; see `pvesm status`",
			r.Name, d, disk.File, d.Node)
	}
	onlyNewest := at.Type == "zfspool" || at.Type == "zfs" || at.Is("snapshot-as-volume-chain")
	if !onlyNewest {
		return nil
	}
	var newer []string
	wanted, _ := d.Snapshot(r.Name)
	for i, s := range d.History {
		// Snapshots of the same second stand in the order of their names.
		listedLater := i > slices.Index(d.History, wanted) && !d.descends(r.Name, s.Name)
		hasDisk := slices.ContainsFunc(d.DisksOf(s.Name), func(v Volume) bool { return v.File == disk.File })
		if s.Name != r.Name && hasDisk && (listedLater || d.descends(s.Name, r.Name)) {
			newer = append(newer, s.Name)
		}
	}
	return r.blockedBy(d, disk, newer)
}

// RefuseForeign returns an error if another tool has taken a newer snapshot of a disk on ZFS. listed are the snapshots of its
// dataset, oldest first. Proxmox VE removes those of replication itself.
func (r Rollback) RefuseForeign(d Detail, disk Volume, listed []string) error {
	var newer []string
	passed := false
	for _, full := range listed {
		_, name, _ := strings.Cut(full, "@")
		if passed && !slices.Contains(d.Snapshots, name) && !strings.HasPrefix(name, "__replicate_") {
			newer = append(newer, full)
		}
		passed = passed || name == r.Name
	}
	return r.blockedBy(d, disk, newer)
}

func (r Rollback) blockedBy(d Detail, disk Volume, newer []string) error {
	if len(newer) == 0 {
		return nil
	}
	return fmt.Errorf("cannot roll back %s to %s: %s can only be rolled back to its most recent snapshot; first delete %s",
		d, r.Name, disk.File, strings.Join(newer, ", "))
}

func (d Detail) descends(snapshot, ancestor string) bool {
	for range d.History {
		snapshot = d.Saved[snapshot]["parent"]
		if snapshot == ancestor {
			return true
		}
	}
	return false
}
