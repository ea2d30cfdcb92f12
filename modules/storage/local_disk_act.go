package storage

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	diskJobTimeout = 15 * time.Minute
	// settleTimeout is how long udev may take to show what a job has done.
	settleTimeout = 30 * time.Second
)

// wipeScript wipes the disk that was planned. Proxmox VE checks once more that it is neither mounted nor held.
// Parameters: the disk, its serial number and size, and the node.
const wipeScript = `# wipe the disk that was planned
cd / || exit 1
dev=$(readlink -f "$1"); serial=$2; size=$3
` + blockdev.Same + `exec pvesh set "/nodes/$4/disks/wipedisk" --disk "$dev"`

//go:embed local_disk_create.sh
var createFile string

// createScript runs a command on the disks that were planned. lsblk and Proxmox VE rely on udev, which may be out of date, so
// blkid reads each disk itself. Parameters: name, serial number and size of each disk, "--", and the command without the last
// value, which is the list of devices.
var createScript = shellfile.Fill(createFile, "same_disk", strings.TrimSuffix(blockdev.Same, "\n"))

// changes are one for each wipe, and one for the pool. A run that ends between them leaves empty disks.
func (v *verdict) changes() []module.Change {
	if v.exists {
		return nil
	}
	a := v.args
	var out []module.Change
	shown := map[string]any{}
	for _, d := range v.disks {
		shown[path.Base(d.name)] = d.Describe()
		if d.wipe {
			out = append(out, v.wiping(d))
		}
	}
	what := "thin pool " + a.Pool
	if a.Type == zfsPool {
		what = fmt.Sprintf("ZFS pool %s (%s)", a.Pool, a.RAID)
		shown["ashift"], shown["compression"] = cmp.Or(a.Ashift, defaultAshift), cmp.Or(a.Compression, defaultCompression)
	}
	c := module.Change{
		ID: v.host + "/pool/" + a.Pool, Host: v.host, Action: module.Create, Summary: "create " + what, After: shown,
		Intent: forecast.Disks{Pool: a.Pool, Names: a.Disks}, Apply: v.create,
	}
	for _, d := range v.disks {
		c.Impact.Disks = append(c.Impact.Disks, "pool "+a.Pool+": "+path.Base(d.name))
	}
	if a.Type == zfsPool {
		forecast.Add(&c, forecast.MountPoints{Mounted: []string{"/" + a.Pool}})
	}
	if v.unfinished {
		c.Summary += " in its empty volume group"
	}
	return append(out, c)
}

func (v *verdict) wiping(d poolDisk) module.Change {
	name := path.Base(d.name)
	return module.Change{
		ID: v.host + "/wipe/" + name, Host: v.host, Action: module.Delete, Risk: module.RiskDestructive,
		Summary: fmt.Sprintf("WIPE %s (%s) for pool %s", name, d.Describe(), v.args.Pool),
		Final:   "the data on " + name + " is destroyed",
		Before:  map[string]any{"contents": strings.Join(d.Carries(), "; ")},
		Apply:   func(ctx context.Context, t module.Target) error { return v.wipe(ctx, t, d) },
	}
}

func (d poolDisk) identity() []string {
	return []string{d.name, d.Serial, strconv.FormatInt(d.Size, 10)}
}

// wipe judges all disks again, so that the permission is for what lies on this one now.
func (v *verdict) wipe(ctx context.Context, t module.Target, d poolDisk) error {
	done := func(now *verdict) bool {
		return !slices.ContainsFunc(now.disks, func(other poolDisk) bool { return other.name == d.name && other.wipe })
	}
	now, err := lookAtPool(ctx, t, v.args)
	if err != nil || done(now) {
		return module.Untouched(err)
	}
	c := transport.Command{Script: wipeScript, Argv: append(d.identity(), v.host)}
	return v.work(ctx, t, "wipe-"+path.Base(d.name), c, d.name+" is empty", done)
}

