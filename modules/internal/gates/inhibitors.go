package gates

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// inhibitorsRead prints nothing without logind, which then cannot refuse a reboot either.
var inhibitorsRead = frame.Read{
	Name: "inhibitors", Seconds: readSeconds,
	Command: `sh -c 'if command -v systemd-inhibit >/dev/null; then systemd-inhibit --list --no-pager 2>/dev/null; fi; exit 0'`,
}

// shutdownBlock matches a row with the columns WHO, UID, USER, PID, COMM, WHAT, WHY and MODE. WHO, COMM and WHY may contain spaces.
// The modes delay and block-weak do not stop root. Before systemd 257, neither does block, but a reboot would cut off the program's work.
var shutdownBlock = lazy.Compile(`(?m)^(.*?) +\d+ +\S+ +(\d+) +\S+(?: \S+)? +(?:[a-z-]+:)*shutdown(?::[a-z-]+)* +(.*?) *\bblock *$`)

// inhibitors has a closed gate if a program forbids the node's shutdown.
func (f Facts) inhibitors() []Verdict {
	var held faults
	for _, m := range shutdownBlock.FindAllStringSubmatch(string(f.Own.Text(inhibitorsRead.Name)), -1) {
		held.add(checks.Problem{Check: "busy", Node: f.Node, Subject: "inhibitor"}, fmt.Sprintf("%s (PID %s) blocks the shutdown: %s", m[1], m[2], m[3]))
	}
	if len(held) == 0 {
		return nil
	}
	return []Verdict{held.closing(Inhibitors, "no program that blocks a shutdown", "systemd-inhibit --list", "let the program finish, or stop it")}
}

// inhibitorWait suffices for a lock around one step. Other programs hold theirs for a whole job, which only a person can judge.
const inhibitorWait = 90 * time.Second

func (j Judgement) isOnlyInhibited() bool {
	return !slices.ContainsFunc(j.Verdicts, func(v Verdict) bool { return v.Stops() && v.Gate != Inhibitors })
}
