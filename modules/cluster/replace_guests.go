package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// copyWithin bounds the migration of a stopped guest.
const copyWithin = 12 * time.Hour

// targets are the other nodes that are online, in the order in which they are offered a stopped guest: those with its replica
// first, then in turns by its ID. Their load does not count, since the drain changes it after the plan has named the target.
func (r *replacing) targets(g guest.Guest) []string {
	names := slices.DeleteFunc(r.others(), func(name string) bool { return !r.online(name) })
	first := g.ID % max(len(names), 1)
	var replicas, rest []string
	for _, name := range slices.Concat(names[first:], names[:first]) {
		if slices.ContainsFunc(g.Jobs, func(j guest.Job) bool { return j.Target == name }) {
			replicas = append(replicas, name)
		} else {
			rest = append(rest, name)
		}
	}
	return append(replicas, rest...)
}

// barring names the HA group or rule that keeps a guest from a node; "" if none does.
func (r *replacing) barring(site *guest.Site, g guest.Guest, to string) string {
	if !g.ByHA() {
		return ""
	}
	for _, group := range site.HA.Groups {
		member := func(x ha.Resource) bool { return x.SID == g.SID() && x.Group == group.Name }
		if group.Restricted && !slices.Contains(group.Nodes.Names(), to) && slices.ContainsFunc(site.HA.Resources, member) {
			return "group " + group.Name
		}
	}
	for _, rule := range site.HA.Rules {
		conflicts := func(other guest.Guest) bool {
			return other.Node != r.node && slices.Contains(rule.Resources, other.SID()) && (other.Node == to) == (rule.Affinity == ha.Negative)
		}
		switch {
		case rule.Disabled || !slices.Contains(rule.Resources, g.SID()):
		case rule.Type == ha.NodeAffinity && rule.Strict && !slices.Contains(rule.Preferred(site.Names()).Names(), to),
			rule.Type == ha.ResourceAffinity && slices.ContainsFunc(site.Guests, conflicts):
			return "rule " + rule.ID
		}
	}
	return ""
}

// stranded refuses the guests whose disks would stay on a living node although storage.cfg calls them shared.
func (r *replacing) stranded(ctx context.Context, data copies) (refusals module.Refusals) {
	for _, g := range data.site.Guests {
		runs, _ := data.site.Runs(g)
		for _, v := range disksOf(g) {
			switch s, _ := config.FindSection(data.site.Storages, v.Storage); {
			case runs && data.serves(s):
				refusals = append(refusals, r.refuse(fmt.Sprintf("%s runs from %s, which this node serves over the network", g, v.File),
					"no running guest that depends on this node", "cat /etc/pve/storage.cfg",
					"move the disk, move the server's floating IP address to another host, or shut down the guest")...)
			case g.Node != r.node || slices.Contains(r.given.Abandon, g.ID):
			case claimedShared(s) && data.lists(ctx, r.node, v) && !data.elsewhere(ctx, s, v):
				refusals = append(refusals, r.stuck(g, fmt.Sprintf("%s is marked as shared, but no other node has %s", s.ID, v.File),
					"mount the storage on the other nodes, or mark it as not shared: pvesm set "+s.ID+" --shared 0")...)
			}
		}
	}
	return refusals
}

// unrecoverable refuses an HA guest of a dead node that no other node may take, or that HA would take without its disks.
func (r *replacing) unrecoverable(ctx context.Context, data copies, g guest.Guest) module.Refusals {
	targets, missing := data.holders(ctx, r.targets(g), g)
	if missing != "" {
		return r.stuck(g, "no other node has the guest's "+missing, r.rescue(ctx, data, g))
	}
	var by string
	for _, to := range targets {
		if by = r.barring(data.site, g, to); by == "" {
			data.warnOfReplica(ctx, to, g)
			return nil
		}
	}
	return r.barred(g, by)
}

func (r *replacing) barred(g guest.Guest, by string) module.Refusals {
	return r.refuse(fmt.Sprintf("%s: HA %s does not allow any other node", g, by), "a guest that can run on another node",
		"cat /etc/pve/ha/*.cfg", "add another node to HA "+by)
}

func (r *replacing) stuck(g guest.Guest, saw, fix string) module.Refusals {
	refusals := r.refuse(g.String()+": "+saw, "a guest that can run on another node", "cat "+guest.ConfigFile(r.node, g), fix)
	override := permit.List("abandon", g.ID).Then(", to abandon the guest and keep only its config")
	if g.ByHA() {
		override = override.Then("; first: ha-manager remove " + g.SID())
	}
	module.Offer(refusals[0], override)
	return refusals
}

