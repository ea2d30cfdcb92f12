package provision

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/lazy"
	"github.com/pxrun/pxrun/internal/pve/guest"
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
			"remove those first, or move their disks with move_disk")
	case (d.Running() || g.Managed.State == "started") && p.State != stateStopped:
		r := p.refuse(g.String()+" is running", "a stopped guest", "shut it down first")
		r.Override = `state = "stopped"`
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
	return append(changes, module.Change{
		ID: guestID(g.ID), Host: g.Node, Action: module.Delete, Risk: module.RiskDestructive, Summary: "destroy " + g.String(),
		Final: g.String() + " is destroyed with its disks and snapshots, and leaves HA, replication and backup jobs",
		Facts: []any{g.String()}, Before: lost, Slots: p.storageSlots(g.Node, storagesOf(g)),
		Apply: p.withGuest(func(ctx context.Context, t module.Target, now observed) error {
			if now.String() != g.String() { // it may have waited for its turn
				return fmt.Errorf("%s has become %s: plan again", g, now)
			}
			c := guestCall(http.MethodDelete, now.Guest, url.Values{"purge": {"1"}})
			c.Timeout = copyWait
			return callPatiently(ctx, t, now.Node, c)
		}),
	}), nil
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
		i := slices.IndexFunc(g.Volumes, func(v guest.Volume) bool { return v.File == volume || strings.HasPrefix(v.File, volume+"/") })
		if i >= 0 && g.ID != p.ID && !p.earlier.removes(guestID(g.ID)) {
			r := p.refuse(fmt.Sprintf("%s of %s needs %s", g.Volumes[i].Key, g, volume), "a volume that no other guest needs",
				"take it from that guest in a run of its own, or destroy that guest first")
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
