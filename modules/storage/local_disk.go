package storage

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/blockdev"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed local_disk.md
var localDiskDoc string

type localDiskArgs struct {
	Pool        string            `hcl:"pool,optional" doc:"Pool name (default: the task's name)."`
	Type        string            `hcl:"type" oneof:"zfspool lvmthin" doc:"The pool type."`
	Disks       []string          `hcl:"disks" min:"1" doc:"Whole disks. With raid10, consecutive pairs form mirrors." example:"[\"/dev/disk/by-id/ata-A1\"]"`
	RAID        string            `hcl:"raid,optional" oneof:"single mirror raid10 raidz raidz2 raidz3" doc:"The RAID level. Required for zfspool."`
	Ashift      int               `hcl:"ashift,optional" doc:"The sector size of a new ZFS pool as a power of two, from 9 to 16 (default: 12)."`
	Compression string            `hcl:"compression,optional" oneof:"on off gzip lz4 lzjb zle zstd" doc:"ZFS compression at creation (default: on)."`
	Wipe        map[string]string `hcl:"wipe,optional" doc:"Wipe tokens by path. These disks are erased." example:"{ \"/dev/disk/by-id/ata-A1\" = \"ext4-3f9a1c2e\" }"`
}

// Traits implements traits.Declarer.
func (*localDiskArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Storages,
		Rank:    2,
		Effects: forecast.Mounts | forecast.Devices,
		Makes:   traits.Ref{Thing: traits.Storage, In: "label|pool"},
		AlsoMakes: []traits.Ref{
			{Thing: traits.Tree, In: "label|pool"},
			{Thing: traits.DiskPool, In: "label|pool"},
		},
		Part:   traits.BeforeRestore,
		Import: traits.Import{Runbook: "storages", First: true},
	}
}

type localDiskOut struct {
	Pool string `hcl:"pool" doc:"The name of the pool."`
}

const zfsPool = "zfspool"

// fewestDisks is what Proxmox VE demands for each RAID level.
var fewestDisks = map[string]int{"single": 1, "mirror": 2, "raid10": 4, "raidz": 3, "raidz2": 4, "raidz3": 5}

var reservedByZFS = lazy.Compile(`^(mirror|raidz|draid|spare|log$)`)

// Validate checks what can be checked without a node.
func (a *localDiskArgs) Validate() error {
	errs := []error{a.checkLayout()}
	for i, disk := range a.Disks {
		err := blockdev.CheckName(disk)
		if slices.Contains(a.Disks[:i], disk) {
			err = fmt.Errorf("%s is listed twice", disk)
		}
		if err != nil {
			errs = append(errs, schema.At(fmt.Sprintf("disks[%d]", i), err))
		}
	}
	for _, disk := range slices.Sorted(maps.Keys(a.Wipe)) {
		if err := cmp.Or(blockdev.CheckName(disk), blockdev.CheckWipe(a.Wipe[disk])); err != nil {
			errs = append(errs, schema.At("wipe", err))
		}
	}
	if a.Pool != "" {
		if err := a.checkName(a.Pool); err != nil {
			errs = append(errs, schema.At("pool", err))
		}
	}
	return errors.Join(errs...)
}

func (a *localDiskArgs) checkLayout() error {
	zfs, disks := a.Type == zfsPool, len(a.Disks)
	switch {
	case !zfs && (a.RAID != "" || a.Ashift != 0 || a.Compression != ""):
		return schema.At("type", errors.New(`the arguments "raid", "ashift" and "compression" require type = "zfspool"`))
	case zfs && a.RAID == "":
		return schema.At("raid", errors.New(`a ZFS pool needs a RAID level, such as raid = "mirror"`))
	case a.Ashift != 0 && (a.Ashift < 9 || a.Ashift > 16):
		return schema.At("ashift", errors.New("must be from 9 to 16"))
	case (!zfs || a.RAID == "single") && disks > 1:
		return schema.At("disks", fmt.Errorf("%s takes one disk, not %d", cmp.Or(a.RAID, a.Type), disks))
	case disks < fewestDisks[a.RAID]:
		return schema.At("disks", fmt.Errorf("%s needs at least %d disks, not %d", a.RAID, fewestDisks[a.RAID], disks))
	case a.RAID == "raid10" && disks%2 != 0:
		return schema.At("disks", fmt.Errorf("raid10 needs an even number of disks, not %d", disks))
	}
	return nil
}

// ValidateTask checks the task's name where it is that of the pool.
func (a *localDiskArgs) ValidateTask(name string) error {
	if a.Pool != "" {
		return nil
	}
	return a.checkName(name)
}

func (a *localDiskArgs) checkName(name string) error {
	if a.Type == zfsPool && reservedByZFS.MatchString(name) {
		return fmt.Errorf("ZFS reserves the pool name %q: choose another one", name)
	}
	return storage.CheckID(name)
}

func (a *localDiskArgs) gate() string { return "pool " + a.Pool }

