package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// When an OSD stops, its placement groups need new OSD maps before they accept writes again. The monitors issue no map
// during an election. A shutdown stops a node's OSDs and its monitor together, so all writes would wait for the election.

// runningOSDsScript prints the IDs of the running OSDs if the node has a monitor.
const runningOSDsScript = `ls -d /var/lib/ceph/mon/ceph-* >/dev/null 2>&1 || exit 0
for dir in /var/lib/ceph/osd/ceph-*; do
	if systemctl is-active --quiet "ceph-osd@${dir##*-}"; then echo "${dir##*-}"; fi
done`

// stopOSDsScript first sets up its undo on the node: a timer, which works without pxrun, and which the reboot discards.
// It fires before a resumed run gives up waiting for Ceph, and before Ceph marks the OSDs out.
// Ceph's units allow few starts, so reset-failed clears that count. The sleep covers two periods of the OSDs' reports.
const stopOSDsScript = `systemctl stop pxrun-osds.timer 2>/dev/null
systemctl reset-failed "$@"
systemd-run --quiet --collect --unit=pxrun-osds --on-active=180 --timer-property=AccuracySec=1s systemctl start "$@" &&
	systemctl stop "$@" && sleep 10`

const startOSDsScript = `systemctl start "$@" && systemctl stop pxrun-osds.timer`

// stopOSDsAndReboot calls reboot once Ceph works without the node's OSDs. If no reboot is ordered, the OSDs start again.
func stopOSDsAndReboot(ctx context.Context, t module.Target, host string, reboot func(stopped []string) error) error {
	running, err := members.Exec(ctx, t, host, transport.Command{Script: runningOSDsScript})
	ids := strings.Fields(running.Out())
	if err == nil && len(ids) > 0 {
		_, err = members.Exec(transport.Afresh(ctx), t, host, ceph.Query(ceph.AskStop("", "osd", ids...)))
	}
	if err != nil {
		t.Warn(host, "the OSDs stop together with the node, because Ceph has not confirmed that they may stop first: "+err.Error())
	}
	if err != nil || len(ids) == 0 { // the gates have allowed the reboot, so the OSDs stop with the node
		return reboot(nil)
	}
	units := lists.Map(ids, func(id string) string { return "ceph-osd@" + id })
	t.Log(host, "stopping "+strings.Join(units, ", ")+" before the monitor")
	if err = runOn(ctx, t, host, "stop the OSDs", osdCommand(stopOSDsScript, units)); err == nil {
		err = awaitCephWithout(ctx, t, host, ids)
	}
	if err == nil {
		err = reboot(units)
	}
	if err != nil {
		return errors.Join(err, startOSDs(ctx, t, host, units))
	}
	return nil
}

func startOSDs(ctx context.Context, t module.Target, host string, units []string) error {
	if len(units) == 0 {
		return nil
	}
	return runOn(context.WithoutCancel(ctx), t, host, "start the OSDs again", osdCommand(startOSDsScript, units))
}

func osdCommand(script string, units []string) transport.Command {
	return transport.Command{Script: script, Argv: units, Mutates: true, Timeout: 2 * time.Minute}
}

// awaitCephWithout waits until some OSDs are down and all placement groups are active.
func awaitCephWithout(ctx context.Context, t module.Target, host string, ids []string) error {
	err := t.WaitFor(ctx, module.Condition{
		Name: "Ceph works without the OSDs of " + host, Timeout: 90 * time.Second,
		Check: func(ctx context.Context) error {
			out, err := members.Exec(ctx, t, host, ceph.ProbeKind("osd"))
			if err != nil {
				return err
			}
			now, err := ceph.ParseKind(out.Stdout, "osd")
			if err != nil {
				return err
			}
			if osd, up := lists.Find(now.Processes, func(p ceph.Process) bool { return p.Up && slices.Contains(ids, p.ID) }); up {
				return fmt.Errorf("%s is still up", osd)
			}
			if why := now.Status.Serving(); why != "" {
				return errors.New(why)
			}
			return nil
		},
	})
	if err != nil {
		return module.Refusals{{
			Host: host, Gate: "reboot " + host, Saw: err.Error(), Want: "active placement groups while the node's OSDs are stopped",
			Look: "ceph -s; ceph pg dump_stuck inactive", Problem: ceph.UnavailableProblem().Name(),
			Fix: "find out why the other OSDs did not take over, then resume",
		}}
	}
	return t.Rules().GoOn(ctx, host)
}
