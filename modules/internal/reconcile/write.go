package reconcile

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/precheck"
)

// digestTries bounds how often a write gives way to changes of other objects in the same file.
const digestTries = 5

var blanksAtComma = lazy.Compile(` *, *`)

// write carries a step out, unless the object has changed since. The engine proves it by planning again.
func (p *Planner[A]) write(ctx context.Context, t module.Target, node string, a A, planned Step) error {
	s, err := OpenOn(ctx, t, node, p.Noun+" "+planned.Want.Key)
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		step, err := p.step(ctx, s, planned.Want)
		if err != nil || step.Action == "" {
			return err
		}
		if saw := changedSince(planned, step); saw != "" {
			return s.Refuse(saw+": it was changed outside this run", "the same state as when the plan was created", "plan and apply again")
		}
		if p.Write != nil {
			return p.Write(ctx, s, step)
		}
		calls := p.calls(node, step)
		var answer json.RawMessage
		for i := 0; i < len(calls) && err == nil; i++ {
			err = s.Do(ctx, calls[i], &answer)
		}
		switch {
		case api.Modified(err) && try < digestTries:
		case err != nil || p.After == nil:
			return err
		default:
			return p.After(ctx, s, a, step, answer)
		}
	}
}

// changedSince tells what an object needs now that the plan did not show; "" for nothing.
func changedSince(planned, now Step) string {
	switch {
	case planned.Action == module.Create && now.Action == module.Update:
		return "the object now exists with different values"
	case planned.Action != now.Action:
		return "the object no longer exists"
	}
	for _, d := range now.Diffs {
		if !slices.ContainsFunc(planned.Diffs, func(was object.Difference) bool { return was.Name == d.Name }) {
			return fmt.Sprintf("%s has changed to %s since the plan", d.Name, orUnset(d.Have))
		}
	}
	for _, name := range now.Secrets {
		if !slices.Contains(planned.Secrets, name) {
			return name + " has changed since the plan"
		}
	}
	return ""
}

// calls are those that carry a step out.
func (p *Planner[A]) calls(node string, step Step) []api.Call {
	usual := p.call(node, step)
	if p.Calls == nil {
		return []api.Call{usual}
	}
	return p.Calls(step, usual)
}

// precheck has the node judge the calls of a step.
func (p *Planner[A]) precheck(s *Session, step Step) {
	if s.Target.Performing() || p.Write != nil {
		return
	}
	earlier := s.Planned(p.Collection, step.Want.Key)
	precheck.Ask(s.Target, precheck.Write{
		Host: s.Node, Gate: s.gate, Calls: p.calls(s.Node, step), Type: step.Have["type"],
		Partial: step.Have == nil && earlier != nil && earlier.Action != module.Delete,
	})
}

// call is the usual call for a step.
func (p *Planner[A]) call(node string, step Step) api.Call {
	c := api.Call{
		Method: http.MethodDelete, Path: api.Join(p.path(node), step.Want.Key),
		Params: url.Values{}, Secrets: map[string][]secret.String{},
	}
	set := func(name, value string) {
		if p.fields().Named(name).Props { // Proxmox VE takes a blank for a part of the key
			value = blanksAtComma.ReplaceAllString(value, ",")
		}
		c.Params.Set(name, value)
		if p.fields().Named(name).Array || slices.Contains(step.Want.Arrays, name) {
			c.Params[name] = strings.Split(value, "\n")
		}
	}
	setSecret := func(name string) {
		for _, value := range step.Want.Secrets[name] {
			if p.fields().Named(name).Raw {
				value = secret.New(config.Bytewise(value.Reveal()))
			}
			c.Secrets[name] = append(c.Secrets[name], value)
		}
	}
	switch step.Action {
	case module.Create:
		c.Method = http.MethodPost
		if !p.CreateAtItem {
			c.Path = p.path(node)
			set(p.Key, step.Want.Key)
		}
		for name, value := range step.Want.Values {
			if value != "" {
				set(name, value)
			}
		}
		for name := range step.Want.Secrets {
			setSecret(name)
		}
	case module.Update:
		c.Method = http.MethodPut
		for _, f := range p.fields() {
			value, declared := step.Want.Values[f.Name]
			if !declared {
				value = step.Have[f.Name]
			}
			if f.Always && value != "" {
				set(f.Name, value)
			}
		}
		var cleared []string
		for _, d := range step.Diffs {
			if d.Want == "" && !p.EmptyClears {
				cleared = append(cleared, d.Name)
			} else {
				set(d.Name, cmp.Or(d.Want, p.fields().Named(d.Name).Unset))
			}
		}
		if cleared != nil {
			set("delete", strings.Join(cleared, ","))
			if p.fields().Named("delete").Array {
				c.Params["delete"] = cleared
			}
		}
		for _, name := range step.Secrets {
			setSecret(name)
		}
		if digest := step.Have["digest"]; digest != "" {
			set("digest", digest)
		}
	default:
	}
	return c
}
