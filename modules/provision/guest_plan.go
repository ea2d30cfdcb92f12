package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/precheck"
)

var macAddress = lazy.Compile(`(?i)(?:[0-9a-f]{2}:){5}[0-9a-f]{2}`)

// planning is one plan of one task. It does not outlive it: changes keep only the lifecycle.
type planning struct {
	*lifecycle
	*guests
	ctx     context.Context //nolint:containedctx // see above
	t       module.Target
	earlier *earlier
	gate    string
	subject string // what the refusal of a flaw calls the guest, where the gate does not name it
	// undeclared says that no task declares the guest, so advice must not refer to a task.
	undeclared bool
	// comparing says that the plan only shows differences. forecast is why it rests on earlier tasks.
	comparing bool
	forecast  string
	survey    *survey // nil until it is needed
}

func (l *lifecycle) String() string {
	return guest.Guest{ID: l.ID, Kind: l.kind, Name: l.name}.String()
}

// staysNameless reports whether the task is for a guest without a name, and gives it none.
func (l *lifecycle) staysNameless() bool {
	return !l.named && l.RenameFrom != nil && *l.RenameFrom == ""
}

// ids are the guests that the task reads.
func (l *lifecycle) ids() []int {
	if l.Clone != 0 {
		return []int{l.ID, l.Clone}
	}
	return []int{l.ID}
}

func (l *lifecycle) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	l.claim(t)
	e, done := earlierOf(t)
	defer done()
	s := t.Situation()
	p := &planning{lifecycle: l, ctx: ctx, t: t, earlier: e, gate: l.String(), comparing: s.Comparing}
	if other, taken := e.claims[l.ID]; taken && other != s.Step {
		return nil, p.refuse(fmt.Sprintf("the task %s also uses the ID %d", other, l.ID), "one task for each guest", "give each guest its own id")
	}
	e.claims[l.ID] = s.Step
	var err error
	if p.guests, err = lookAtGuests(ctx, t, p.gate, e.joins, l.ids()...); err != nil {
		return nil, err
	}
	p.claimTagStyle()
	if err := p.locateDownloads(); err != nil {
		return nil, err
	}
	changes, err := p.decide()
	if err == nil {
		changes, err = p.compareCreation(changes)
	}
	for i := range changes {
		changes[i].Predicted = cmp.Or(p.coming, p.forecast)
		if _, creates := forecast.Carried[guest.Guest](changes[i]); !creates && p.survey != nil {
			forecast.Add(&changes[i], p.survey)
		}
		if p.comparing { // a difference stays the same when its guest moves
			changes[i].Host = ""
		}
	}
	return changes, err
}

func (p *planning) refuse(saw, want, fix string) *module.Refusal {
	return &module.Refusal{Gate: p.gate, Saw: saw, Want: want, Fix: fix}
}

func (p *planning) decide() ([]module.Change, error) {
	g, there := p.Guest(p.ID)
	have := guestconf.Parse(g.Kind, p.texts[g.ID])
	switch b, restored := p.earlier.restored[p.ID]; {
	case restored:
		g, have, p.forecast = b.Guest, b.config, "an earlier task restores the guest"
	case !there && p.Ensure == "absent":
		return nil, nil
	case !there:
		return p.planMissing(nil)
	case p.Ensure != "absent" && halfRestored(g, p.texts[g.ID]):
		notes, err := readNotes(p.ctx, p.t, p.From, strconv.Itoa(p.ID))
		if err != nil {
			return nil, err
		}
		if begun := notes[p.ID]; begun != nil {
			return p.planMissing(begun)
		}
	}
	_, marked := cutMark(have, g.ID)
	if g.Kind == p.kind && creationLock(g) && (marked || g.Name == "") && p.Ensure != "absent" {
		if err := p.identify(g, have); err != nil && g.Name != "" {
			return nil, err
		}
		if err := p.judgeLeftover(g, marked); err != nil {
			return nil, err
		}
		return p.planCreation(true)
	}
	if err := p.identify(g, have); err != nil {
		return nil, err
	}
	if offline.Skips(p.t, g.Node) || (!p.t.Selected(g.Node) && !p.comparing) {
		if !p.t.Performing() {
			p.t.Warn(g.Node, fmt.Sprintf("skipping %s: %s is %s", g, g.Node, offline.WhyExcluded(p.t, g.Node)))
		}
		return nil, nil
	}
	if p.Ensure == "absent" {
		return p.planRemoval(g, config.Bool(have.Current["protection"]))
	}
	if err := p.leaveHeld(g); err != nil {
		return nil, err
	}
	mark, restored := restoreMarkOf(have, g.ID)
	if restored {
		p.asRestored()
	}
	keepsMark := mark.recovery || p.awaitsData(g, mark)
	if keepsMark {
		p.leaveMarked()
	}
	if mark.recovery && p.comparing {
		p.report(g, finding.Pending, "the recovery of "+g.String()+" is not finished", "pxrun apply recover")
	}
	p.leaveEjected(g, have)
	changes, err := p.planUpdate(g, have, marked && !keepsMark)
	if err == nil && marked && !restored {
		err = p.checkWhole(g, have)
	}
	if err != nil {
		return nil, err
	}
	return changes, p.checkSlots(have)
}

