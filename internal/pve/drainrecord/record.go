// Package drainrecord owns the record that a drain keeps on a node. It also derives the node's state from that record
// and a few other reads: see Facts.State.
package drainrecord

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// File exists from the start of a node's drain until the node returns to service.
const File = "/var/lib/pxrun/rolling.json"

// Record is what drain writes on a node before it touches it, and release works off: what was where, and what was set. It lies
// on the node's own disk, so that it outlives a restart of the node and the end of pxrun.
type Record struct {
	Run   string `json:"run"`
	Node  string `json:"node"`
	Since int64  `json:"since"` // seconds since 1970, by the node's clock
	// Released is when the node was given back; 0 as long as it is not.
	Released int64 `json:"released,omitempty"`
	// Home says which guests come home: never, moved or balanced.
	Home string `json:"home"`
	// Maintenance says that maintenance was asked for by pxrun, Noout that it has set noout, for NooutHosts of the CRUSH map.
	Maintenance bool     `json:"maintenance,omitempty"`
	Noout       bool     `json:"noout,omitempty"`
	NooutHosts  []string `json:"noout_hosts,omitempty"`
	NooutFrom   string   `json:"noout_from,omitempty"` // the node on which the notes of it lie
	Guests      []Guest  `json:"guests"`
	// Ignored maps the HA resources that drain has set to "ignored" to the state they had.
	Ignored map[string]string `json:"ignored,omitempty"`
	// DisabledRules are the IDs of the HA rules that drain has disabled, so that a guest can join another of its rule.
	DisabledRules []string `json:"disabled_rules,omitempty"`
	// OnbootOff are the guests whose onboot option drain has turned off.
	OnbootOff []string `json:"onboot_off,omitempty"`
	// RebootOnly says that the module reboot has written the record of a node without a drain, only for OnbootOff. That
	// module then also deletes the record. Without the field, the record waits for the node's release.
	RebootOnly bool `json:"reboot_only,omitempty"`
	// Runs are the runs that have drained the node since it was last in service, oldest first.
	Runs []string `json:"runs,omitempty"`
	// Elsewhere are the guests that ran on other nodes, by their ids in the HA manager. Only a release without
	// the record of package asfound has written them.
	Elsewhere []string `json:"elsewhere,omitempty"`
	// QuorumLoss is the drain's allow_quorum_loss, for the later tasks of the same run.
	QuorumLoss bool `json:"quorum_loss,omitempty"`
	// InPlace says that the node is not drained: it is upgraded beside its guests.
	InPlace bool `json:"in_place,omitempty"`
	// Deferred is set if the drain has left the shutdown of guests to the reboot.
	Deferred *Deferral `json:"deferred,omitempty"`
	// Load is what the node ran before the drain.
	Load guest.Load `json:"load,omitzero"`
}

// Deferral holds the arguments of a drain that has left the shutdown of guests to the reboot.
type Deferral struct {
	Shutdown time.Duration `json:"shutdown_ns"`
	Lock     time.Duration `json:"lock_ns"`
	Workers  int           `json:"workers"`
	// LockIsDefault says that lock_timeout was not set, so that the wait lasts as long as the window allows.
	LockIsDefault bool `json:"lock_is_default,omitempty"`
}

// Parse decodes the content of File.
func Parse(data []byte) (Record, error) {
	var r Record
	err := json.Unmarshal(data, &r)
	return r, err
}

// Noouts are the hosts of the CRUSH map for which pxrun has set noout.
func (r *Record) Noouts() []string {
	if r == nil || !r.Noout {
		return nil
	}
	return r.NooutHosts
}

// Find finds a guest by its id in the HA manager.
func (r *Record) Find(sid string) (Guest, bool) {
	if r == nil {
		return Guest{}, false
	}
	return lists.Find(r.Guests, func(g Guest) bool { return g.SID == sid })
}

// With is the record after a decision about guests that are on the node now. What was decided for those that have left stays.
func (r Record) With(guests []Guest) Record {
	kept := slices.DeleteFunc(slices.Clone(r.Guests), func(g Guest) bool {
		return slices.ContainsFunc(guests, func(n Guest) bool { return n.SID == g.SID })
	})
	r.Guests = append(kept, guests...)
	return r
}

// TakeOver makes a run the record's current one.
func (r *Record) TakeOver(run string) {
	if len(r.Runs) == 0 {
		r.Runs = []string{r.Run}
	}
	if !slices.Contains(r.Runs, run) {
		r.Runs = slices.Concat(r.Runs, []string{run})
	}
	r.Run = run
}

// Claim numbers the current run among those that share the record. Unlike the run's ID, it is already known to a saved plan.
func (r Record) Claim() string { return strconv.Itoa(max(slices.Index(r.Runs, r.Run), 0)) }

// Suspended reports whether a guest is ignored by HA because of a drain.
func (r *Record) Suspended(g guest.Guest) bool {
	return r != nil && r.Ignored[g.SID()] != "" && g.Managed.State == "ignored"
}

// SuspendedIDs lists the guests that are ignored by HA because of a drain.
func (r *Record) SuspendedIDs(site *guest.Site) (ids []int) {
	for _, g := range site.Guests {
		if r.Suspended(g) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// RulesToEnable are the HA rules that are disabled because of the drain.
func (r *Record) RulesToEnable(state *ha.State) []ha.Rule {
	if r == nil || state == nil {
		return nil
	}
	return lists.Filter(state.Rules, func(rule ha.Rule) bool {
		return rule.Disabled && rule.Type == ha.ResourceAffinity && slices.Contains(r.DisabledRules, rule.ID)
	})
}

// EnableRuleByHand is the command that enables such a rule. Proxmox VE ignores "--disable 0" (pve-ha-manager 5.2.8, API2/HA/Rules.pm).
func EnableRuleByHand(id string) string {
	return "ha-manager rules set " + ha.ResourceAffinity + " " + id + " --delete disable"
}

// Servers are the guests of the record that the cluster depends on.
func (r *Record) Servers() []Guest {
	if r == nil {
		return nil
	}
	return lists.Filter(r.Guests, func(d Guest) bool { return len(d.Serves) > 0 })
}

// GuestsAwaySince is the start of the drain, or zero if the drain migrates no guest.
func (r *Record) GuestsAwaySince() time.Time {
	if !slices.ContainsFunc(r.Guests, func(g Guest) bool { return g.Fate == rolling.Moves }) {
		return time.Time{}
	}
	return time.Unix(r.Since, 0)
}

// StoppedArbiter names the guest that provides the QDevice, if the drain has shut it down.
func (r *Record) StoppedArbiter() string {
	return lists.First(r.Servers(), func(d Guest) bool {
		return d.Fate == rolling.StopsIt && slices.Contains(d.Serves, infra.QDevice)
	}).Guest
}

// KeepsGuests reports whether the node is drained, except for guests that the update does not endanger.
func (r *Record) KeepsGuests() bool {
	return r != nil && !r.InPlace && slices.ContainsFunc(r.Guests, func(g Guest) bool { return g.InPlace })
}

// Staying are the guests that drain was told to leave on the node.
func (r *Record) Staying() []string {
	var out []string
	for _, g := range r.Guests {
		if g.MayRun() {
			out = append(out, g.SID)
		}
	}
	return out
}
