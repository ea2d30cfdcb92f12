package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// change is the table with which plan announces a change.
type change struct {
	Summary    string     `hcl:"summary" doc:"A description of the change, shown in plans."`
	Before     cty.Value  `hcl:"before,optional" doc:"The current value. Multi-line strings are shown as a diff. If the new value is a secret, this value is hidden."`
	After      cty.Value  `hcl:"after,optional" doc:"The new value."`
	Data       cty.Value  `hcl:"data,optional" doc:"Additional data to pass to the apply function. The plan does not show this data."`
	Host       string     `hcl:"host,optional" doc:"If scope = \"cluster\": the host to change, as an object or name (default: the first host). apply() and verify() always get a host object."`
	Action     string     `hcl:"action,optional" default:"update" oneof:"create update delete run reboot" doc:"The kind of change."`
	Risk       string     `hcl:"risk,optional" oneof:"disruptive destructive" doc:"The risk of this change; default: the module's risk."`
	Imperative bool       `hcl:"imperative,optional" default:"false" doc:"Set to true if the change cannot be verified on the host, such as sending a message. The next plan may list the change again."`
	ID         string     `hcl:"id,optional" doc:"An ID for the change. It must be unique on the host, and the same in every plan. Default: the summary."`
	Predicted  string     `hcl:"predicted,optional" doc:"If the change depends on an earlier task, explain the dependency here. pxrun plans the change again before applying it."`
	Undo       *undoTable `hcl:"undo,optional" doc:"How to revert a temporary change. If the run cannot revert the change, the command \"pxrun release\" reverts it."`
	Undoes     words      `hcl:"undoes,optional" doc:"If this change reverts temporary changes on the host, list their IDs here."`
}

// undoTable is how a temporary change is taken back.
type undoTable struct {
	Summary string `hcl:"summary" doc:"A description of the undo."`
	Run     string `hcl:"run" doc:"The sh script that reverts the change on the host. It must be safe to run twice and must not contain secrets."`
}

var changeTables = schema.For[change]()

// ChangeMarkdown documents what a change can say.
func ChangeMarkdown() string { return changeTables.Markdown() }

// changes are what a plan returned.
func (m *scripted) changes(t module.Target, args any, values []lua.Value) ([]module.Change, error) {
	var tables []lua.Value
	switch v := first(values).(type) {
	case nil:
	case []lua.Value:
		tables = v
	case map[string]lua.Value:
		if len(v) > 0 {
			tables = []lua.Value{v}
		}
	default:
		if v != false {
			return nil, m.failed("plan", "the function must return a change, a list of changes, or nothing")
		}
	}
	var all []module.Change
	for _, v := range tables {
		c, err := m.change(t, args, v)
		if err != nil {
			return nil, m.failed("plan", err.Error())
		}
		if slices.ContainsFunc(all, func(other module.Change) bool { return other.ID == c.ID }) {
			return nil, m.failed("plan", fmt.Sprintf("two changes have the id %q: give each change a unique id", c.ID))
		}
		all = append(all, c)
	}
	return all, nil
}

func (m *scripted) change(t module.Target, args any, v lua.Value) (module.Change, error) {
	given, err := settled(v)
	if err != nil {
		return module.Change{}, err
	}
	table, ok := given.(map[string]lua.Value)
	if !ok {
		return module.Change{}, errors.New(`a change must be a table, such as { summary = "write /etc/motd" }`)
	}
	var c change
	if problems := changeTables.DecodeStrictly("", expression(table), &c); len(problems) > 0 {
		return module.Change{}, errors.New("a change: " + problems[0].Detail)
	}
	if c.Summary == "" || strings.ContainsAny(c.Summary, "\r\n") {
		return module.Change{}, errors.New("the summary of a change must be one line")
	}
	namesHost := c.Host != ""
	if !namesHost {
		c.Host = t.Host().Name
	}
	if !slices.ContainsFunc(t.Hosts(), func(h inventory.Host) bool { return h.Name == c.Host }) {
		return module.Change{}, fmt.Errorf("the task does not run on %q, the host of this change", c.Host)
	}
	if c.ID == "" {
		c.ID = c.Summary
	}
	if c.Risk == "" {
		c.Risk = m.declared.Risk
	}
	table["host"] = c.Host
	before, after := compared(table["before"], table["after"])
	made := module.Change{
		ID: c.Host + "/" + c.ID, Host: c.Host, Summary: c.Summary, Action: module.Action(c.Action), Risk: module.Risk(c.Risk),
		Before: before, After: after, Imperative: c.Imperative, Predicted: c.Predicted, AboutHost: namesHost || mentions(c.Summary, c.Host),
		Shown:  maySend(m.declared.HTTP, c.Summary),
		Impact: module.Impact{Access: []string{"*"}}, // only the script knows what its values mean
		Apply:  func(ctx context.Context, t module.Target) error { return m.apply(ctx, t, args, table) },
	}
	made.Impact.Opaque = c.Imperative && m.declared.Verify == nil
	if c.Undo != nil {
		made.Undo = &module.Undo{Host: c.Host, Summary: c.Undo.Summary, Command: transport.Command{Script: c.Undo.Run, Mutates: true}}
	}
	for _, id := range c.Undoes {
		made.Undoes = append(made.Undoes, c.Host+"/"+id)
	}
	return made, nil
}

// apply makes a change and, if the file can, verifies it.
func (m *scripted) apply(ctx context.Context, t module.Target, args any, table map[string]lua.Value) error {
	if _, err := m.call(ctx, t, "apply", args, table); err != nil || m.declared.Verify == nil {
		return err
	}
	values, err := m.call(ctx, t, "verify", args, table)
	if err != nil {
		return err
	}
	if holds := first(values); holds != nil && holds != false {
		return nil
	}
	if door := t.Outside(); door.Incomplete() {
		door.LeaveOut("the check that the change took effect")
		return nil
	}
	why := "the change was applied but did not take effect"
	if len(values) > 1 {
		why = fmt.Sprintf("%s: %v", why, masked(values[1]))
	}
	return m.failed("verify", why)
}

// later stands in a plan for what only the run can find out.
func (m *scripted) later(t module.Target, why string) []module.Change {
	host := t.Host().Name
	shown := "plan and apply the module " + m.file.Module + " during the run"
	return []module.Change{{
		ID: host + "/" + m.file.Module, Host: host, Action: module.Run, Risk: module.Risk(m.declared.Risk), Summary: "see what " + m.file.Module + " has to do", Predicted: why,
		Shown:  cmp.Or(maySend(m.declared.HTTP, shown), shown),
		Impact: module.Impact{Opaque: true},
		Apply:  func(context.Context, module.Target) error { return errors.New("the task must be planned again first") },
	}}
}

// mentions reports whether a summary names a host. A site's own module may name it nowhere else.
func mentions(summary, host string) bool {
	return slices.Contains(strings.FieldsFunc(summary, func(r rune) bool { return strings.ContainsRune(" ,:;()", r) }), host)
}
