package ceph

// What Ceph's monitors refuse of a pool. pveceph exits 0 then, and may leave a pool with half of its settings.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

const (
	limitSetting = "mon_max_pg_per_osd"
	usualLimit   = 250
	// leastOSDs is what the monitors count for a rule that has fewer.
	leastOSDs = 3
	// proxmoxPGs is what pveceph gives a pool by default, and codedMetadataPGs the metadata of an erasure coded one.
	proxmoxPGs       = 128
	codedMetadataPGs = 32
)

// load is what a pool asks of the OSDs of its rule. A destroyed pool has no placement groups.
type load struct {
	pool      string
	rule      ceph.Rule
	pgs, size int
	minSize   int
}

// loads is the Intent of a change of pools: how they are afterwards.
type loads []load

func (w *world) loadOf(p ceph.Pool) load {
	return load{pool: p.Name, rule: w.RuleOf(p), pgs: p.PGs, size: p.Size, minSize: p.MinSize}
}

// poolLoads are the loads of all pools after the changes planned so far.
func (w *world) poolLoads() map[string]load {
	all := map[string]load{}
	if w.Map != nil {
		for _, p := range w.Map.Pools {
			all[p.Name] = w.loadOf(p)
		}
	}
	maps.Copy(all, w.will.loads)
	return all
}

// firstLoad is that of a new replicated pool. pveceph makes it with the default rule and size, and then sets the others.
func (w *world) firstLoad(pool string, pgs int) load {
	size, minSize := w.sizes("", poolSettings{})
	first := load{pool: pool, rule: ceph.Rule{Name: defaultRule}, pgs: pgs, size: size, minSize: minSize}
	replicated := slices.DeleteFunc(slices.Clone(w.Rules), func(r ceph.Rule) bool { return r.Erasure })
	if w.will.stretch != nil {
		first.rule = *w.will.stretch
	} else if len(replicated) > 0 {
		first.rule = slices.MinFunc(replicated, func(a, b ceph.Rule) int { return a.ID - b.ID })
	}
	return first
}

// admitsNew judges the steps of pveceph pool create.
func (w *world) admitsNew(gate, name string, s poolSettings) (after loads, ok bool) {
	first := w.firstLoad(name, *cmp.Or(s.PGNum, new(proxmoxPGs)))
	if e := s.Erasure; e != nil {
		data := name + "-data"
		rule := ceph.Rule{Name: data, Erasure: true, Class: e.DeviceClass, Domain: e.FailureDomain}
		after = loads{{pool: data, rule: rule, pgs: first.pgs, size: e.K + e.M, minSize: e.K + min(1, e.M-1)}}
		first = w.firstLoad(name+"-metadata", codedMetadataPGs)
	}
	last := first
	last.size, last.minSize = w.sizes(name, s)
	steps := slices.Concat(after, loads{first, last})
	if s.CrushRule != "" {
		last.rule, _ = w.ruleOf(name, s)
	}
	return append(after, last), w.admitsSize(gate, first.size, last.size) && w.bears(gate, steps...)
}

// admitsSettings judges the steps of pveceph pool set. It sets the size first, and the rule before pg_num.
func (w *world) admitsSettings(p ceph.Pool, diff []ceph.Setting, rule ceph.Rule) (after load, ok bool) {
	gate := "change pool " + p.Name
	number := func(option string, have int) int {
		if changed, ok := lists.Find(diff, func(d ceph.Setting) bool { return d.Option == option }); ok {
			have, _ = changed.After.(int)
		}
		return have
	}
	var steps loads
	after = w.loadOf(p)
	if after.size = number("size", p.Size); after.size > p.Size {
		steps = append(steps, after)
	}
	after.rule = rule
	after.minSize = number("min_size", p.MinSize)
	if after.pgs = number("pg_num", p.PGs); after.pgs > p.PGs {
		steps = append(steps, after)
	}
	if least := number("pg_num_min", p.PGsMin); after.pgs < least {
		w.refuseTooFew(gate, after.pgs, least)
		return after, false
	}
	if guard := guardAgainst(p, after); guard != "" {
		w.refuse("", gate, "the pool has "+guard, "a pool that allows the change", "ceph osd pool get "+p.Name+" all",
			"remove the restriction with ceph osd pool set, or keep the pool's values")
		return after, false
	}
	newUse := slices.ContainsFunc(diff, func(d ceph.Setting) bool { return d.Option == "application" })
	if newUse && len(p.Applications) > 0 {
		w.refuse("", gate, "the pool's application is "+strings.Join(p.Applications, ", "), "a pool without another application",
			"ceph osd pool application get "+p.Name, "correct the \"application\" argument, or choose another pool name")
		return after, false
	}
	return after, w.admitsSize(gate, p.Size, after.size) && w.bears(gate, steps...)
}

// guardAgainst names the setting by which an admin has forbidden a change of a pool; "" if there is none.
func guardAgainst(p ceph.Pool, after load) string {
	regrouped := after.pgs != p.PGs
	switch {
	case regrouped && slices.Contains(p.Flags, "nopgchange"):
		return "the flag nopgchange"
	case regrouped && p.PGsMax > 0 && after.pgs > p.PGsMax:
		return fmt.Sprintf("pg_num_max %d", p.PGsMax)
	case after.size != p.Size && slices.Contains(p.Flags, "nosizechange"):
		return "the flag nosizechange"
	}
	return ""
}