// poolProbe reads the pools of a type, and what else may use a disk.
func poolProbe(kind string) transport.Command {
	pools := `lvs --noheadings --separator "|" -o vg_name,lv_name,lv_attr`
	if kind == zfsPool {
		pools = "zpool status -PL"
	}
	return diskProbe(
		frame.Read{Name: "pools", Seconds: readSeconds, Command: pools},
		frame.Read{Name: "pvs", Seconds: readSeconds, Command: `pvs --noheadings --separator "|" -o pv_name,vg_name,pv_count,lv_count`},
		fabricsRead,
	)
}

func localDisk() module.Module {
	known := func(t module.Target, a localDiskArgs) localDiskOut {
		return localDiskOut{Pool: cmp.Or(a.Pool, t.Task())}
	}
	return module.Define(module.Spec{
		Name: "local_disk", Summary: "Create a ZFS pool or an LVM thin pool on empty disks of each node", Doc: localDiskDoc,
	}, module.Funcs[localDiskArgs, localDiskOut]{
		Probes: func(t module.Target, a localDiskArgs) []module.Probe { return diskProbes(t, poolProbe(a.Type)) },
		Plan:   planLocalDisk,
		Known:  known,
		Read: func(_ context.Context, t module.Target, a localDiskArgs) (localDiskOut, error) {
			return known(t, a), nil
		},
	})
}

func planLocalDisk(ctx context.Context, t module.Target, a localDiskArgs) ([]module.Change, error) {
	a.Pool = cmp.Or(a.Pool, t.Task())
	v, err := lookAtPool(ctx, t, a)
	if err != nil {
		return nil, err
	}
	if a.Type == zfsPool && !v.exists {
		err = checkPoolMount(ctx, t, a)
	} else if a.Type == zfsPool {
		err = v.reviewCreation(ctx, t)
	}
	if r, refused := errors.AsType[*module.Refusal](err); refused {
		r.Host = v.host
		err = module.Refusals{r}
	}
	if err != nil {
		return nil, err
	}
	for _, f := range v.findings {
		t.Output().Found(f)
	}
	for _, d := range v.disks {
		if blockdev.IsKernelName(d.name) {
			t.Warn(v.host, blockdev.Unstable(d.name, d.lasting))
		}
	}
	return v.changes(), nil
}

// storagesBelow prints the paths of the storages in a folder.
const storagesBelow = `# find the storages in a folder
` + frame.ReadFile + `
! present /etc/pve/storage.cfg || awk -v dir="$1/" '$1 == "path" && index($2 "/", dir) == 1 { print $2 }' /etc/pve/storage.cfg`

// checkPoolMount refuses a new ZFS pool whose mount point is taken. zpool create would notice only after the wipes.
func checkPoolMount(ctx context.Context, t module.Target, a localDiskArgs) error {
	s, err := reconcile.OpenOn(ctx, t, t.Host().Name, a.gate())
	if err != nil {
		return err
	}
	x, err := foresee(ctx, s, datasetArgs{Name: a.Pool}, module.Create, nil)
	if err != nil {
		return err
	}
	const want = "an empty mount point"
	point := "/" + a.Pool
	if saw := x.collision(a.Pool, point); saw != "" {
		return x.unlessEarlier(0, s.Refuse(saw, want, "move that mount elsewhere, or use another pool name"))
	}
	if written := x.earlier.WrittenBelow(point); len(written) > 0 {
		return s.Refuse("an earlier task writes "+written[0]+", which the pool would hide", want, "put this task first")
	}
	found, err := x.beneath(ctx, point)
	removes := func(c forecast.Change) bool { return c.Action == module.Delete && under(c.Path().File, point) }
	if err != nil || found == nothingThere || found == emptyFolder || x.earlier.Some(removes) {
		return err
	}
	if found == onlyFolders { // see clearScript
		if paths, err := x.ask(ctx, storagesBelow, point); err != nil || paths != "" {
			return err
		}
	}
	r := s.Refuse("the pool's mount point "+point+" exists and is not empty", want, "move the files elsewhere, or use another pool name")
	r.Look = "find " + point
	return x.unlessEarlier(0, r)
}

// lookAtPool reads the node and judges it. Refusals are its error.
func lookAtPool(ctx context.Context, t module.Target, a localDiskArgs) (*verdict, error) {
	n, err := readDisks(ctx, t, a.gate(), poolProbe(a.Type))
	if err != nil {
		return nil, err
	}
	v := judgePool(n, a, reserved(t))
	if !v.exists {
		uses, err := inuse.ReadDisks(ctx, t, n.Host)
		if err != nil {
			return nil, err
		}
		n.uses = *uses
		v = judgePool(n, a, reserved(t))
	}
	if len(v.refusals) > 0 {
		return nil, v.refusals
	}
	return v, nil
}

// reserved says for what the inventory or earlier tasks need disks of the host, by the disks' names.
func reserved(t module.Target) map[string]string {
	out := map[string]string{}
	if node := t.Host().Node; node != nil {
		for _, o := range node.OSDs {
			out[o.Device], out[o.DBDevice], out[o.WALDevice] = "an OSD", "an OSD", "an OSD"
		}
	}
	for _, disks := range forecast.Each[forecast.Disks](forecast.Of(t).On(t.Host().Name)) {
		for _, disk := range disks.Names {
			if out[disk] = "an OSD"; disks.Pool != "" {
				out[disk] = "the pool " + disks.Pool
			}
		}
	}
	return out
}
