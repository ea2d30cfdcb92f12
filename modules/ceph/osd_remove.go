package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// withoutOSDs plans to take OSDs away, one after the other: out, until its data is elsewhere, then stopped and destroyed.
func (w *world) withoutOSDs(args osdArgs) []module.Change {
	const gate = "remove OSDs"
	if !w.answers(gate) {
		return nil
	}
	if w.Map == nil {
		return nil // there is no cluster yet, so there are none
	}
	var there []int
	for _, id := range args.IDs {
		if _, ok := w.Map.OSD(id); ok {
			there = lists.AppendNew(there, id)
		}
	}
	if len(there) == 0 {
		return nil
	}
	// An OSD that is down and out is lost already.
	serves := func(id int) bool {
		o, _ := w.Map.OSD(id)
		return o.Up || o.In || w.Status.Unavailable() != ""
	}
	if why := w.Lost(there); why != "" && slices.ContainsFunc(there, serves) {
		w.refuse("", gate, why, "enough failure domains and free space for all replicas without these OSDs",
			"ceph osd df tree; ceph osd pool ls detail", "add OSDs first, or remove fewer OSDs. To exchange a disk, run "+ceph.ReplaceCommand(there[0]))
		return nil
	}
	var changes []module.Change
	for _, id := range there {
		o, _ := w.Map.OSD(id)
		if o.Host == "" && !o.Up {
			changes = append(changes, w.guardKeys(w.purge(o), "allow_key_loss", args.KeyLoss, o))
			continue
		}
		host := w.hostOf(o)
		if !slices.Contains(w.nodes, host) {
			w.refuse("", gate, fmt.Sprintf("osd.%d belongs to %s, which is not a node of the inventory", id, host), "an OSD of a node that can be reached", "ceph osd tree", "")
			continue
		}
		if !w.need(host, gate) || !w.writable(host, gate) {
			continue
		}
		changes = append(changes, w.guardKeys(w.removal(host, o, args), "allow_key_loss", args.KeyLoss, o))
	}
	return changes
}

// hostOf is the node that an OSD runs on: the one that has its folder, or else what the cluster last heard.
func (w *world) hostOf(o ceph.OSD) string {
	for _, host := range w.nodes {
		if _, here := w.local[host].Daemon("osd", fmt.Sprint(o.ID)); here {
			return host
		}
	}
	if o.NodeName != "" {
		return o.NodeName
	}
	return o.Host
}

func (w *world) removal(host string, o ceph.OSD, args osdArgs) module.Change {
	before := map[string]any{"osd": o.ID, "up": o.Up, "in": o.In}
	if d, ok := w.local[host].DiskOf(o.ID, "block"); ok {
		before["disk"] = d.Describe()
	}
	after := map[string]any{"osd": nil}
	if args.Cleanup {
		after["disk"] = "wiped"
	}
	actor := w.actor()
	return module.Change{
		ID: fmt.Sprintf("%s/%s/%d", host, kindOSD, o.ID), Host: host, Action: module.Delete, Risk: module.RiskDestructive,
		AboutHost: true,
		Summary:   fmt.Sprintf("remove osd.%d from %s after its data has moved to other OSDs", o.ID, host), Before: before, After: after,
		Apply: func(ctx context.Context, t module.Target) error { return removeOSD(ctx, t, host, actor, o.ID, args) },
	}
}

// stillNeeded says why Ceph cannot lose an OSD yet, or else names the question that Ceph must answer first.
// If the other OSDs can take all copies, these move first. A replacement does not wait for those of a dead OSD, which
// its successor restores.
func stillNeeded(c *ceph.Cluster, id int, replacing bool) (why, question string) {
	o, _ := c.Map.OSD(id)
	moves := c.Lost([]int{id}) == "" && (!replacing || o.Up && c.Status.InState("toofull") == "")
	switch {
	case moves || o.Up && !replacing:
		return "", "safe-to-destroy"
	case o.Up:
		return c.AtRisk([]ceph.OSD{o}), "ok-to-stop"
	}
	return c.Status.Unavailable(), "ok-to-stop"
}

