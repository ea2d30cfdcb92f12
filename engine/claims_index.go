package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/claim"
)

// A claim is the value that a task (node) requires for a field of an object, such as the memory of a VM. The planner adds the
// claims of each task to a claimIndex, which finds the tasks that contradict each other. (The claims of schedules are unrelated.)

// claimOwner identifies the task, host and for_each item that made a claim.
type claimOwner struct {
	node       *node
	host, item string
}

func (o claimOwner) String() string {
	name := o.node.task.Path
	if o.item != "" {
		name += "[" + o.item + "]"
	}
	if at := o.node.task.Range; at.Filename != "" {
		name += fmt.Sprintf(" (%s:%d)", at.Filename, at.Start.Line)
	}
	return name
}

type ownedClaim struct {
	owner claimOwner
	claim.Claim
}

// claimConflict is a pair of claims that contradict each other.
type claimConflict struct{ earlier, later ownedClaim }

// claimIndex holds the claims that no later task has overridden, by object ID. keyedObjects are the created or changed
// objects with their natural keys: values besides the ID that should be unique, such as a MAC address.
type claimIndex struct {
	claims         map[string][]ownedClaim
	ownersWithWork map[claimOwner]bool // Their plans have changes or are deferred. claims.go uses this to judge a conflict.
	keyedObjects   []claim.KeyedObject
	keyedOwners    []claimOwner // the owner of each entry in keyedObjects
}

// addClaims adds all claims of one owner. It returns one conflict for each object and earlier owner.
func (index *claimIndex) addClaims(owner claimOwner, sheet *claim.Sheet) (conflicts []claimConflict) {
	slices.SortFunc(sheet.Claims, claim.Compare) // The same conflict must be reported every time.
	for _, c := range sheet.Claims {
		c.Hidden = c.Hidden || owner.node.task.Sensitive // Messages omit a hidden value.
		now := ownedClaim{owner, c}
		for _, was := range index.addClaim(now) {
			isListed := func(other claimConflict) bool { return other.earlier.owner == was.owner && other.earlier.ID == c.ID }
			if !slices.ContainsFunc(conflicts, isListed) {
				conflicts = append(conflicts, claimConflict{earlier: was, later: now})
			}
		}
	}
	for _, natural := range sheet.KeyedObjects {
		index.keyedObjects = append(index.keyedObjects, natural)
		index.keyedOwners = append(index.keyedOwners, owner)
	}
	return conflicts
}

// addClaim adds one claim. It removes and returns the earlier claims that the new one contradicts.
func (index *claimIndex) addClaim(now ownedClaim) (contradicted []ownedClaim) {
	kept := index.claims[now.ID][:0]
	for _, was := range index.claims[now.ID] {
		competes := now.owner.competesWith(was.owner)
		switch {
		case competes && now.Contradicts(was.Claim):
			contradicted = append(contradicted, was)
		case competes && now.Removes(): // Removing an object also removes the claims on its fields.
		default:
			kept = append(kept, was)
		}
	}
	kept = append(kept, now)
	index.claims[now.ID] = kept
	return contradicted
}

// competesWith reports whether the claims of o are compared with those of other. That requires a different owner, from
// the same task or an earlier one. Two hosts of one rolling block never compete: the block works on one host after the
// other, so each may set its own value.
func (o claimOwner) competesWith(other claimOwner) bool {
	otherHostOfBlock := o.node.block != nil && other.node.block == o.node.block && other.host != o.host
	return other != o && other.node.index <= o.node.index && !otherHostOfBlock
}

// warnOfDuplicateKeys warns about each object that would get the same natural key as another object.
func (p *planner) warnOfDuplicateKeys(ctx context.Context) {
	index := &p.owners
	removed := func(id string) bool { return slices.ContainsFunc(index.claims[id], ownedClaim.Removes) }
	for _, duplicate := range claim.FindDuplicates(index.keyedObjects, removed) {
		original := duplicate.Original.Name + ", which already exists"
		if claims := index.claims[duplicate.Original.ID]; len(claims) > 0 {
			original = duplicate.Original.Name + " of task " + claims[0].owner.String()
		}
		object, owner := index.keyedObjects[duplicate.At], index.keyedOwners[duplicate.At]
		p.warn(ctx, owner, fmt.Sprintf("%s gets the same %s as %s", object.Name, strings.Join(duplicate.Shared, " and "), original))
	}
}
