package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const replicationConfig = string(pve.ReplicationFile)

// planRemoval takes the node out of replication, the cluster and HA. What names it and does no harm meanwhile stays: storages,
// backup jobs, and the settings in its folder.
func (r *replacing) planRemoval(ctx context.Context, t module.Target) ([]module.Change, error) {
	if r.listed && !r.online(r.node) {
		if _, err := r.signsOfLife(ctx, t); err != nil {
			return nil, err
		}
	}
	if r.listed { // what stands against the node itself is for the steps before, and is checked again before it is removed
		if refusals := slices.DeleteFunc(r.gate(), func(x *module.Refusal) bool { return x.Host == r.node }); len(refusals) > 0 {
			return nil, refusals
		}
		site, err := r.guestsOn(ctx, t, r.from)
		if err != nil {
			return nil, err
		}
		r.allGuests = site.Guests
	}
	left, err := readLeftovers(ctx, t, r.from, r.node, r.addrs)
	if err != nil {
		return nil, err
	}
	if r.given.Permanent {
		return r.planRetirement(ctx, t, left)
	}
	entries := map[string]string{}
	for _, l := range left {
		inHA := l.Kind == pve.LeftGroup || l.Kind == pve.LeftRule
		if l.Keep == "" && (inHA || l.Kind == pve.LeftKey || l.Kind == pve.LeftKnownHost) {
			r.left = append(r.left, l)
		}
		if inHA {
			entries[l.ID] = l.Entry
		}
	}
	jobs, err := r.sections(ctx, t, replicationConfig)
	if err != nil {
		return nil, err
	}
	jobs = slices.DeleteFunc(jobs, func(j config.Section) bool { return j.Values["target"] != r.node || j.Is("disable") })
	maps.Copy(entries, r.record.Entries)
	ids := slices.Clone(r.record.Jobs)
	for _, j := range jobs {
		ids = lists.AppendNew(ids, j.ID)
	}
	var changes []module.Change
	held, holding := r.planHolding()
	if len(entries)+len(ids)+len(held) > len(r.record.Entries)+len(r.record.Jobs)+len(r.record.Held) {
		changes = append(changes, r.noting("references", "record the references to "+r.node+" in HA and replication, to restore them later",
			func(rec *replaceRecord) { rec.Entries, rec.Jobs, rec.Held = entries, ids, held }))
	}
	isHAContainer := func(g guest.Guest) bool { return g.Kind == guest.CT && g.ByHA() }
	if len(entries) > 0 && slices.ContainsFunc(r.allGuests, isHAContainer) {
		t.Warn(r.node, "a container restarts at the end of the run if a restored HA rule or group moves it back to this node")
	}
	changes = append(changes, holding...)
	for _, j := range jobs {
		changes = append(changes, r.command("job/"+j.ID, fmt.Sprintf("disable replication job %s to %s", j.ID, r.node), "pvesr", "disable", j.ID))
	}
	for _, c := range r.changes(r.from) {
		if c.ID == c.Host+"/"+string(stepDeviceOff) && c.Undo == nil {
			c.Summary += "; only a qdevice task of the site can set it up again"
		}
		changes = append(changes, c)
	}
	return append(changes, r.dropIdentity()), nil
}

// dropIdentity ends the removal.
func (r *replacing) dropIdentity() module.Change {
	folder := "/etc/pve/nodes/" + r.node + "/"
	c := r.command("identity", "remove the certificate and the host key of the old "+r.node+"; its other settings in /etc/pve are kept",
		"rm", "-f", folder+"pve-ssl.key", folder+"pve-ssl.pem", folder+"ssh_known_hosts")
	c.Apply = members.InOrder(c.Apply, func(ctx context.Context, t module.Target) error {
		return r.note(ctx, t, func(rec *replaceRecord) { rec.Removed = true })
	})
	return c
}

func (r *replacing) command(id, summary string, argv ...string) module.Change {
	return module.Change{
		ID: r.node + "/" + id, Host: r.from, Action: module.Update, Summary: summary,
		Apply: func(ctx context.Context, t module.Target) error {
			_, err := members.Run(ctx, t, r.from, summary, transport.Command{Argv: argv, Timeout: removeTimeout})
			return err
		},
	}
}

func (r *replacing) sections(ctx context.Context, t module.Target, path string) ([]config.Section, error) {
	text, err := readClusterFile(ctx, t, r.from, path)
	sections, _ := config.ParseSections(text)
	return sections, err
}

