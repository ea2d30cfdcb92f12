package provision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// The words of the argument allow that let a flaw pass.
const (
	cannotStart = "cannot_start"
	cannotWrite = "cannot_write"
)

// proposeNew is the proposal of a new guest. shared is what a linked clone has from its template.
func (p *planning) proposeNew(shared, after guestconf.Config, edit guestconf.Edit) *guestconf.Proposal {
	shared.Kind = p.kind
	return &guestconf.Proposal{
		ID: p.ID, Before: shared, After: after, Edit: edit, Creating: p.Clone == 0, Templating: p.template(), Starts: p.startsNew(),
	}
}

func (l *lifecycle) startsNew() bool { return !l.template() && l.State != stateStopped }

// admitUpdate refuses the changes of an existing guest if Proxmox VE would refuse them, or its start afterwards.
func (p *planning) admitUpdate(node *guest.Node, d guest.Detail, have guestconf.Config, edit guestconf.Edit, changes []module.Change) error {
	does := func(what string) bool {
		return slices.ContainsFunc(changes, func(c module.Change) bool { return c.ID == guestID(d.ID)+"/"+what })
	}
	pr := &guestconf.Proposal{
		ID: p.ID, Before: have, After: have.After(edit, p.ID), Edit: edit, Templating: p.template() && !d.Template,
		Running: d.Running() && !does("stop"), Starts: does("start") || does("restart") || does("finish") && !d.Running() && p.startsNew(),
	}
	more := pr.After.Guest(p.ID, d.Node).Memory
	if d.Running() {
		more -= d.Memory
	} else if pr.Starts {
		forecast.Add(&changes[len(changes)-1], takesMemory{d.Node, more})
	}
	if p.kind == guest.VM && (pr.Starts || pr.Running) && more > node.Available && !p.t.Performing() {
		p.t.Warn(d.Node, fmt.Sprintf("%s needs %d MiB more memory, and %s has %d MiB available", d, more>>20, d.Node, node.Available>>20))
	}
	if d.ByHA() && !edit.Empty() && !p.t.Performing() {
		p.warnOfFailover(d.Guest, have.Guest(p.ID, d.Node), pr.After.Guest(p.ID, d.Node))
	}
	return p.admit(node, pr)
}

// warnOfFailover warns if an edit keeps HA from restarting a guest on another node.
func (p *planning) warnOfFailover(g, before, after guest.Guest) {
	failover := guest.Failover{Storages: p.Storages, Jobs: g.Jobs, Mappings: map[string][]string{}}
	maps.Copy(failover.Mappings, p.Mappings)
	maps.Copy(failover.Mappings, p.earlier.mappings)
	for _, gap := range failover.NewGaps(p.Site, before, after) {
		gap.Guests = []string{g.String()}
		p.t.Warn(g.Node, "after this change, "+gap.String()+"; "+gap.Fix)
	}
}

// admit refuses a proposal, or warns of what a later start will meet, and books the space that it takes.
func (p *planning) admit(node *guest.Node, pr *guestconf.Proposal) error {
	if pr == nil {
		return nil
	}
	host := &nodeHost{planning: p, node: node}
	refused, noted := host.judge(pr)
	var refusals module.Refusals
	for _, f := range refused {
		if coming := p.mends(f); coming != "" {
			p.forecast = cmp.Or(p.forecast, coming)
			continue
		}
		refusals = append(refusals, p.refusalOf(node.Name, f))
	}
	switch {
	case host.err != nil:
		return fmt.Errorf("cannot check the config of %s on %s: %w", p.lifecycle, node.Name, host.err)
	case len(refusals) > 0:
		return refusals
	case p.t.Performing():
		return nil
	}
	for _, f := range noted {
		p.t.Warn(node.Name, fmt.Sprintf("%s cannot start: %s; %s", p.lifecycle, f.Saw, f.Fix))
	}
	for name, bytes := range pr.Reserves(host) {
		r := reservation{p.ID, host.place(name)}
		p.earlier.taken[r.place] += bytes - p.earlier.reserved[r]
		p.earlier.reserved[r] = bytes
	}
	return nil
}

