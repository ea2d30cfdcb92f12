package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/precheck"
)

// firstPGs is what a pool begins with that scales by itself: Ceph's own default. Proxmox's 128 are more than a few small disks
// may bear together (mon_max_pg_per_osd).
var firstPGs = 32

// createPool plans a new pool. Its storage is registered by a change of its own, so that a pool without one is mended too.
func (w *world) createPool(gate, name string, s poolSettings) (module.Change, bool) {
	actor := w.actor()
	if !w.need(actor, gate) || !w.writable(actor, gate) {
		return module.Change{}, false
	}
	size, minSize := w.sizes(name, s)
	argv := []string{"pveceph", "pool", "create", name}
	after := map[string]any{"pool": name}
	option := func(name, value string) {
		argv = append(argv, "--"+name, value)
		after[name] = value
	}
	number := func(name string, n *int) {
		if n != nil {
			option(name, strconv.Itoa(*n))
		}
	}
	number("size", &size)
	number("min_size", &minSize)
	if s.PGNum == nil && cmp.Or(s.Autoscale, "on") == "on" {
		s.PGNum = &firstPGs
	}
	if pgs := *cmp.Or(s.PGNum, new(proxmoxPGs)); s.PGNumMin != nil && pgs < *s.PGNumMin {
		if fixed := s.PGNum != nil && cmp.Or(s.Autoscale, "on") != "on"; fixed {
			w.refuseTooFew(gate, pgs, *s.PGNumMin)
			return module.Change{}, false
		}
		s.PGNum = s.PGNumMin
	}
	made, ok := w.admitsNew(gate, name, s)
	if !ok || !w.becomesActive(gate, name, s) {
		return module.Change{}, false
	}
	number("pg_num", s.PGNum)
	number("pg_num_min", s.PGNumMin)
	option("pg_autoscale_mode", cmp.Or(s.Autoscale, "on"))
	option("application", cmp.Or(s.Application, "rbd"))
	if s.TargetSize != "" {
		option("target_size", proxmoxSize(s.TargetSize))
	}
	if s.TargetRatio != nil {
		option("target_size_ratio", strconv.FormatFloat(*s.TargetRatio, 'g', -1, 64))
	}
	if s.CrushRule != "" {
		option("crush_rule", s.CrushRule)
	}
	if e := s.Erasure; e != nil {
		code := fmt.Sprintf("k=%d,m=%d", e.K, e.M)
		if e.DeviceClass != "" {
			code += ",device-class=" + e.DeviceClass
		}
		if e.FailureDomain != "" {
			code += ",failure-domain=" + e.FailureDomain
		}
		option("erasure-coding", code)
	}
	argv = append(argv, "--add_storages", "0")
	params := parameters(slices.Concat([]string{"--name"}, argv[3:]))
	w.writes = append(w.writes, precheck.Post(actor, gate, api.Join("/nodes", actor, "ceph", "pool"), params))
	return module.Change{
		ID: actor + "/" + kindPool + "/" + name, Host: actor, Action: module.Create, Summary: "create pool " + name, After: after,
		Intent: forecast.Several{makes{kind: kindPool, name: name}, made},
		Apply:  func(ctx context.Context, t module.Target) error { return makePool(ctx, t, actor, name, argv, s) },
	}, true
}

var shortSize = lazy.Compile(`^[0-9.]+[KMGT]?$`)

// proxmoxSize spells a size as pveceph takes it: with a unit of one capital letter, or in bytes.
func proxmoxSize(text string) string {
	if shortSize.MatchString(text) {
		return text
	}
	bytes, _ := input.Size(text) // checked by validate
	return strconv.FormatInt(bytes, 10)
}

// parameters are the API's form of pveceph's options, which come in pairs of name and value.
func parameters(options []string) url.Values {
	params := url.Values{}
	for pair := range slices.Chunk(options, 2) {
		params.Set(strings.TrimPrefix(pair[0], "--"), pair[1])
	}
	return params
}

// makePool makes a pool. pveceph exits 0 when it failed, so only the pool itself proves that it is there (reference §1.2).
func makePool(ctx context.Context, t module.Target, actor, name string, argv []string, s poolSettings) error {
	before, err := status(ctx, t, actor)
	if err != nil {
		return err
	}
	var printed string
	parts := []string{name}
	if s.Erasure != nil {
		parts = []string{name + "-data", name + "-metadata"}
	}
	if made, err := appeared(ctx, t, actor, name, parts, s); made || err != nil {
		return err
	}
	failed := members.WhileLocked(ctx, t, actor+": pveceph pool create "+name, func() error {
		r, err := t.Detach(ctx, actor, tool("ceph-pool-"+name, daemonTimeout, argv...))
		if err != nil {
			return err
		}
		printed = lastWords(string(r.Stdout), string(r.Stderr))
		if r.Exit != 0 || members.Locked(printed) {
			return fmt.Errorf("exit %d: %s", r.Exit, printed)
		}
		return nil
	})
	c, err := readCluster(ctx, t, actor)
	if err != nil {
		return errors.Join(failed, err)
	}
	for _, part := range parts {
		if _, there := c.Map.Pool(part); !there {
			why := printed
			if failed != nil {
				why = failed.Error()
			}
			return fmt.Errorf("%s: pveceph pool create %s: pool %s was not created: %s (check: ceph osd pool ls)", actor, name, part, why)
		}
	}
	if failed != nil {
		return fmt.Errorf("%s: pveceph pool create %s: %w", actor, name, failed)
	}
	if strings.Contains(printed, "Could not set") {
		t.Warn(actor, printed+"; the next run applies the declared settings")
	}
	// Whether all copies find a place is known from the map; without one the wait for clean would never end. Nor is it this
	// pool's business when others were being copied before.
	return awaitHealth(ctx, t, actor, s.HealthTimeout, placed(c, parts) && before.Clean() == "")
}

