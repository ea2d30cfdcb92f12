package storage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/vfs"
)

// States of a data set, which are kept among its local properties. A snapshot is "@NAME", with the tags of its holds.
const (
	stateMountedAt = "!mounted at"
	stateLocked    = "!locked"
	stateOrigin    = "!origin"
)

// withZFS works on a copy of the data sets, and stores it. Those that are new to it are mounted first, as by an import.
func (n *Node) withZFS(do func(c *zfsCall)) {
	n.zfsRuns.Lock()
	defer n.zfsRuns.Unlock()
	c := &zfsCall{node: n, all: zfsSets{}, options: map[rune][]string{}}
	for _, name := range n.names() {
		c.all[name] = maps.Clone(n.zfsSets[name])
		if c.all[name] == nil {
			c.all[name] = map[string]string{}
			if n.compression != nil && n.compression(name) != "" && n.compression(name) != "on" {
				c.all[name]["compression"] = n.compression(name)
			}
			_ = c.mount(name) // then it shows as not mounted
		}
		c.noticeUnmount(name)
	}
	do(c)
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.zfsSets = c.all
	n.pools = slices.DeleteFunc(slices.Clone(n.pools), func(name string) bool { return c.all[name] == nil })
}

func (n *Node) importPools() { n.withZFS(func(*zfsCall) {}) }

func (c *zfsCall) files() *vfs.Tree { return c.node.n.Machine().FS }

func (c *zfsCall) noticeUnmount(name string) {
	if at := c.all[name][stateMountedAt]; at != "" && c.files().Mounted(at) == nil {
		delete(c.all[name], stateMountedAt)
	}
}

// boot forgets the keys, and mounts what needs none.
func (c *zfsCall) boot() {
	for name, local := range c.all {
		if at := local[stateMountedAt]; at != "" {
			_ = c.files().Unmount(at) // another data set was mounted over it
		}
		delete(local, stateMountedAt)
		if c.all.encryptionRoot(name) == name {
			local[stateLocked] = "yes"
		}
	}
	_ = c.mountAll() // the boot goes on
}

func (c *zfsCall) mountAll() (err error) {
	for _, name := range c.all.outerFirst(slices.Collect(maps.Keys(c.all))) {
		if c.all.value(name, "canmount") == "on" && !c.all.locked(name) {
			err = errors.Join(err, c.mount(name))
		}
	}
	return err
}

func (all zfsSets) outerFirst(names []string) []string {
	return slices.SortedFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(cmp.Compare(all.value(a, "mountpoint"), all.value(b, "mountpoint")), cmp.Compare(a, b))
	})
}

// encryptionRoot is the data set whose key another needs; "" without encryption.
func (all zfsSets) encryptionRoot(name string) string {
	for ; name != "." && all.value(name, "encryption") != "off"; name = path.Dir(name) {
		if all[name]["keyformat"] != "" {
			return name
		}
	}
	return ""
}

func (all zfsSets) locked(name string) bool { return all[all.encryptionRoot(name)][stateLocked] != "" }

// mount does nothing for a data set that is mounted, or has no place.
func (c *zfsCall) mount(name string) error {
	at := c.all.value(name, "mountpoint")
	if !path.IsAbs(at) || c.all.value(name, "canmount") == "off" || c.all[name][stateMountedAt] != "" {
		return nil
	}
	entries, missing := c.files().ReadDir(at)
	_, outer := c.files().MountOf(at)
	holder, _ := outer.(*mount)
	switch {
	case c.all.locked(name):
		return fmt.Errorf("cannot mount '%s': encryption key not loaded", name)
	case len(entries) > 0 && c.all.value(name, "overlay") == "off":
		return fmt.Errorf("cannot mount '%s': directory is not empty", at)
	case missing != nil && holder != nil && c.all[holder.source] != nil && c.all.value(holder.source, "readonly") == "on":
		return fmt.Errorf("cannot mount '%s': failed to create mountpoint: Read-only file system", at)
	}
	n := c.node
	if n.zfsFiles[name] == nil {
		n.zfsFiles[name] = vfs.NewMem(n.n.Machine().Now)
	}
	err := c.files().Mount(at, &mount{Mem: n.zfsFiles[name], source: name, kind: "zfs", total: c.poolBytes()})
	if err == nil {
		c.all[name][stateMountedAt] = at
	}
	return err
}

func (c *zfsCall) unmount(name string) error {
	at := c.all[name][stateMountedAt]
	if at == "" {
		return nil
	}
	if c.busy(at) {
		return fmt.Errorf("cannot unmount '%s': pool or dataset is busy", at)
	}
	delete(c.all[name], stateMountedAt)
	return c.files().Unmount(at)
}