func (v *verdict) create(ctx context.Context, t module.Target) error {
	now, err := lookAtPool(ctx, t, v.args)
	if err != nil || now.exists {
		return module.Untouched(err)
	}
	a := v.args
	c := transport.Command{Script: createScript}
	for _, d := range v.disks {
		c.Argv = append(c.Argv, d.identity()...)
	}
	wrapper, err := v.clearing(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}
	c.Argv = slices.Concat(c.Argv, []string{"--"}, wrapper, []string{"pvesh", "create"})
	switch disks := "/nodes/" + v.host + "/disks/"; {
	case now.unfinished:
		c = transport.Command{Argv: []string{"lvcreate", "--type", "thin-pool", "-l", "99%FREE", "-n", a.Pool, a.Pool}}
	case v.unfinished:
		return changedMeanwhile(a.gate(), "the volume group no longer exists", "vgs")
	case a.Type == zfsPool:
		v.recordCreation(ctx, t)
		c.Argv = append(c.Argv, disks+"zfs", "--name", a.Pool, "--raidlevel", a.RAID,
			"--ashift", strconv.Itoa(cmp.Or(a.Ashift, defaultAshift)), "--compression", cmp.Or(a.Compression, defaultCompression), "--devices")
	default:
		c.Argv = append(c.Argv, disks+"lvmthin", "--name", a.Pool, "--device")
	}
	return v.work(ctx, t, "pool-"+a.Pool, c, "pool "+a.Pool+" exists", func(now *verdict) bool { return now.exists })
}

// clearScript runs a command that creates the pool $1, whose mount point has empty folders. zpool create refuses those before it
// touches a disk. pvestatd makes the folders of a storage again every ten seconds, so it may take several tries.
const clearScript = `pool=$1; shift
for try in 1 2 3 4 5; do
	find "/$pool/" -xdev -mindepth 1 -depth -type d -empty -delete
	"$@"; code=$?
	if zpool list "$pool" >/dev/null 2>&1 || [ -z "$(ls -A "/$pool")" ]; then break; fi
done
exit $code`

// clearing is what goes before the command that creates a pool, if its mount point has empty folders. A node that has just
// joined has those of the cluster's storages.
func (v *verdict) clearing(ctx context.Context, t module.Target) ([]string, error) {
	if v.args.Type != zfsPool {
		return nil, nil
	}
	look := transport.Command{Script: inspectFolder, Argv: []string{"/" + v.args.Pool}, Timeout: zfsReadTimeout}
	r, err := members.Try(ctx, t, v.host, look)
	if err != nil || content(strings.TrimSpace(r.Out())) != onlyFolders {
		return nil, err
	}
	return []string{"sh", "-c", clearScript, "sh", v.args.Pool}, nil
}

// work runs a job that outlives pxrun, and waits for its goal: pvesh can exit with 0 after its task has failed.
func (v *verdict) work(ctx context.Context, t module.Target, job string, c transport.Command, goal string, done func(*verdict) bool) error {
	c.Mutates = true
	r, err := t.Detach(ctx, v.host, module.Job{Name: job, Command: c, Timeout: diskJobTimeout})
	if err != nil {
		return err
	}
	said := strings.TrimSpace(string(r.Stdout) + "\n" + string(r.Stderr))
	if r.Exit != 0 {
		return fmt.Errorf("%s: %s: exit %d: %s", v.host, job, r.Exit, said)
	}
	err = t.WaitFor(ctx, module.Condition{Name: goal, Timeout: settleTimeout, Check: func(ctx context.Context) error {
		now, err := lookAtPool(ctx, t, v.args)
		// What a failed job leaves on the disks is for the next plan to judge: a wipe does not remove the cause.
		_, refused := errors.AsType[module.Refusals](err)
		if refused || (err == nil && !done(now)) {
			err = errors.New("the disks do not show the expected result (check: lsblk -f)")
		}
		return err
	}})
	if err != nil && said != "" {
		return fmt.Errorf("%s printed: %s\n%w", job, said, err)
	}
	return err
}
