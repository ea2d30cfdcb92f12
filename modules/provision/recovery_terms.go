package provision

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/sourcegraph/conc/iter"
)

// termsFile is written on every node that is in no cluster yet. The founder's copy becomes the cluster's.
const (
	termsFile   = "/etc/pve/priv/pxrun-terms-of-recovery.json"
	termsFormat = 1
	termsChange = held.RecoveryChange + "/terms"
)

// terms are the arguments that bind every run of a recovery. Their names are those of the runbook's arguments.
type terms struct {
	Before      string            `json:"before,omitempty"`
	From        []string          `json:"from,omitempty"`
	Newest      bool              `json:"newest,omitempty"`
	Backups     map[string]string `json:"backups,omitempty"`
	Guests      []int             `json:"guests,omitempty"`
	Tags        []string          `json:"tags,omitempty"`
	Pools       []string          `json:"pools,omitempty"`
	Except      []int             `json:"except,omitempty"`
	Storages    map[string]string `json:"storages,omitempty"`
	Bridges     map[string]string `json:"bridges,omitempty"`
	Start       string            `json:"start,omitempty"`
	StayStopped []int             `json:"stay_stopped,omitempty"`
	OldNodes    []netip.Addr      `json:"old_nodes,omitempty"`
	Reused      []string          `json:"reused_addresses,omitempty"`
}

var termNames = []string{
	"before", "from", "newest", "backups", "guests", "tags", "pools", "except", "storages", "bridges", "start",
	"stay_stopped", "old_nodes", "reused_addresses",
}

// keptTerms is the content of termsFile. Of several copies, that with the highest serial counts.
type keptTerms struct {
	Format int   `json:"format"`
	Serial int   `json:"serial"`
	Terms  terms `json:"terms"`
	// behind says that a node lacks this copy.
	behind bool
}

// IsMemo tells the engine that keeping the terms is no reason for a second plan.
func (keptTerms) IsMemo() {}

func (a *recoveryArgs) validateTerms() (errs []error) {
	for _, name := range a.Forget {
		id, _ := strconv.Atoi(name)
		if !slices.Contains(termNames, name) && strconv.Itoa(id) != name {
			err := fmt.Errorf("%q is not a saved setting of a recovery: use a guest ID, or one of %s",
				name, strings.Join(termNames, ", "))
			errs = append(errs, schema.At("forget", err))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(a.Backups)) {
		id, _ := strconv.Atoi(key)
		if strconv.Itoa(id) != key || !strings.Contains(a.Backups[key], ":") {
			err := fmt.Errorf(`invalid entry %q: write a guest and its backup, as in { 110 = "pbs:backup/…" }`, key)
			errs = append(errs, schema.At("backups", err))
		}
	}
	return errs
}

// fields are the terms that are set, in JSON.
func (t terms) fields() (all map[string]json.RawMessage) {
	text, _ := json.Marshal(t) // plain values
	_ = json.Unmarshal(text, &all)
	return all
}

func (t terms) String() string {
	var parts []string
	fields := t.fields()
	for _, name := range termNames {
		if value, set := fields[name]; set {
			parts = append(parts, name+"="+string(value))
		}
	}
	return strings.Join(parts, " ")
}

func (t terms) equal(other terms) bool { return t.String() == other.String() }

// without is a deep copy that lacks some terms.
func (t terms) without(names ...string) (rest terms) {
	fields := t.fields()
	for _, name := range names {
		delete(fields, name)
	}
	text, _ := json.Marshal(fields) // plain values
	_ = json.Unmarshal(text, &rest)
	return rest
}

func (t terms) chooses() bool { return len(t.Guests)+len(t.Tags)+len(t.Pools) > 0 }

// amended applies the arguments of a run. Lists that restrict only grow, so that following the advice about one guest
// never releases another.
func (t terms) amended(given terms, forget []string) terms {
	t = t.without(forget...)
	t.Except = slices.DeleteFunc(t.Except, func(id int) bool { return slices.Contains(forget, strconv.Itoa(id)) })
	if given.Before != "" && given.Before != t.Before {
		t.Before = given.Before
		t.Backups = nil // they were named for another time
	}
	if len(given.From) > 0 {
		t.From = given.From
	}
	if given.chooses() {
		t.Guests, t.Tags, t.Pools = given.Guests, given.Tags, given.Pools
	}
	switch given.Start {
	case "none":
		t.Start = given.Start
	case "all": // a permission is for one run
		t.Start = ""
	}
	wantedAgain := func(id int) bool { return slices.Contains(given.Guests, id) && !slices.Contains(given.Except, id) }
	t.Except = lists.AppendNew(slices.DeleteFunc(t.Except, wantedAgain), given.Except...)
	t.StayStopped = lists.AppendNew(t.StayStopped, given.StayStopped...)
	t.OldNodes = lists.AppendNew(t.OldNodes, given.OldNodes...)
	t.Reused = lists.AppendNew(t.Reused, given.Reused...)
	t.Newest = t.Newest || given.Newest
	t.Backups = overlaid(t.Backups, given.Backups)
	t.Storages = overlaid(t.Storages, given.Storages)
	t.Bridges = overlaid(t.Bridges, given.Bridges)
	return t
}

func overlaid(below, above map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, below)
	maps.Copy(all, above)
	return all
}

