package powercycle

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// grantLasts is how long a cycle may be overdue. Later, the node may be down for another reason.
const grantLasts = time.Hour

// onGrant runs a script with the grant's file as $1. It lies on the host that runs ipmitool, so any process of the run
// finds it, and only one can use it up. Its time is that host's uptime, and a boot there ends it.
func (p *Switch) onGrant(script string, mutates bool, args ...string) transport.Command {
	argv := append([]string{"/run/pxrun-cycle-" + p.host}, args...)
	return transport.Command{Script: script, Argv: argv, Mutates: mutates, Timeout: 20 * time.Second}
}

// Grant allows a run one Cycle, which is due after a time.
func (p *Switch) Grant(ctx context.Context, t Hosts, run string, after time.Duration) error {
	const script = `echo "$(($(cut -d . -f 1 /proc/uptime) + $2)) $3 $4" >"$1"`
	seconds := fmt.Sprintf("%.0f", after.Seconds())
	return do(ctx, t, p.via, "record the power cycle", p.onGrant(script, true, seconds, p.Address(), run))
}

// Revoke ends the grant. It fails if there is none.
func (p *Switch) Revoke(ctx context.Context, t Hosts) error {
	return do(ctx, t, p.via, "claim the single permitted power cycle", p.onGrant(`rm "$1"`, true))
}

// Granted finds the cycle that a run has not used, and the time until it is due. It returns nil if there is none.
func Granted(ctx context.Context, t Hosts, run, host string) (*Switch, time.Duration) {
	bmc := Allowed(t, host)
	if bmc == nil {
		return nil, 0
	}
	p, candidates := switchOf(t, host, bmc)
	for _, p.via = range candidates {
		r, _ := try(ctx, t, p.via, p.onGrant(`cut -d . -f 1 /proc/uptime; cat "$1"`, false)) // no answer, no grant
		if left, valid := dueIn(r.Out(), p.Address(), run); valid {
			return p, left
		}
	}
	return nil, 0
}

// dueIn judges an uptime that is followed by a grant.
func dueIn(text, address, run string) (left time.Duration, valid bool) {
	var now, due int64
	var proved, owner string
	if _, err := fmt.Sscan(text, &now, &due, &proved, &owner); err != nil {
		return 0, false
	}
	left = time.Duration(due-now) * time.Second
	return left, proved == address && owner == run && left > -grantLasts
}
