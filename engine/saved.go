package engine

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// saved is the stored form of a plan: what people read, and digests of what it means.
type saved struct {
	*Plan
	Digest string `json:"digest"`
	planDigests
}

// Save writes the plan for a later apply. redact takes secrets out of texts; nil means that there are none.
func (p *Plan) Save(w io.Writer, redact func(string) string) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	shown, err := p.redacted(redact)
	if err != nil {
		return fmt.Errorf("save the plan: %w", err)
	}
	if err := enc.Encode(saved{shown, p.Digest(), p.digests()}); err != nil {
		return fmt.Errorf("save the plan: %w", err)
	}
	return nil
}

// LoadPlan reads a saved plan.
func LoadPlan(r io.Reader) (*Plan, error) {
	s := saved{Plan: &Plan{}}
	if err := json.NewDecoder(io.LimitReader(r, 256<<20)).Decode(&s); err != nil {
		return nil, fmt.Errorf("this is not a saved plan: %w", err)
	}
	if s.Format != PlanFormat {
		return nil, fmt.Errorf("the saved plan has format %d; this version of pxrun reads format %d", s.Format, PlanFormat)
	}
	if s.Digest == "" {
		return nil, fmt.Errorf("this is not a saved plan: it has no digest")
	}
	s.digest, s.savedDigests = s.Digest, s.planDigests
	s.migrate()
	return s.Plan, nil
}

// migrate gives the plan of an earlier release today's form. Such a plan says only in words why a task is skipped or refused.
func (p *Plan) migrate() {
	for i := range p.Tasks {
		t := &p.Tasks[i]
		t.Code = cmp.Or(t.Code, event.LegacyTaskCode(t.Deferred, t.Skipped, ""))
		for j := range t.Hosts {
			h := &t.Hosts[j]
			h.Code = cmp.Or(h.Code, event.LegacyTaskCode(h.Deferred, h.Skipped, h.Condition))
			event.AddLegacyCodes(h.Refused, nil)
		}
	}
	for _, b := range p.Blocks {
		event.AddLegacyCodes(b.Refused, nil)
	}
	event.AddLegacyCodes(nil, p.Findings)
}

// redacted is a copy without secrets. The texts of a plan stand in many places, so its JSON form is walked.
func (p *Plan) redacted(redact func(string) string) (*Plan, error) {
	if redact == nil {
		return p, nil
	}
	data, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	var tree any
	if err := json.Unmarshal(data, &tree); err != nil {
		return nil, err
	}
	if data, err = json.Marshal(redactTree(tree, planNames, redact)); err != nil {
		return nil, err
	}
	clean := &Plan{}
	return clean, json.Unmarshal(data, clean)
}

// planNames are the fields by which a plan is read and applied. A secret can match them only by chance.
var planNames = []string{"created", "runbook", "cluster", "source", "step", "module", "action", "risk", "severity", "call", "reason_code"}

func redactTree(v any, keep []string, redact func(string) string) any {
	switch v := v.(type) {
	case string:
		return redact(v)
	case []any:
		for i := range v {
			v[i] = redactTree(v[i], keep, redact)
		}
	case map[string]any:
		for k := range v {
			switch {
			case k == "before" || k == "after" || k == "data": // modules choose the keys in these
				v[k] = redactTree(v[k], nil, redact)
			case !slices.Contains(keep, k):
				v[k] = redactTree(v[k], keep, redact)
			}
		}
	}
	return v
}

// Digest identifies a plan with the texts of its changes: two plans of one digest change the same things in the same way.
// Times are no part of it. To decide whether a saved plan is stale, use Same.
func (p *Plan) Digest() string {
	if p.digest != "" {
		return p.digest
	}
	return p.sum(changeDigest)
}