// readTerms asks all nodes that answer. One that is joining has no /etc/pve for a moment.
func readTerms(ctx context.Context, t module.Target, nodes []string) (kept keptTerms, err error) {
	type answer struct {
		copies []keptTerms
		err    error
	}
	answers := iter.Mapper[string, answer]{MaxGoroutines: readers}.Map(nodes, func(node *string) answer {
		copies, err := readShared[keptTerms](ctx, t, *node, termsFile)
		return answer{copies, err}
	})
	var serials []int
	for _, a := range answers {
		if a.err != nil {
			err = errors.Join(err, a.err)
			continue
		}
		var own keptTerms
		if len(a.copies) > 0 {
			own = a.copies[0]
		}
		if own.Serial > kept.Serial {
			kept = own
		}
		serials = append(serials, own.Serial)
	}
	if len(serials) == 0 {
		return kept, err
	}
	if kept.Format > termsFormat {
		return kept, fmt.Errorf("%s has format %d: use the newer pxrun version that started this recovery", termsFile, kept.Format)
	}
	kept.behind = slices.Min(serials) < kept.Serial
	return kept, nil
}

// keepers are the nodes that hold the terms: all, until the cluster has been read.
func (r *recovery) keepers() []string {
	switch {
	case r.guests != nil:
		return []string{r.guests.From}
	case r.t.Cluster() != nil:
		return r.t.Cluster().Nodes
	}
	return []string{r.t.Host().Name}
}

// adoptTerms completes the arguments with those that earlier runs have kept.
func (r *recovery) adoptTerms() (err error) {
	kept, planned := forecast.Last[keptTerms](forecast.About(r.t, termsChange))
	if !planned {
		if kept, err = readTerms(r.ctx, r.t, r.keepers()); err != nil {
			return err
		}
	}
	a := &r.recoveryArgs
	given := terms{
		Before: a.Before, From: a.From, Newest: a.Newest, Backups: a.Backups,
		Guests: a.Guests, Tags: a.Tags, Pools: a.Pools, Except: a.Except,
		Storages: a.Storages, Bridges: a.Bridges, Start: a.Start, StayStopped: a.StayStopped,
		OldNodes: a.OldNodes, Reused: a.Reused,
	}
	now := kept.Terms.amended(given, a.Forget)
	r.kept, r.terms = kept, now
	r.inherits = !now.equal(terms{}.amended(given, nil))

	a.Before, a.From, a.Newest, a.Backups = now.Before, now.From, now.Newest, now.Backups
	a.Guests, a.Tags, a.Pools, a.Except = now.Guests, now.Tags, now.Pools, now.Except
	a.Storages, a.Bridges = now.Storages, now.Bridges
	a.Start, a.StayStopped = cmp.Or(now.Start, a.Start), now.StayStopped
	a.OldNodes, a.Reused = now.OldNodes, now.Reused

	r.how.from, r.how.newest, r.how.reused = now.From, now.Newest, now.Reused
	r.how.Redirect = guestconf.Redirect{Storages: now.Storages, Bridges: now.Bridges}
	r.how.before, err = parseMoment(now.Before)
	return err
}

