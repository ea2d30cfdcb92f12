package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// planRemoval destroys a guest, after its shutdown if the task allows that.
func (p *planning) planRemoval(g guest.Guest, protected bool) ([]module.Change, error) {
	node, d := p.nodeOf(g)
	switch clones, busy := p.linkedClones(g), p.busy(node, d); {
	case p.comparing:
		p.State = ""
	case busy != nil:
		return nil, busy
	case protected:
		return nil, p.refuse(g.String()+" is protected", "a guest without protection", "apply protection = false first")
	case len(clones) > 0:
		return nil, p.refuse(fmt.Sprintf("%s is the base of %s", g, strings.Join(clones, ", ")), "a template without linked clones",
			"remove the linked clones first, or move their disks with a move_disk task")
	case (d.Running() || g.Managed.State == "started") && p.State != stateStopped:
		r := p.refuse(g.String()+" is running", "a stopped guest", "shut down the guest first")
		module.Offer(r, permit.Set("state", "stopped"))
		return nil, r
	}
	lost := map[string]string{}
	for _, v := range g.Volumes {
		if v.Storage == "" || v.CDROM || ofAnother(v, g.ID) {
			continue
		}
		if err := p.unshared(v.File); err != nil {
			return nil, err
		}
		lost[v.Key] = v.File
	}
	changes, err := p.planPower(d)
	if err != nil {
		return nil, err
	}
	jobs := slices.DeleteFunc(slices.Clone(g.Jobs), func(j guest.Job) bool {
		return !p.freesReplica(g, j) || p.earlier.removes("replication/"+j.ID)
	})
	if len(jobs) > 0 && !p.comparing {
		changes = append(changes, removingReplicas(g, jobs))
	}
	purged, err := p.purged(g)
	if err != nil {
		return nil, err
	}
	p.warnOfRemains(g)
	return append(changes, module.Change{
		ID: guestID(g.ID), Host: g.Node, Action: module.Delete, Risk: module.RiskDestructive, Summary: "destroy " + g.String(),
		Intent: forecast.Destroyed(g.ID),
		Final:  g.String() + " is destroyed with its disks and snapshots, and is removed from HA, replication and backup jobs" + purged,
		Before: lost, Slots: p.storageSlots(g.Node, storagesOf(g)),
		Apply: p.withGuest(func(ctx context.Context, t module.Target, now observed) error {
			if now.String() != g.String() { // it may have waited for its turn
				return fmt.Errorf("%s has become %s: plan again", g, now)
			}
			if err := applied.For(recordName(g.ID)).Remove(ctx, t, now.Node); err != nil {
				return err
			}
			c := guestCall(http.MethodDelete, now.Guest, url.Values{"purge": {"1"}})
			c.Timeout = copyWait
			if err := callPatiently(ctx, t, now.Node, c); err != nil {
				return err
			}
			return proveFreed(ctx, t, now.Guest)
		}),
	}), nil
}

// freesReplica reports whether the removal of a job would delete its replica.
func (p *planning) freesReplica(g guest.Guest, j guest.Job) bool {
	return p.Online(j.Target) && j.Target != g.Node && j.Removing != "local"
}

// removingReplicas has the scheduler remove jobs with their replicas. A purge would only forget the jobs.
func removingReplicas(g guest.Guest, jobs []guest.Job) module.Change {
	targets := map[string]string{}
	for _, j := range jobs {
		targets[j.ID] = "replica on " + j.Target
	}
	apply := func(ctx context.Context, t module.Target) error {
		for _, j := range jobs {
			if err := members.Call(ctx, t, g.Node, api.Call{Method: http.MethodDelete, Path: api.Join("/cluster/replication", j.ID)}, nil); err != nil {
				return err
			}
		}
		return t.WaitFor(ctx, module.Condition{
			Name: fmt.Sprintf("the replicas of %s are gone", g), Timeout: 2 * powerWait,
			Check: func(ctx context.Context) error {
				left, err := fetchList[struct{ ID string }](ctx, t, []string{g.Node}, api.Get("/cluster/replication", nil))
				if remaining, ok := lists.Find(left, func(j struct{ ID string }) bool { return targets[j.ID] != "" }); ok {
					return fmt.Errorf("the scheduler on %s has not removed job %s; check: pvesr status", g.Node, remaining.ID)
				}
				return err
			},
		})
	}
	return module.Change{
		ID: guestID(g.ID) + "/replicas", Host: g.Node, Action: module.Delete, Risk: module.RiskDestructive,
		Summary: "remove the replicas of " + g.String(), Before: targets, Apply: apply,
	}
}

