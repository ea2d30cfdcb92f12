package scripts

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// requireTag refuses a plan if no guest of the site has the gate's tag, because the guests that the admin has meant would restart unasked.
func (g *question) requireTag(ctx context.Context, t module.Target) error {
	tag := g.args.GuestTag()
	isSettled := sitegate.TagInUse(t, tag)
	if tag == "" || isSettled.Load() != 0 || tryout.Of(ctx) != nil || !g.precedesRestarts(t) || readDrain(ctx, t, g.host) != nil {
		return nil
	}
	own, err := clusterOf(t).guests(ctx)
	if err != nil {
		return nil //nolint:nilerr // the gate's own read reports this failure
	}
	tags := tagsOf(own)
	hasNothingToProtect := !slices.ContainsFunc(own, func(one guest.Guest) bool { return one.Status == "running" })
	if !slices.Contains(tags, tag) && !hasNothingToProtect {
		others, areComplete := tagsOfOtherClusters(ctx, t)
		if isUnusedTag(tag, tags, others, areComplete) {
			refusals := accept.RefuseProblem(t, accept.PolicyOf(t), checks.Problem{Check: "gate_tag", Subject: tag}, &module.Refusal{
				Gate: g.name(), Saw: fmt.Sprintf("no guest has the tag %q, so the gate protects nothing.%s", tag, diag.DidYouMean(tag, tags)),
				Want: "a gate that selects at least one guest", Look: "pvesh get /cluster/resources --type vm",
				Fix: "correct the tag in the gate, or give that tag to the guests",
			})
			if refusals != nil {
				return refusals
			}
		}
	}
	isSettled.Store(1)
	return nil
}

// precedesRestarts reports whether a plan asks the gate before it disturbs guests. A run that has begun, a return to service and
// a rollback do not stop for a tag. Nor does a module that asks the gate blocks itself, such as the stop of a cluster.
func (g *question) precedesRestarts(t module.Target) bool {
	isGateTask := g.asked.Moment == module.Anytime && g.asked.Name == ""
	isOnTheWayOut := isGateTask || g.asked.Moment == module.Leaving || g.asked.Moment == module.OtherGuest
	mustContinue := t.Performing() || g.isExcused || t.Upgrade().RollsBack() || t.Situation().Urgent
	mayGetItsGuests := forecast.Of(t).May(forecast.Guests)
	return isOnTheWayOut && !mustContinue && !mayGetItsGuests && t.Cluster() != nil
}

// isUnusedTag judges a tag that no guest of the run's cluster has. A controller may have no access to the site's other clusters.
// That must not stop each of its upgrades, so only a similar tag in its own cluster then counts as a mistake.
func isUnusedTag(tag string, own, others []string, othersAreComplete bool) bool {
	return !slices.Contains(others, tag) && (othersAreComplete || diag.Suggest(tag, own) != "")
}

func tagsOfOtherClusters(ctx context.Context, t module.Target) (tags []string, areComplete bool) {
	others := lists.Filter(t.Site().Clusters, func(c *inventory.Cluster) bool { return c.Name != t.Cluster().Name })
	type answer struct {
		guests []guest.Guest
		err    error
	}
	areComplete = true
	for _, a := range wait.All(others, len(others), func(other *inventory.Cluster) (a answer) {
		a.guests, a.err = (&cluster{wanted: other, connect: looking(t)}).guests(ctx)
		return a
	}) {
		tags = append(tags, tagsOf(a.guests)...)
		areComplete = areComplete && a.err == nil
	}
	return tags, areComplete
}

// tagsOf leaves templates out, because they never run.
func tagsOf(guests []guest.Guest) (tags []string) {
	for _, g := range guests {
		if !g.Template {
			tags = append(tags, g.Tags...)
		}
	}
	return lists.SortedSet(tags)
}