// planEarlyTerms keeps the terms before anything else changes.
func (r *recovery) planEarlyTerms() ([]module.Change, error) {
	if w, err := readGuests(r.ctx, r.t); err == nil && len(w.Names()) >= len(r.t.Cluster().Nodes) {
		r.guests = w
	}
	if err := r.adoptTerms(); err != nil {
		return nil, err
	}
	r.showTerms()
	changes := r.planTerms()
	unapproved := r.t.Rules().Unapproved()
	if len(changes) == 0 || unapproved || r.needless() {
		return nil, nil
	}
	return changes, nil
}

// needless reports whether a cluster has nothing to recover. Terms that it kept would bind a recovery years later.
func (r *recovery) needless() bool {
	w := r.guests
	approved := len(r.t.Situation().Approved) > 0
	if w == nil || approved || r.kept.Serial > 0 || module.Noted(r.t, mayRestore) || r.openOn(w) {
		return false
	}
	return !slices.ContainsFunc(r.earlySources(w.Storages), func(s earlySource) bool { return !s.attached })
}

func (r *recovery) showTerms() {
	if r.inherits {
		r.warnOnce(fmt.Sprintf("the recovery uses saved settings from an earlier run: %s. To discard a setting, pass %s",
			r.terms, forgetArgument("NAME")))
	}
}

func forgetArgument(names ...string) string {
	return fmt.Sprintf(`--arg forget='["%s"]'`, strings.Join(names, `", "`))
}

// planTerms is the change that keeps the terms, if they are new.
func (r *recovery) planTerms() []module.Change {
	if r.terms.equal(r.kept.Terms) && !r.kept.behind {
		return nil
	}
	next := keptTerms{Format: termsFormat, Serial: r.kept.Serial + 1, Terms: r.terms}
	nodes := r.keepers()
	if selected := lists.Filter(nodes, r.t.Selected); len(selected) > 0 {
		nodes = selected
	}
	shown := cmp.Or(r.terms.String(), "none")
	summary := "keep these settings until recover_complete: " + shown
	if was := r.kept.Terms; !was.equal(terms{}) && !was.equal(r.terms) {
		summary = fmt.Sprintf("change the settings of the recovery from %s to %s", was, shown)
	}
	return []module.Change{{
		ID: termsChange, Host: nodes[0], Action: module.Create, Summary: summary,
		Intent: next, Setting: true,
		Apply: func(ctx context.Context, t module.Target) error {
			for _, node := range nodes { // in turn, since members share the file
				if _, err := readShared[keptTerms](ctx, t, node, termsFile); err != nil && len(nodes) > 1 {
					continue // it gets the cluster's copy
				}
				if err := writeShared(ctx, t, node, termsFile, next); err != nil {
					return err
				}
			}
			return nil
		},
	}}
}

// unapproved reports whether the task has an approved plan, and that lacks a change.
func (r *recovery) unapproved(id string) bool {
	approved := r.t.Situation().Approved
	return len(approved) > 0 && !slices.ContainsFunc(approved, func(c module.Change) bool { return c.ID == id })
}

// planForgetting removes the terms of a recovery that never came to its restores.
func (r *recovery) planForgetting() []module.Change {
	if r.kept.Serial == 0 {
		return nil
	}
	node := r.guests.From
	return []module.Change{{
		ID: termsChange + "/forget", Host: node, Action: module.Delete,
		Summary: "delete the saved settings of the last recovery",
		Apply:   func(ctx context.Context, t module.Target) error { return writeShared(ctx, t, node, termsFile, nil) },
	}}
}
