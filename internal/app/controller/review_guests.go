package controller

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/controller/records"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestpolicy"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// Suppose that a guest policy tells a drain to shut down VM 101. Somebody deletes that VM, and a new VM gets the same ID. The
// policy would now hit the wrong guest. pxrun therefore records each policy's owner, the guest for which it was meant.
//
// This file reports outdated policies in three places: the periodic review of a cluster, `pxrun status` and the readiness check.

// trackPolicyGuests updates the record of the owners for the periodic review. Its result is valid even if saving has failed.
func (v review) trackPolicyGuests(ctx context.Context) ([]schedule.Condition, error) {
	entries := v.doc.GuestPolicies(v.req.Cluster)
	file := board.File[guestpolicy.Owners]{Store: v.store, Name: guest.PolicyOwnersFile}
	recorded, err := file.Read(ctx)
	// Read the guests that have a policy now, and those that were recorded earlier.
	ids := lists.AppendNew(policyIDs(entries), slices.Sorted(maps.Keys(recorded))...)
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	answer, err := v.store.Run(ctx, guestpolicy.Command(ids))
	if err != nil {
		return nil, err
	}
	state := guestpolicy.Parse(answer.Stdout, ids)
	accepted := v.c.AcceptedProblems(v.doc, v.req)
	saveErr := file.Update(ctx, func(stored *guestpolicy.Owners) {
		// Start from the stored record, because another controller may have written it since the read above.
		latest := guestpolicy.State{Recorded: *stored, Present: state.Present}
		// Next adds the owners of new policies, and the replacements that the user has accepted.
		*stored = latest.Next(entries, accepted)
		state.Recorded = *stored
	})
	return policyOwnerConditions(state, entries, accepted), saveErr
}

// policyOwnerConditions says which owners are gone or replaced. The user gets a condition's News once, when it begins to hold.
func policyOwnerConditions(state guestpolicy.State, entries []guestrule.Entry, accepted checks.Policy) (conditions []schedule.Condition) {
	for _, f := range state.Findings(entries) {
		name := f.Problem().Name()
		if !accepted.Allows(f.Problem()) {
			conditions = append(conditions, schedule.Condition{Name: name, Holds: true, News: f.Saw + "\nProblem: " + name + "\nTo do: " + f.Remedy})
		}
	}
	// Clear the condition "the guest is gone" for each guest that exists, so that a later deletion is reported again.
	// For an ID without a guest, state.Present has the zero value.
	for id, found := range state.Present {
		if exists := found.ID == id; exists {
			guestIsGone := guestpolicy.Check + ":" + strconv.Itoa(id)
			conditions = append(conditions, schedule.Condition{Name: guestIsGone, Holds: false})
		}
	}
	return conditions
}

func policyIDs(entries []guestrule.Entry) (ids []int) {
	for _, e := range entries {
		ids = lists.AppendNew(ids, e.ID)
	}
	return ids
}

// addGuestPolicyRead lets `pxrun status` check the owners. lookout holds the commands that status will run on the nodes.
// After they have run, the returned function gives the findings from the first node that has answered.
func addGuestPolicyRead(lookout *records.Lookout, entries []guestrule.Entry) func(nodes []string) []pve.Finding {
	index := len(lookout.ExtraReads)
	if len(entries) > 0 {
		lookout.ExtraReads = append(lookout.ExtraReads, guestpolicy.Command(policyIDs(entries)))
	}
	return func(nodes []string) []pve.Finding {
		for _, node := range nodes {
			if answers := lookout.Answers[node]; len(answers) > index && answers[index].Exit == 0 {
				return guestpolicy.Parse(answers[index].Stdout, policyIDs(entries)).Findings(entries)
			}
		}
		return nil
	}
}

// addPolicyReview adds the results of the plan's drains to a readiness check: what happens to each guest, the guests that need
// a policy only for now, for example while a node is off, and warnings about policies that no guest needs.
func addPolicyReview(answer *readiness.Readiness, plan *engine.Plan) {
	for _, block := range plan.Blocks {
		if block.Showing == nil { // the rolling block has no analysis of its drains
			continue
		}
		proof, _ := block.Showing.Data.(rolling.Proof)
		addGuestFates(answer, proof)
		answer.NeedNoPolicy = append(answer.NeedNoPolicy, proof.TemporaryProblems()...)
		for _, f := range proof.Needless {
			answer.Warnings = lists.AppendNew(answer.Warnings, readiness.Warning{Problem: f.Name, Saw: f.Saw, Fix: f.Remedy})
		}
	}
}
