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
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

const (
	// offWithin bounds a shutdown, and HA's recovery after it.
	offWithin = 15 * time.Minute
	// copyWithin bounds the migration of a stopped guest.
	copyWithin = 12 * time.Hour
)

// planStop leaves the node off and without guests. What runs on a living node is for drain.
func (r *replacing) planStop(ctx context.Context, t module.Target) ([]module.Change, error) {
	site, err := r.guestsOf(ctx, t)
	if err != nil {
		return nil, err
	}
	running := r.online(r.node)
	if running {
		moves.AskNodes(ctx, t, site, r.conf.Names())
	}
	var before, after []module.Change // the power goes between them
	var refusals module.Refusals
	var byHA []string
	for _, g := range site.Guests {
		switch runs, _ := site.Runs(g); {
		case g.Node != r.node, running && runs && t.Block() != nil && t.Block().Planning:
		case running && runs:
			refusals = append(refusals, r.refuse(g.String()+" still runs on it", "a drained node", "qm list; pct list", "migrate it, or shut it down")...)
		case slices.Contains(r.given.Abandon, g.ID) && !g.ByHA():
			after = append(after, r.keepConfig(g))
		case running:
			c, refused := r.migrateStopped(site, g)
			before, refusals = append(before, c), append(refusals, refused...)
		case g.ByHA():
			byHA = append(byHA, g.String())
		default:
			c, refused := r.moveConfig(site, g)
			after, refusals = append(after, c), append(refusals, refused...)
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	if r.record.Format == 0 {
		before = append(before, r.begin(ctx, t))
	}
	if off, due := r.powerOff(ctx, t, running); due {
		before = append(before, off)
	}
	if len(byHA) > 0 {
		before = append(before, r.awaitHA(byHA))
	}
	return append(before, after...), nil
}

func (r *replacing) guestsOf(ctx context.Context, t module.Target) (*guest.Site, error) {
	conn, err := t.Conn(ctx, r.from)
	if err != nil {
		return nil, err
	}
	site, err := guest.Read(ctx, r.from, conn)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "storages", "members", "ha resources"); why != "" {
		return nil, r.refuse(why, "the configs of its guests", "timeout 5 ls /etc/pve/nodes/"+r.node, "find out why "+r.from+" does not answer")
	}
	moves.AskPlugins(ctx, t, site)
	return site, nil
}

// begin records by which keys the old machine is known.
func (r *replacing) begin(ctx context.Context, t module.Target) module.Change {
	old := sshkey.Fingerprints(r.self.HostKeys)
	if len(old) == 0 {
		if key, err := r.shownKey(ctx, t); err != nil || !key.Trusted || !r.reinstalled(ctx, t, key) {
			old = key.Known
		}
	}
	return r.noting("begin", "record the host keys of the old "+r.node, func(rec *replaceRecord) { rec.OldKeys = old })
}

// targets are the other nodes that are online, the least loaded first.
func (r *replacing) targets(site *guest.Site) []string {
	names := slices.DeleteFunc(r.others(), func(name string) bool { return !r.online(name) })
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(site.Committed(a), site.Committed(b)) })
	return names
}

func (r *replacing) stuck(g guest.Guest, saw, fix string) module.Refusals {
	refusals := r.refuse(g.String()+": "+saw, "a guest that another node can take", "cat "+r.configOf(g, r.node), fix)
	if !g.ByHA() {
		refusals[0].Override = fmt.Sprintf("abandon = [%d], to give the guest up and keep only its config", g.ID)
	}
	return refusals
}

func (*replacing) configOf(g guest.Guest, node string) string {
	folder := map[guest.Kind]string{guest.VM: "qemu-server", guest.CT: "lxc"}[g.Kind]
	return fmt.Sprintf("/etc/pve/nodes/%s/%s/%d.conf", node, folder, g.ID)
}

func (r *replacing) migrateStopped(site *guest.Site, g guest.Guest) (module.Change, module.Refusals) {
	var why guest.Reason
	for _, to := range r.targets(site) {
		move := guest.CanMove(site, g, to, guest.Options{LocalDisks: r.given.LocalDisks})
		if reasons := slices.DeleteFunc(move.Reasons, func(x guest.Reason) bool { return x.Code == guest.IsTemplate }); len(reasons) > 0 {
			switch why = reasons[0]; why.Code {
			case guest.LocalDisk:
				why.Fix = "to copy its disks, run replace_node with --arg policy=migrate_with_disks"
			case guest.StorageMissing, guest.StorageContent:
				why.Fix = "migrate it yourself, to a storage that the other node has"
			default:
			}
			continue
		}
		argv := []string{g.Kind.Tool(), "migrate", strconv.Itoa(g.ID), to}
		return module.Change{
			ID: r.node + "/migrate/" + g.SID(), Host: r.node, Action: module.Update, Facts: []any{g.String()},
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
	return module.Change{}, r.stuck(g, why.Saw, why.Fix)
}

func (r *replacing) awaitGone(ctx context.Context, t module.Target, name string, within time.Duration, which func(guest.Guest) bool) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: within, Every: 5 * time.Second, Check: func(ctx context.Context) error {
		site, err := r.guestsOf(ctx, t)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(site.Guests, func(g guest.Guest) bool { return g.Node == r.node && which(g) }); i >= 0 {
			return fmt.Errorf("%s is still there", site.Guests[i])
		}
		return nil
	}})
}

