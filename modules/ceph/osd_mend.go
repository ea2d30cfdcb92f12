package ceph

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// planOSDFixes plans what an OSD on its disk lacks: that it runs, and its device class.
func (w *world) planOSDFixes(d disk, id int, startStopped bool) []module.Change {
	var changes []module.Change
	o, _ := w.Map.OSD(id)
	daemon, here := w.local[d.host].Daemon("osd", fmt.Sprint(id))
	why, name := w.stoppedBy(o, daemon), fmt.Sprint("osd.", id)
	switch {
	case !o.Up && here && why != "" && !startStopped:
		w.find(d.host, name, finding.Stopped, "osd.%d is down and will not be started: %s. To start the OSD, set start_stopped = true in the task, or run "+
			"systemctl start ceph-osd@%d (check: systemctl status ceph-osd@%d; ceph osd tree)", id, why, id, id)
	case !o.Up && w.heldDown(o) != "":
		w.find(d.host, name, finding.Stopped, "osd.%d is down and cannot come up: %s", id, w.heldDown(o))
	case !o.Up && here && (daemon.Unit.Active == "failed" || daemon.Unit.Active == "inactive" || o.Host == "" && o.NeverIn()):
		changes = append(changes, w.startOSD(d.host, id))
	case !o.Up && !here && w.local[d.host].Unread["daemons"] == "":
		changes = w.activateOSD(d.host, o)
	case !o.Up:
		w.find(d.host, name, finding.Stopped,
			"osd.%d is down (check: systemctl status ceph-osd@%d; journalctl -u ceph-osd@%d -n 50)", id, id, id)
	case !o.In:
		w.find(d.host, name, finding.Disabled,
			"osd.%d is marked out and receives no data. To mark it in, run ceph osd in %d", id, id)
	}
	w.compareLayout(d, o)
	if d.Class != "" && o.Class != d.Class {
		changes = append(changes, w.classChange(d.host, o, d.Class))
	}
	return changes
}

// stoppedBy says why an OSD that is down is left alone: a person may have meant it, or Ceph has given it up; "" if it does not. A unit that was stopped is
// inactive, one that broke is failed. One that never came up was never stopped: its creation has not come to its end.
func (w *world) stoppedBy(o ceph.OSD, d ceph.Daemon) string {
	unit := "ceph-osd@" + d.ID
	switch {
	case d.Unit.Load == "masked", d.Unit.Enabled == "masked", d.Unit.Enabled == "masked-runtime":
		return unit + " is masked"
	case o.NeverIn() || o.NodeName == "":
		return ""
	case d.Unit.Enabled == "disabled":
		return unit + " is disabled"
	case d.Unit.Active == "inactive":
		return unit + " was stopped manually and did not fail"
	case !o.In:
		return "it has failed, and is marked out. If its disk is dead, run " + ceph.ReplaceCommand(o.ID)
	}
	return ""
}

// heldDown says which flag keeps an OSD from coming up.
func (w *world) heldDown(o ceph.OSD) string {
	switch {
	case w.Map.Has("noup"):
		return "noup is set on the whole cluster (ceph osd unset noup unsets it)"
	case w.Map.HasOn(o.Host, "noup"):
		return fmt.Sprintf("noup is set on %s (ceph osd unset-group noup %s unsets it)", o.Host, o.Host)
	case slices.Contains(o.State, "noup"):
		return fmt.Sprintf("noup is set on the OSD (ceph osd rm-noup %d unsets it)", o.ID)
	}
	return ""
}

func (w *world) startOSD(host string, id int) module.Change {
	c := w.startChange(host, "osd", fmt.Sprint(id))
	start := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		err := start(ctx, t)
		if err == nil {
			err = awaitOSD(ctx, t, host, id)
		}
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("%w\n  if the disk has failed, run %s", err, ceph.ReplaceCommand(id))
		}
		return err
	}
	return c
}

func awaitOSD(ctx context.Context, t module.Target, host string, id int) error {
	return await(ctx, t, fmt.Sprintf("osd.%d is up", id), host, daemonTimeout, func(c *ceph.Cluster) string {
		if o, _ := c.Map.OSD(id); !o.Up {
			return fmt.Sprintf("osd.%d is down (check: journalctl -u ceph-osd@%d -n 50)", id, id)
		}
		return ""
	})
}

// classChange moves an OSD to another device class. Data moves where rules ask for classes.
func (w *world) classChange(host string, o ceph.OSD, class string) module.Change {
	actor, id := w.actor(), fmt.Sprintf("osd.%d", o.ID)
	return module.Change{
		ID: fmt.Sprintf("%s/ceph-class/%d", host, o.ID), Host: host, Action: module.Update, Risk: module.RiskDisruptive,
		Summary: fmt.Sprintf("set the device class of %s to %s", id, class), Before: map[string]any{"class": o.Class}, After: map[string]any{"class": class},
		Intent: deviceClass(class),
		Apply: func(ctx context.Context, t module.Target) error {
			if o.Class != "" {
				if err := tell(ctx, t, actor, "osd", "crush", "rm-device-class", id); err != nil {
					return err
				}
			}
			if err := tell(ctx, t, actor, "osd", "crush", "set-device-class", class, id); err != nil {
				return err
			}
			return await(ctx, t, id+" has the new device class", actor, quickTimeout, func(c *ceph.Cluster) string {
				if now, _ := c.Map.OSD(o.ID); now.Class != class {
					return "the device class is " + now.Class
				}
				return ""
			})
		},
	}
}
