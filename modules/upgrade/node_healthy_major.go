package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// After the upgrade to Proxmox VE 9, the checks that node_healthy polls include upgradedVerdicts. When all have passed,
// confirmUpgraded runs Proxmox's own checker, pve8to9.

// The checks of a node that has been upgraded to Proxmox VE 9.
const (
	checkRelease = "release"
	checkLXCFS   = "lxcfs"
	checkChecker = "pve8to9"
)

// upgradedReads are what upgradedVerdicts needs. They start no Perl program, so they can be polled.
var upgradedReads = append(major.StageReads(),
	frame.Read{Name: checkLXCFS, Seconds: 10, Command: `sh -c 'pid=$(cat /run/lxcfs.pid) && grep libfuse "/proc/$pid/maps"'`})

// upgradedVerdicts checks that the node runs Proxmox VE 9, and that lxcfs, which containers need, runs with FUSE 3.
func upgradedVerdicts(answers frame.Answers) []gates.Verdict {
	release := gates.Verdict{
		Reading: module.Reading{Gate: checkRelease, Want: "Debian 13, with the packages and a kernel of Proxmox VE 9"},
		Look:    "pveversion; cat /etc/os-release; dpkg --audit",
	}
	if stage, err := major.StageOf(answers); err != nil {
		release.Saw = err.Error()
	} else {
		release.OK = stage == major.New
		release.Saw = fmt.Sprintf("%s, in stage %s of the upgrade", pve.ParseOSRelease(answers.Get("os").Text).Codename, stage)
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

// confirmUpgraded runs pve8to9 on a node that has passed all other checks. It runs only once, because waiting does not
// fix the failures that pve8to9 reports.
func confirmUpgraded(ctx context.Context, t module.Target, host string, policy checks.Policy) error {
	failures := strings.Join(checkerFailures(ctx, t, host), "; ")
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	const want = "no failure"
	v := decideOutcome(host, policy, gates.Verdict{
		Reading: module.Reading{Gate: checkChecker, Saw: cmp.Or(failures, want), Want: want, OK: failures == ""},
		Look:    "pve8to9", Fix: "resolve the cause, then resume",
	})[0]
	t.Record(host, v.Reading)
	if v.Stops() {
		return module.Refusals{v.Refusal(host, host+" is healthy: "+v.Gate)}
	}
	return nil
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
