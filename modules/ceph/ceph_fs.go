package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_fs.md
var fsDoc string

type fsSettings struct {
	PGNum         *int          `hcl:"pg_num,optional" min:"8" max:"32768" doc:"The data pool's initial placement groups (default: 32, or 128 without autoscaling). A later difference is drift."`
	Autoscale     string        `hcl:"autoscale,optional" oneof:"on off warn" doc:"The autoscaler's mode (default for a new pool: on)."`
	Storage       *bool         `hcl:"storage,optional" doc:"Add a storage of the same name for backups, ISO images and templates."`
	HealthTimeout time.Duration `hcl:"health_timeout,optional" default:"10m" min:"10s" doc:"How long a metadata server may take to become active."`
}

type fsArgs struct {
	Name string `hcl:"name,optional" doc:"The file system's name (default: the task's name)." example:"\"cephfs\""`
	fsSettings
}

// Traits implements traits.Declarer.
func (*fsArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      7,
		Effects:   forecast.Ceph,
		Makes:     traits.Ref{Thing: traits.Storage, In: "label|name"},
		DependsOn: append(setup(), "ceph_osd"),
		Part:      traits.BeforeRestore,
	}
}

// Validate checks the name.
func (a *fsArgs) Validate() error {
	if a.Name == "" {
		return nil
	}
	return schema.At("name", checkPoolName(a.Name))
}

// ValidateTask checks the task's name where it is that of the file system.
func (a *fsArgs) ValidateTask(task string) error { return checkTaskName(a.Name, task) }

func cephFS() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_fs", Summary: "Create a CephFS", Doc: fsDoc, Scope: module.PerCluster,
	}, funcs(func(ctx context.Context, t module.Target, args fsArgs) ([]module.Change, error) {
		name := cmp.Or(args.Name, t.Task())
		if err := checkPoolName(name); err != nil {
			return nil, err
		}
		w, err := look(ctx, t)
		if err != nil {
			return nil, err
		}
		w.reportUnwantedStorage(t, name, args.Storage)
		return w.done(t, w.filesystem(name, args.fsSettings))
	}))
}

// filesystem plans a CephFS and its storage.
func (w *world) filesystem(name string, s fsSettings) []module.Change {
	gate := "create CephFS " + name
	if !w.answers(gate) {
		return nil
	}
	var changes []module.Change
	if f, there := w.Filesystem(name); there {
		for _, part := range f.Pools() {
			p, _ := w.Map.Pool(part)
			if part == name+"_data" {
				w.comparePGs(p, s.PGNum, `remove pg_num, or set autoscale = "off" and run: ceph osd pool set `+part+" pg_num NUMBER")
			}
			want := ceph.Wanted{Autoscale: s.Autoscale}
			if diff := want.Compare(p, w.Rules); len(diff) > 0 {
				changes = append(changes, w.setPool(part, want, diff))
			}
		}
	} else if !w.will.filesystems[name] {
		c, ok := w.createFS(gate, name, s)
		if !ok {
			return nil
		}
		changes = w.plan([]module.Change{c})
	}
	if s.Storage != nil && *s.Storage {
		changes = append(changes, w.fsStorage(name)...)
	}
	return changes
}