// appeared looks for pools that somebody else has made since the plan, or a command of an earlier run that goes on. One that
// becomes as wanted is fine; another is refused: pveceph would give it the settings of this one, fewer copies among them,
// without a word (reference §8.3).
func appeared(ctx context.Context, t module.Target, actor, name string, parts []string, s poolSettings) (bool, error) {
	differs := ""
	look := func(ctx context.Context) error {
		c, err := readCluster(ctx, t, actor)
		if err != nil {
			return module.Fatal(err)
		}
		differs = ""
		for i, part := range parts {
			p, there := c.Map.Pool(part)
			if !there && i == 0 {
				return nil
			}
			if diff := s.wanted(i == 0, i == len(parts)-1, p).Compare(p, c.Rules); !there || len(diff) > 0 {
				differs = fmt.Sprintf("pool %s was created in the meantime, with other settings", name)
				return errors.New(differs)
			}
		}
		differs = "none"
		return nil
	}
	err := t.WaitFor(ctx, module.Condition{Name: "pool " + name + " has the declared settings", Timeout: appearTimeout, Check: look})
	switch {
	case err != nil && differs == "":
		return false, err
	case err != nil:
		return false, &module.Refusal{Host: actor, Gate: "create pool " + name, Saw: differs, Want: "no existing pool, or a pool with the declared settings",
			Look: "ceph osd pool ls detail", Fix: "plan again to see the differences"}
	}
	return differs == "none", nil
}

// appearTimeout is how long a pool that is being made by somebody else may take to get its settings.
const appearTimeout = 30 * time.Second

// placed reports whether there are places for every copy of some pools.
func placed(c *ceph.Cluster, names []string) bool {
	for _, name := range names {
		p, _ := c.Map.Pool(name)
		if c.Map.Places(c.RuleOf(p), func(ceph.OSD) bool { return true }) < p.Size {
			return false
		}
	}
	return true
}

// lastWords is the line that tells why: the last of stderr, or else of stdout. Lines about what could not be set come first.
func lastWords(stdout, stderr string) string {
	for line := range strings.Lines(stdout + "\n" + stderr) {
		if strings.Contains(line, "Could not set") {
			return strings.TrimSpace(line)
		}
	}
	for _, text := range []string{stderr, stdout} {
		lines := strings.Split(strings.TrimSpace(text), "\n")
		if last := strings.TrimSpace(lines[len(lines)-1]); last != "" {
			return last
		}
	}
	return "no output"
}

// setPool plans settings of a pool that differ.
func (w *world) setPool(name string, want ceph.Wanted, diff []ceph.Setting) module.Change {
	actor := w.actor()
	argv := []string{"pveceph", "pool", "set", name}
	before, after := map[string]any{}, map[string]any{}
	risk := module.RiskNone
	var final string
	for _, d := range diff {
		argv = append(argv, "--"+d.Option, d.Value)
		before[d.Option], after[d.Option] = d.Before, d.After
		switch {
		case d.Lowered:
			risk = module.RiskDestructive
			final = "the loss of redundancy in pool " + name
		case d.Option == "crush_rule" && risk == module.RiskNone:
			risk = module.RiskDisruptive // the pool's data moves
		}
	}
	// pveceph sets pg_num before pg_num_min, and Ceph refuses one below the other.
	p, _ := w.Map.Pool(name)
	pgs, resized := after["pg_num"].(int)
	lowersFloor := resized && pgs < p.PGsMin && want.PGsMin != nil
	path := api.Join("/nodes", actor, "ceph", "pool", name)
	w.writes = append(w.writes, precheck.Put(actor, "pool "+name, path, parameters(argv[4:])))
	return module.Change{
		ID: actor + "/" + kindPool + "/" + name, Host: actor, Action: module.Update, Risk: risk, Summary: "change pool " + name, Before: before, After: after,
		Final: final,
		Apply: func(ctx context.Context, t module.Target) error {
			if lowersFloor {
				floor := []string{"pveceph", "pool", "set", name, "--pg_num_min", strconv.Itoa(*want.PGsMin)}
				if err := applySettings(ctx, t, actor, name, floor, ceph.Wanted{PGsMin: want.PGsMin}); err != nil {
					return err
				}
			}
			return applySettings(ctx, t, actor, name, argv, want)
		},
	}
}

