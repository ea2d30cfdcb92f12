package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// installing is onWorld for a module that may install Ceph. It also reads where the packages would come from.
func installing[A any](
	plan func(context.Context, module.Target, *world, A) ([]module.Change, error),
) module.Funcs[A, cephOut] {
	f := onWorld(func(ctx context.Context, t module.Target, w *world, args A) ([]module.Change, error) {
		w.readSupplies(ctx, t)
		return plan(ctx, t, w, args)
	})
	f.Probes = func(t module.Target, _ A) []module.Probe {
		if t.Cluster() == nil {
			return nil
		}
		return append(probes(t), members.ProbesOn(hostsOf(t), ceph.ProbeSupply())...)
	}
	return f
}

func (w *world) readSupplies(ctx context.Context, t module.Target) {
	type result struct {
		answers frame.Answers
		err     error
	}
	hosts := slices.DeleteFunc(hostsOf(t), func(host string) bool { return w.local[host].Err != nil })
	results := wait.All(hosts, 64, func(host string) result {
		answers, err := members.Answers(ctx, t, host, ceph.ProbeSupply())
		return result{answers, err}
	})
	w.supplies = map[string]ceph.Supply{}
	for i, r := range results {
		if r.err != nil {
			w.fail(fmt.Errorf("%s: cannot inspect the repositories: %w", hosts[i], r.err))
			continue
		}
		w.supplies[hosts[i]] = ceph.ParseSupply(r.answers)
	}
}

// release is the release for a task that names none. It is "" if the nodes have one that pxrun does not know.
func (w *world) release(t module.Target, repository string) string {
	var daemons, clients, archs []string
	var installed []map[string]string
	enabled := ""
	for _, node := range w.nodes {
		n := w.local[node]
		if n == nil || n.Err != nil {
			continue
		}
		clients = append(clients, n.Packages["ceph-common"])
		archs = append(archs, w.states[node].Arch)
		if n.Binary && n.Packages["ceph-mon"] != "" {
			daemons = append(daemons, n.Packages["ceph-mon"])
		}
		installed = append(installed, w.states[node].Packages)
		newest, _ := w.supplies[node].Newest("")
		enabled = max(enabled, newest, ceph.ReleaseOf(w.supplies[node].Candidate))
	}
	oldest := ceph.ReleaseFor(daemons, clients, archs...)
	if len(daemons) > 0 || oldest == "" {
		return oldest
	}
	for _, other := range depends.Declared[ceph.Chooser](t) {
		if chosen := other.ChosenRelease(); chosen != "" {
			return chosen
		}
	}
	switch {
	case repository == "manual":
		return max(oldest, enabled)
	case !w.Conf.Inited():
		return max(oldest, ceph.DefaultOn(installed))
	}
	return oldest
}

// declaredRepository is the repository for a task that names none. host is "" for any host.
func declaredRepository(t module.Target, host string) string {
	for _, other := range depends.DeclaredOn[ceph.Chooser](t, host) {
		if chosen := other.ChosenRepository(); chosen != "" {
			return chosen
		}
	}
	return pve.RepoEnterprise
}

// checkSupply refuses an installation that apt cannot make. pveceph overwrites the repository before it finds that out.
func (w *world) checkSupply(t module.Target, host, gate string, s software) {
	supply := w.supplies[host]
	if client := w.local[host].Packages["ceph-common"]; ceph.ReleaseOf(client) > s.Version {
		w.refuse(host, gate, "Ceph's client "+client+" is installed, and apt does not downgrade it",
			"a client of "+s.Version+" or older", "dpkg-query -W ceph-common", "set the argument \"version\" to the client's release")
		return
	}
	if t.Situation().Comparing {
		return
	}
	mayGetLogin := apt.MayBeMended(t, host, "/etc/subscription")
	if s.Repository == pve.RepoEnterprise && supply.Unpaid() {
		if mayGetLogin {
			w.coming = "an earlier task may add the subscription that Ceph's enterprise repository needs"
			return
		}
		w.refuse(host, gate, "the task uses the enterprise repository, but there is no subscription (status: "+supply.Subscription+")",
			"an active subscription: otherwise the repository returns HTTP 401", "pvesubscription get",
			`set repository = "no-subscription" in this task, or run pvesubscription set KEY`)
		return
	}
	earlier := w.earlier.On(host)
	if mayGetLogin || earlier.May(forecast.Sources) || earlier.Brings(forecast.Need{Thing: forecast.AptSources}) {
		w.coming = cmp.Or(w.coming, "an earlier task may change Ceph's repository")
		return
	}
	const look = "apt-cache policy ceph-mon"
	if newest, file := supply.Newest(w.overwritten(host, s)); newest > s.Version {
		w.refuse(host, gate, file+" enables Ceph "+newest+", which apt would install", "Ceph "+s.Version, look,
			"disable that entry, or set the argument \"version\" to that release")
	} else if s.Repository == "manual" && supply.Lacks(s.Version) {
		w.refuse(host, gate, "no usable repository has Ceph "+s.Version, "an enabled repository with that release", look,
			`put a "repository" task before this task, or set repository = "no-subscription"`)
	}
}

// overwritten is the file of sources that pveceph install replaces, if any.
func (w *world) overwritten(host string, s software) string {
	switch {
	case s.Repository == "manual":
		return ""
	case pve.Major(w.states[host].Version()) < 9:
		return "/etc/apt/sources.list.d/ceph.list"
	}
	return "/etc/apt/sources.list.d/ceph.sources"
}

// comingClient is the version that an installation brings; "" if the package lists do not have the release yet.
func (w *world) comingClient(host string, s software) string {
	if version := w.supplies[host].Candidate; ceph.ReleaseOf(version) == s.Version {
		return version
	}
	return ""
}

func (w *world) usesRBD() bool {
	return slices.ContainsFunc(w.Storages, func(s config.Section) bool { return s.Type == "rbd" })
}

// checkClient refuses a version of Ceph's client with which a node cannot use RBD storages. Proxmox VE adds such a
// storage without an error.
func (w *world) checkClient(host, gate, version string) {
	o := packages.JudgeLibrary(w.states[host].Packages, version)
	if o == nil {
		return
	}
	earlier := w.earlier.On(host)
	updates := earlier.Some(func(c forecast.Change) bool {
		versions, _ := forecast.Value[forecast.Packages](c)
		_, named := versions["libpve-storage-perl"]
		return named
	})
	if updates || earlier.May(forecast.Upgrades|forecast.Opaque) {
		w.coming = "an earlier task may update libpve-storage-perl, which RBD storages need"
		return
	}
	w.refuse(host, gate, o.Saw, o.Want, o.Look, "install the node's updates first: pxrun apply rolling_upgrade")
}

// checkClients is checkClient for all nodes, with the version that each has or is going to get.
func (w *world) checkClients(gate string) {
	for _, host := range w.nodes {
		w.checkClient(host, gate, cmp.Or(w.will.clients[host], w.local[host].Packages["ceph-common"]))
	}
}

// recheckClients is checkClients for a run, which knows the version that an installation has brought.
func recheckClients(ctx context.Context, t module.Target, gate string) error {
	w, err := look(ctx, t)
	if err != nil {
		return err
	}
	w.checkClients(gate)
	if len(w.refusals) > 0 {
		return module.Untouched(w.refusals)
	}
	return nil
}