func (r *replacing) awaitHA(guests []string) module.Change {
	list := strings.Join(guests, ", ")
	return module.Change{
		ID: r.node + "/recovery", Host: r.from, Action: module.Run, Summary: "wait until HA has recovered " + list, Facts: []any{list},
		Apply: func(ctx context.Context, t module.Target) error {
			err := r.awaitGone(ctx, t, "HA has recovered the guests of "+r.node, offWithin, guest.Guest.ByHA)
			if err != nil && ctx.Err() == nil {
				err = fmt.Errorf("%w (look: ha-manager status; if HA cannot recover it: ha-manager set SID --state ignored)", err)
			}
			return module.Untouched(err)
		},
	}
}

// moveConfig gives a guest of a dead node to one that has all its disks.
func (r *replacing) moveConfig(site *guest.Site, g guest.Guest) (module.Change, module.Refusals) {
	targets, index := r.targets(site), site.Index()
	for _, v := range g.Volumes {
		if v.CDROM || v.CloudInit || v.Declared {
			continue
		}
		i := slices.IndexFunc(site.Storages, func(s config.Section) bool { return s.ID == v.Storage })
		targets = slices.DeleteFunc(targets, func(to string) bool {
			return i < 0 || storage.NodeLocal(site.Storages[i]) || !index.Usable(v.Storage, to)
		})
		if len(targets) == 0 {
			return module.Change{}, r.stuck(g, fmt.Sprintf("no other node has its %s, %s", v.Key, v.File),
				"if another node has a replica, move the config there: mv "+r.configOf(g, r.node)+" "+r.configOf(g, "NODE"))
		}
	}
	c := r.configChange(g, `mv "$1" "$2"`, r.configOf(g, targets[0]))
	c.Action, c.Before, c.After = module.Update, r.node, targets[0]
	c.Summary = fmt.Sprintf("move the config of %s to %s; its disks are shared, and it is not started", g, targets[0])
	return c, nil
}

func (r *replacing) keepConfig(g guest.Guest) module.Change {
	kept := fmt.Sprintf("/etc/pve/nodes/%s/abandoned-%s-%d.conf", r.node, g.Kind, g.ID)
	c := r.configChange(g, `if [ -e "$2" ] && ! cmp -s "$1" "$2"; then echo "$2 is of an earlier guest: move it away" >&2; exit 1; fi
cat "$1" >"$2" && rm "$1"`, kept)
	c.Action, c.Risk = module.Delete, module.RiskDestructive
	c.Summary = fmt.Sprintf("give up %s with its local disks; its config is kept as %s", g, kept)
	return c
}

// configChange runs a script on the config of a guest, $1, unless its node is back.
func (r *replacing) configChange(g guest.Guest, script, to string) module.Change {
	return module.Change{
		ID: r.node + "/config/" + g.SID(), Host: r.from, Facts: []any{g.String()},
		Apply: func(ctx context.Context, t module.Target) error {
			if viewRemoval(r.args, r.cluster, remaining(ctx, t, r.node)).online(r.node) {
				return module.Untouched(errors.New(r.node + " is online again: plan again"))
			}
			_, err := act(ctx, t, r.from, transport.Command{Script: script, Argv: []string{r.configOf(g, r.node), to}, Mutates: true})
			return err
		},
	}
}

// powerOff is the change after which the old machine is silent, and whether it is due.
func (r *replacing) powerOff(ctx context.Context, t module.Target, running bool) (module.Change, bool) {
	if !running && (!r.listed || !r.record.PoweredOff || r.isOff(ctx, t) == nil) {
		return module.Change{}, false
	}
	return module.Change{
		ID: r.node + "/power-off", Host: r.node, Action: module.Run, Risk: module.RiskDisruptive, Summary: "power " + r.node + " off",
		Undoes: []string{module.EverythingOn(r.node)},
		Apply: func(ctx context.Context, t module.Target) error {
			if running {
				if err := r.mayPowerOff(ctx, t); err != nil {
					return module.Untouched(err)
				}
				if err := r.note(ctx, t, func(rec *replaceRecord) { rec.PoweredOff = true }); err != nil {
					return err
				}
				_, err := act(ctx, t, r.node, transport.Command{Argv: []string{"systemctl", "poweroff"}, Mutates: true})
				if _, lost := errors.AsType[*transport.LostError](err); err != nil && !lost {
					return err
				}
			}
			return t.WaitFor(ctx, module.Condition{Name: r.node + " is off", Timeout: offWithin, Every: 5 * time.Second, Check: func(ctx context.Context) error {
				r.removal = viewRemoval(r.args, r.cluster, remaining(ctx, t, r.node))
				r.byInventory(t)
				return r.isOff(ctx, t)
			}})
		},
	}, true
}

// mayPowerOff reads the cluster anew: hours of migrations may have passed since the gates of drain.
func (r *replacing) mayPowerOff(ctx context.Context, t module.Target) error {
	now, err := survey(ctx, t, r.given)
	if err != nil {
		return err
	}
	if !now.leaving || !now.online(r.node) {
		return errors.New(r.node + " is no longer as it was planned: resume the run")
	}
	if err := now.checkRunning(); err != nil {
		return err
	}
	for _, g := range now.guests() {
		if !slices.ContainsFunc(r.given.Abandon, func(id int) bool { return strconv.Itoa(id) == g.ID }) {
			return r.refuse("guest "+g.ID+" has come to it", "a node without guests", "qm list; pct list", "resume the run, which moves it")
		}
	}
	if v := gates.CephBears(ctx, t, now.from, r.node); !v.OK {
		return r.refuse(v.Saw, v.Want, v.Look, v.Fix)
	}
	return nil
}

func (r *replacing) isOff(ctx context.Context, t module.Target) error {
	if r.conf == nil || r.online(r.node) {
		return errors.New("the other nodes still see it")
	}
	alive, err := r.signsOfLife(ctx, t)
	if alive != nil {
		return errors.New(alive.Saw)
	}
	return err
}
