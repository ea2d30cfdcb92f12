package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A QDevice gives a cluster an extra vote through a daemon on each node. Debian's package stops that daemon during its
// own upgrade, and does not start it again. This file starts the daemon after an installation, and refuses an
// installation if the node cannot do without the vote meanwhile.

// qdevice is the name of the package and of its unit.
const qdevice = "corosync-qdevice"

// startQDevice starts the daemon if it is down, and waits until the QDevice votes. Without that vote, a node of a
// two-node cluster loses quorum as soon as the other node goes down.
func startQDevice(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	c := transport.Command{Script: startQDeviceScript, Mutates: true, Timeout: 2 * time.Minute}
	r, err := members.Exec(ctx, t, host, c)
	if err != nil {
		return fmt.Errorf("cannot start %s after its upgrade: %w", qdevice, err)
	}
	if started := len(r.Stdout) > 0; !started {
		return nil
	}
	t.Log(host, "started "+qdevice+", which the package upgrade had stopped")
	return t.WaitFor(ctx, module.Condition{Name: "the QDevice votes again on " + host, Timeout: 2 * time.Minute, Check: func(ctx context.Context) error {
		quorum := func(r transport.Result) (*pve.QuorumStatus, error) { return pve.ParseQuorum(r.Stdout) }
		q, err := readParsed(ctx, t, transport.Command{Argv: []string{"corosync-quorumtool", "-s"}, Timeout: askTimeout}, quorum)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(q.Members, func(m pve.QuorumMember) bool { return m.Local && m.Casting() }) {
			return errors.New("the QDevice is not voting (check: corosync-qdevice-tool -s)")
		}
		return nil
	}})
}

// startQDeviceScript prints only if it starts the daemon. If corosync is stopped, it does nothing, as systemd would start corosync too.
const startQDeviceScript = `grep -Eqs '^[[:space:]]*device[[:space:]]*[{]' /etc/corosync/corosync.conf || exit 0
systemctl -q is-enabled ` + qdevice + ` && systemctl -q is-active corosync || exit 0
systemctl -q is-active ` + qdevice + ` || { systemctl start ` + qdevice + ` && echo started; }`

// restoreVoteScript is startQDevice for a detached job. It gives up silently after a minute.
const restoreVoteScript = `if [ -n "$(` + startQDeviceScript + `)" ]; then
	n=0
	until [ $n -ge 60 ] || ` + votingTest + `; do n=$((n + 1)); sleep 1; done
fi`

// refuseQDeviceStop refuses a plan whose installation stops the QDevice daemon of a node that HA would then fence.
// checkClusterGates repeats the check before the installation.
func (a upgradeArgs) refuseQDeviceStop(ctx context.Context, t module.Target, gate string, installs packages.Simulation) module.Refusals {
	if _, replaced := installs.Find(qdevice); !replaced || slices.Contains(a.Hold, qdevice) {
		return nil
	}
	if t.Performing() {
		return nil
	}
	if len(t.Rules().OfflineNodes()) == 0 { // with all nodes online, quorum does not depend on the QDevice
		return nil
	}
	// The empty Only turns the usual gates off. StopsQDevice is checked regardless.
	o := gateOptions{Policy: accept.PolicyOf(t), Only: []string{}, NoCeph: true, StaysUp: true, StopsQDevice: true}
	return gates.Look(ctx, t, t.Host().Name, o).Refusals(gate)
}
