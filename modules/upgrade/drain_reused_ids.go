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

// A guest policy tells a drain what to do with one guest: guests = { "105" = "shutdown" } shuts VM 105 down. Proxmox VE reuses
// the IDs of deleted guests, so a policy for a test VM could later stop a database. This file disables the policy of such a
// "successor" until the user confirms it by accepting the problem.

// reusedGuestIDs holds the unconfirmed successors by ID, each with the finding that describes it to the user.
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

// dropUnconfirmedPolicies removes the policies of the successors from p. It keeps rolling.Refuse, the policy "block", which
// stops no guest and cannot go unnoticed.
func (s reusedGuestIDs) dropUnconfirmedPolicies(p rolling.Policies) rolling.Policies {
	maps.DeleteFunc(p.Guests, func(id int, policy rolling.Policy) bool {
		_, replaced := s[id]
		return replaced && policy != rolling.Refuse
	})
	return p
}

// warnOfUnconfirmedPolicies tells the user how to confirm each policy that is dropped.
func (s reusedGuestIDs) warnOfUnconfirmedPolicies(t module.Target, args drainArgs) {
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if policy := args.policies().Guests[id]; policy != "" && policy != rolling.Refuse {
			t.Warn("", s[id].Saw+"; to confirm the policy, add "+permit.Accept(s[id].Problem().Name()).String())
		}
	}
}

// refuse converts the obstacles to a drain into refusals. A refusal may advise the user to set a guest policy. For a successor,
// that alone would have no effect, so a further refusal asks for the confirmation too.
func (s reusedGuestIDs) refuse(obstacles []rolling.Block) module.Refusals {
	all := refusalsOf(obstacles)
	advised := settingsThatLiftObstacles(obstacles)
	for _, id := range slices.Sorted(maps.Keys(s)) {
		if setsPolicyOfGuest(advised, id) {
			all = append(all, unconfirmedPolicyRefusal(s[id]))
		}
	}
	return all
}

func settingsThatLiftObstacles(obstacles []rolling.Block) (settings []permit.Setting) {
	for _, obstacle := range rolling.ByGuest(obstacles) {
		settings = append(settings, obstacle.Override.Settings()...)
	}
	return settings
}

// setsPolicyOfGuest looks for a setting such as guests = { "105" = "shutdown" }. A setting's Value is HCL text.
func setsPolicyOfGuest(settings []permit.Setting, id int) bool {
	quotedID := strconv.Quote(strconv.Itoa(id))
	return slices.ContainsFunc(settings, func(setting permit.Setting) bool {
		return setting.Attribute == "guests" && strings.Contains(setting.Value, quotedID)
	})
}

func unconfirmedPolicyRefusal(successor pve.Finding) *module.Refusal {
	return accept.Named(&module.Refusal{
		Gate: "a guest policy was set for a different guest with the same ID",
		Saw:  successor.Saw, Want: "a confirmed policy", Look: successor.Look,
	}, successor.Problem())
}