// purged names the backup jobs and HA rules that go with their last guest.
func (p *planning) purged(g guest.Guest) (text string, err error) {
	if p.comparing || p.t.Performing() {
		return "", nil
	}
	last := func(list []string, self string) bool {
		return slices.Contains(list, self) && !slices.ContainsFunc(list, func(other string) bool {
			return other != self && !p.earlier.removes("guest/"+strings.TrimLeft(other, "vmct:"))
		})
	}
	jobs, err := p.backupJobs()
	for _, j := range jobs {
		if last(config.SplitList(strings.Trim(string(j.VMID), `"`)), strconv.Itoa(g.ID)) {
			text += fmt.Sprintf("; backup job %s is deleted with its last guest", j.ID)
		}
	}
	for _, r := range p.HA.Rules {
		if g.Managed.State != "" && last(r.Resources, g.SID()) {
			text += fmt.Sprintf("; HA rule %s is deleted with its last guest", r.ID)
		}
	}
	return text, err
}

// warnOfRemains names the volumes and replicas of a guest's ID that its destruction does not reach.
func (p *planning) warnOfRemains(g guest.Guest) {
	if p.comparing || p.t.Performing() {
		return
	}
	found, unread := p.find(p.shelves("images", "rootdir"))
	var left []string
	for _, e := range found {
		reached := e.at.node == "" || e.at.node == g.Node ||
			slices.ContainsFunc(g.Jobs, func(j guest.Job) bool { return j.Target == e.at.node && p.freesReplica(g, j) })
		if e.isDisk() && (!reached || !hasVolume(g, e.Volid)) {
			left = append(left, e.String())
		}
	}
	for _, j := range g.Jobs {
		if !p.Online(j.Target) {
			left = append(left, fmt.Sprintf("its replica on %s, which is offline", j.Target))
		}
	}
	if len(left) > 0 {
		p.t.Warn(g.Node, fmt.Sprintf("destroying %s leaves behind %s; use pvesm free to remove a volume", g, strings.Join(left, ", ")))
	}
	for _, at := range unread {
		p.warnOnce(fmt.Sprintf("volumes of destroyed guests may stay on %s, which cannot be listed: %v", at, at.err))
	}
}

func hasVolume(g guest.Guest, volume string) bool {
	return slices.ContainsFunc(g.Volumes, func(v guest.Volume) bool { return guestconf.SameVolume(v.File, volume) })
}

// proveFreed looks for the volumes of a destroyed guest. The task of a VM ends well even if it cannot free one.
func proveFreed(ctx context.Context, t module.Target, g guest.Guest) error {
	var errs []error
	for _, name := range lists.SortedSet(storagesOf(g)) {
		left, err := fetchList[entry](ctx, t, []string{g.Node}, contentCall(g.Node, name, url.Values{"vmid": {strconv.Itoa(g.ID)}}))
		if err != nil && !api.Says(err, "does not exist") {
			errs = append(errs, fmt.Errorf("%s is destroyed, but its volumes on %s may remain: %w", g, name, err))
		}
		for _, e := range left {
			if hasVolume(g, e.Volid) {
				errs = append(errs, fmt.Errorf("%s is destroyed, but a volume remains; on %s: pvesm free %s", g, g.Node, e.Volid))
			}
		}
	}
	return errors.Join(errs...)
}

// volumeOwner finds the guest's ID in a volume's: in its folder, or else in its name.
var volumeOwner = lazy.Compile(`[:/](?:(\d+)/[^/]+|(?:vm|base|subvol|basevol)-(\d+)-[^/]+)$`)

// ofAnother reports whether a volume belongs to another guest, so that Proxmox VE keeps it when this one is destroyed.
func ofAnother(v guest.Volume, id int) bool {
	m := volumeOwner.FindStringSubmatch(v.File)
	return m != nil && m[1]+m[2] != strconv.Itoa(id)
}

// unshared refuses to destroy a volume that another guest has, or gets in an earlier task. Proxmox VE does not check that.
func (p *planning) unshared(volume string) error {
	if p.comparing {
		return nil
	}
	others := slices.Clone(p.Guests)
	for _, id := range slices.Sorted(maps.Keys(p.earlier.blueprints)) {
		others = append(others, p.earlier.blueprints[id].Guest)
	}
	for _, g := range others {
		needed, found := lists.Find(g.Volumes, func(v guest.Volume) bool { return v.File == volume || strings.HasPrefix(v.File, volume+"/") })
		if found && g.ID != p.ID && !p.earlier.removes(guestID(g.ID)) {
			r := p.refuse(fmt.Sprintf("%s of %s needs %s", needed.Key, g, volume), "a volume that no other guest needs",
				"detach the volume from that guest in a separate run, or destroy that guest first")
			r.Look = fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID)
			return r
		}
	}
	return nil
}

// linkedClones are the guests whose disks rest on a template's when the earlier tasks are done. While a plan is applied,
// Proxmox VE checks that.
func (p *planning) linkedClones(template guest.Guest) (clones []string) {
	if !template.Template {
		return nil
	}
	rests := func(v guest.Volume) bool {
		return slices.ContainsFunc(template.Volumes, func(base guest.Volume) bool { return strings.HasPrefix(v.File, base.File+"/") })
	}
	for _, g := range p.Guests {
		if slices.ContainsFunc(g.Volumes, rests) && !p.earlier.removes(guestID(g.ID)) {
			clones = append(clones, g.String())
		}
	}
	return clones
}