// detachTool runs a job of pveceph, again while it misses a lock. printed are its last words: its exit status tells nothing.
func detachTool(ctx context.Context, t module.Target, actor, name string, job module.Job) (printed string, err error) {
	err = members.WhileLocked(ctx, t, actor+": "+name, func() error {
		r, err := t.Detach(ctx, actor, job)
		if err == nil {
			if printed = lastWords(string(r.Stdout), string(r.Stderr)); members.Locked(printed) {
				err = errors.New(printed)
			}
		}
		return err
	})
	return printed, err
}

// applySettings sets what differs and reads the pool until it is so: the exit status tells nothing.
func applySettings(ctx context.Context, t module.Target, actor, name string, argv []string, want ceph.Wanted) error {
	printed, err := detachTool(ctx, t, actor, "pveceph pool set "+name, tool("ceph-pool-"+name, daemonTimeout, argv...))
	if err != nil {
		return fmt.Errorf("%s: pveceph pool set %s: %w", actor, name, err)
	}
	err = await(ctx, t, "pool "+name+" has its settings", actor, quickTimeout, func(c *ceph.Cluster) string {
		p, there := c.Map.Pool(name)
		if !there {
			return "the pool no longer exists"
		}
		for _, d := range want.Compare(p, c.Rules) {
			return fmt.Sprintf("%s is %v", d.Option, d.Before)
		}
		return ""
	})
	if err != nil {
		return fmt.Errorf("%s: pveceph pool set %s printed %q: %w", actor, name, printed, err)
	}
	return nil
}

// withoutPool plans the end of a pool, with everything in it. The runbook must say its name twice.
func (w *world) withoutPool(name string, args poolArgs) []module.Change {
	gate := "destroy pool " + name
	if !w.answers(gate) {
		return nil
	}
	parts := []string{name}
	if _, there := w.Map.Pool(name); !there && args.Erasure != nil {
		parts = []string{name + "-data", name + "-metadata"}
	}
	var changes []module.Change
	for _, part := range parts {
		p, there := w.Map.Pool(part)
		if !there {
			continue
		}
		if args.Destroy != name {
			refusal := w.refuse("", gate, fmt.Sprintf("the pool exists, and the argument \"destroy\" is %q", args.Destroy),
				"the argument \"destroy\" set to the pool's name, to confirm the loss of all its data", "ceph df; rbd -p "+part+" ls", "")
			module.Offer(refusal, permit.Set("destroy", name))
			return nil
		}
		if user := w.usedBy(part, name); user != "" {
			w.refuse("", gate, user, "a pool that is not in use", "cat /etc/pve/storage.cfg; ceph fs ls", "first remove the storage or file system that uses the pool")
			return nil
		}
		changes = append(changes, w.destroyPool(p))
	}
	return changes
}

// usedBy says what uses a pool.
func (w *world) usedBy(part, name string) string {
	if strings.HasPrefix(part, ".") {
		return part + " is internal to Ceph"
	}
	for _, s := range w.Storages {
		if w.will.removed["storage/"+s.ID] {
			continue
		}
		pool := s.Values["pool"]
		if s.Type == "rbd" && (cmp.Or(pool, "rbd") == part || s.Values["data-pool"] == part || pool == name) {
			return "storage " + s.ID + " uses the pool"
		}
	}
	for _, f := range w.Filesystems {
		if f.Metadata == part || slices.Contains(f.DataPools, part) {
			return "CephFS " + f.Name + " uses the pool"
		}
	}
	return ""
}

func (w *world) destroyPool(p ceph.Pool) module.Change {
	actor := w.actor()
	return module.Change{
		ID: actor + "/" + kindPool + "/" + p.Name, Host: actor, Action: module.Delete, Risk: module.RiskDestructive, Summary: "DESTROY pool " + p.Name + " with all data in it",
		Intent: loads{{pool: p.Name}},
		Before: map[string]any{"pool": p.Name, "size": p.Size, "applications": strings.Join(p.Applications, ", ")},
		Apply: func(ctx context.Context, t module.Target) error {
			r, err := t.Detach(ctx, actor, tool("ceph-pool-destroy-"+p.Name, daemonTimeout, "pveceph", "pool", "destroy", p.Name))
			if err != nil {
				return fmt.Errorf("%s: pveceph pool destroy %s: %w", actor, p.Name, err)
			}
			c, err := readCluster(ctx, t, actor)
			if err != nil {
				return err
			}
			if _, there := c.Map.Pool(p.Name); there {
				return fmt.Errorf("%s: pveceph pool destroy %s: the pool still exists: %s", actor, p.Name, lastWords(string(r.Stdout), string(r.Stderr)))
			}
			return nil
		},
	}
}
