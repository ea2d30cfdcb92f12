package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The checks of a node that has been upgraded to Proxmox VE 9.
const (
	checkRelease = "release"
	checkLXCFS   = "lxcfs"
	checkChecker = "pve8to9"
	checkResets  = "resets"
)

// upgradedReads are what upgradedVerdicts needs. They start no Perl program, so they can be polled.
var upgradedReads = append(major.StageReads(),
	frame.Read{Name: checkLXCFS, Seconds: 10, Command: `sh -c 'pid=$(cat /run/lxcfs.pid) && grep libfuse "/proc/$pid/maps"'`})

func upgradedVerdicts(answers frame.Answers) []gates.Verdict {
	release := gates.Verdict{Reading: module.Reading{Gate: checkRelease, Want: "Debian 13, with the packages and a kernel of Proxmox VE 9"}, Look: "pveversion; cat /etc/os-release; dpkg --audit"}
	if stage, err := major.StageOf(answers); err != nil {
		release.Saw = err.Error()
	} else {
		release.OK, release.Saw = stage == major.New, fmt.Sprintf("%s, in stage %s of the upgrade", pve.ParseOSRelease(answers.Get("os").Text).Codename, stage)
	}
	lxcfs := gates.Verdict{Reading: module.Reading{Gate: checkLXCFS, Want: "lxcfs running with FUSE 3", Saw: "lxcfs is not running"}, Look: "systemctl status lxcfs"}
	switch libraries := string(answers.Get(checkLXCFS).Text); {
	case strings.Contains(libraries, "/libfuse.so.2"):
		lxcfs.Saw = "lxcfs still uses FUSE 2"
	case strings.Contains(libraries, "/libfuse3.so"):
		lxcfs.OK, lxcfs.Saw = true, "lxcfs uses FUSE 3"
	}
	return []gates.Verdict{release, lxcfs}
}

// checkerDue reports whether pve8to9 has yet to confirm the node: it has not returned to service, or that is not known.
func checkerDue(ctx context.Context, t module.Target, host string) bool {
	l, err := readLedger(ctx, t, host)
	return err != nil || l != nil
}

// confirmUpgraded makes the checks that waiting cannot help, on a node that has passed all others.
func confirmUpgraded(ctx context.Context, t module.Target, host string, ignore []string) error {
	checks := []gates.Verdict{{
		Reading: module.Reading{Gate: checkResets, Saw: strings.Join(resetNodes(ctx, t, host), "; "), Want: "no other node restarted"},
		Look:    "journalctl -b -1 -e -u corosync -u pve-cluster -u watchdog-mux, on those nodes", Fix: "find out why before another node leaves the cluster, then resume",
	}, {
		Reading: module.Reading{Gate: checkChecker, Saw: strings.Join(checkerFailures(ctx, t, host), "; "), Want: "no failure"},
		Look:    "pve8to9", Fix: "resolve the cause, then resume",
	}}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var refusals module.Refusals
	for _, v := range checks {
		switch override := fmt.Sprintf("ignore = [%q]", v.Gate); {
		case v.Saw == "":
			v.OK, v.Saw = true, v.Want
		case slices.Contains(ignore, v.Gate):
			v.Reading.Override = override
		default:
			refusals = append(refusals, &module.Refusal{Host: host, Gate: host + " is healthy: " + v.Gate, Saw: v.Saw, Want: v.Want, Look: v.Look, Fix: v.Fix, Override: override})
		}
		t.Record(host, v.Reading)
	}
	return asError(refusals)
}

// resetNodes names the other nodes that have booted since the run last looked at their guests. When a node rejoins, the corosync of
// Proxmox VE 8 can hang so that the others fence themselves; minutes later the cluster looks healthy again.
func resetNodes(ctx context.Context, t module.Target, host string) []string {
	keeper, ok := t.(module.CensusKeeper)
	if !ok {
		return nil
	}
	boots := map[string]string{}
	for _, c := range keeper.Censuses() {
		if c.Node != host && !slices.Contains(t.Block().Out(), c.Node) {
			boots[c.Node] = c.BootID
		}
	}
	var out []string
	for _, s := range pve.ReadCluster(ctx, slices.Sorted(maps.Keys(boots)), pve.Options{Brief: true}, t.Conn) {
		if s.BootID != "" && s.BootID != boots[s.Host] { // one that is down is for the check of membership
			out = append(out, s.Host+" restarted unexpectedly while "+host+" was out of service")
		}
	}
	return out
}

// checkerFailures lists what blocks the node. A checker that cannot be run or read is a failure too.
func checkerFailures(ctx context.Context, t module.Target, host string) []string {
	r, err := members.Try(ctx, t, host, major.Checker)
	if err != nil {
		return []string{err.Error()}
	}
	findings, err := major.Recheck(r.Stdout, major.New)
	if err != nil {
		return []string{err.Error()}
	}
	var out []string
	for _, f := range findings {
		if f.Kind == major.Blocker {
			out = append(out, f.Text)
		}
	}
	return out
}
