package provision

// This file notices edits of the arguments that Proxmox VE uses only when it creates a guest or a disk.

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	recreateGuest = `restore the old value, or destroy the guest and its data with ensure = "absent" and create it again`
	recreateDisk  = `restore the old value, or destroy the disk and its data with ensure = "absent" and create it again`
)

// initialVolume is what a task says about the first content of a volume. The slot is "" for a container's image.
type initialVolume struct{ slot, image, checksum, format string }

// argument is the name of one of the volume's arguments in a record.
func (v initialVolume) argument(name string) string {
	if v.slot == "" {
		return name
	}
	return "disk." + v.slot + "." + name
}

// urlLogin matches a URL, with the parts around its login and before its query.
var urlLogin = lazy.Compile(`^((?i:https?)://)(?:[^/]*@)?([^?#]*).*$`)

// arguments describes the volume. g is the guest as it is, and r its record.
func (v initialVolume) arguments(t module.Target, g guest.Guest, r applied.Record) []applied.Argument {
	image := applied.Argument{Name: v.argument("image"), Value: urlLogin.ReplaceAllString(v.image, "$1$2"), Fix: recreateDisk}
	if v.slot == "" {
		image.Fix = recreateGuest
	}
	checksum := applied.Argument{Name: v.argument("checksum"), Fix: image.Fix}
	if strings.HasPrefix(v.checksum, "sha") { // a list may move, and its entries change without an edit
		checksum.Value = strings.ToLower(v.checksum)
	}
	algorithm, _, _ := strings.Cut(checksum.Value, ":")
	sum := r.Value(checksum.Name)
	if r.Compare(image) == applied.Edited {
		image.InEffect = sum != "" && sum == checksum.Value || sameImage(t, r.Value(image.Name), image.Value)
	}
	checksum.InEffect = !strings.HasPrefix(sum, algorithm) && (image.InEffect || r.Compare(image) != applied.Edited)
	have := lists.First(g.Volumes, func(have guest.Volume) bool { return have.Key == v.slot })
	return []applied.Argument{image, checksum, {
		Name: v.argument("format"), Value: v.format, InEffect: have.Format == v.format,
		Fix: fmt.Sprintf("on file-based storage, convert the disk on %s: qm disk move %d %s %s --format %s --delete 1", g.Node, g.ID, v.slot, have.Storage, v.format),
	}}
}

// sameImage reports whether two names stand for one image: a file that has moved to another storage, or a template of
// pveam whose version the site leaves open.
func sameImage(t module.Target, recorded, declared string) bool {
	if recorded == "" || strings.Contains(recorded+declared, "://") {
		return false
	}
	template, _, _ := strings.Cut(path.Base(recorded), "_")
	if path.Base(recorded) == path.Base(declared) || declared == template {
		return true
	}
	site := t.Tasks().SiteTasks()
	if !strings.HasPrefix(path.Base(declared), template+"_") || site == nil {
		return false
	}
	return recorded == template || slices.Contains(site(t.Cluster().Nodes, "image").Values("template"), template)
}

// creationArguments are the arguments that apply only at creation, except root's credentials. g is the guest as it is,
// and r its record. Both are empty for a new guest.
func (l *lifecycle) creationArguments(t module.Target, g guest.Guest, r applied.Record) []applied.Argument {
	migrate := fmt.Sprintf("migrate the VM on %s: qm migrate %d %s --online --with-local-disks", g.Node, l.ID, l.Node)
	if l.kind == guest.CT {
		migrate = fmt.Sprintf("migrate the container on %s, which restarts it: pct migrate %d %s --restart", g.Node, l.ID, l.Node)
	}
	drive := lists.First(g.Volumes, func(v guest.Volume) bool { return v.CloudInit })
	args := []applied.Argument{
		{Name: "node", Value: string(l.Node), InEffect: g.Node == string(l.Node), Fix: migrate},
		{
			Name: "cloud_init.storage", Value: l.cloudInitStorage, InEffect: drive.Key == "" || drive.Storage == l.cloudInitStorage,
			Fix: fmt.Sprintf("shut the VM down, delete the drive on %s with qm set %d --delete %s, and apply again", g.Node, l.ID, drive.Key),
		},
	}
	if l.Clone != 0 {
		const moveDisks = "move the guest's disks with a move_disk task"
		disks := lists.Filter(g.Volumes, func(v guest.Volume) bool { return v.Storage != "" && !v.CDROM && !v.Unused && !v.Detached })
		linked := slices.ContainsFunc(disks, func(v guest.Volume) bool { return linkedVolume.MatchString(v.File) })
		full := applied.Argument{Name: "full", Value: map[bool]string{true: "true"}[l.Full], InEffect: !linked, Fix: moveDisks}
		if !l.Full && r.Value(full.Name) == "true" {
			full = applied.Argument{Name: full.Name, Value: "false", InEffect: linked, Fix: recreateGuest}
		}
		args = append(args,
			applied.Argument{Name: "clone", Value: strconv.Itoa(l.Clone), Fix: recreateGuest},
			full,
			applied.Argument{
				Name: "storage", Value: l.Storage, Fix: moveDisks,
				InEffect: !slices.ContainsFunc(disks, func(v guest.Volume) bool { return v.Storage != l.Storage }),
			})
	}
	for _, v := range l.initial {
		args = append(args, v.arguments(t, g, r)...)
	}
	return args
}

