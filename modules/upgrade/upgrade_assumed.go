package upgrade

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A readiness check asks whether the next upgrade would succeed, even if no update is available today. It plans the
// runbook as if each node had a new kernel to install, so that the drains and reboots are checked too. This file is the
// module upgrade's part of that: it implements readiness.Assumer.

var _ readiness.Assumer = (*upgradeArgs)(nil)

// assumedKernel is a made-up package name that the boot checks recognize as a kernel (by the pattern kernelPackage).
const assumedKernel = "proxmox-kernel-0"

// AssumeKernelUpdate returns the imaginary installation of a kernel, which requires a reboot.
func (*upgradeArgs) AssumeKernelUpdate(host string) []module.Change {
	c := module.Change{
		ID: host + "/" + Job, Host: host, Action: module.Update, Summary: "install a new kernel",
		Intent: forecast.Packages{assumedKernel: "0"},
		Apply:  func(context.Context, module.Target) error { return errors.New("an assumed update cannot be applied") },
	}
	forecast.Add(&c, packages.Demand{Reboot: []string{"a new kernel"}})
	return []module.Change{c}
}

// AssumedProbes returns the reads that the check will need, so that they share one round trip. The modules do not
// declare these reads themselves, because a real run needs fresh answers. The node's state is not among them: the gates
// compare clocks by the time of its answer.
func (*upgradeArgs) AssumedProbes(t module.Target) []module.Probe {
	host := t.Host().Name
	reads := []transport.Command{gates.PreviewProbe, ledgerProbe, infra.Probe, guest.NodeProbe(), packages.UpgradeBlockersProbe()}
	// Cluster-wide state is read on only one node.
	if t.Cluster() != nil && host == likely(t.Cluster().Nodes, "") {
		reads = append(reads, guest.Probe(), ceph.ProbeCluster())
	}
	return lists.Map(reads, func(c transport.Command) module.Probe { return module.Probe{Host: host, Command: c} })
}

// StandingRefusals returns the problems that would prevent any upgrade of the host, whatever its packages are. If an
// earlier task changes the apt sources (sourcesChange), problems of the present sources are omitted.
func (a *upgradeArgs) StandingRefusals(ctx context.Context, t module.Target, sourcesChange bool) (module.Refusals, error) {
	host := t.Host().Name
	r, err := members.Try(ctx, t, host, packages.UpgradeBlockersProbe())
	if err != nil {
		return nil, err
	}
	s, err := packages.ReadStanding(r)
	if err != nil {
		return nil, gates.RefuseUnread(host, err)
	}
	gate := "upgrade " + host
	objections := append(packages.StandingObjections(s, a.limits()), packages.SpaceForKernel(s, a.limits())...)
	if sourcesChange {
		return refused(host, gate, objections.Except("sources")), nil
	}
	return append(refused(host, gate, objections), unsubscribed(host, gate, s, a.limits())...), nil
}

// HeldPackages implements readiness.Assumer.
func (a *upgradeArgs) HeldPackages() []string { return a.Hold }
