package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ceph_init.md
var initDoc string

type poolBlock struct {
	Name string `hcl:"name,label" doc:"The pool's name."`
	poolSettings
}

type fsBlock struct {
	Name string `hcl:"name,label" doc:"The file system's name."`
	fsSettings
}

type initArgs struct {
	networks
	software
	Mons      inventory.Refs        `hcl:"mons,optional" doc:"Monitor nodes (default: three, spread over the locations; five in stretch mode)." example:"cluster.lab.nodes"`
	Addresses map[string]netip.Addr `hcl:"mon_addresses,optional" doc:"A map from node to monitor address, for nodes with several addresses in the public network." example:"{ pve1 = \"10.0.3.1\" }"`
	Mgrs      inventory.Refs        `hcl:"mgrs,optional" doc:"Manager nodes (default: the monitor nodes)."`
	MDS       inventory.Refs        `hcl:"mds,optional" doc:"Metadata server nodes (default: one monitor node per CephFS, plus a standby)."`
	Disks     []diskBlock           `hcl:"disk,block" doc:"A disk for an OSD (default: the inventory's disks)."`
	Crush     *crushSettings        `hcl:"crush,block" doc:"The hosts' CRUSH locations."`
	Stretch   *stretchBlock         `hcl:"stretch,block" doc:"Enable stretch mode, which older Ceph releases cannot leave."`
	Pools     []poolBlock           `hcl:"pool,block" doc:"A pool."`
	FS        []fsBlock             `hcl:"fs,block" doc:"A CephFS."`
	Start     bool                  `hcl:"start_stopped,optional" doc:"Also start OSDs that someone has stopped."`
	UpWait    time.Duration         `hcl:"up_timeout,optional" default:"5m" min:"30s" doc:"How long a new OSD may take to come up."`
}

// Traits implements traits.Declarer.
func (*initArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:        traits.Ceph,
		Rank:         1,
		Effects:      forecast.Ceph | forecast.Installs,
		Makes:        traits.Ref{Thing: traits.Storage, In: `label|.*\.name`},
		DependsOn:    []string{"network", "node_join"},
		Part:         traits.BeforeRestore,
		NeedsNetwork: true,
		Import:       traits.Import{Runbook: "site"},
	}
}

// setup lists the modules on which the daemons, pools and settings of Ceph rest.
func setup() []string { return []string{"node_join", "ceph_install", "ceph_init", "ceph_mon"} }

// Validate checks what can be checked without a node.
func (a *initArgs) Validate() error {
	errs := []error{a.networks.validate(), a.software.validate(), checkDisks(a.Disks), checkMDS("mds", a.MDS)}
	if a.Crush != nil {
		errs = append(errs, a.Crush.validate("crush."))
	}
	if a.Stretch != nil && a.Crush == nil {
		errs = append(errs, schema.At("stretch", errors.New(`stretch mode requires a "crush" block with the two locations of the hosts`)))
	}
	seen := map[string]bool{}
	for i := range a.Pools {
		p := &a.Pools[i]
		at := fmt.Sprintf("pool[%d].", i)
		errs = append(errs, schema.At(at+"name", checkPoolName(p.Name)), p.poolSettings.validate(at))
		if seen[p.Name] {
			errs = append(errs, schema.At(at+"name", fmt.Errorf("pool %q is declared twice", p.Name)))
		}
		seen[p.Name] = true
	}
	for i, f := range a.FS {
		errs = append(errs, schema.At(fmt.Sprintf("fs[%d].name", i), checkPoolName(f.Name)))
	}
	return errors.Join(errs...)
}

func cephInit() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_init", Summary: "Set up all of Ceph: packages, monitors, managers, OSDs, pools, CephFS, storages", Doc: initDoc, Scope: module.PerCluster,
	}, installing(func(ctx context.Context, t module.Target, w *world, args initArgs) ([]module.Change, error) {
		claimDaemons(t, "mon", "present", args.Mons...)
		claimDaemons(t, "mgr", "present", args.Mgrs...)
		claimDaemons(t, "mds", "present", args.MDS...)
		w.claimDisks(t, args.Disks)
		for _, p := range args.Pools {
			claimPool(t, p.Name, "present", p.poolSettings)
		}
		if args.Stretch != nil {
			if err := w.declareStretch(ctx, t, args); err != nil {
				return nil, err
			}
		}
		return w.doneIfOpen(ctx, t, w.whole(t, args), &args.networks)
	}))
}