func (p *Plan) sum(digest func(module.Change) string) string {
	h := sha256.New()
	fmt.Fprintf(h, "%d\x00%s\x00%s\x00%s\x00", p.Format, p.Runbook, p.Cluster, p.Source)
	if p.Script {
		fmt.Fprint(h, p.scriptSums(digest))
		return hex.EncodeToString(h.Sum(nil))
	}
	for _, t := range p.Tasks {
		fmt.Fprintf(h, "task %s %s %t %t\x00", t.Step, t.Module, t.Skipped != "", t.Deferred != "")
		for _, hp := range t.Hosts {
			fmt.Fprintf(h, "%s\x00", hp.sum(digest))
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

func (h HostPlan) sum(digest func(module.Change) string) string {
	h.Changes = withoutQuestions(h.Changes)
	sum := sha256.New()
	fmt.Fprintf(sum, "%s\x00%s\x00%s\x00", h.Host, h.Item, h.status())
	for _, c := range h.Changes {
		fmt.Fprintf(sum, "%s\x00", digest(actual(c)))
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// changeDigest covers everything that a person approves about a change. Values go through plain JSON first, so that a
// plan that was stored has the digest of the one that was made.
func changeDigest(c module.Change) string {
	c.Shown, c.Code = "", "" // older plans have neither
	c.Impact = module.Impact{}
	return valueDigest(c)
}

func valueDigest(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		return "unreadable " + err.Error()
	}
	var plain any
	if err := json.Unmarshal(data, &plain); err == nil {
		data, _ = json.Marshal(plain) // the keys of maps are sorted
	}
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Same compares a saved plan with the one that was made of the cluster as it is now. nil means that they do the same;
// otherwise the saved plan is stale and the error, a *StaleError, says what differs. Nothing may be changed then.
func (p *Plan) Same(now *Plan) error {
	if err := p.sameChanges(now); err != nil {
		return err
	}
	if err := p.rejectHigherLimits(now); err != nil {
		return err
	}
	return p.sameCalls(now)
}

// sameCalls compares the arguments of a script's calls. A plan of an older version has none.
func (p *Plan) sameCalls(now *Plan) error {
	left := map[string]int{}
	for _, t := range p.Tasks {
		if t.Call != "" {
			left[t.Call]++
		}
	}
	stale := &StaleError{}
	for _, t := range now.Tasks {
		if t.Call == "" || len(left) == 0 || t.changesNothing() {
			continue
		}
		if left[t.Call]--; left[t.Call] < 0 {
			stale.Differences = append(stale.Differences, t.Step+" has different arguments than in the saved plan, such as an address, a body or an input")
		}
	}
	if stale.Differences == nil {
		return nil
	}
	return stale
}

func (p *Plan) sameChanges(now *Plan) error {
	aligned := now.alignedWith(p)
	if p.matches(now) || p.matches(aligned) {
		return nil
	}
	now = aligned
	stale := &StaleError{}
	differ := func(format string, args ...any) {
		stale.Differences = append(stale.Differences, fmt.Sprintf(format, args...))
	}
	if p.Source != now.Source {
		differ("the files or variables have changed")
	}
	if p.Runbook != now.Runbook || p.Cluster != now.Cluster {
		differ("the plan was created for runbook %q of cluster %q", p.Runbook, p.Cluster)
	}
	before, after := p.lines(), now.lines()
	stale.Differences = slices.Concat(stale.Differences,
		linesOnlyIn("only in the saved plan:", before, after), linesOnlyIn("only in a new plan:", after, before))
	if len(stale.Differences) == 0 {
		stale.Differences = p.changedDetails(now)
	}
	if len(stale.Differences) == 0 {
		differ("the details of the changes differ")
		if p.savedDigests.KeyID != "" {
			differ("the difference may be in the hidden values of a sensitive task")
		}
		expected := now.withEditedHostPlans(func(h *HostPlan) { h.Changes = slices.Concat(h.Changes, h.deferredChanges) }).lines()
		stale.Differences = append(stale.Differences, linesOnlyIn("expected with the current values:", expected, after)...)
	}
	stale.Differences = append(stale.Differences, p.volatileAdvice(now)...)
	if p.digests().ChangesDigest == "" {
		differ("the plan was saved by another version of pxrun")
	}
	return stale
}

// linesOnlyIn lists under a heading, once each, the lines that others does not have.
func linesOnlyIn(heading string, lines, others []string) []string {
	list := []string{heading}
	for _, line := range lines {
		if !slices.Contains(others, line) {
			list = lists.AppendNew(list, "  "+line)
		}
	}
	if len(list) == 1 {
		return nil
	}
	return list
}

// lines are the parts of a plan that are compared one by one, as people read them.
func (p *Plan) lines() []string {
	var lines []string
	for _, gap := range p.Incomplete {
		lines = append(lines, fmt.Sprintf("the plan is incomplete from line %d", gap.Line))
	}
	for _, t := range p.Tasks {
		if t.Skipped != "" || t.Deferred != "" {
			state := "is skipped"
			if t.Deferred != "" {
				state = "is planned later"
			}
			lines = append(lines, t.Step+" "+state)
		}
		for _, h := range t.Hosts {
			h.Changes = withoutQuestions(h.Changes)
			if len(h.Changes) == 0 && h.status() != "ok" {
				lines = append(lines, fmt.Sprintf("%s on %s: %s", t.Step, h.Host, h.status()))
			}
			for _, c := range h.Changes {
				lines = append(lines, fmt.Sprintf("%s on %s: %s", t.Step, c.Host, c.Summary))
			}
		}
	}
	return lines
}
