// Package guestpolicy ties a policy that names a guest ID to the guest that had the ID when pxrun first saw the policy.
// Proxmox VE gives the ID of a deleted guest to the next one.
package guestpolicy

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/guestrule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
)

// Check is the name in the catalogue.
const Check = "guest_policy"

// Owner is a guestconf.Identity as it is stored. The zero value says that no guest had the ID.
type Owner struct {
	Kind guest.Kind `json:"kind,omitempty"`
	ID   int        `json:"id,omitempty"`
	Name string     `json:"name,omitempty"`
	UUID string     `json:"uuid,omitempty"`
	MACs []string   `json:"macs,omitempty"`
}

func (o Owner) exists() bool { return o.ID != 0 }

// is lets the UUID decide first: a rebuilt VM is often given the MAC address of its predecessor.
func (o Owner) is(other Owner) bool {
	if o.UUID != "" && other.UUID != "" {
		return o.UUID == other.UUID
	}
	return guestconf.Identity(o).Same(guestconf.Identity(other))
}

// Owners are by guest ID.
type Owners map[int]Owner

// State compares the guests that policies are for with those that have their IDs now.
type State struct {
	Recorded Owners
	// Present lacks the IDs that were not read.
	Present Owners
}

// Successor reports a guest that has the ID of another guest's policy.
func (s State) Successor(id int) (pve.Finding, bool) {
	old, recorded := s.Recorded[id]
	now := s.Present[id]
	if !recorded || !now.exists() || old.is(now) {
		return pve.Finding{}, false
	}
	saw := fmt.Sprintf("%s is newer than the policy for its ID, so the policy does not apply to this guest", guestconf.Identity(now))
	if old.exists() {
		saw = fmt.Sprintf("the policy for %s does not apply to the new guest %s", guestconf.Identity(old), guestconf.Identity(now))
	}
	digest := sha256.Sum256([]byte(cmp.Or(now.UUID, cmp.Or(now.MACs...), now.Name)))
	return finding(fmt.Sprintf("%d:%.3x", id, digest), saw), true
}

// NeedlessDowntime reports a policy that keeps its guest down for longer than another policy would.
func NeedlessDowntime(id int, saw, remedy string) pve.Finding {
	f := pve.Finding{Severity: pve.Warning, Check: Check, Subject: fmt.Sprintf("%d:downtime", id), Saw: saw, Remedy: remedy}
	f.Name = f.Problem().Name()
	return f
}

func finding(subject, saw string) pve.Finding {
	return pve.Finding{Severity: pve.Warning, Check: Check, Subject: subject, Saw: saw, Look: "pvesh get /cluster/resources --type vm"}
}

// Findings are the policies whose guest is gone or replaced.
func (s State) Findings(entries []guestrule.Entry) (all []pve.Finding) {
	places := map[int]string{}
	for _, e := range entries {
		if e.Cluster == "" && !s.Recorded[e.ID].exists() && !s.Present[e.ID].exists() {
			continue
		}
		if places[e.ID] != "" {
			places[e.ID] += " and "
		}
		places[e.ID] += e.Place
	}
	for _, id := range slices.Sorted(maps.Keys(places)) {
		remove := fmt.Sprintf("remove %d from guests in %s", id, places[id])
		if f, replaced := s.Successor(id); replaced {
			f.Remedy = remove + ", or confirm the policy by running the upgrade once with --accept " + f.Problem().Name()
			all = append(all, f)
		} else if now, read := s.Present[id]; read && !now.exists() {
			f := finding(strconv.Itoa(id), fmt.Sprintf("a policy refers to guest %d, which does not exist", id))
			f.Remedy = remove
			all = append(all, f)
		}
	}
	return all
}

// Next is the record after a reading. A guest that is gone keeps its policy, since it may be restored.
func (s State) Next(entries []guestrule.Entry, policy checks.Policy) Owners {
	next := Owners{}
	maps.Copy(next, s.Recorded)
	for id, now := range s.Present {
		_, recorded := s.Recorded[id]
		f, replaced := s.Successor(id)
		same := now.exists() && !replaced
		named := slices.ContainsFunc(entries, func(e guestrule.Entry) bool { return e.ID == id })
		switch {
		case !named && !same:
			delete(next, id)
		case !recorded, same, replaced && policy.Allows(f.Problem()):
			next[id] = now
		}
	}
	return next
}
