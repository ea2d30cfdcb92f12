package upgrade

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guestpolicy"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// A guest policy tells a drain what to do with one guest, by ID: for example, to shut down VM 105. Proxmox VE reuses
// the IDs of deleted guests, so a policy for a test VM could later stop a database. This file disables the policy of
// such a "successor" until the user confirms it.

// reusedGuestIDs holds the guests that reuse the ID of an earlier guest with a guest policy. The user has not
// confirmed that the policy also applies to the new guest.
type reusedGuestIDs map[int]pve.Finding

// findReusedGuestIDs stores the cluster's unconfirmed successors in w.successors.
func (w *world) findReusedGuestIDs(t module.Target) {
	state := guestpolicy.Of(w.Site)
	w.successors = reusedGuestIDs{}
	for id := range state.Present {
		if f, replaced := state.Successor(id); replaced && !accept.PolicyOf(t).Allows(f.Problem()) {
			w.successors[id] = f
		}
	}
}

// dropUnconfirmedPolicies removes the policies of these guests from p. It keeps the policy "block", which stops no
// guest and cannot go unnoticed.
func (s reusedGuestIDs) dropUnconfirmedPolicies(p rolling.Policies) rolling.Policies {
	maps.DeleteFunc(p.Guests, func(id int, policy rolling.Policy) bool {
		_, replaced := s[id]
		return replaced && policy != rolling.Refuse
	})
	return p
}

func (s reusedGuestIDs) warnOfUnconfirmedPolicies(t module.Target, args drainArgs) {
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if policy := args.policies().Guests[id]; policy != "" && policy != rolling.Refuse {
			t.Warn("", s[id].Saw+"; to confirm the policy, add "+permit.Accept(s[id].Problem().Name()).String())
		}
	}
}

// refuse converts the obstacles to a drain into refusals. If a refusal recommends a policy for a reused ID, it adds a
// refusal that asks for the confirmation of that policy.
func (s reusedGuestIDs) refuse(obstacles []rolling.Block) module.Refusals {
	all := refusalsOf(obstacles)
	var advised []permit.Setting
	for _, b := range rolling.ByGuest(obstacles) {
		advised = append(advised, b.Override.Settings()...)
	}
	for _, id := range slices.Sorted(maps.Keys(s)) {
		key := strconv.Quote(strconv.Itoa(id))
		setsPolicy := func(a permit.Setting) bool { return a.Attribute == "guests" && strings.Contains(a.Value, key) }
		if slices.ContainsFunc(advised, setsPolicy) {
			refusal := &module.Refusal{
				Gate: "a guest policy was set for a different guest with the same ID",
				Saw:  s[id].Saw, Want: "a confirmed policy", Look: s[id].Look,
			}
			all = append(all, accept.Named(refusal, s[id].Problem()))
		}
	}
	return all
}