func (p *planning) refusalOf(node string, f guestconf.Flaw) *module.Refusal {
	r := p.refuse(cmp.Or(p.subject, "the guest")+" would fail to start: "+f.Saw, "a config with which the guest can start", f.Fix)
	r.Host = node
	module.Offer(r, permit.List("allow", wordOf(f)))
	if f.AtWrite {
		r.Saw, r.Want = f.Saw, "a config that Proxmox VE accepts"
		if p.subject != "" {
			r.Saw = p.subject + ": " + f.Saw
		}
	}
	return r
}

func wordOf(f guestconf.Flaw) string {
	if f.AtWrite {
		return cannotWrite
	}
	return cannotStart
}

// flawOn is why a node cannot have a new guest, for its placement.
func (p *planning) flawOn(node *guest.Node, pr *guestconf.Proposal) lack {
	if pr == nil {
		return lack{}
	}
	refused, _ := (&nodeHost{planning: p, node: node}).judge(pr)
	for _, f := range refused {
		if p.mends(f) == "" {
			r := p.refusalOf(node.Name, f)
			return lack{Diagnosis: module.Diagnosis{Saw: r.Saw, Fix: r.Fix, Override: module.OverrideOf(r)}}
		}
	}
	return lack{}
}

// mends is why a flaw may be gone after the earlier tasks; "" if it stays.
func (p *planning) mends(f guestconf.Flaw) string {
	if !f.OfSetup {
		return ""
	}
	destroys := func(c forecast.Change) bool { return c.Action == module.Delete && c.Does(forecast.Guests) }
	if forecast.Of(p.t).Some(destroys) {
		return "an earlier task may free a resource that the guest needs"
	}
	return p.mayProvide(system|forecast.Moves|forecast.Rewires|forecast.AppliesSDN, setupAt(f.Path)...)
}

// judge sorts the flaws of a proposal. A flaw that the guest already has counts only if the task starts it, or wants it stopped.
func (h *nodeHost) judge(pr *guestconf.Proposal) (refused, noted []guestconf.Flaw) {
	var old []guestconf.Flaw
	flaws := append(pr.Flaws(h), h.overdrawn(pr)...)
	if pr.Starts && pr.Before.Digest != "" { // placement has checked a new guest
		flaws = append(flaws, h.unmet(pr.After)...)
	} else if len(flaws) > 0 && h.State != stateStopped && pr.Before.Digest != "" {
		old = guestconf.Proposal{ID: pr.ID, Before: pr.Before, After: pr.Before}.Flaws(h)
	}
	for _, f := range flaws {
		switch {
		case slices.Contains(old, f), slices.Contains(h.Allow, wordOf(f)):
		case f.AtWrite || pr.Starts || pr.Running:
			refused = append(refused, f)
		case !h.template():
			noted = append(noted, f)
		}
	}
	return refused, noted
}

// unmet is the first storage, bridge, mapping or file that a start would miss.
func (h *nodeHost) unmet(c guestconf.Config) []guestconf.Flaw {
	n := needsOf(h.kind, parameters(c.AtStart()))
	n.files = slices.DeleteFunc(n.files, func(volume string) bool { // a start reads a snippet that its storage does not list
		name, _, snippet := strings.Cut(volume, ":snippets/")
		return snippet && storage.Rejects(h.Storage(name), "snippets") && h.Holds(`test -f "$(pvesm path "$1")"`, volume)
	})
	if h.undeclared {
		if flaws := h.missingFiles(c.Guest(h.ID, h.node.Name), n.files); len(flaws) > 0 {
			return flaws
		}
	}
	l := h.lacks(h.node, n)
	if l.Saw == "" || l.coming != "" {
		return nil
	}
	return []guestconf.Flaw{{Diagnosis: module.Diagnosis{Saw: l.Saw, Fix: l.Fix}}}
}