// linkedVolume matches a volume that depends on a template's. A clone on LVM-thin does not.
var linkedVolume = lazy.Compile(`[:/]base(?:vol)?-\d+-[^/]+/`)

func recordName(id int) string { return "guest-" + strconv.Itoa(id) }

// The entries that tie a record to one guest among those that have had its ID. A creation cannot know them yet.
const (
	recordedKind = "@kind"
	recordedName = "@name"
	recordedUUID = "@uuid"
	recordedMACs = "@macs"
)

// recordOf reads a guest's record. It is empty if it describes an earlier guest with the same ID.
func recordOf(ctx context.Context, t module.Target, node string, id guestconf.Identity) (applied.Record, error) {
	r, err := applied.Read(ctx, t, node, recordName(id.ID))
	recorded := guestconf.Identity{
		Kind: guest.Kind(r.Value(recordedKind)), ID: id.ID, Name: r.Value(recordedName),
		UUID: r.Value(recordedUUID), MACs: strings.Fields(r.Value(recordedMACs)),
	}
	if recorded.Kind != "" && !recorded.Same(id) {
		r = r.Cleared()
	}
	return r, err
}

func withIdentity(r applied.Record, id guestconf.Identity) applied.Record {
	return r.Without(recordedName, recordedUUID, recordedMACs).With(
		applied.Argument{Name: recordedKind, Value: string(id.Kind)},
		applied.Argument{Name: recordedName, Value: id.Name},
		applied.Argument{Name: recordedUUID, Value: id.UUID},
		applied.Argument{Name: recordedMACs, Value: strings.Join(lists.SortedSet(id.MACs), " ")},
	)
}

// recordCreation begins the record of a new guest. It comes before the creation, so that no interruption can lose it.
func (l *lifecycle) recordCreation(ctx context.Context, t module.Target, node string) error {
	args := l.creationArguments(t, guest.Guest{}, applied.Record{})
	if l.Clone == 0 {
		return applied.Created(recordName(l.ID), append(args, l.root.password(), l.root.keys())...).Write(ctx, t, node)
	}
	if l.root.declared() { // a clone starts with its source's credentials
		src, err := observe(ctx, t, l.Clone)
		if err != nil {
			return err
		}
		r, err := recordOf(ctx, t, node, src.config().Identity(src.ID))
		if err != nil {
			return err
		}
		for _, name := range []string{rootPassword, rootKeys} {
			args = append(args, applied.Argument{Name: name, Value: r.Value(name)})
		}
	}
	return applied.Created(recordName(l.ID), args...).Write(ctx, t, node)
}

// compareCreation reports the edits that an existing guest cannot get, and adds the change of root's credentials to the
// task's changes.
func (p *planning) compareCreation(changes []module.Change) ([]module.Change, error) {
	g, there := p.Guest(p.ID)
	isSet := func(a applied.Argument) bool { return a.Value != "" }
	switch {
	case p.Ensure == "absent":
		return changes, nil
	case !there || creationLock(g) || halfRestored(g, p.texts[g.ID]):
		return p.planNewRoot(changes), nil
	case offline.Skips(p.t, g.Node), !p.t.Selected(g.Node) && !p.comparing:
		return changes, nil
	case !p.root.declared() && !slices.ContainsFunc(p.creationArguments(p.t, g, applied.Record{}), isSet):
		return changes, nil
	}
	id := guestconf.Parse(g.Kind, p.texts[g.ID]).Identity(g.ID)
	r, err := recordOf(p.ctx, p.t, p.From, id)
	if err != nil {
		return nil, err
	}
	r = p.recordNewDisks(g, r, changes)
	r = r.Review(p.t, g.String(), "", p.creationArguments(p.t, g, r)...)
	r, changes = p.planRoot(g, r, changes)
	if !g.Unfinished { // a new clone may still get another MAC address
		withIdentity(r, id).WriteAfterRun(p.t, p.From)
	}
	return changes, nil
}

// recordNewDisks makes the change that fills an empty slot record the disk's arguments first. It returns the record as it
// is then.
func (p *planning) recordNewDisks(g guest.Guest, r applied.Record, changes []module.Change) applied.Record {
	fills := false
	for _, v := range p.initial {
		if v.slot != "" && !slices.ContainsFunc(g.Volumes, func(have guest.Volume) bool { return have.Key == v.slot && !have.Detached }) {
			args := v.arguments(p.t, g, applied.Record{})
			r, fills = r.Without(lists.Map(args, func(a applied.Argument) string { return a.Name })...).With(args...), true
		}
	}
	at := slices.IndexFunc(changes, func(c module.Change) bool { return c.ID == guestID(g.ID) || c.ID == sitegate.CreationID(g.ID) })
	if fills && at >= 0 {
		node := p.From
		changes[at].Apply = members.InOrder(func(ctx context.Context, t module.Target) error { return r.Write(ctx, t, node) }, changes[at].Apply)
	}
	return r
}
