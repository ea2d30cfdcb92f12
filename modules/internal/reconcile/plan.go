package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Planner plans the objects of one kind. A module with several kinds has one for each; others use Define.
type Planner[A any] struct {
	Kind[A]
	fields func() object.Fields
}

// NewPlanner prepares a kind.
func NewPlanner[A any](k Kind[A]) *Planner[A] {
	return &Planner[A]{Kind: k, fields: sync.OnceValue(func() object.Fields {
		return append(object.FieldsOf[A](), lists.Map(k.Known, object.Tagged)...)
	})}
}

// Objects are those that a task declares.
func (p *Planner[A]) Objects(task string, a A) ([]object.Object, error) {
	o, err := p.fields().Want(a)
	o.Key = cmp.Or(o.Key, task)
	if err != nil || p.Wants == nil {
		return []object.Object{o}, err
	}
	return p.Wants(a, o), nil
}

// Plan returns a change for each declared object that is not as wanted.
func (p *Planner[A]) Plan(ctx context.Context, s *Session, a A) (changes []module.Change, err error) {
	wanted, err := p.Objects(s.Target.Task(), a)
	if err != nil {
		return nil, err
	}
	for _, want := range wanted {
		s.gate = p.Noun + " " + want.Key
		if p.Resolve != nil && !want.Absent {
			have, err := s.Find(ctx, p.Collection, want.Key)
			if err == nil {
				err = p.Resolve(ctx, s, a, have, &want)
			}
			if err != nil {
				return nil, err
			}
		}
		p.claim(s, want)
		step, err := p.step(ctx, s, want)
		if err != nil {
			return nil, err
		}
		if step.Have != nil {
			s.saw(p.Collection, want.Key)
		}
		step = p.afterEarlierTasks(s, step)
		if err := p.check(ctx, s, a, step); err != nil {
			return nil, err
		}
		p.findDisabled(s, step)
		if step.Action != "" {
			if err := p.naturalKeys(ctx, s, step); err != nil {
				return nil, err
			}
			p.precheck(s, step)
			changes = append(changes, p.change(s, a, step))
		}
	}
	if p.Review != nil {
		return p.Review(ctx, s, a, changes)
	}
	return changes, nil
}

// switches are the fields that turn an object off, each with the value that does and the one that does not.
var switches = []struct{ field, off, on string }{
	{"enable", "0", "true"}, {"enabled", "0", "true"}, {"disable", "1", "false"},
}

// findDisabled reports an object that is switched off, unless a task declares that.
func (p *Planner[A]) findDisabled(s *Session, step Step) {
	for _, sw := range switches {
		want, declared := step.Want.Values[sw.field]
		if want == sw.off {
			s.Target.Output().Intended(s.gate, "")
		}
		if declared || step.Want.Absent || step.Have[sw.field] != sw.off || s.Planned(p.Collection, step.Want.Key) != nil {
			continue
		}
		if arg := p.fields().Named(sw.field).Arg; arg != "" {
			s.Target.Output().Found(finding.SwitchedOff(s.gate, arg+" = "+sw.on))
		} else if !strings.HasSuffix(step.Want.Key, "/options") { // their enable switches something else
			s.Target.Output().Found(finding.SwitchedOff(s.gate, "its parameter "+sw.field+" = "+sw.on))
		}
	}
}

// step compares an object with the cluster.
func (p *Planner[A]) step(ctx context.Context, s *Session, want object.Object) (Step, error) {
	have, err := s.Find(ctx, p.Collection, want.Key)
	step := Step{Want: want, Have: have}
	switch {
	case err != nil || have == nil && want.Absent:
		return step, err
	case have == nil:
		step.Action = module.Create
		return step, nil
	case want.Absent:
		step.Action = module.Delete
		return step, nil
	}
	if p.Foresee != nil {
		have = p.Foresee(s, want.Key, have)
	}
	removed, err := p.removedSecrets(ctx, s, step)
	if err != nil {
		return step, err
	}
	step.Diffs = append(p.diff(have, want.Values), removed...)
	for _, name := range slices.Sorted(maps.Keys(want.Secrets)) {
		same := true
		if p.Holds != nil {
			if same, err = p.Holds(ctx, s, step, name, want.Secrets[name]); err != nil {
				return step, fmt.Errorf("cannot compare %s of %s %s: %w", name, p.Noun, want.Key, err)
			}
		}
		if !same {
			step.Secrets = append(step.Secrets, name)
		}
	}
	if len(step.Diffs)+len(step.Secrets) > 0 {
		step.Action = module.Update
	}
	return step, nil
}

func (p *Planner[A]) diff(have, want object.Values) []object.Difference {
	if p.Diff != nil {
		return p.Diff(have, want)
	}
	return p.fields().Diff(have, want)
}

// afterEarlierTasks takes into account that an earlier task of the plan changes the same object.
func (p *Planner[A]) afterEarlierTasks(s *Session, step Step) Step {
	earlier := s.Planned(p.Collection, step.Want.Key)
	if earlier == nil {
		return step
	}
	s.Forecast = "an earlier task changes " + s.gate + " too"
	switch removed := earlier.Action == module.Delete; {
	case removed && step.Want.Absent:
		return Step{Want: step.Want}
	case removed:
		return Step{Want: step.Want, Action: module.Create}
	case step.Want.Absent:
		step.Action = module.Delete
	default:
		return p.overriding(s, step)
	}
	return step
}

