package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/pvetool"
)

// vdev is a top-level device of a ZFS pool: a disk, or a mirror or RAIDZ of some.
type vdev struct {
	kind  string // "", "mirror", "raidz1" …
	parts []string
}

// raidLevels are Proxmox's RAID levels without dRAID, with the kind of their vdevs and the fewest disks.
var raidLevels = map[string]struct {
	kind  string
	least int
}{
	"single": {"", 1}, "mirror": {"mirror", 2}, "raid10": {"mirror", 4},
	"raidz": {"raidz1", 3}, "raidz2": {"raidz2", 4}, "raidz3": {"raidz3", 5},
}

// labelZFS partitions a whole disk as ZFS does. The lock is held.
func (d *Disks) labelZFS(on *device, pool string) *block {
	d.label(on)
	data := d.addPart(on, on.size-9*mib, "zfs_member", "Solaris /usr & Apple ZFS")
	data.label = pool
	d.addPart(on, 8*mib, "", "Solaris reserved 1")
	return data
}

// Pools lists the ZFS pools that were created on the disks, each with its devices as zpool status -PL indents them.
func (d *Disks) Pools() map[string][]string {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := map[string][]string{}
	for name, vdevs := range d.pools {
		for i, v := range vdevs {
			indent := "  "
			if v.kind != "" {
				out[name], indent = append(out[name], fmt.Sprintf("  %s-%d", v.kind, i)), "    "
			}
			for _, part := range v.parts {
				out[name] = append(out[name], indent+"/dev/"+part)
			}
		}
	}
	return out
}

// Compression returns the compression that a ZFS pool was created with; "" if none was given.
func (d *Disks) Compression(pool string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.compression[pool]
}

// ThinPools lists the thin pools that were created on the disks, each after its volume group: "data", "data/thin".
func (d *Disks) ThinPools() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []string
	for _, g := range d.sortedGroups() {
		for _, v := range g.volumes {
			if v.thin {
				out = append(out, g.name, v.name)
			}
		}
	}
	return out
}

// addPoolPaths adds the calls that create pools. They check the disks first, and do the work in a task.
func (d *Disks) addPoolPaths(api *pvetool.API, tasks *pvetool.Tasks, node string) {
	add := func(path, kind, list string, more []string, create func(name string, on []*device, o map[string]string) error) {
		options := map[string]pvetool.Option{"name": {}, list: {}}
		for _, name := range more {
			options[name] = pvetool.Option{}
		}
		api.Handle(pvetool.Route{
			Verb: "create", Path: "/nodes/" + node + "/disks/" + path, Options: options, Required: []string{"name", list},
			Do: func(ctx context.Context, r pvetool.Request) (any, error) {
				o := r.Options.Values
				on, err := d.unused(r, o[list])
				if err != nil {
					return nil, err
				}
				upid, code := tasks.Run(ctx, r.Proc, &pvetool.Task{Kind: kind, ID: o["name"]}, func(context.Context, io.Writer) error {
					defer d.link()
					d.mu.Lock()
					defer d.mu.Unlock()
					return create(o["name"], on, o)
				})
				if code != 0 {
					return nil, pvetool.ErrKilled
				}
				return upid, nil
			},
		})
	}
	add("zfs", "zfscreate", "devices", []string{"raidlevel", "ashift", "compression"}, d.createZFS)
	add("lvmthin", "lvmthincreate", "device", nil, d.createThin)
}

// unused resolves a list of disks that must be local and free.
func (d *Disks) unused(r pvetool.Request, list string) ([]*device, error) {
	var out []*device
	for path := range strings.SplitSeq(list, ",") {
		name := d.Resolve(r.Proc.View(), path)
		d.mu.Lock()
		on := d.byName(name)
		used := on != nil && d.used(&on.block, on) != ""
		d.mu.Unlock()
		switch {
		case on == nil || on.spec.LUN != "":
			return nil, fmt.Errorf("'%s' is not a valid local disk", path)
		case used:
			return nil, fmt.Errorf("device '/dev/%s' is already in use", name)
		}
		out = append(out, on)
	}
	return out, nil
}

// createZFS makes a pool. The lock is held.
func (d *Disks) createZFS(name string, on []*device, o map[string]string) error {
	raid := o["raidlevel"]
	level, known := raidLevels[raid]
	switch {
	case !known:
		return fmt.Errorf("the RAID level '%s' is not simulated", raid)
	case d.pools[name] != nil:
		return fmt.Errorf("pool '%s' already exists on node '%s'", name, d.m.Name())
	case len(on) < level.least || raid == "single" && len(on) > 1 || raid == "raid10" && len(on)%2 != 0:
		return errors.New("wrong number of disks for " + raid)
	}
	d.compression[name] = o["compression"]
	width := len(on)
	if raid == "raid10" {
		width = 2
	}
	for some := range slices.Chunk(on, width) {
		v := vdev{kind: level.kind}
		for _, one := range some {
			v.parts = append(v.parts, d.labelZFS(one, name).name)
		}
		d.pools[name] = append(d.pools[name], v)
	}
	return nil
}

// createThin makes a volume group with a thin pool of the same name. The lock is held.
func (d *Disks) createThin(name string, on []*device, _ map[string]string) error {
	if d.vgs[name] != nil {
		return fmt.Errorf("volume group with name '%s' already exists on node '%s'", name, d.m.Name())
	}
	d.wipe(&on[0].block)
	if err := d.createGroup(name, &on[0].block); err != nil {
		return err
	}
	_, free := d.vgs[name].size()
	free -= 128 * mib
	v, err := d.createVolume(name, name, free-2*min(max(free/100, gib), 16*gib), nil)
	if err == nil {
		v.thin = true
	}
	return err
}

// Pool is a ZFS pool or a thin pool on whole disks.
type Pool struct {
	Pool string `json:"pool"`
	// Type is "zfspool" or "lvmthin", and RAID is Proxmox's level of a ZFS pool.
	Type string `json:"type"`
	RAID string `json:"raid,omitempty"`
	// Disks are paths in /dev.
	Disks []string `json:"disks"`
}

// LayOut creates a pool before the machine starts. An unknown disk is added, as if it had replaced the one that is named.
func (d *Disks) LayOut(pool Pool) {
	var names []string
	for _, path := range pool.Disks {
		names = append(names, d.Resolve(d.m.FS.As(0), path))
	}
	defer d.link()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pools[pool.Pool] != nil || len(names) == 0 {
		return
	}
	var on []*device
	for _, name := range names {
		one := d.byName(name)
		if one == nil || d.used(&one.block, one) != "" {
			spec := Spec{Device: "vd" + letters(len(d.disks))}.withDefaults(len(d.disks))
			one = &device{block: block{name: spec.Device, size: spec.Size}, spec: spec}
			d.disks = append(d.disks, one)
		}
		on = append(on, one)
	}
	create := d.createZFS
	if pool.Type == "lvmthin" {
		create = d.createThin
	}
	_ = create(pool.Pool, on, map[string]string{"raidlevel": pool.RAID}) // the task with this layout is refused too
}