// whole plans the story from the packages to the storages. Each part is what the module of its name plans; each sees what the
// parts before it are going to make.
func (w *world) whole(t module.Target, a initArgs) []module.Change {
	hosts := hostsOf(t)
	mons := w.monHosts(t, a, hosts)
	// pveceph creates a manager with the first monitor, so that monitor should be on a node that is to have one.
	if i := slices.IndexFunc(mons, func(host string) bool { return slices.Contains(a.Mgrs, host) }); i > 0 && w.countMons() == 0 {
		mons[0], mons[i] = mons[i], mons[0]
	}
	changes := w.install(t, hosts, a.software)
	changes = append(changes, w.initialise(w.fitted(a.networks, len(disksOf(t, a.Disks))), mons)...)
	if len(w.refusals) > 0 || len(w.errs) > 0 {
		return nil // what follows would only complain of the same
	}
	changes = append(changes, w.monitors(mons, a.Addresses, &a.networks)...)
	if len(w.refusals) > 0 || !w.answers("create the Ceph cluster") {
		return nil
	}
	mgrs := mons
	if len(a.Mgrs) > 0 {
		mgrs = inRun(t, a.Mgrs)
	}
	changes = append(changes, w.managers(mgrs)...)
	if disks := disksOf(t, a.Disks); len(disks) > 0 || w.Map == nil {
		changes = append(changes, w.osds(disks, osdWishes{upWait: a.UpWait, startStopped: a.Start}, &a.networks)...)
	}
	if a.Crush != nil {
		changes = append(changes, w.crush(*a.Crush)...)
	}
	if a.Stretch != nil && len(w.refusals) == 0 {
		changes = append(changes, w.stretchMode(a.Crush.Kind)...)
	}
	for _, p := range a.Pools {
		changes = append(changes, w.pool(p.Name, p.poolSettings)...)
		w.reportUnwantedStorage(t, p.Name, p.Storage)
	}
	changes = append(changes, w.metadataServers(w.mdsHosts(t, a, mons))...)
	for _, f := range a.FS {
		changes = append(changes, w.filesystem(f.Name, f.fsSettings)...)
		w.reportUnwantedStorage(t, f.Name, f.Storage)
	}
	w.reportUnlisted(t, "mon", "mons", a.Mons)
	w.reportUnlisted(t, "mgr", "mgrs", a.Mgrs)
	w.reportUnlisted(t, "mds", "mds", a.MDS)
	w.warnOfOverlap()
	w.complain()
	return changes
}

// monHosts are the nodes for monitors: those that are named; or else as many as are missing to three, after those that have
// one.
func (w *world) monHosts(t module.Target, a initArgs, hosts []string) []string {
	if len(a.Mons) > 0 {
		return inRun(t, a.Mons)
	}
	var with, without []string
	for _, host := range hosts {
		if w.hasMonitor(host) {
			with = append(with, host)
		} else {
			without = append(without, host)
		}
	}
	if a.Stretch != nil {
		return w.stretchMonitors(with, without)
	}
	missing := max(0, fewestMons-max(w.countMons(), len(with)))
	return append(with, w.chooseNodes(t, kindMon, a.Crush, lists.Filter(w.nodes, w.hasMonitor), without, missing)...)
}

// mdsHosts are the nodes for metadata servers. File systems get one each, and one that stands by.
func (w *world) mdsHosts(t module.Target, a initArgs, mons []string) []string {
	switch {
	case len(a.MDS) > 0:
		return inRun(t, a.MDS)
	case len(a.FS) == 0:
		return nil
	}
	var with, without []string // in the inventory's order: that of mons changes when a monitor is created
	for _, host := range w.nodes {
		if _, has := w.daemonOn(host, "mds"); (has || w.hasLost(host, "mds")) && slices.Contains(mons, host) {
			with = append(with, host)
		} else if slices.Contains(mons, host) {
			without = append(without, host)
		}
	}
	wanted := len(a.FS) + 1
	if len(with) >= wanted {
		return with[:wanted]
	}
	return append(with, w.chooseNodes(t, kindMDS, a.Crush, with, without, wanted-len(with))...)
}

// complain passes on what Ceph complains of: a cluster that is as the runbook wants it can still be ill.
func (w *world) complain() {
	if !w.Answers || w.Status.Health.Status == "HEALTH_OK" {
		return
	}
	const says = "Ceph reports %s: %s (check: ceph health detail)"
	status, what := w.Status.Health.Status, strings.Join(w.Status.Complaints(), "; ")
	if slices.ContainsFunc(w.Status.Unmuted(), w.Status.Critical) {
		w.find("", "Ceph", finding.Failing, says, status, what)
	} else {
		w.warn("", says, status, what)
	}
}
