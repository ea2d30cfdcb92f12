package provision

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// scratchVolume matches the volumes that Proxmox VE makes for itself.
var scratchVolume = lazy.Compile(`[:/]vm-\d+-(cloudinit|state-|fleece-)[^/]*$`)

// withoutDoubt refuses each sign of data that something blank would replace, unless allow_blank names it.
func (p *planning) withoutDoubt(look string, find func() []module.Diagnosis) error {
	if p.comparing {
		return nil
	}
	open := func() []module.Diagnosis { return slices.DeleteFunc(find(), p.allowed) }
	doubts := open()
	if len(doubts) > 0 && p.t.Performing() { // earlier tasks may have removed what the plan has seen
		p.surveyed().lists.Clear()
		doubts = open()
	}
	if len(doubts) == 0 {
		return nil
	}
	var saw, fix []string
	names := slices.Clone(p.AllowBlank)
	for _, d := range doubts {
		saw, fix, names = lists.AppendNew(saw, d.Saw), lists.AppendNew(fix, d.Fix), lists.AppendNew(names, d.Allow)
	}
	r := p.refuse(strings.Join(saw, "\n"), "no existing data that an empty guest or disk would replace", strings.Join(fix, "\n"))
	r.Look = look
	module.Offer(r, permit.List("allow_blank", names...))
	return r
}

func (p *planning) allowed(d module.Diagnosis) bool {
	return slices.ContainsFunc(p.AllowBlank, func(name string) bool {
		prefix, pattern := strings.CutSuffix(name, "*")
		return name == d.Allow || pattern && strings.HasPrefix(d.Allow, prefix)
	})
}

// checkID refuses a new guest under an ID that has a backup or volumes. Those of a leftover are its own.
func (p *planning) checkID(leftover bool) error {
	for _, name := range slices.Sorted(maps.Keys(p.earlier.storages)) {
		if s, _, _ := p.storage(name); slices.Contains(storage.Content(s), "backup") && !p.comparing {
			p.warnOnce(fmt.Sprintf("an earlier task sets up storage %s; if it contains backups with a new guest's ID, that guest will not be created", name))
		}
	}
	return p.withoutDoubt(fmt.Sprint("pvesm list STORAGE --vmid ", p.ID), func() []module.Diagnosis {
		found, unread := p.find(p.shelves("backup", "images", "rootdir"))
		var doubts []module.Diagnosis
		slices.SortStableFunc(found, func(a, b entry) int { return cmp.Compare(b.CTime, a.CTime) })
		if backup, ok := lists.Find(found, func(e entry) bool { return e.Content == "backup" }); ok {
			restore := "qmrestore %[1]s %[2]d"
			if strings.Contains(backup.Volid, "/vzdump-lxc-") || strings.Contains(backup.Volid, "/ct/") {
				restore = "pct restore %[2]d %[1]s"
			}
			doubts = append(doubts, module.Diagnosis{
				Allow: backup.Volid, Saw: fmt.Sprintf("guest %d does not exist, but has a backup: %s", p.ID, backup),
				Fix: "use another id, or restore the guest with restore_from, with pxrun apply recover, or with " + fmt.Sprintf(restore, backup.Volid, p.ID),
			})
		}
		for _, e := range found {
			if e.isDisk() && !leftover && !p.want.Names(e.Volid) {
				doubts = append(doubts, module.Diagnosis{
					Allow: e.Volid, Saw: fmt.Sprintf("guest %d does not exist, but has the volume %s", p.ID, e),
					Fix: "attach the volume with the \"volume\" argument of a disk's block, or destroy the volume with pvesm free",
				})
			}
		}
		return append(doubts, p.unlisted(unread)...)
	})
}

// unlisted are the doubts about what cannot be listed. A storage that is known to be away is one only if a backup job
// writes to it: otherwise every outage of a node would stop all new guests.
func (p *planning) unlisted(unread []shelf) (doubts []module.Diagnosis) {
	for _, at := range unread {
		saw := fmt.Sprintf("%s may contain guest data, but cannot be listed: %v", at, at.err)
		switch _, there, planned := p.storage(at.name); {
		case at.name != "tasks" && (planned || !there): // it is listed when an earlier task has mended it
		case errors.Is(at.err, errAway) && !p.takesBackups(at):
			p.warnOnce(saw)
		default:
			doubts = append(doubts, module.Diagnosis{Allow: "unlisted:" + at.String(), Saw: saw, Fix: "make the storage available"})
		}
	}
	return doubts
}

func (p *planning) takesBackups(at shelf) bool {
	jobs, err := p.backupJobs()
	return err != nil || slices.ContainsFunc(jobs, func(j backupJob) bool {
		return cmp.Or(j.Storage, "local") == at.name && (j.Node == "" || at.node == "" || j.Node == at.node)
	})
}

func (p *planning) warnOnce(text string) {
	if !p.t.Performing() && !module.Noted(p.t, text) {
		module.Note(p.t, text)
		p.t.Warn("", text)
	}
}

