// Package firewall has the module that declares the firewall of a cluster, a node or a guest.
package firewall

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/api"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/guarded"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/precheck"
)

//go:embed firewall.md
var doc string

const name = "firewall"

type outputs struct {
	Path string `hcl:"path" doc:"The path of the firewall configuration file."`
}

type firewallModule struct{ module.Module }

// All returns the modules of the package.
func All() []module.Module {
	return []module.Module{firewallModule{module.Define(module.Spec{
		Name: name, Summary: "Declare the firewall of the cluster, a node or a guest, with lockout protection", Doc: doc,
		Scope: module.PerCluster,
	}, module.Funcs[args, outputs]{
		Probes: probes, Plan: plan,
		Read: func(_ context.Context, _ module.Target, a args) (outputs, error) {
			return outputs{a.place().path()}, nil
		},
	})}}
}

// Declares implements module.Declarer.
func (firewallModule) Declares(_ module.Target, all any) []string {
	a, _ := all.(*args)
	return []string{a.place().id()}
}

func probes(t module.Target, a args) []module.Probe {
	list := members.Probes(t)
	for i, p := range slices.Clone(list) {
		if i == 0 {
			list = append(list, module.Probe{Host: p.Host, Command: filesProbe(a.place(), a.place().patterns())})
		}
		if a.Guest == 0 {
			list = append(list, module.Probe{Host: p.Host, Command: nodeProbe()}, module.Probe{Host: p.Host, Command: guarded.Probe()})
		}
	}
	return list
}

// world is a task and the cluster as the earlier tasks leave it.
type world struct {
	args
	at    place
	gate  string
	view  *members.View
	actor string
	texts texts
	// forecast is why this may not be the state that the task finds.
	forecast string
	nodes    []node
	reading  flows.Reading
	// state has only SDN for a guest.
	state fw.State
}

func look(ctx context.Context, t module.Target, a args) (*world, error) {
	w := &world{args: a, at: a.place(), gate: "set the firewall of " + a.place().String()}
	var err error
	w.view, err = members.Recent(ctx, t, w.gate)
	if _, refused := errors.AsType[module.Refusals](err); refused { // an open trial may be why there is no quorum
		if err = awaitTrials(ctx, t, reachable(ctx, t)); err == nil {
			w.view, err = members.Recent(ctx, t, w.gate)
		}
	}
	if err != nil {
		return nil, err
	}
	w.actor, w.forecast = w.view.Actor([]string{string(a.Node)}), w.view.Coming
	if a.Guest == 0 {
		online := lists.Filter(w.view.Nodes, w.view.Online)
		if err := awaitTrials(ctx, t, online); err != nil {
			return nil, err
		}
	}
	conn, err := t.Conn(ctx, w.actor)
	if err != nil {
		return nil, err
	}
	if w.texts, err = readFiles(ctx, w.actor, conn, w.at, w.at.patterns()); err != nil {
		return nil, err
	}
	for _, file := range forecast.Each[flows.Written](forecast.Of(t)) {
		if file.Path == w.at.path() {
			return nil, fmt.Errorf("an earlier task also declares the firewall of %s: each task replaces all rules, so merge the two tasks", w.at)
		}
		w.texts[file.Path] = file.Text
	}
	w.reading = flows.Reading{Host: w.actor, Files: flows.Files(w.texts), Ahead: true}
	w.readNodes(ctx, t)
	if a.Guest != 0 {
		w.state.SDN, err = w.reading.SDN(forecast.Of(t))
	} else {
		w.state, err = w.reading.Foresee(t)
	}
	return w, err
}

func plan(ctx context.Context, t module.Target, a args) ([]module.Change, error) {
	scope := module.Claim(t, "/firewall/"+a.place().name, "firewall of "+a.place().String())
	scope.Hidden, scope.SingleTask = true, true
	scope.Set("rules and options", a.declared().Normal().String()+fmt.Sprintln("allow_cluster", a.AllowCluster))
	w, err := look(ctx, t, a)
	if err != nil {
		return nil, err
	}
	if _, node := w.guestConfig(); a.Guest != 0 && node == "" {
		if lost, err := held.NotBack(ctx, t, w.gate, a.Guest); lost || err != nil {
			return nil, err
		}
	}
	open, err := w.foresee(t)
	if err != nil {
		return nil, err
	}
	have, want := w.texts.file(w.at).Normal().String(), w.wanted(t)
	if a.KeepComments {
		want = want.WithCommentsOf(w.texts.file(w.at).Normal())
	}
	if err := w.checkNames(t, want); err != nil {
		return nil, err
	}
	w.warn(t, want)
	text := want.String()
	if have == text && !open {
		return nil, nil
	}
	c := module.Change{
		ID: w.at.id(), Host: w.actor, Action: module.Update, Summary: w.gate, Predicted: w.forecast,
		Intent: flows.Written{Path: w.at.path(), Text: text},
		Before: map[string]any{"content": have}, After: map[string]any{"content": text}, Setting: true,
		Apply: func(ctx context.Context, t module.Target) error { return w.writeGuest(ctx, t, want) },
	}
	c.Impact.Switch("the firewall of "+w.at.String(), w.texts.file(w.at).Enabled(), want.Enabled())
	if !t.Situation().Comparing {
		if err := w.prove(t, want, t.Warn); err != nil {
			return nil, err
		}
		if err := w.fencing(ctx, t); err != nil {
			return nil, err
		}
		w.warnOfServers(ctx, t, w.with(want))
	}
	if w.at.scope == fw.Guest {
		for _, node := range w.affected() { // a second signal could kill a daemon that restarts
			c.Slots = map[string]int{name + "/" + node: 1}
		}
		return []module.Change{c}, nil
	}
	w.precheck(t, want)
	c.Setting, c.Slots = false, map[string]int{name: 1}
	c.Apply = func(ctx context.Context, t module.Target) error { return w.try(ctx, t, want) }
	return []module.Change{c}, nil
}