// missingFiles are the flaws of an existing guest whose CD images or snippets are gone.
func (h *nodeHost) missingFiles(g guest.Guest, files []string) []guestconf.Flaw {
	var missing, drives []string
	for _, file := range files {
		l := h.lacksFile(g.Node, file)
		if l.Saw == "" || l.coming != "" {
			continue
		}
		missing = lists.AppendNew(missing, l.Saw)
		for _, v := range g.Volumes {
			if v.File == file && v.CDROM && !v.Detached {
				drives = lists.AppendNew(drives, v.Key)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	fix := "make the file available again, or remove it from the guest's config"
	if len(drives) > 0 {
		fix = g.EjectAdvice(drives...)
	}
	return []guestconf.Flaw{{Diagnosis: module.Diagnosis{Saw: strings.Join(missing, "; "), Fix: fix}}}
}

// overdrawn finds the storages that cannot take what this task and the earlier ones allocate.
func (h *nodeHost) overdrawn(pr *guestconf.Proposal) (flaws []guestconf.Flaw) {
	reserves := pr.Reserves(h)
	for _, name := range slices.Sorted(maps.Keys(reserves)) {
		if _, there, planned := h.storage(name); !there || planned {
			continue
		}
		before := h.earlier.taken[h.place(name)] - h.earlier.reserved[reservation{h.ID, h.place(name)}]
		if free, known := h.free(name); known && reserves[name]+before > free {
			saw := fmt.Sprintf("storage %s has %s free, but the guest's volumes need %s", name, guest.FormatBytes(free), guest.FormatBytes(reserves[name]))
			if before > 0 {
				saw += fmt.Sprintf(" in addition to the %s that earlier tasks need", guest.FormatBytes(before))
			}
			flaws = append(flaws, guestconf.Flaw{AtWrite: true, OfSetup: true, Diagnosis: module.Diagnosis{
				Saw: saw, Fix: "free up space, or use another storage",
			}})
		}
	}
	return flaws
}

// reservation is the space that a guest's task takes in a place.
type reservation struct {
	guest int
	place string
}

// place names the space of a storage, which is each node's own unless it is shared.
func (h *nodeHost) place(name string) string {
	if storage.Shared(h.Storage(name)) {
		return name
	}
	return name + "@" + h.node.Name
}

// willRun reports whether a guest runs after the earlier tasks.
func (p *planning) willRun(g guest.Guest) bool {
	_, d := p.nodeOf(g)
	id := guestID(g.ID)
	stays := d.Running() && !p.earlier.makes(id+"/stop") && !p.earlier.removes(id)
	return stays || p.earlier.makes(id+"/start") || p.earlier.guests[g.ID].Status == stateRunning
}

// judgeLiveClone refuses what Proxmox VE does not copy from a running VM.
func (p *planning) judgeLiveClone(src blueprint) error {
	if !p.willRun(src.Guest) {
		return nil
	}
	if src.config.Current["tpmstate0"] != "" {
		return p.refuse(src.String()+" is running and has a TPM", "a source whose TPM state can be copied", "shut down the source VM first")
	}
	node, _ := p.nodeOf(src.Guest)
	host := &nodeHost{planning: p, node: node}
	if key := src.config.Unmirrorable(host, host.Storage(p.Storage)); key != "" && !slices.Contains(p.Allow, cannotWrite) {
		return p.refusalOf(src.Node, guestconf.Flaw{AtWrite: true, Diagnosis: module.Diagnosis{
			Saw: fmt.Sprintf("%s is running, and its %s uses an aio mode that storage %s does not support", src, key, p.Storage),
			Fix: "shut down the source VM first, or restart it with aio=threads for that disk",
		}})
	}
	return nil
}
