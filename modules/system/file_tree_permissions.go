package system

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
)

var (
	// managedTree matches the directories whose permissions belong to the kernel, to Proxmox VE or to Ceph.
	managedTree = lazy.Compile(`^/(etc/pve|proc|sys|var/lib/ceph)(/|$)`)
	// containerVolume matches a path in a container's file system, and captures the container's ID.
	containerVolume = lazy.Compile(`(?:/(?:subvol|basevol)-|^/var/lib/lxc/)(\d+)\b`)
)

// planPermissions plans the owner, group and mode of a directory and of each path below it.
func (a fileArgs) planPermissions(ctx context.Context, t module.Target, logins *login.Guard, now state) ([]module.Change, error) {
	root := now.afterPlanned(t, a.Path)
	gate := "change the permissions of " + a.Path + " and everything in it"
	if systemTree.MatchString(root.path) || managedTree.MatchString(root.path) {
		return nil, &module.Refusal{
			Host: t.Host().Name, Gate: gate, Saw: "the system depends on the permissions in " + root.path, Fix: "specify another directory",
		}
	}
	a.DirectoryMode = cmp.Or(a.DirectoryMode, a.Mode)
	top := a.below(".", "directory")
	top.Parents = a.Parents
	top.claim(t, root.path, content{})
	all, err := top.planPath(ctx, t, logins, now, content{})
	if err != nil || root.kind != "directory" {
		return all, err
	}
	entries, err := a.findDiffering(ctx, t, now, root)
	if err != nil || len(entries) == 0 {
		return all, err
	}
	if err := a.refuseEntries(t.Host().Name, gate, entries); err != nil {
		return nil, err
	}
	cleared, err := taking{gate: gate, path: root.path, users: usersBesidesMounts, owner: a.Owner, allowed: a.AllowInUse}.check(ctx, t)
	if err != nil {
		return nil, err
	}
	changes, err := planEntries(ctx, t, logins, a.Path, root, entries)
	if err != nil {
		return nil, err
	}
	return predict(append(all, changes...), cleared.coming), nil
}

func usersBesidesMounts(h *inuse.Host, dir string) []inuse.Use {
	return slices.DeleteFunc(h.OfTree(dir), func(u inuse.Use) bool { return u.Kind == "mount" })
}

// findDiffering lists the paths below a directory that need a change. It leaves out mount points and their contents.
func (a fileArgs) findDiffering(ctx context.Context, t module.Target, now, root state) (entries []*treeEntry, err error) {
	states, err := a.foreseeTree(ctx, t, now, root)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.SortedFunc(maps.Keys(states), byDirectory) {
		have := states[name]
		have.ownersChecked = true // the top directory has the same
		have.unmounted = root.unmounted
		one := a.below(name, have.kind)
		one.Target = have.target
		one.Mode = one.modeFor(have, content{})
		if todo, _ := compareFile(have, one, content{}); !todo.nothing() { // the kinds are equal, so there is no error
			entries = append(entries, &treeEntry{name: name, args: one, have: have})
		}
	}
	if len(entries) == 0 {
		return nil, nil
	}
	host, err := inuse.Read(ctx, t, t.Host().Name, root.path)
	if err != nil {
		return nil, err
	}
	// find -xdev lists mount points, and enters a bind mount of the same file system.
	return slices.DeleteFunc(entries, func(e *treeEntry) bool {
		return strings.HasPrefix(host.MountPoint(e.have.path), root.path+"/")
	}), nil
}

// refuseEntries refuses too many changes, and changes in a container's file system.
func (a fileArgs) refuseEntries(host, gate string, entries []*treeEntry) error {
	for _, e := range entries {
		for _, m := range containerVolume.FindAllStringSubmatch(e.have.path, 1) {
			if guest := "guest " + m[1]; !slices.Contains(a.AllowInUse, guest) {
				return module.WithOverride(&module.Refusal{
					Host: host, Gate: gate, Saw: printable(e.have.path) + " belongs to a volume of " + guest, Fix: "run the task inside the guest",
				}, permit.List("allow_in_use", guest))
			}
		}
	}
	if len(entries) > treeLimit {
		return &module.Refusal{
			Host: host, Gate: gate, Saw: fmt.Sprintf("%d paths need a change", len(entries)),
			Want: fmt.Sprintf("at most %d paths, because the plan lists every path", treeLimit), Fix: "use a task for each subdirectory",
		}
	}
	return nil
}
