package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// runningKernel stands among the packages for the kernel that runs.
const runningKernel = "kernel"

// mustMatch is what guests, HA, corosync and Ceph need of a node. QEMU and qemu-server have the machine versions.
var mustMatch = []string{
	"pve-manager", "pve-qemu-kvm", "qemu-server", "pve-container", "lxc-pve", "pve-ha-manager", "pve-cluster", "corosync",
	"libknet1", "libknet1t64", "libpve-storage-perl", "zfsutils-linux", "ceph-base", runningKernel,
}

// behind lists in what a node is older than a neighbour, and in what it is newer than all. What only one side has does
// not count. The kernel need only be that of the oldest neighbour: another may be trying a later series.
func behind(own map[string]string, neighbours []map[string]string) (older, newer map[string]string) {
	older, newer = map[string]string{}, map[string]string{}
	for name, have := range own {
		var theirs []string
		for _, n := range neighbours {
			if n[name] != "" {
				theirs = append(theirs, n[name])
			}
		}
		if len(theirs) == 0 {
			continue
		}
		compare := pve.CompareVersions
		if name == runningKernel {
			compare = pve.CompareKernels
		}
		slices.SortFunc(theirs, compare)
		newest := theirs[len(theirs)-1]
		want := map[bool]string{true: theirs[0], false: newest}[name == runningKernel]
		if compare(have, want) < 0 {
			older[name] = want
		} else if compare(have, newest) > 0 {
			newer[name] = newest
		}
	}
	return older, newer
}

// checkVersions refuses the new machine of a node while it is older than the members, but for what is allowed.
func checkVersions(ctx context.Context, t module.Target, node string, peers, allowed []string) error {
	probe := frame.Command(removeTimeout,
		pve.PackagesRead(mustMatch...), frame.Read{Name: runningKernel, Seconds: 10, Command: "uname -r"})
	all, err := iter.MapErr(append([]string{node}, peers...), func(host *string) (map[string]string, error) {
		answers, err := members.Answers(ctx, t, *host, probe)
		if err != nil {
			return nil, err
		}
		versions := pve.ParsePackages(answers.Get("packages").Text)
		versions[runningKernel] = strings.TrimSpace(string(answers.Text(runningKernel)))
		if versions["pve-manager"] == "" || versions[runningKernel] == "" {
			return nil, fmt.Errorf("%s: cannot read the package versions (check: pveversion -v)", *host)
		}
		return versions, nil
	})
	if err != nil {
		return err
	}
	older, newer := behind(all[0], all[1:])
	var saw, names []string
	for _, name := range mustMatch {
		if older[name] != "" && !slices.Contains(allowed, name) {
			saw, names = append(saw, fmt.Sprintf("%s %s instead of %s", name, all[0][name], older[name])), append(names, name)
		}
	}
	if qemu := newer["pve-qemu-kvm"]; qemu != "" {
		t.Warn(node, "this node's QEMU is newer than "+qemu+" on the other nodes. Upgrade the other nodes, or VMs may fail to migrate to them")
	}
	if len(saw) == 0 {
		return nil
	}
	// Another task of the runbook takes this argument, so it is not a setting of the refused task.
	override := permit.List("allow_older", slices.Concat(allowed, names)...).After("run replace_node with ")
	return module.Refusals{module.WithOverride(&module.Refusal{
		Host: node, Gate: "return " + node + " to service", Saw: "the node has " + strings.Join(saw, ", "),
		Want: "the same versions as on the other nodes, so that guests can migrate back", Look: "pveversion -v",
		Fix: "upgrade and reboot the node, then resume. Do this manually, or add an \"upgrade\" task and a \"reboot\" task before the node_join task",
	}, permit.Text(override.String()))}
}

// checkReturning keeps the new machine of an unfinished replacement from joining too old: HA may use a member at once.
func checkReturning(ctx context.Context, t module.Target, node string, members []string) error {
	upgraded := forecast.Of(t).On(node).Will(forecast.Upgrades | forecast.Reboots | forecast.Opaque)
	if len(members) == 0 || upgraded { // the join is planned again after that task
		return nil
	}
	record, err := readReplaceRecord(ctx, t, members[0], node)
	if err != nil || record.Format == 0 || record.FinishedBy != "" {
		return err
	}
	return checkVersions(ctx, t, node, members, record.AllowOlder)
}
