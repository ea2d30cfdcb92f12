package rolling

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestpolicy"
)

// reviewFactor is how many times shorter another policy's downtime must be for a report. The estimates vary between
// updates, and the advice must not alternate.
const reviewFactor = 2

// ReviewPolicies warns of the policies that keep a guest down for longer than necessary.
func (p *Proof) ReviewPolicies(s Situation) {
	if p.Stops == 0 || s.Policies.Permanent || s.Only != nil {
		return
	}
	present := moveTrial{sim: newSim(&s), proof: *p}
	found := p.needlessStops(s, present.sim)
	for id, times := range present.slowRestarts(reviewFactor) {
		r := present.sim.resident(id)
		if r.policy == Auto && !r.ByHA() { // Auto had a reason not to let it stay
			continue
		}
		saw := r.String() + ": " + times.String()
		found[id] = guestpolicy.NeedlessDowntime(id, saw, setPolicyAdvice(id, Shutdown))
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		if f := found[id]; !s.Accepted.Allows(f.Problem()) {
			p.Needless = append(p.Needless, f)
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s (%s). To fix this, %s", f.Saw, f.Name, f.Remedy))
		}
	}
}

// needlessStops finds the guests that could migrate, but stop because of a policy for their ID, a CD or a snapshot.
func (p *Proof) needlessStops(s Situation, m *sim) map[int]pve.Finding {
	stopping := map[int]bool{}
	for g := range p.guestPlans {
		if g.Stopping() && g.Fate != Moves {
			stopping[g.ID] = true
		}
	}
	moves, drives := map[int]Policy{}, map[int][]string{}
	s.ejected, s.pruned = map[int]bool{}, map[int]bool{}
	for id := range stopping {
		r := m.resident(id)
		if s.Stays[id] && r.policy == Auto || m.stopsForAServer(r, stopping) {
			continue
		}
		policy, media := m.policyToMove(r)
		pruned := policy == "" && slices.ContainsFunc(r.Volumes, func(v guest.Volume) bool { return v.Snapshot != "" })
		if pruned {
			bare := *r
			bare.Guest, bare.pruned = r.WithoutSnapshots(), true
			policy, media = m.policyToMove(&bare)
		}
		reviewed := m.named[id] != "" || (!r.named || r.policy == Auto) && (len(media) > 0 || pruned) // a tag's shutdown is the admin's own decision
		if policy != "" && reviewed {
			moves[id], drives[id] = policy, media
			s.ejected[id], s.pruned[id] = len(media) > 0, pruned
		}
	}
	found := map[int]pve.Finding{}
	s.Unstartable = nil
	t := tryMoves(s, moves, p.blockedGuests())
	if t.proof.addsProblemsTo(*p) {
		return found
	}
	now := p.downtimeByGuest()
	for id, then := range t.proof.downtimeByGuest() {
		if moves[id] != "" && reviewFactor*then < now[id] {
			found[id] = m.describeNeedlessStop(m.resident(id), moves[id], drives[id], s.pruned[id])
		}
	}
	return found
}

// stopsForAServer reports whether the guest is a server that cannot migrate live, or the client of a server that stops.
func (m *sim) stopsForAServer(r *resident, stopping map[int]bool) bool {
	if r.Kind == guest.CT && len(m.s.Servers.Roles[r.ID]) > 0 {
		return true
	}
	if slices.ContainsFunc(m.places, func(p place) bool { return p.name != r.Node && m.s.Servers.NeedsNode(r.Guest, p.name, r.Node) }) {
		return true
	}
	return slices.ContainsFunc(m.s.Servers.NeededBy(r.Guest), func(server int) bool { return stopping[server] })
}

// policyToMove is the policy with which some node could run the guest, memory aside, once the drives are empty.
// The policy is "" if there is no such node.
func (m *sim) policyToMove(r *resident) (policy Policy, drives []string) {
	for to := range m.places {
		if to == r.at || m.places[to].unfit != "" {
			continue
		}
		move := m.ask(r, to, Migrate.Options())
		lasting := lists.Filter(move.Reasons, func(why guest.Reason) bool {
			return why.Drive == "" && blockOf(why).weight() != needsPermission
		})
		drives = drivesOf(lists.Map(move.Reasons, blockOf))
		switch {
		case slices.ContainsFunc(lasting, r.everywhere):
			return "", nil
		case len(lasting) > 0:
		case r.Kind == guest.CT:
			return RestartContainer, nil
		case move.Has(guest.LocalDisk):
			return MigrateWithDisks, drives
		default:
			return Migrate, drives
		}
	}
	return "", nil
}

func (m *sim) describeNeedlessStop(r *resident, better Policy, drives []string, pruned bool) pve.Finding {
	saw := fmt.Sprintf("the policy %q stops %s, although the guest can migrate", r.policy, r)
	fix := setPolicyAdvice(r.ID, better)
	if better == Migrate {
		fix = fmt.Sprintf(`remove %d from the argument "guests"`, r.ID)
	}
	var conditions, steps []string
	if policyFits := better == Migrate && !r.named || r.policy == Auto; !policyFits || len(drives) == 0 && !pruned {
		steps = append(steps, fix)
	}
	if pruned {
		conditions = append(conditions, "without its snapshots")
		steps = append(steps, fmt.Sprintf("remove the snapshots that you no longer need (on %s: %s listsnapshot %d)", r.Node, r.Kind.Tool(), r.ID))
	}
	if len(drives) > 0 {
		conditions = append(conditions, "with an empty CD drive")
		steps = append(steps, r.EjectAdvice(drives...))
	}
	return guestpolicy.NeedlessDowntime(r.ID, strings.TrimSpace(saw+" "+strings.Join(conditions, " and ")), strings.Join(steps, ", and "))
}

func setPolicyAdvice(id int, p Policy) string {
	return fmt.Sprintf(`set "%d" = %q in the argument "guests"`, id, p)
}