// checkSlots refuses a new volume in a slot whose disk may have been detached, moved or given to another guest.
func (p *planning) checkSlots(have guestconf.Config) error {
	slots := p.want.Vacant(have)
	if len(slots) == 0 {
		return nil
	}
	return p.withoutDoubt(fmt.Sprintf("%s config %d", p.kind.Tool(), p.ID), func() (doubts []module.Diagnosis) {
		types := map[guest.Kind][]string{guest.VM: {"qmmove", "qmdestroy"}, guest.CT: {"move_volume", "vzdestroy"}}[p.kind]
		found, unread := p.find(append(p.shelves("images", "rootdir"), p.taskShelves(types...)...))
		stored, born := map[string]int64{}, number(0)
		_, marked := cutMark(have, p.ID) // its volume without a slot is a copy that still runs, or was cut off
		for _, e := range found {
			if e.isDisk() && !marked {
				stored[e.Volid] = int64(e.Size)
			} else if e.Type == types[1] && !e.failed() { // older tasks are of another guest
				born = max(born, e.StartTime)
			}
		}
		src, _ := p.Guest(p.Clone)
		for _, slot := range slots {
			displaced := p.want.Displaced(have, slot, stored, src.Volumes...)
			for _, e := range found { // the ID of such a task is GUEST-SLOT>GUEST-SLOT
				from, to, given := strings.Cut(strings.TrimPrefix(e.ID, fmt.Sprint(p.ID, "-")), ">")
				if given && !e.failed() && e.StartTime > born && (from == slot || strings.HasPrefix(from, "unused")) {
					displaced[e.ID] = "is a task that reassigned a disk to guest " + strings.Replace(to, "-", ", as ", 1)
				}
			}
			maps.DeleteFunc(displaced, func(name, _ string) bool { return p.allowed(module.Diagnosis{Allow: name}) })
			doubts = append(doubts, slotDoubts(slot, displaced)...)
		}
		return append(doubts, p.unlisted(unread)...)
	})
}

// slotDoubts name all candidates in one line: a summary shows no more, and the first may be the wrong disk.
func slotDoubts(slot string, displaced map[string]string) []module.Diagnosis {
	names := slices.Sorted(maps.Keys(displaced))
	places := lists.Map(names, func(name string) string { return name + " " + displaced[name] })
	which := "this volume"
	if len(names) > 1 {
		which = "one of these volumes"
	}
	saw := fmt.Sprintf("%s would get a new volume, but %s", slot, strings.Join(places, "; "))
	fix := fmt.Sprintf("if %s is the intended disk, attach it as %s again, or declare its current slot", which, slot)
	return lists.Map(names, func(name string) module.Diagnosis { return module.Diagnosis{Allow: name, Saw: saw, Fix: fix} })
}

// failed reports whether a task has ended badly, or has died with its node.
func (e entry) failed() bool {
	return e.Status != "" && e.Status != "OK" && e.Status != "RUNNING" && !strings.HasPrefix(e.Status, "WARNINGS")
}

// checkWhole refuses to finish a marked guest that is not locked, and yet half-made: somebody may have unlocked it.
func (p *planning) checkWhole(g guest.Guest, have guestconf.Config) error {
	fix := fmt.Sprintf("destroy the incomplete guest, and apply again: %[1]s set %[2]d --protection 0 && %[1]s destroy %[2]d", g.Kind.Tool(), g.ID)
	return p.withoutDoubt(fmt.Sprintf("%s config %d; pvenode task list", g.Kind.Tool(), g.ID), func() (doubts []module.Diagnosis) {
		lacks := func(name, format string, args ...any) {
			doubts = append(doubts, module.Diagnosis{Allow: name,
				Saw: fmt.Sprintf("the creation of %s was interrupted, and ", g) + fmt.Sprintf(format, args...), Fix: fix})
		}
		src, there := p.Guest(p.Clone)
		if p.Clone != 0 && !there {
			lacks("source", "its clone source, guest %d, no longer exists, so pxrun cannot check that the clone is complete", p.Clone)
		}
		for _, v := range src.Volumes {
			if !v.Unused && !v.Detached && (!v.CDROM || v.CloudInit) && have.Next[v.Key] == "" && !p.want.Drops(v.Key) {
				lacks(v.Key, "%s of %s is missing from the clone", v.Key, src)
			}
		}
		// A new container loses its lock before it is set up, and a VM is a template before its disks are.
		if name := map[guest.Kind]string{guest.VM: "qmtemplate", guest.CT: "vzcreate"}[g.Kind]; g.Template == (g.Kind == guest.VM) {
			if task, err := lastTask(p.ctx, p.t, g, name); err != nil {
				lacks(name, "its tasks cannot be read: %v", err)
			} else if task.failed() && (g.Template || p.Clone == 0) {
				lacks(name, "its task %s has ended with: %s", name, task.Status)
			}
		}
		return doubts
	})
}
