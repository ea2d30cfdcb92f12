package drift

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// The values of Unknown.Status.
const (
	unreachable = "unreachable"
	refused     = "refused"
	failed      = "failed"
	deferred    = "deferred"
)

// Planned is a runbook with the plan that an engine has made of it to compare.
type Planned struct {
	Runbook *engine.Runbook
	// Plan is nil if the runbook was not planned. If that has no steps, they are not known.
	Plan *engine.Plan
}

func (p Planned) cluster() string {
	if p.Runbook.Cluster == nil {
		return ""
	}
	return p.Runbook.Cluster.Name
}

func (p Planned) modules() map[string]module.Module {
	byPath := map[string]module.Module{}
	for _, t := range p.Runbook.Tasks() {
		byPath[t.Path] = t.Module
	}
	return byPath
}

// Procedure names the first module that makes a runbook a procedure; "" if it only declares and checks. A site may keep
// the removal of a node before its other tasks, or beside the task that declares the members.
func Procedure(rb *engine.Runbook) string {
	tasks := rb.Tasks()
	declaresMembers := slices.ContainsFunc(tasks, func(t *engine.Task) bool { return t.Module.Spec().Name == "node_join" })
	for i, t := range tasks {
		spec := t.Module.Spec()
		isPartOfSite := spec.Name == "node_remove" && (declaresMembers || i == 0 && len(tasks) > 1)
		if spec.Purpose == module.Procedure && !isPartOfSite {
			return spec.Name
		}
	}
	return ""
}

// Compare adds what the plan of a runbook shows.
func (r *Report) Compare(p Planned, redact func(string) string) {
	r.Runbooks, r.Partial = append(r.Runbooks, p.Runbook.Name), p.Plan.Partial
	for _, f := range p.Plan.Findings {
		r.Findings = append(r.Findings, f.Map(redact))
	}
	r.Findings = finding.List(r.Findings)
	r.Access = rights.List(r.Access, p.Plan.Undeclared)
	for _, n := range p.Plan.Offline {
		r.SkipOffline(n.Node, redact(n.Override))
	}
	modules := p.modules()
	for _, t := range p.Plan.Tasks {
		spec, at := modules[t.Step].Spec(), Place{Cluster: p.cluster(), Task: t.Step, Module: t.Module}
		switch {
		case spec.Purpose != module.State, t.Code == reasons.NotSelected:
		case t.Skipped != "":
			r.LeftOut = append(r.LeftOut, fmt.Sprintf("task %s: %s", t.Step, t.Skipped))
		case t.Deferred != "":
			r.Unknown = append(r.Unknown, Unknown{at, redact(t.Deferred), deferred})
		default:
			compared := false
			for _, h := range t.Hosts {
				if at.Item = redact(h.Item); spec.Scope == module.PerHost {
					at.Host = h.Host
				}
				compared = r.host(at, h, redact) || compared
			}
			if compared {
				r.Tasks++
			}
		}
	}
}

// SkipOffline notes a node that is not compared because it is off and accepted.
func (r *Report) SkipOffline(node, acceptance string) {
	r.LeftOut = lists.AppendNew(r.LeftOut, fmt.Sprintf("node %s and its guests: the node is offline (%s)", node, acceptance))
}

// host adds the differences of one host and item. It reports whether anything was compared.
func (r *Report) host(at Place, h engine.HostPlan, redact func(string) string) bool {
	if why := cmp.Or(h.Error, h.Deferred); why != "" {
		status := failed
		switch {
		case h.Unreachable:
			status = unreachable
		case len(h.Refused) > 0:
			status = refused
		case h.Error == "":
			status = deferred
		}
		r.Unknown = append(r.Unknown, Unknown{at, redact(why), status})
		return false
	}
	provable := slices.DeleteFunc(slices.Clone(h.Changes), func(c module.Change) bool { return c.Imperative || c.Asks || c.CacheOnly })
	for _, c := range provable {
		c.ID = strings.TrimSuffix(c.ID, "["+h.Item+"]")
		r.Differences = append(r.Differences, differences(at, c, redact)...)
	}
	return h.Skipped == "" && (len(provable) > 0 || len(h.Changes) == 0)
}

// differences turns a change around: what it would set is declared, and what it would replace was found.
func differences(at Place, c module.Change, redact func(string) string) (all []Difference) {
	// The ID of a change for the whole cluster may begin with whichever node has answered.
	object := strings.TrimPrefix(c.ID, c.Host+"/")
	if c.AboutHost && at.Host == "" {
		at.Host = c.Host
	}
	d := Difference{Place: at, Kind: Changed, Object: redact(object), Fix: redact(c.Summary)}
	switch c.Action {
	case module.Create:
		d.Kind = Missing
	case module.Delete:
		d.Kind = Unwanted
	default:
		found, declared := fieldsOf(c.Before), fieldsOf(c.After)
		names := slices.AppendSeq(slices.Collect(maps.Keys(found)), maps.Keys(declared))
		for _, name := range lists.SortedSet(names) {
			if c.After != nil && found[name] != declared[name] && !slices.Contains(c.Prose, name) {
				d.Field = redact(name)
				d.Declared, d.Found = masked(name, declared[name], found[name], redact)
				all = append(all, d)
			}
		}
	}
	if all == nil {
		return []Difference{d}
	}
	return all
}

// masked hides both values if one has a secret: the other is then likely to have its predecessor, which no redactor knows.
func masked(name, declared, found string, redact func(string) string) (string, string) {
	for _, value := range []string{declared, found} {
		if strings.Contains(redact(value), secret.Masked) || secret.InText(value) || value != "" && secret.ByName(name, value) {
			return secret.Masked, secret.Masked
		}
	}
	return declared, found
}

// fieldsOf gives the texts of a shown value by its JSON keys. One that is no object is the field "content".
func fieldsOf(shown any) map[string]string {
	var plain any
	if data, err := json.Marshal(shown); err != nil || json.Unmarshal(data, &plain) != nil || plain == nil {
		return nil
	}
	values, ok := plain.(map[string]any)
	if !ok {
		values = map[string]any{"content": plain}
	}
	fields := make(map[string]string, len(values))
	for name, value := range values {
		text, isText := value.(string)
		if !isText && value != nil {
			data, _ := json.Marshal(value) // it was JSON before
			text = string(data)
		}
		fields[name] = text
	}
	return fields
}