// stopOSD marks an OSD out, and stops it when Ceph no longer needs it.
func stopOSD(ctx context.Context, t module.Target, host, actor string, id int, args osdArgs) error {
	name := fmt.Sprintf("osd.%d", id)
	if err := tell(ctx, t, actor, "osd", "out", fmt.Sprint(id)); err != nil {
		return err
	}
	err := await(ctx, t, "Ceph no longer needs "+name, actor, args.Drain, func(c *ceph.Cluster) string {
		why, question := stillNeeded(c, id, args.Ensure == replaced)
		if why != "" {
			return why + " (check: ceph health detail)"
		}
		if err := ask(ctx, t, actor, "osd "+question, fmt.Sprint(id)); err != nil {
			return fmt.Sprintf("%s (check: ceph osd %s %d; ceph -s)", said(err), question, id)
		}
		return ""
	})
	if err != nil {
		return fmt.Errorf("%w\n  %s is out and its data keeps moving; apply again to continue. To keep the OSD instead, run: ceph osd in %d", err, name, id)
	}
	// Also an OSD that is down, because systemd may be about to restart it.
	stopErr := run(ctx, t, host, "systemctl", "stop", fmt.Sprintf("ceph-osd@%d", id))
	return t.WaitFor(ctx, module.Condition{Name: name + " is down", Timeout: daemonTimeout, Check: func(ctx context.Context) error {
		c, err := readCluster(ctx, t, actor)
		if err != nil {
			return err
		}
		switch o, _ := c.Map.OSD(id); {
		case !o.Up:
			return nil
		case stopErr != nil:
			return module.Fatal(fmt.Errorf("%s: cannot stop %s: %s", host, name, said(stopErr)))
		}
		return errors.New("Ceph still reports the OSD as up")
	}})
}

// forgetScript removes what pveceph leaves of an OSD on its node. Any part may be gone already. Parameters: its ID and UUID.
const forgetScript = `# forget a destroyed OSD
exec 2>/dev/null
systemctl reset-failed "ceph-osd@$1"
systemctl disable "ceph-volume@lvm-$1-$2"
umount "/var/lib/ceph/osd/ceph-$1"
rmdir "/var/lib/ceph/osd/ceph-$1" || :`

// removeOSD continues a removal from any of its steps.
func removeOSD(ctx context.Context, t module.Target, host, actor string, id int, args osdArgs) error {
	c, err := readCluster(ctx, t, actor)
	if err != nil {
		return err
	}
	o, there := c.Map.OSD(id)
	if !there {
		return nil
	}
	if err := stopOSD(ctx, t, host, actor, id, args); err != nil {
		return err
	}
	if err := recordRemoval(ctx, t, actor, id); err != nil {
		return err
	}
	argv := []string{"pveceph", "osd", "destroy", fmt.Sprint(id)}
	if args.Cleanup {
		argv = append(argv, "--cleanup", "1")
	}
	failed := work(ctx, t, host, tool(fmt.Sprintf("ceph-osd-destroy-%d", id), osdTimeout, argv...))
	if err := gone(ctx, t, actor, id, failed); err != nil {
		return err
	}
	_, err = members.Run(ctx, t, host, "remove the unit and the folder of the OSD",
		transport.Command{Script: forgetScript, Argv: []string{fmt.Sprint(id), o.UUID}, Timeout: quickTimeout})
	return err
}

func gone(ctx context.Context, t module.Target, actor string, id int, failed error) error {
	c, err := readCluster(ctx, t, actor)
	if err != nil {
		return errors.Join(failed, err)
	}
	if _, there := c.Map.OSD(id); there {
		why := "the OSD still exists"
		if failed != nil {
			why = said(failed)
		}
		return fmt.Errorf("cannot remove osd.%d: %s (check: ceph osd tree)", id, why)
	}
	return nil
}

// purge takes an id away that belongs to no host. The runbook names it, which is the approval that it needs (reference §8.3);
// one that was in before may hold data all the same, so that the cluster is asked.
func (w *world) purge(o ceph.OSD) module.Change {
	actor := w.actor()
	return module.Change{
		ID: fmt.Sprintf("%s/%s/%d", actor, kindOSD, o.ID), Host: actor, Action: module.Delete, Risk: module.RiskDestructive,
		Summary: fmt.Sprintf("purge osd.%d, which belongs to no host", o.ID), Before: map[string]any{"osd": o.ID, "state": strings.Join(o.State, ", ")},
		Apply: func(ctx context.Context, t module.Target) error {
			c, err := readCluster(ctx, t, actor)
			if err != nil {
				return err
			}
			now, there := c.Map.OSD(o.ID)
			refusal := &module.Refusal{Host: actor, Gate: fmt.Sprintf("purge osd.%d", o.ID), Want: "an OSD without data", Look: fmt.Sprintf("ceph osd tree; ceph osd safe-to-destroy %d", o.ID)}
			switch {
			case !there:
				return nil
			case now.Up || now.Host != "":
				refusal.Saw, refusal.Fix = "the OSD is now running or belongs to a host", "plan again"
				return refusal
			case !now.NeverIn():
				if err := ask(ctx, t, actor, "osd safe-to-destroy", fmt.Sprint(o.ID)); err != nil {
					refusal.Saw, refusal.Fix = "the OSD had the status \"in\" earlier and may contain data: "+said(err),
						"if the disk still exists, start the OSD and wait until its data has moved to other OSDs"
					return refusal
				}
			}
			if err := recordRemoval(ctx, t, actor, o.ID); err != nil {
				return err
			}
			err = tell(ctx, t, actor, "osd", "purge", fmt.Sprint(o.ID), "--yes-i-really-mean-it")
			return gone(ctx, t, actor, o.ID, err)
		},
	}
}