func (w *world) createFS(gate, name string, s fsSettings) (module.Change, bool) {
	actor := w.actor()
	if !w.need(actor, gate) || !w.writable(actor, gate) {
		return module.Change{}, false
	}
	standby := len(w.will.mds)
	if w.Answers {
		standby += w.Status.FS.Standby
	}
	if needed := len(w.will.filesystems) + 1; standby < needed {
		w.refuse("", gate, fmt.Sprintf("%d standby metadata servers", standby), "one metadata server for the new file system, and preferably a second as standby",
			"ceph fs status", "add a ceph_mds task before this task to create metadata servers on two nodes")
		return module.Change{}, false
	} else if standby == needed && !w.single() {
		w.warn("", "CephFS %s has one metadata server and is unavailable while that server restarts. Create a standby on a second node", name)
	}
	for _, pool := range []string{name + "_data", name + "_metadata"} {
		if _, there := w.Map.Pool(pool); there {
			w.refuse("", gate, "pool "+pool+" exists without a file system: creating the CephFS was interrupted, or the pool has another purpose",
				"no existing pool with that name", "ceph osd pool ls detail; ceph fs ls",
				fmt.Sprintf("if the pools are empty, destroy %s_data and %s_metadata, or finish the creation with ceph fs new %s %s_metadata %s_data; then apply again",
					name, name, name, name, name))
			return module.Change{}, false
		}
	}
	if s.PGNum == nil && cmp.Or(s.Autoscale, "on") == "on" {
		s.PGNum = &firstPGs
	}
	pgs := *cmp.Or(s.PGNum, new(proxmoxPGs))
	if pgs >= 32 && pgs%4 != 0 {
		w.refuse("", gate, fmt.Sprintf("pg_num is %d, and pveceph gives the metadata pool a quarter of that number", pgs),
			"a multiple of 4", "", "set pg_num to a power of two, such as 32 or 64")
		return module.Change{}, false
	}
	made := loads{w.firstLoad(name+"_data", pgs), w.firstLoad(name+"_metadata", max(8, pgs/4))}
	if !w.bears(gate, made...) || !w.becomesActive(gate, name+"_data", poolSettings{}) {
		return module.Change{}, false
	}
	argv := []string{"--name", name}
	after := map[string]any{"cephfs": name}
	if s.PGNum != nil {
		argv = append(argv, "--pg_num", strconv.Itoa(*s.PGNum))
		after["pg_num"] = *s.PGNum
	}
	argv = append(argv, "--add-storage", "0")
	return module.Change{
		ID: actor + "/" + kindFS + "/" + name, Host: actor, Action: module.Create, Summary: gate, After: after,
		Intent: forecast.Several{makes{kind: kindFS, name: name}, made},
		Apply:  func(ctx context.Context, t module.Target) error { return makeFS(ctx, t, actor, name, argv, s) },
	}, true
}

// fsScript makes a CephFS and lets its pools scale, which pveceph has no option for: in one job, so that the second half is
// done although nobody is there any more to ask for it.
const fsScript = `# make a CephFS
cd / || exit 1
name=$1; mode=$2; shift 2
pveceph fs create "$@"; rc=$?
for pool in "${name}_data" "${name}_metadata"; do
	pveceph pool set "$pool" --pg_autoscale_mode "$mode" >/dev/null 2>&1
done
exit "$rc"`

// makeFS makes a CephFS. Like a pool's, its creation exits 0 when it failed.
func makeFS(ctx context.Context, t module.Target, actor, name string, argv []string, s fsSettings) error {
	want := ceph.Wanted{Autoscale: cmp.Or(s.Autoscale, "on")}
	job := module.Job{Name: "ceph-fs-" + name, Timeout: daemonTimeout, Command: transport.Command{Script: fsScript, Argv: append([]string{name, want.Autoscale}, argv...), Mutates: true}}
	printed, failed := detachTool(ctx, t, actor, "pveceph fs create "+name, job)
	c, err := readCluster(ctx, t, actor)
	if err != nil {
		return errors.Join(failed, err)
	}
	f, there := c.Filesystem(name)
	if !there {
		if failed != nil {
			printed = failed.Error()
		}
		return fmt.Errorf("%s: pveceph fs create: CephFS %s was not created: %s (check: ceph fs ls)", actor, name, printed)
	}
	for _, part := range f.Pools() {
		if p, _ := c.Map.Pool(part); len(want.Compare(p, nil)) > 0 {
			if err := applySettings(ctx, t, actor, part, []string{"pveceph", "pool", "set", part, "--pg_autoscale_mode", want.Autoscale}, want); err != nil {
				return err
			}
		}
	}
	return await(ctx, t, "a metadata server serves CephFS "+name, actor, s.HealthTimeout, func(c *ceph.Cluster) string {
		active := 0
		for _, r := range c.Status.FS.ByRank {
			if r.Status == "up:active" {
				active++
			}
		}
		if active < len(c.Filesystems) {
			return fmt.Sprintf("%d of %d file systems have an active metadata server (check: ceph fs status)", active, len(c.Filesystems))
		}
		return c.Status.Serving()
	})
}
