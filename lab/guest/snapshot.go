package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// Snapshots follow pve-guest-common 6.0.2, AbstractConfig.pm. They hold the config, and the disk of the machine inside (snapshot_content.go).

var snapshotName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{1,39}$`)
})

// disksOf lists the volumes in use that hold a guest's data.
func (k *kind) disksOf(values map[string]string) []drive {
	return slices.DeleteFunc(k.drivesOf(values), func(d drive) bool { return d.cdrom || d.unused })
}

// copyOnWrite reports whether a storage has snapshots and linked clones of its own.
func (s *storage) copyOnWrite() bool {
	return s != nil && slices.Contains([]string{"lvmthin", "zfspool", "zfs", "rbd", "btrfs"}, s.kind)
}

// changeUnlocked is change for a guest whose config holds no lock.
func (c *call) changeUnlocked(ctx context.Context, edit func(*Config) error) error {
	return c.change(ctx, c.k, c.id, func(conf *Config) error {
		if err := locked(c.k, conf); err != nil {
			return err
		}
		return edit(conf)
	})
}

func takeSnapshot(ctx context.Context, c *call) int {
	name := c.args[0]
	switch {
	case !snapshotName().MatchString(name):
		return c.fail(pvetool.Invalid("snapname", "invalid format - invalid configuration ID '"+name+"'"))
	case name == "current" || strings.EqualFold(name, "pending"):
		return c.fail(fmt.Errorf("unable to use snapshot name '%s' (reserved name)", strings.ToLower(name)))
	case c.o.Is("vmstate") && c.runs(c.id):
		return c.fail(errors.New("snapshots of a machine's memory are not simulated"))
	}
	return c.task(ctx, c.k.task+"snapshot", func(ctx context.Context, say func(string)) error {
		err := c.changeUnlocked(ctx, func(conf *Config) error {
			if err := c.canSnapshot(conf, name); err != nil {
				return err
			}
			if c.k == vm {
				for _, d := range vm.disksOf(conf.Values) {
					say(fmt.Sprintf("snapshotting 'drive-%s' (%s)", d.key, d.file))
				}
			}
			snap := maps.Clone(conf.Values)
			maps.DeleteFunc(snap, func(key, _ string) bool { return outsideSnapshots(key) })
			snap["snaptime"] = strconv.FormatInt(c.m.Now().Unix(), 10)
			if note := c.o.Values["description"]; note != "" {
				snap["description"] = pvetool.EncodeText(note)
			}
			snap["snapstate"] = "prepare"
			conf.Snapshots[name] = snap
			conf.Values["lock"] = "snapshot"
			return nil
		})
		if err != nil {
			return err
		}
		c.saveContent(name)
		return c.finishSnapshot(ctx, func(conf *Config) {
			delete(conf.Snapshots[name], "snapstate")
			conf.Values["parent"] = name
		})
	})
}

// snapshotTime is how long a guest stays locked while its storage takes or deletes a snapshot.
const snapshotTime = 2 * time.Second

// finishSnapshot waits for the storage, and then edits and unlocks the config.
func (c *call) finishSnapshot(ctx context.Context, edit func(*Config)) error {
	if err := c.m.Sleep(ctx, snapshotTime); err != nil {
		return err
	}
	return c.change(ctx, c.k, c.id, func(conf *Config) error {
		edit(conf)
		delete(conf.Values, "lock")
		return nil
	})
}

// outsideSnapshots reports whether an option is neither saved nor rolled back.
func outsideSnapshots(key string) bool { return key == "description" || spareKey.MatchString(key) }

func (c *call) canSnapshot(conf *Config, name string) error {
	switch {
	case conf.is("template"):
		return errors.New("you can't take a snapshot if it's a template")
	case conf.Snapshots[name] != nil:
		return fmt.Errorf("snapshot name '%s' already used", name)
	}
	if !c.hasSnapshots(c.k, conf) {
		return errors.New("snapshot feature is not available")
	}
	return nil
}

// hasSnapshots reports whether all disks of a guest can have snapshots.
func (a *actor) hasSnapshots(k *kind, conf *Config) bool {
	all := a.storages()
	return !slices.ContainsFunc(k.disksOf(conf.Values), func(d drive) bool {
		sid, volume, ok := d.volume()
		return !ok || !all[sid].copyOnWrite() && formatOf(volume) != "qcow2"
	})
}

// apiFeature leaves out the nodes that have a VM's storages.
func (h *Host) apiFeature(r pvetool.Request, k *kind) (any, error) {
	_, conf, err := h.guestOf(r, k)
	switch {
	case err != nil:
		return nil, err
	case r.Options.Values["feature"] != "snapshot":
		return nil, errors.New("not simulated: any feature but snapshot")
	case h.byProgram(r.Proc).hasSnapshots(k, conf):
		return pvetool.Object{"hasFeature": 1}, nil
	}
	return pvetool.Object{"hasFeature": 0}, nil
}

func noSnapshot(name string) error { return fmt.Errorf("snapshot '%s' does not exist", name) }

func deleteSnapshot(ctx context.Context, c *call) int {
	name := c.args[0]
	return c.task(ctx, c.k.task+"delsnapshot", func(ctx context.Context, _ func(string)) error {
		if err := c.refuseNeededByReplication(name); err != nil {
			return err
		}
		err := c.changeUnlocked(ctx, func(conf *Config) error {
			if conf.Snapshots[name] == nil {
				return noSnapshot(name)
			}
			conf.Snapshots[name]["snapstate"] = "delete"
			conf.Values["lock"] = "snapshot-delete"
			return nil
		})
		if err != nil {
			return err
		}
		c.w.snapshots.Delete(snapshotKey{c.id, name})
		return c.finishSnapshot(ctx, func(conf *Config) {
			snap := conf.Snapshots[name]
			delete(conf.Snapshots, name)
			for _, child := range append(slices.Collect(maps.Values(conf.Snapshots)), conf.Values) {
				if child["parent"] != name {
					continue
				}
				if child["parent"] = snap["parent"]; child["parent"] == "" {
					delete(child, "parent")
				}
			}
		})
	})
}

// rollback stops the guest and restores a snapshot.
func rollback(ctx context.Context, c *call) int {
	name := c.args[0]
	return c.task(ctx, c.k.task+"rollback", func(ctx context.Context, say func(string)) error {
		err := c.changeUnlocked(ctx, func(conf *Config) error {
			if err := c.canRollBack(conf, name); err != nil {
				return err
			}
			conf.restore(c.k, name)
			return nil
		})
		if err == nil && c.runs(c.id) {
			err = c.halt(ctx, c.k, c.id, 0, true)
		}
		if err == nil {
			err = c.restoreContent(ctx, name)
		}
		if err == nil && c.o.Is("start") {
			err = c.launch(ctx, c.k, c.id, startOptions{}, say)
		}
		return err
	})
}

func (c *call) canRollBack(conf *Config, name string) error {
	switch state := conf.Snapshots[name]["snapstate"]; {
	case conf.is("template"):
		return errors.New("you can't rollback if vm is a template")
	case conf.Snapshots[name] == nil:
		return noSnapshot(name)
	case state != "":
		return fmt.Errorf("unable to rollback to incomplete snapshot (snapstate = %s)", state)
	}
	all := c.storages()
	for _, d := range c.k.disksOf(conf.Snapshots[name]) {
		if sid, _, _ := d.volume(); all[sid] != nil && all[sid].kind == "zfspool" && conf.Values["parent"] != name {
			return fmt.Errorf("can't rollback, '%s' is not most recent snapshot on '%s'", name, d.file)
		}
	}
	return nil
}

// restore makes a snapshot current. Volumes that were added since become unused.
func (c *Config) restore(k *kind, name string) {
	before := k.disksOf(c.Values)
	clear(c.Pending)
	maps.DeleteFunc(c.Values, func(key, _ string) bool { return !outsideSnapshots(key) })
	for key, value := range c.Snapshots[name] {
		if key != "snaptime" && !outsideSnapshots(key) {
			c.Values[key] = value
		}
	}
	c.Values["parent"] = name
	for _, d := range before {
		if !slices.ContainsFunc(k.drivesOf(c.Values), func(kept drive) bool { return kept.file == d.file }) {
			c.Values[c.freeKey("unused")] = d.file
		}
	}
}

// snapshotEntry is a row of the API's list of snapshots.
type snapshotEntry struct {
	Description string `json:"description"`
	Name        string `json:"name"`
	Parent      string `json:"parent,omitempty"`
	Time        int64  `json:"snaptime,omitempty"`
}

// snapshotList lists the snapshots by age, and then the current state.
func (c *Config) snapshotList() []snapshotEntry {
	var out []snapshotEntry
	for name, values := range c.Snapshots {
		at, _ := number(values["snaptime"]).(int64)
		out = append(out, snapshotEntry{Description: pvetool.DecodeText(values["description"]), Name: name, Parent: values["parent"], Time: at})
	}
	slices.SortFunc(out, func(a, b snapshotEntry) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Name, b.Name)) })
	return append(out, snapshotEntry{Description: "You are here!", Name: "current", Parent: c.Values["parent"]})
}

func listSnapshots(_ context.Context, c *call, conf *Config) int {
	all := conf.snapshotList()
	var branch func(parent string, depth int)
	branch = func(parent string, depth int) {
		for _, e := range all {
			if e.Parent != parent || depth > len(all) {
				continue
			}
			when := ""
			if e.Time != 0 {
				when = time.Unix(e.Time, 0).UTC().Format(time.DateTime)
			}
			note, _, _ := strings.Cut(cmp.Or(e.Description, "no-description"), "\n")
			c.p.Printf("%-31s %-23s %s\n", strings.Repeat(" ", depth)+"`-> "+e.Name, when, note)
			branch(e.Name, depth+1)
		}
	}
	branch("", 0)
	return 0
}