// planMissing plans a guest that does not exist, or only as far as the restore that has begun.
func (p *planning) planMissing(begun *restoreNote) ([]module.Change, error) {
	if lost, err := held.StillLost(p.ctx, p.t, p.gate, p.ID); lost || err != nil {
		return nil, err
	}
	switch {
	case p.awaitsBackup():
		return nil, nil
	case p.comparing, p.restore == nil && begun == nil:
		p.createAtHome()
		return p.planCreation(false)
	case p.restore == nil:
		return nil, p.refuse("the guest's restore from "+begun.Backup+" is not finished", "a completely restored guest", "set restore_from again to finish the restore")
	}
	return p.planReturn(begun)
}

// precheck has a node judge the calls that create a guest, and those of an edit.
func (p *planning) precheck(g guest.Guest, edit guestconf.Edit, calls ...api.Call) {
	if edit.Writes() {
		c := configCall(g, precheck.Params(edit.Set, edit.Delete))
		c.Secrets = secretsOf(edit)
		calls = append(calls, c)
	}
	if len(edit.Then) > 0 {
		calls = append(calls, configCall(g, parameters(edit.Then)))
	}
	precheck.Ask(p.t, precheck.Write{Host: g.Node, Gate: p.gate, Calls: calls})
}

// identify refuses a guest that is not the task's.
func (p *planning) identify(g guest.Guest, have guestconf.Config) error {
	name := have.Name()
	if g.Kind == p.kind && (strings.EqualFold(name, p.name) || p.RenameFrom != nil && name == *p.RenameFrom) {
		return nil
	}
	r := p.refuse(fmt.Sprintf("the ID %d belongs to %s on %s", g.ID, g, g.Node), p.gate+", or a free ID", "correct the \"id\" or \"name\" argument")
	r.Look = fmt.Sprintf("%s config %d", g.Kind.Tool(), g.ID)
	switch {
	case g.Kind != p.kind || p.named:
	case strings.HasSuffix(p.name, "."+name):
		r.Fix = "to omit the name prefix, set plain_names = true in the parent runbook (the runbook that uses this one)"
	case strings.HasSuffix(name, "."+p.name):
		r.Fix = fmt.Sprintf("apply the parent runbook (the runbook that uses this one) with plain_names = false; or set name = %q", name)
	}
	if g.Kind == p.kind && p.Ensure != "absent" { // the name is all that guards a destruction
		module.Offer(r, permit.Set("rename_from", name))
	}
	return r
}

// nodeOf is what a guest's node says of itself, and whether the guest runs.
func (p *planning) nodeOf(g guest.Guest) (*guest.Node, guest.Detail) {
	c := p.capacityOf([]string{g.Node})
	node := c.nodes[g.Node]
	if node == nil {
		node = &guest.Node{Name: g.Node, Err: fmt.Errorf("%s is not a member of the cluster", g.Node)}
	}
	return node, withPower(g, c.running[g.ID])
}

// busy is why a guest cannot be changed now; nil if it can.
func (p *planning) busy(node *guest.Node, d guest.Detail) *module.Refusal {
	if output, ok := errors.AsType[*unread.Error](node.Err); ok {
		return p.refuse(fmt.Sprintf("%s is on %s: %s", d, d.Node, output.Summary()), "the state of the node", reportOutput)
	}
	if node.Err != nil {
		r := p.refuse(fmt.Sprintf("%s is on %s: %v", d, d.Node, node.Err), "a reachable node", "bring the node back")
		r.Look = "pvecm status"
		return r
	}
	if err := d.Busy(); err != nil {
		return p.refuse(err.Error(), "a guest with no other operation in progress", "wait for the operation to finish; pxrun never removes the lock of another task")
	}
	return nil
}

// env is what a comparison needs to know of a node.
func (p *planning) env(node *guest.Node) guestconf.Env {
	major, _, _ := strings.Cut(node.Manager, ".")
	env := guestconf.Env{ID: p.ID, TagStyle: p.TagStyle}
	env.Major, _ = strconv.Atoi(major) // 0 for a node that does not answer
	return env
}

// storageSlots make work on the disks of a storage queue: for the cluster if it is shared, or else for the node.
func (p *planning) storageSlots(node string, storages []string) map[string]int {
	slots := map[string]int{}
	for _, name := range storages {
		if s, _, _ := p.storage(name); !storage.Shared(s) {
			name += "@" + node
		}
		slots["storage/"+name] = 1
	}
	return slots
}

// storagesOf are the storages of the disks that a guest owns.
func storagesOf(g guest.Guest) (names []string) {
	for _, v := range g.Volumes {
		if v.Storage != "" && (!v.CDROM || v.CloudInit) {
			names = append(names, v.Storage)
		}
	}
	return names
}