// precheck has the API judge the new options of a cluster or node. In the file, Proxmox VE would skip or round off a
// value that the API refuses.
func (w *world) precheck(t module.Target, want fw.File) {
	have, changed := w.texts.file(w.at).Normal().Options, maps.Clone(want.Options)
	maps.DeleteFunc(changed, func(option, value string) bool { return option == "enable" || have[option] == value })
	path := "/cluster/firewall/options"
	if w.at.scope == fw.Node {
		path = api.Join("/nodes", w.actor, "firewall", "options")
	}
	if len(changed) > 0 {
		precheck.Ask(t, precheck.Put(w.actor, w.gate, path, precheck.Params(changed, nil)))
	}
}

// foresee checks that the node or guest exists after the earlier tasks. open says that they may cause a difference which
// cannot be seen yet.
func (w *world) foresee(t module.Target) (open bool, err error) {
	if w.at.scope == fw.Guest {
		guests := members.ForeseeGuests(t)
		if r := guests.Refuse(w.gate, w.Guest); r != nil {
			return false, r
		}
		_, node := w.guestConfig()
		exists := node != ""
		if why := guests.Forecast(w.Guest, exists); why != "" {
			w.forecast = why
			delete(w.texts, w.at.path())
			return true, nil // a clone has the rules of its template
		}
		if !exists {
			return false, w.missing("qm list; pct list")
		}
		return false, nil
	}
	if w.at.scope == fw.Node && !slices.Contains(w.view.Nodes, w.at.name) {
		return false, w.missing("pvecm nodes")
	}
	if forecast.Of(t).May(forecast.Rewires) {
		w.forecast = cmp.Or(w.forecast, "an earlier task changes the network")
		return w.AllowCluster && !t.Situation().Comparing, nil
	}
	if w.AllowCluster && forecast.Of(t).Awaits(forecast.CallsAPI) {
		w.forecast = cmp.Or(w.forecast, "an earlier task that cannot be planned yet may change SDN")
	}
	return false, nil
}

func (w *world) missing(look string) error {
	return &module.Refusal{
		Gate: w.gate, Saw: "the cluster has no " + w.at.String(), Want: "a node or guest that exists, or that an earlier task adds", Look: look,
		Fix: "correct the task, or put it after the task that adds the " + string(w.at.scope),
	}
}

// wanted is the file that the task declares.
func (w *world) wanted(t module.Target) fw.File {
	f := w.declared()
	if !w.AllowCluster {
		return f.Normal()
	}
	var kept []netip.Addr
	unread := slices.ContainsFunc(w.nodes, func(n node) bool { return n.err != nil })
	if unread || slices.ContainsFunc(w.view.Nodes, func(name string) bool { return !w.view.Online(name) }) {
		_, kept, _ = w.texts.file(w.at).WithoutOwn() // the addresses of a node that does not answer stay
	}
	for _, n := range w.nodes {
		h, _ := t.Site().Host(n.name)
		if next, err := netip.ParseAddr(h.Address); err == nil && h.PreviousAddress != "" {
			kept = append(kept, next) // a later task moves the node there
		}
	}
	return f.AllowCluster(w.state.Topology, kept...).Normal()
}