// overriding adds the fields to which earlier tasks give other values. That may be meant, as for a job that is disabled
// for a while.
func (p *Planner[A]) overriding(s *Session, step Step) Step {
	id, set := p.ID(s.Node, step.Want.Key), object.Values{}
	for _, values := range forecast.Each[object.Values](forecast.About(s.Target, id)) {
		maps.Copy(set, values)
	}
	then := object.Values{}
	maps.Copy(then, step.Have)
	maps.Copy(then, set)
	for _, d := range p.diff(then, step.Want.Values) {
		if value, ok := set[d.Name]; !ok || value == step.Want.Values[d.Name] {
			continue
		}
		if step.Have != nil {
			step.Diffs = append(slices.DeleteFunc(step.Diffs, func(was object.Difference) bool { return was.Name == d.Name }), d)
			step.Action = module.Update
		}
	}
	return step
}

func (p *Planner[A]) check(ctx context.Context, s *Session, a A, step Step) error {
	if step.Action == module.Delete && p.protected(step.Want.Key, step.Have) {
		return s.Refuse("the object is built into Proxmox VE", "an object that may be removed", `remove ensure = "absent" from the task`)
	}
	for _, d := range step.Diffs {
		if p.fields().Named(d.Name).Fixed {
			return s.Refuse(
				fmt.Sprintf("%s is %s, and cannot be changed after creation", d.Name, orUnset(d.Have)), d.Name+" "+orUnset(d.Want),
				`declare the current value in the task. Alternatively, remove the object with ensure = "absent" and add it again`)
		}
	}
	if p.Check == nil {
		return nil
	}
	return p.Check(ctx, s, a, step)
}

func (p *Planner[A]) protected(key string, have object.Values) bool {
	return p.Protected != nil && p.Protected(key, have)
}

func (p *Planner[A]) change(s *Session, a A, step Step) module.Change {
	node, name := s.Node, p.Noun+" "+step.Want.Key
	c := module.Change{
		ID: p.ID(node, step.Want.Key), Host: node, Action: step.Action, Predicted: s.Forecast, Setting: true,
		Intent: step.Want.Values,
		Apply:  func(ctx context.Context, t module.Target) error { return p.write(ctx, t, node, a, step) },
	}
	if strings.HasPrefix(p.Path, "/access") || strings.Contains(p.Path, "/firewall") {
		c.Impact.Access = []string{"*"}
	}
	fields := forecast.Fields{}
	forecast.Add(&c, fields)
	forecast.Add(&c, forecast.Object{Kind: p.Name, Key: step.Want.Key})
	switch step.Action {
	case module.Create:
		maps.Copy(fields, step.Want.Values)
		after := p.shown(step.Want.Values)
		for field := range step.Want.Secrets {
			after[field] = secret.Masked
		}
		c.Summary, c.After = "add "+name, after
	case module.Delete:
		c.Summary, c.Before = "remove "+name, p.shown(p.parameters(step.Have))
		if p.Lost != "" {
			c.Risk, c.Final = module.RiskDestructive, "the removal of "+name+" with "+p.Lost
		}
	default:
		before, after := object.Values{}, object.Values{}
		var names []string
		for _, d := range step.Diffs {
			before[d.Name], after[d.Name], fields[d.Name], names = d.Have, d.Want, d.Want, append(names, d.Name)
			switch d.Name {
			case "enable", "enabled":
				c.Impact.Switch(name, d.Want == "0", d.Want == "1")
			case "disable":
				c.Impact.Switch(name, d.Have == "1", d.Want != "1")
			}
		}
		shown := p.shown(after)
		for _, field := range step.Secrets {
			shown[field] = secret.Masked
		}
		c.Summary = fmt.Sprintf("change %s of %s", strings.Join(append(names, step.Secrets...), ", "), name)
		c.Before, c.After = p.shown(before), shown
	}
	if p.Describe != nil {
		p.Describe(a, step, &c)
	}
	return c
}

// shown are values as a plan has them: without the empty ones, secrets masked, and sets in a stable order.
func (p *Planner[A]) shown(values object.Values) map[string]any {
	shown := make(map[string]any, len(values))
	for name, value := range values {
		switch f := p.fields().Named(name); {
		case value == "":
		case f.Secret:
			shown[name] = secret.Masked
		case f.Set:
			shown[name] = strings.Join(slices.Sorted(slices.Values(f.Elements(value))), ",")
		default:
			shown[name] = value
		}
	}
	return shown
}

// parameters are the values of an answer that a task could set.
func (p *Planner[A]) parameters(have object.Values) object.Values {
	values := maps.Clone(have)
	for _, name := range append([]string{p.Key, "digest"}, p.ReadOnly...) {
		delete(values, name)
	}
	return values
}

func orUnset(value string) string { return cmp.Or(value, "not set") }