// planRestore puts back what planRemoval and drain have taken away, where the site has not.
func (r *replacing) planRestore(ctx context.Context, t module.Target) (changes []module.Change, err error) {
	named := !t.Performing() && module.Noted(t, toJoin+r.node)
	joins := named || forecast.Of(t).On(r.node).May(forecast.Joins)
	if !r.online(r.node) && !joins {
		return nil, r.refuse("the node is not an online member, and the site's runbook does not join it to the cluster", "an online cluster member", "pvecm nodes",
			"add the node to the \"nodes\" argument of a node_join task")
	}
	if r.online(r.node) && !r.leaving && !forecast.Of(t).Any() { // it may have been joined by hand, and Ceph came after the join
		if err := checkVersions(ctx, t, r.node, hostsOf(r.members), r.record.AllowOlder); err != nil {
			return nil, err
		}
	}
	for _, path := range []string{replicationConfig, string(pve.HAGroupsFile), string(pve.HARulesFile)} {
		sections, err := r.sections(ctx, t, path)
		if err != nil {
			return nil, err
		}
		for _, s := range sections {
			changes = append(changes, r.putBack(s, path == replicationConfig)...)
		}
	}
	leave, err := r.leaveMaintenance(ctx, t, "so that its HA guests return")
	for i := range leave {
		leave[i].Apply = members.InOrder(r.syncReplicas, members.InOrder(leave[i].Apply, r.returnHeld))
	}
	return append(changes, leave...), err
}

// leaveMaintenance withdraws the request that the drain has made, if HA still has it.
func (r *replacing) leaveMaintenance(ctx context.Context, t module.Target, why string) ([]module.Change, error) {
	if in, err := r.inMaintenance(ctx, t); err != nil || !in {
		return nil, err
	}
	c := r.command("leave-maintenance", "disable maintenance mode on "+r.node+", "+why, "ha-manager", "crm-command", "node-maintenance", "disable", r.node)
	c.Apply = members.InOrder(c.Apply, func(ctx context.Context, t module.Target) error {
		return r.awaitManager(ctx, t, r.node+" is out of maintenance", func(m *ha.Manager) bool { return !slices.Contains(m.Maintenance, r.node) })
	})
	return []module.Change{c}, nil
}

// putBack is the change for one HA group, HA rule or replication job, if it needs one.
func (r *replacing) putBack(s config.Section, isJob bool) []module.Change {
	if isJob {
		if !s.Is("disable") || !slices.Contains(r.record.Jobs, s.ID) {
			return nil
		}
		return []module.Change{r.command("job/"+s.ID, "enable replication job "+s.ID+" again", "pvesr", "enable", s.ID)}
	}
	key, what, argv := s.Type+"/"+s.ID, "rule", []string{"ha-manager", "rules", "set", s.Type, s.ID}
	if s.Type == "group" {
		key, what, argv = s.ID, "group", []string{"ha-manager", "groupset", s.ID}
	}
	entry, nodes := r.record.Entries[key], s.List("nodes")
	if entry == "" || slices.ContainsFunc(nodes, func(n string) bool { return n == r.node || strings.HasPrefix(n, r.node+":") }) {
		return nil
	}
	argv = append(argv, "--nodes", strings.Join(append(nodes, entry), ","))
	c := r.command("ha/"+key, fmt.Sprintf("put %s back into HA %s %s", entry, what, s.ID), argv...)
	c.Apply = members.InOrder(r.syncReplicas, c.Apply)
	return []module.Change{c}
}

func (r *replacing) inMaintenance(ctx context.Context, t module.Target) (bool, error) {
	manager, err := r.readManager(ctx, t)
	return err == nil && slices.Contains(manager.Maintenance, r.node), err
}

func (r *replacing) readManager(ctx context.Context, t module.Target) (*ha.Manager, error) {
	text, err := readClusterFile(ctx, t, r.from, string(pve.HAManagerFile))
	if err != nil || len(text) == 0 {
		return &ha.Manager{}, err
	}
	manager, err := ha.ParseManager(text)
	return cmp.Or(manager, &ha.Manager{}), err
}

func (r *replacing) awaitManager(ctx context.Context, t module.Target, name string, holds func(*ha.Manager) bool) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: 5 * time.Minute, Check: func(ctx context.Context) error {
		manager, err := r.readManager(ctx, t)
		if err == nil && !holds(manager) {
			return errors.New("the HA master has not processed the request yet (check: ha-manager status)")
		}
		return err
	}})
}