// checkNames refuses rules that Proxmox VE would skip: those of the task, and those of other scopes that lose a name.
func (w *world) checkNames(t module.Target, want fw.File) error {
	cluster := w.texts.file(clusterPlace)
	var refusals module.Refusals
	add := func(p place, fault fw.Fault, fix string) {
		refusals.Add(&module.Refusal{
			Gate: w.gate, Saw: fmt.Sprintf("in the firewall of %s, %s", p, fault), Want: "rules that Proxmox VE does not skip",
			Look: "cat " + clusterPlace.path(), Fix: fix,
		})
	}
	switch {
	case w.at != clusterPlace && forecast.Of(t).Awaits(forecast.Filters):
		w.forecast = cmp.Or(w.forecast, "an earlier task that cannot be planned yet may change the cluster's firewall")
	case w.at != clusterPlace:
		for _, fault := range want.Check(&cluster) {
			add(w.at, fault, "correct the name, or define it in an earlier task for the cluster's firewall")
		}
	case !t.Situation().Comparing:
		for _, p := range w.texts.places() {
			file := w.texts.file(p)
			before := file.Check(&cluster)
			for _, fault := range file.Check(&want) {
				if p != clusterPlace && !slices.ContainsFunc(before, func(f fw.Fault) bool { return f.At == fault.At }) {
					add(p, fault, "keep the definition in this task until no rule uses it")
				}
			}
		}
	}
	if refusals = append(refusals, w.checkSDNSets(t, want)...); len(refusals) > 0 {
		return refusals
	}
	return nil
}

// checkSDNSets refuses the wrong capitals. Of a set that is missing it only warns: a later task may add the VNet.
func (w *world) checkSDNSets(t module.Target, want fw.File) (refusals module.Refusals) {
	var sets []string
	for _, sdn := range w.state.SDN {
		sets = append(sets, sdn.Sets()...)
	}
	for _, set := range want.SDNSets() {
		saw := fmt.Sprintf("SDN has no IP set %q, so Proxmox VE skips the rules of %s that use it", set, w.at)
		switch i := slices.IndexFunc(sets, func(s string) bool { return strings.EqualFold(s, set) }); {
		case slices.Contains(sets, set):
		case i < 0:
			t.Output().Found(finding.Finding{Subject: "IP set " + set, State: finding.Overruled, Text: saw})
		default:
			refusals.Add(&module.Refusal{Gate: w.gate, Saw: saw, Want: "the same capitalization as the VNet name", Fix: "write +sdn/" + sets[i]})
		}
	}
	return refusals
}

// warn tells of rules that have no effect.
func (w *world) warn(t module.Target, want fw.File) {
	report := func(subject, host string, state finding.State, text string) {
		t.Output().Found(finding.Finding{Subject: subject, Host: host, State: state, Text: text})
	}
	rules := fmt.Sprint("the rules of ", w.at)
	for _, n := range w.failing() {
		report("the firewall", n.name, finding.Failing,
			"the firewall cannot load its rules, so no change takes effect unless it fixes this error: "+n.failing)
	}
	switched := func(p place) string { return fmt.Sprint("the firewall of ", p) }
	if !want.Enabled() {
		t.Output().Intended(switched(w.at), "")
		return
	}
	if w.at != clusterPlace && !w.texts.file(clusterPlace).Enabled() {
		report(switched(clusterPlace), "", finding.Overruled, rules+" have no effect while the firewall of the cluster is off")
	}
	if w.at == clusterPlace && !w.texts.file(clusterPlace).Enabled() { // no daemon has tried the other files yet
		for _, p := range w.texts.places() {
			if faults := w.unloadable(p); p != w.at && len(faults) > 0 {
				t.Warn(w.actor, fmt.Sprintf("in the firewall of %s, %s", p, faults[0]))
			}
		}
	}
	config, _ := w.guestConfig()
	if nics, all := unfiltered(config); len(nics) > 0 {
		text := rules + " do not apply to " + strings.Join(nics, ", ") + ": enable the firewall on the NIC"
		if all {
			report(rules, "", finding.Disabled, text)
		} else {
			t.Warn(w.actor, text)
		}
	}
	for _, n := range w.nodes {
		if at := (place{fw.Node, n.name}); w.at == clusterPlace && !w.texts.file(at).Enabled() {
			report(switched(at), "", finding.Disabled, switched(at)+" is off, so the cluster's rules do not protect it; "+
				"add a firewall task for the node. In that task, enable the firewall, or set enabled = false to keep it off")
		}
		if n.stopped {
			report("the firewall", n.name, finding.Stopped, "pve-firewall is not running, so the node does not filter traffic")
		}
	}
	if len(w.onNftables(want)) == 0 && slices.ContainsFunc(want.Rules, func(r fw.Rule) bool { return r.Direction == fw.Forward }) {
		report("forward rules", "", finding.Overruled, "forward rules have no effect: only the nftables back end applies them")
	}
}

// guestConfig has no node if there is no such guest.
func (w *world) guestConfig() (text, node string) {
	for file, text := range w.texts {
		if w.at.scope == fw.Guest && strings.HasSuffix(file, "/"+w.at.name+".conf") {
			return text, path.Base(path.Dir(path.Dir(file)))
		}
	}
	return "", ""
}
