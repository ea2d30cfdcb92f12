package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/zclconf/go-cty/cty"
)

const thinPool = "lvmthin"

// localDiskModule can also list a node's pools, for an import.
type localDiskModule struct{ module.Module }

// Existing implements object.Source. It leaves out what the installer makes.
func (localDiskModule) Existing(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error) {
	n := &nodeDisks{Node: ceph.ReadNode(ctx, node, conn), answers: map[string]string{}}
	if n.Err != nil {
		return nil, n.Err
	}
	results, err := conn.Batch(ctx, []transport.Command{poolProbe(thinPool), poolProbe(zfsPool)})
	if err != nil {
		return nil, err
	}
	if why := n.parse(results[0]); why != "" {
		return nil, errors.New(why)
	}
	tasks := n.thinPools()
	if !slices.ContainsFunc(n.devices, func(d device) bool { return d.FS == "zfs_member" }) {
		return tasks, nil // the node may not even have ZFS
	}
	if why := n.parse(results[1]); why != "" {
		return nil, errors.New(why)
	}
	return append(tasks, n.zfsPools()...), nil
}

func (n *nodeDisks) zfsPools() (tasks []object.Declared) {
	for line := range strings.Lines(n.answers["pools"]) {
		name, found := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "  pool: ")
		if found && name != "rpool" {
			pool, _ := parseZpool(n.answers["pools"], name)
			tasks = append(tasks, n.declare(localDiskArgs{Pool: name, Type: zfsPool, RAID: pool.raid()}, pool.devices))
		}
	}
	return tasks
}

func (n *nodeDisks) thinPools() (tasks []object.Declared) {
	for _, lv := range n.rows("pools", 3) {
		group, name := lv[0], lv[1]
		if group == "pve" || !strings.HasPrefix(lv[2], "t") {
			continue
		}
		var devices []string
		for _, pv := range n.rows("pvs", 4) {
			if pv[1] == group && name == group {
				devices = append(devices, pv[0])
			}
		}
		tasks = append(tasks, n.declare(localDiskArgs{Pool: name, Type: thinPool}, devices))
	}
	return tasks
}

// declare writes the task of a pool, if the module could make that again.
func (n *nodeDisks) declare(a localDiskArgs, devices []string) object.Declared {
	for _, path := range devices {
		if name := n.wholeDisk(path); name != "" {
			a.Disks = append(a.Disks, name)
		}
	}
	task := object.Declared{Name: a.Pool + "_" + n.Host}
	onWholeDisks := len(devices) > 0 && len(a.Disks) == len(devices)
	knownLayout := a.Type == thinPool || fewestDisks[a.RAID] > 0
	if !onWholeDisks || !knownLayout || a.Validate() != nil {
		task.Notes = []string{fmt.Sprintf("not imported: the pool %s of %s, because the local_disk module cannot create this pool layout; "+
			"create it manually before a recovery", a.Pool, n.Host)}
		return task
	}
	task.Args = []object.Arg{{Name: "pool", Value: cty.StringVal(a.Pool)}, {Name: "type", Value: cty.StringVal(a.Type)}}
	if a.RAID != "" {
		task.Args = append(task.Args, object.Arg{Name: "raid", Value: cty.StringVal(a.RAID)})
	}
	task.Args = append(task.Args, object.Arg{Name: "disks", Value: object.Texts(a.Disks)})
	return task
}

// wholeDisk is the most lasting name of the disk with a device; "" if the disk holds anything else.
func (n *nodeDisks) wholeDisk(path string) string {
	for i := range n.Disks {
		d := &n.Disks[i]
		isDevice := func(part ceph.Disk) bool { return part.IsPartition() && part.Path == path }
		isOther := func(part ceph.Disk) bool { return part.Path != path && part.FS != "" }
		alone := slices.ContainsFunc(d.Below, isDevice) && !slices.ContainsFunc(d.Below, isOther)
		if d.Path == path || alone {
			return append(n.Names(d), d.Path)[0]
		}
	}
	return ""
}
