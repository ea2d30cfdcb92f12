package sitegate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
)

// Guest is a running guest that a change restarts.
type Guest struct {
	ID   int
	Node string
	Tags []string
	// Starts says that the guest only starts. It waits for nobody, but restarts wait for it.
	Starts bool
}

// member is a guest with one of its gates.
type member struct {
	Guest
	gate module.Gate
	// last is the ID of the gate's guest that the run has restarted last. It is negative until that restart has succeeded.
	last *atomic.Int64
}

// GuardRestart makes the changes from first to last, which restart guests, obey the gates of these guests. first and last may be
// the same change. Before first is applied, it waits until no other guest of these gates restarts, and until the gates pass.
// The next guest can restart after last. The error is the refusal of a gate that is already closed while the plan is made.
func GuardRestart(ctx context.Context, t module.Target, first, last *module.Change, guests ...Guest) error {
	members := findMembers(t, guests)
	if err := askOtherGates(ctx, t, guests); err != nil || len(members) == 0 {
		return err
	}
	for _, m := range members { // The task itself may give the guest its tag.
		TagInUse(t, m.gate.Tag).Store(1)
	}
	enclose(first, last, guests, true)
	names := lists.SortedSet(lists.Map(members, func(m member) string { return m.gate.Name }))
	first.Shown = first.Text() + " (guarded by the gate " + strings.Join(names, " and the gate ") + ")"
	if t.Performing() {
		return nil
	}
	return askMembers(ctx, t, members, module.Leaving)
}

// askOtherGates lets the gates that select none of the guests object, since a wrong tag may have been meant for these guests.
func askOtherGates(ctx context.Context, t module.Target, guests []Guest) (err error) {
	restarts := func(g Guest) bool { return !g.Starts && !HasMade(t, CreationID(g.ID)) }
	if t.Performing() || t.Situation().Comparing || !slices.ContainsFunc(guests, restarts) {
		return nil
	}
	asked := []string{""}
	for _, g := range guests {
		asked = append(asked, g.Tags...)
	}
	for _, gate := range t.Rules().Gates() {
		if !slices.Contains(asked, gate.Tag) {
			asked = append(asked, gate.Tag)
			err = Join(err, gate.Ask(context.WithValue(ctx, momentKey{}, module.OtherGuest)))
		}
	}
	return err
}

// Enqueue is GuardRestart for changes that take their turn even if a gate is closed.
func Enqueue(first, last *module.Change, guests ...Guest) { enclose(first, last, guests, false) }

func enclose(first, last *module.Change, guests []Guest, asks bool) {
	var members []member
	var leave func()
	finish := last.Apply
	last.Apply = func(ctx context.Context, t module.Target) error {
		defer leave()
		err := finish(ctx, t)
		if err == nil {
			recordRestart(members, 1)
		}
		return err
	}
	begin := first.Apply
	first.Apply = func(ctx context.Context, t module.Target) (err error) {
		members = findMembers(t, guests)
		if leave, err = takeTurn(ctx, t, members); err == nil && asks {
			err = askMembers(ctx, t, members, module.Between)
		}
		if err != nil {
			leave()
			// The guest has not stopped, so the undo that would start it is dropped.
			return &module.RevertedError{Cause: module.Untouched(err), By: &module.Change{Host: first.Host, Undoes: []string{first.ID}}}
		}
		context.AfterFunc(ctx, leave) // The task may fail before its last change.
		recordRestart(members, -1)
		return begin(ctx, t)
	}
}

// RecordCreation exempts a new guest for the rest of the run.
func RecordCreation(t module.Target, guest int) { counter(t, CreationID(guest)).Store(1) }

// HasMade reports whether the run has begun a change before a resume, or has recorded it as a creation.
func HasMade(t module.Target, id string) bool {
	return counter(t, id).Load() != 0 || t.Memory().HasEarlierChange(func(begun string) bool { return strings.HasPrefix(begun, id) })
}

// CreationID is the ID of the change that completes a new guest. That guest is exempt, because its service may need a restart to begin.
func CreationID(guest int) string { return fmt.Sprintf("guest/%d/finish", guest) }