func (r *replacing) migrateStopped(site *guest.Site, g guest.Guest) (module.Change, module.Refusals) {
	var why guest.Reason
	var advice permit.Permission
	var by string
	for _, to := range r.targets(g) {
		if rule := r.barring(site, g, to); rule != "" {
			by = rule
			continue
		}
		move := guest.CanMove(site, g, to, guest.Options{LocalDisks: r.given.LocalDisks})
		if reasons := slices.DeleteFunc(move.Reasons, func(x guest.Reason) bool { return x.Code == guest.IsTemplate }); len(reasons) > 0 {
			why = reasons[0]
			why.Fix = cmp.Or(why.Repair, why.Fix)
			switch why.Code {
			case guest.LocalDisk:
				advice = permit.Set("policy", "auto").After("to copy its disks, use the argument ")
				why.Fix = advice.String()
			case guest.StorageMissing, guest.StorageContent:
				why.Fix = "migrate the guest manually to a storage that the other node has"
			default:
			}
			continue
		}
		if g.ByHA() {
			i := slices.IndexFunc(site.Guests, func(other guest.Guest) bool { return other.ID == g.ID })
			site.Guests[i].Node = to // for the rules of those that follow
		}
		argv := []string{g.Kind.Tool(), "migrate", strconv.Itoa(g.ID), to}
		return module.Change{
			ID: r.node + "/migrate/" + g.SID(), Host: r.node, Action: module.Update,
			Summary: fmt.Sprintf("migrate %s, which is stopped, to %s", g, to), Before: r.node, After: to,
			Apply: func(ctx context.Context, t module.Target) error {
				job := detached("migrate-stopped-"+strconv.Itoa(g.ID), argv...)
				job.Timeout, job.ByName = copyWithin, true
				result, err := t.Detach(ctx, r.node, job)
				if err = cmp.Or(err, result.Err(transport.Command{Argv: argv})); err != nil {
					return err
				}
				return r.awaitGone(ctx, t, g.String()+" has left "+r.node, copyWithin, func(now guest.Guest) bool { return now.ID == g.ID })
			},
		}, nil
	}
	if why.Saw == "" && by != "" {
		return module.Change{}, r.barred(g, by)
	}
	refused := r.stuck(g, why.Saw, why.Fix)
	refused[0].Advice = advice
	return module.Change{}, refused
}

func (r *replacing) awaitGone(ctx context.Context, t module.Target, name string, within time.Duration, which func(guest.Guest) bool) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: within, Every: 5 * time.Second, Check: func(ctx context.Context) error {
		site, err := r.guestsOn(ctx, t, r.from)
		if err != nil {
			return err
		}
		if left, ok := lists.Find(site.Guests, func(g guest.Guest) bool { return g.Node == r.node && which(g) }); ok {
			return fmt.Errorf("%s is still on the node", left)
		}
		return nil
	}})
}

func (r *replacing) awaitHA(guests []string) module.Change {
	list := strings.Join(guests, ", ")
	return module.Change{
		ID: r.node + "/recovery", Host: r.from, Action: module.Run, Summary: "wait until HA has recovered " + list,
		Apply: func(ctx context.Context, t module.Target) error {
			err := r.awaitGone(ctx, t, "HA has recovered the guests of "+r.node, offWithin, guest.Guest.ByHA)
			if err != nil && ctx.Err() == nil {
				err = fmt.Errorf("%w (check: ha-manager status; if HA cannot recover the guest: ha-manager set SID --state ignored)", err)
			}
			return module.Untouched(err)
		},
	}
}

// moveConfig gives a guest of a dead node to one that has all its disks.
func (r *replacing) moveConfig(ctx context.Context, data copies, g guest.Guest) (module.Change, module.Refusals) {
	unreplicated := g
	unreplicated.Jobs = nil // whether a replica will do is for a person to say
	targets, missing := data.holders(ctx, r.targets(g), unreplicated)
	if missing != "" {
		return module.Change{}, r.stuck(g, "no other node has the guest's "+missing, r.rescue(ctx, data, g))
	}
	c := r.configChange(g, `mv "$1" "$2"`, guest.ConfigFile(targets[0], g))
	c.Action, c.Before, c.After = module.Update, r.node, targets[0]
	c.Summary = fmt.Sprintf("move the config of %s to %s; the guest has shared disks and will not be started", g, targets[0])
	return c, nil
}

// rescue says how to keep a guest of a dead node that has local disks.
func (r *replacing) rescue(ctx context.Context, data copies, g guest.Guest) string {
	targets, missing := data.holders(ctx, r.targets(g), g)
	if missing != "" {
		missing = " and all of " + missing
	}
	for _, to := range targets {
		if replica := moves.DescribeReplica(ctx, data.t, data.site.Storages, to, g); replica != "" {
			return fmt.Sprintf("to continue with %s, which lacks the data written after that time%s: mv %s %s",
				replica, missing, guest.ConfigFile(r.node, g), guest.ConfigFile(to, g))
		}
	}
	return "bring the node back online. Alternatively, abandon the guest and restore it from a backup afterwards"
}

func (r *replacing) keepConfig(g guest.Guest) module.Change {
	kept := fmt.Sprintf("/etc/pve/nodes/%s/abandoned-%s-%d.conf", r.node, g.Kind, g.ID)
	if r.given.Permanent { // the node's folder is removed
		kept = fmt.Sprintf("/etc/pve/priv/pxrun-abandoned-%s-%s-%d.conf", r.node, g.Kind, g.ID)
	}
	c := r.configChange(g, `if [ -e "$2" ] && ! cmp -s "$1" "$2"; then echo "$2 is of an earlier guest: move it away" >&2; exit 1; fi
cat "$1" >"$2" && rm "$1"`, kept)
	c.Action, c.Risk = module.Delete, module.RiskDestructive
	c.Summary = fmt.Sprintf("abandon %s with its local disks; its config is kept as %s", g, kept)
	return c
}

// configChange runs a script on the config of a guest, $1, unless its node is back.
func (r *replacing) configChange(g guest.Guest, script, to string) module.Change {
	return module.Change{
		ID: r.node + "/config/" + g.SID(), Host: r.from,
		Apply: func(ctx context.Context, t module.Target) error {
			if viewRemoval(r.args, r.cluster, remaining(ctx, t, r.node)).online(r.node) {
				return module.Untouched(errors.New(r.node + " is online again: plan again"))
			}
			_, err := act(ctx, t, r.from, transport.Command{Script: script, Argv: []string{guest.ConfigFile(r.node, g), to}, Mutates: true})
			return err
		},
	}
}