func (w *world) refuseTooFew(gate string, pgs, least int) {
	w.refuse("", gate, fmt.Sprintf("pg_num would be %d, but pg_num_min would be %d", pgs, least), "a pg_num of at least pg_num_min",
		"ceph osd pool ls detail", "raise pg_num, or lower pg_num_min")
}

// admitsSize refuses a change to one replica, which needs a confirmation that pveceph does not give.
func (w *world) admitsSize(gate string, before, after int) bool {
	if after > 1 || before == 1 {
		return true
	}
	w.refuse("", gate, fmt.Sprintf("size would go from %d to 1, which pveceph cannot set", before), "at least two replicas",
		"ceph config help mon_allow_pool_size_one", "increase the argument \"size\", or set the pool's size manually with ceph osd pool set")
	return false
}

// bears refuses steps after one of which the OSDs of a rule would have too many placement groups.
func (w *world) bears(gate string, steps ...load) bool {
	if len(steps) == 0 {
		return true
	}
	limit, err := w.limit()
	if err != nil {
		w.fail(err)
		return false
	}
	all := w.poolLoads()
	for _, step := range steps {
		all[step.pool] = step
		osds := w.osdsOf(step.rule)
		each := replicasOf(step.rule, all) / max(osds, leastOSDs)
		if each <= limit {
			continue
		}
		room := fmt.Sprintf("capacity for the pool's placement groups (%d on each OSD, the limit is %d)", each, limit)
		if hope := w.earlier.MayAdd(forecast.Ceph, room, forecast.Need{}); hope != "" {
			w.coming = hope // no other reason for a forecast matters as much
			return true
		}
		saw := fmt.Sprintf("with %d placement groups of %d replicas in %s, each OSD of rule %s would hold %d",
			step.pgs, step.size, step.pool, step.rule.Name, each)
		w.refuse("", gate, saw, fmt.Sprintf("at most %d (%s)", limit, limitSetting), "ceph osd pool ls detail; ceph osd df",
			"lower pg_num, add OSDs, or raise the limit with an earlier ceph_config task")
		return false
	}
	return true
}

// replicasOf counts as the monitors do: only pools of the same rule, although others may share its OSDs.
func replicasOf(rule ceph.Rule, all map[string]load) (n int) {
	for _, l := range all {
		if l.rule.Name == rule.Name {
			n += l.pgs * l.size
		}
	}
	return n
}

// osdsOf counts the OSDs that a rule takes from, also those that are out. Planned ones count for every rule.
func (w *world) osdsOf(rule ceph.Rule) (n int) {
	for _, coming := range w.will.osds {
		n += coming
	}
	if w.Map == nil {
		return n
	}
	for _, o := range w.Map.OSDs {
		below := rule.Root == "" || w.will.placed || slices.Contains(slices.Collect(maps.Values(o.Above)), rule.Root)
		ofClass := rule.Class == "" || o.Class == rule.Class
		if below && ofClass {
			n++
		}
	}
	return n
}

// readLimit finds mon_max_pg_per_osd as the leading monitor will have it: as an earlier task sets it, or as it is now.
// The monitor's file overrules that task.
func (w *world) readLimit(ctx context.Context, t module.Target) (int, error) {
	leader := "mon"
	if w.Answers && len(w.Status.QuorumNames) > 0 {
		leader = "mon." + w.Status.QuorumNames[0]
	}
	planned := func(who string) (value string) {
		for c, object := range forecast.Each[forecast.Object](w.earlier) {
			if object.Kind == settings.Name && object.Key == who+" "+limitSetting {
				fields, _ := forecast.Value[forecast.Fields](c)
				value = cmp.Or(fields["value"], strconv.Itoa(usualLimit))
			}
		}
		return value
	}
	inFile := w.Conf.Overruling(leader, limitSetting)
	text := cmp.Or(inFile[leader], inFile["mon"], inFile["global"])
	if coming := cmp.Or(planned(leader), planned("mon"), planned("global")); text == "" && coming != "" {
		text = coming
	} else if w.Answers {
		argv := append(strings.Fields(ceph.Program), "tell", leader, "config", "get", limitSetting) // only that daemon can answer
		r, err := members.Exec(ctx, t, w.actor(), transport.Command{Argv: argv})
		printed := r.Out()
		var values map[string]string
		if err == nil {
			err = json.Unmarshal([]byte(unread.FiniteJSON(printed)), &values)
		}
		if err != nil {
			return 0, fmt.Errorf("%s: ceph tell %s config get %s: %s", w.actor(), leader, limitSetting, said(err))
		}
		text = values[limitSetting]
	}
	normal, _ := ceph.Option{Type: "uint"}.Normal(cmp.Or(text, strconv.Itoa(usualLimit))) // what is no number stays none
	limit, err := strconv.Atoi(normal)
	if err != nil {
		return 0, fmt.Errorf("%s is %q, which is not a number", limitSetting, text)
	}
	return limit, nil
}