// busy reports whether something is mounted in a file system, or works there.
func (c *zfsCall) busy(at string) bool {
	used := c.files().Mounts()
	for _, p := range c.node.n.Machine().Processes() {
		dir, _ := c.files().Readlink(fmt.Sprintf("/proc/%d/cwd", p.PID)) // it has ended
		used = append(used, dir+"/")
	}
	return slices.ContainsFunc(used, func(file string) bool { return strings.HasPrefix(file, at+"/") })
}

// removeMountPoint removes the directory of an unmounted data set, unless somebody has chosen it.
func (c *zfsCall) removeMountPoint(name string) {
	if at := c.all.value(name, "mountpoint"); c.all[name]["mountpoint"] == "" && path.IsAbs(at) {
		_ = c.files().Remove(at) // it stays if it holds something
	}
}

// followers are a data set and those that inherit its mount point, the outer ones first.
func (all zfsSets) followers(top string) []string {
	return all.outerFirst(slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(name string) bool {
		for name != top && name != "." && all[name]["mountpoint"] == "" {
			name = path.Dir(name)
		}
		return name != top
	}))
}

// remounting gives a data set new local properties while it and its followers are unmounted.
func (c *zfsCall) remounting(top string, local map[string]string) (err error) {
	names := c.all.followers(top)
	wasAt := lists.Map(names, func(name string) string { return c.all[name][stateMountedAt] })
	moves := local["mountpoint"] != c.all[top]["mountpoint"]
	for _, name := range slices.Backward(names) {
		if err == nil {
			err = c.unmount(name)
		}
	}
	if err == nil {
		c.removeMountPoint(top)
		delete(local, stateMountedAt)
		c.all[top] = local
	}
	for i, name := range names {
		if wasAt[i] != "" || (moves && c.all.value(name, "canmount") == "on") {
			c.mountOrComplain(name)
		}
	}
	return err
}

// mountOrComplain is for commands that succeed even if the mount fails.
func (c *zfsCall) mountOrComplain(name string) {
	if err := c.mount(name); err != nil && !c.all.locked(name) {
		fmt.Fprintln(c.Stderr, err)
	}
}

func (c *zfsCall) mountCommand() error {
	if c.options['l'] != nil {
		if err := c.loadKey(); err != nil {
			return err
		}
	}
	if c.options['a'] != nil {
		return c.mountAll()
	}
	names, err := c.chosen(c.words)
	for _, name := range names {
		switch at := c.all[name][stateMountedAt]; {
		case len(c.words) > 0 && at != "":
			err = fmt.Errorf("cannot mount '%s': filesystem already mounted", name)
		case len(c.words) > 0:
			err = c.mount(name)
		case at != "":
			c.Printf("%-30s  %s\n", name, at)
		}
	}
	return err
}

func (c *zfsCall) unmountCommand() error {
	top := cmp.Or(c.words...)
	if c.all[top][stateMountedAt] == "" {
		return fmt.Errorf("cannot unmount '%s': not currently mounted", top)
	}
	for _, name := range slices.Backward(c.all.followers(top)) {
		if err := c.unmount(name); err != nil {
			return err
		}
	}
	if c.options['u'] != nil {
		return c.unloadKey()
	}
	return nil
}

// readKey takes every file for the right key.
func (c *zfsCall) readKey(location string) error {
	if file, ok := strings.CutPrefix(location, "file://"); ok {
		if _, err := c.files().Stat(file); err != nil {
			return errors.New("failed to open key material file: No such file or directory")
		}
	}
	return nil
}

func (c *zfsCall) loadKey() error {
	names, err := c.chosen(c.words)
	for _, name := range names {
		root := c.all[c.all.encryptionRoot(name)]
		if err := c.readKey(cmp.Or(cmp.Or(c.options['L']...), root["keylocation"])); err != nil {
			return err
		}
		if c.options['n'] == nil {
			delete(root, stateLocked)
		}
	}
	return err
}

func (c *zfsCall) unloadKey() error {
	root := cmp.Or(c.words...)
	if c.all[root] == nil || c.all.encryptionRoot(root) != root {
		return fmt.Errorf("key unload error: '%s' is not an encryption root", root)
	}
	for name, local := range c.all {
		if c.all.encryptionRoot(name) == root && local[stateMountedAt] != "" {
			return fmt.Errorf("key unload error: '%s' is busy", root)
		}
	}
	c.all[root][stateLocked] = "yes"
	return nil
}