// TagInUse is not 0 once the run knows that a gate's tag selects a guest, or need not. A plan asks for each node and each restart.
func TagInUse(t module.Target, tag string) *atomic.Int64 { return counter(t, "uses "+tag) }

func counter(t module.Target, name string) *atomic.Int64 {
	return t.Memory().Counter("gate " + name)
}

// findMembers pairs guests with their gates. A gate is asked for the guest's node. If it does not run there, as with --limit, it
// is asked for its other hosts.
func findMembers(t module.Target, guests []Guest) (members []member) {
	for _, g := range guests {
		if len(g.Tags) == 0 || HasMade(t, CreationID(g.ID)) || t.Situation().Comparing {
			continue
		}
		gates := lists.Filter(t.Rules().Gates(), func(gate module.Gate) bool { return gate.Invalid || slices.Contains(g.Tags, gate.Tag) })
		for _, gate := range gates {
			runsOnNode := slices.ContainsFunc(gates, func(o module.Gate) bool { return o.Name == gate.Name && o.Host == g.Node })
			if gate.Host == g.Node || !runsOnNode {
				members = append(members, member{g, gate, counter(t, "tag "+gate.Tag)})
			}
		}
	}
	return members
}

// takeTurn waits until no other guest of the gates restarts or starts.
func takeTurn(ctx context.Context, t module.Target, members []member) (leave func(), err error) {
	slots := map[string]int{}
	for _, m := range members {
		slots["gate/"+m.gate.Tag] = 1
		if m.Starts {
			slots["gate/"+m.gate.Tag] = math.MaxInt
		}
	}
	if len(slots) > 0 {
		leave, err = t.Rules().Occupy(ctx, slots)
	}
	if leave == nil {
		leave = func() {}
	}
	return leave, err
}

func recordRestart(members []member, sign int) {
	for _, m := range members {
		if !m.Starts {
			m.last.Store(int64(sign * m.ID))
		}
	}
}

func askMembers(ctx context.Context, t module.Target, members []member, moment module.Moment) (err error) {
	for _, m := range members {
		if int(m.last.Load()) == m.ID {
			continue
		}
		closed := m.refuseSecondStop(t, members)
		if closed == nil {
			closed = m.gate.Ask(context.WithValue(ctx, momentKey{}, moment))
		}
		err = Join(err, closed)
	}
	return err
}

// Join puts the refusals of gates into one list, so that the advised command accepts all of them. Any other error replaces that list.
func Join(errs ...error) error {
	var all module.Refusals
	for _, err := range errs {
		if refusals, ok := errors.AsType[module.Refusals](err); ok {
			all = append(all, refusals...)
		} else if refusal, ok := errors.AsType[*module.Refusal](err); ok {
			all = append(all, refusal)
		} else if err != nil {
			return err
		}
	}
	if all == nil {
		return nil
	}
	// A gate without guests gives each restart the same refusal.
	return slices.CompactFunc(all, func(a, b *module.Refusal) bool { return a.Error() == b.Error() })
}

// refuseSecondStop refuses a restart during which another guest of the gate is down too.
func (m member) refuseSecondStop(t module.Target, together []member) error {
	r := &module.Refusal{Host: m.Node, Gate: "the gate " + m.gate.Name, Want: "one stopped guest at a time", Look: "pxrun status"}
	peer, hasPeer := lists.Find(together, func(o member) bool { return o.gate.Tag == m.gate.Tag && o.ID != m.ID })
	switch last := int(m.last.Load()); {
	case hasPeer:
		r.Saw = fmt.Sprintf("the guests %d and %d would restart at once", m.ID, peer.ID)
		r.Fix = `remove any HA rule that keeps them together, and move them with a "migrate" task`
	case last < 0 && last != -m.ID:
		r.Saw = "the restart of another of the gate's guests has failed"
		r.Fix = "make sure that the other guest runs, then apply again"
	default:
		return nil
	}
	return Join(accept.RefuseProblem(t, accept.PolicyOf(t), Problem(m.gate.Host, m.gate.Name), r))
}
