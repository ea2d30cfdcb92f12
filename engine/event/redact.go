package event

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/guestpatch"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/watch"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

func (c BusConfig) redacted(body Body) Body {
	b, ok := body.(UndoRegistered)
	if !ok || c.RedactCommand == nil {
		return redactBody(body, c.Redact)
	}
	runnable := redactUndo(b.Undo, c.RedactCommand)
	b.Undo = redactUndo(b.Undo, c.Redact)
	b.Undo.Command, b.Undo.Origin = runnable.Command, runnable.Origin
	return b
}

// redactBody returns a copy of the body without secrets. Bodies that hold no free text are returned as they are.
func redactBody(body Body, redact func(string) string) Body {
	switch b := body.(type) {
	case HostConnected:
		b.Error = redact(b.Error)
		return b
	case StepPlanned:
		b.Changes = redactChanges(b.Changes, redact)
		b.Deferred, b.Skipped = redact(b.Deferred), redact(b.Skipped)
		b.Condition = redact(b.Condition)
		return b
	case ChangeStarted:
		b.Change = redactChange(b.Change, redact)
		if b.Receipt != nil {
			b.Receipt = new(*b.Receipt)
			b.Receipt.IfDone = redactEntries(b.Receipt.IfDone, redact)
		}
		return b
	case ChangeDone:
		b.Error = redact(b.Error)
		return b
	case HostDone:
		b.Error = redact(b.Error)
		return b
	case Output:
		b.Line = redact(b.Line)
		return b
	case CommandRan:
		b.Command = redact(b.Command)
		return b
	case Waiting:
		b.For, b.Saw, b.Gates = redact(b.For), redact(b.Saw), redactAll(b.Gates, redact)
		return b
	case Waited:
		b.For, b.Error = redact(b.For), redact(b.Error)
		return b
	case Note:
		b.Text, b.Address = redact(b.Text), redact(b.Address)
		b.Item = redact(b.Item)
		return b
	case Warning:
		b.Text = redact(b.Text)
		return b
	case UndoRegistered:
		b.Undo = redactUndo(b.Undo, redact)
		return b
	case UndoDone:
		b.Summary, b.Error, b.Guest = redact(b.Summary), redact(b.Error), redactMove(b.Guest, redact)
		return b
	case BlockPlanned:
		b.Showing = redactShowing(b.Showing, redact)
		return b
	case NodeDone:
		b.Reason = redact(b.Reason)
		return b
	case Paused:
		b.Reason, b.Answer = redact(b.Reason), redact(b.Answer)
		return b
	case StageDone:
		b.Result = redactValue(b.Result, redact)
		return b
	case replay.Batch:
		b.Entries = redactEntries(b.Entries, redact)
		return b
	case module.Moved:
		b.Error = redact(b.Error)
		return b
	case module.Reading:
		return redactReading(b, redact)
	case module.Downtime:
		b.Error = redact(b.Error)
		return b
	case guestpatch.Row:
		b.Detail = redact(b.Detail)
		return b
	case module.KeptFile:
		b.Path, b.New = redact(b.Path), redact(b.New)
		return b
	case module.Census:
		b.Arrived = redactAll(b.Arrived, redact)
		return b
	case module.NodeDown:
		b.Saw = redact(b.Saw)
		return b
	case module.RebootCheck:
		b.Reasons = redactAll(b.Reasons, redact)
		return b
	case module.VersionCheck:
		differ := map[string]string{}
		for name, versions := range b.Differ {
			differ[redact(name)] = redact(versions)
		}
		b.Differ = differ
		return b
	case watch.Alert:
		b.Names = redactAll(b.Names, redact)
		b.Saw = redactAll(b.Saw, redact)
		return b
	case rollbacks.Report:
		return redactRollback(b, redact)
	case RunDone:
		b.Summary, b.Reason = b.Summary.redacted(redact), redact(b.Reason)
		return b
	default:
		return body
	}
}

// redacted returns a copy of the summary without secrets.
func (s Summary) redacted(redact func(string) string) Summary {
	s.Steps, s.Left = slices.Clone(s.Steps), slices.Clone(s.Left)
	for i := range s.Steps {
		step := &s.Steps[i]
		step.Reason = redact(step.Reason)
		step.Hosts = slices.Clone(step.Hosts)
		for j := range step.Hosts {
			h := &step.Hosts[j]
			h.Error = redact(h.Error)
			h.Done, h.NotDone = redactAll(h.Done, redact), redactAll(h.NotDone, redact)
		}
	}
	s.Undeclared = slices.Clone(s.Undeclared)
	for i, right := range s.Undeclared {
		s.Undeclared[i] = right.Map(redact)
	}
	s.Findings = slices.Clone(s.Findings)
	for i, f := range s.Findings {
		s.Findings[i] = f.Map(redact)
	}
	s.Incomplete = slices.Clone(s.Incomplete)
	for i, gap := range s.Incomplete {
		s.Incomplete[i].File = redact(gap.File)
		s.Incomplete[i].Why = redact(gap.Why)
	}
	s.Remedy = s.Remedy.Map(redact)
	s.Accepted = slices.Clone(s.Accepted)
	for i, r := range s.Accepted {
		s.Accepted[i] = redactReading(r, redact)
	}
	s.Refused = slices.Clone(s.Refused)
	for i, r := range s.Refused {
		s.Refused[i] = redactRefusal(*r, redact)
	}
	if s.Rollback != nil {
		s.Rollback = new(redactRollback(*s.Rollback, redact))
	}
	if s.Recovery != nil {
		s.Recovery = new(s.Recovery.Map(redact))
		for i, g := range s.Recovery.Guests {
			if g.Refusal != nil {
				s.Recovery.Guests[i].Refusal = redactRefusal(*g.Refusal, redact)
			}
		}
	}
	s.Offline = slices.Clone(s.Offline)
	for i, node := range s.Offline {
		s.Offline[i].Problem = redact(node.Problem)
		s.Offline[i].Override = redact(node.Override)
	}
	if p := s.Partial; p != nil {
		s.Partial = &Partial{redactAll(p.Only, redact), redactAll(p.Added, redact), p.LeftOut, redactAll(p.Owed, redact)}
	}
	s.Sent, s.LeftOut = slices.Clone(s.Sent), slices.Clone(s.LeftOut)
	for _, list := range [][]outside.Entry{s.Sent, s.LeftOut} {
		for i := range list {
			list[i].What = redact(list[i].What)
		}
	}
	for i := range s.Left {
		s.Left[i] = redactUndo(s.Left[i], redact)
	}
	return s
}

func redactRollback(r rollbacks.Report, redact func(string) string) rollbacks.Report {
	r.Cause, r.Problem, r.Flags = redact(r.Cause), redact(r.Problem), redact(r.Flags)
	r.Override = redact(r.Override)
	r.Arguments = redactAll(r.Arguments, redact)
	return r
}

func redactReading(r module.Reading, redact func(string) string) module.Reading {
	for _, text := range []*string{&r.Gate, &r.Saw, &r.Want, &r.Override, &r.Problem} {
		*text = redact(*text)
	}
	return r
}

func redactRefusal(r module.Refusal, redact func(string) string) *module.Refusal {
	texts := []*string{&r.Gate, &r.Saw, &r.Want, &r.Look, &r.Fix, &r.Override, &r.Decision, &r.Guest, &r.Problem}
	r.Permission, r.Advice = nil, nil // they repeat Override and Fix
	if r.Choices != nil {
		choices := slices.Clone(*r.Choices)
		for i := range choices {
			texts = append(texts, &choices[i].Text, &choices[i].Arguments, &choices[i].Kind)
		}
		r.Choices = &choices
	}
	for _, text := range texts {
		*text = redact(*text)
	}
	return &r
}

func redactShowing(s module.Showing, redact func(string) string) module.Showing {
	s.Lead, s.Notes = redactAll(s.Lead, redact), redactAll(s.Notes, redact)
	s.Title, s.Tables = redact(s.Title), slices.Clone(s.Tables)
	for i := range s.Tables {
		columns := slices.Clone(s.Tables[i].Columns)
		for j := range columns {
			columns[j].Name = redact(columns[j].Name)
		}
		s.Tables[i].Title, s.Tables[i].Columns = redact(s.Tables[i].Title), columns
		rows := slices.Clone(s.Tables[i].Rows)
		for j := range rows {
			rows[j] = redactAll(rows[j], redact)
		}
		s.Tables[i].Rows = rows
	}
	s.Data = redactLarge(s.Data, redact)
	return s
}

// redactLarge is redactValue for data that is only ever encoded. If it holds no secret, its JSON is not decoded again.
func redactLarge(v any, redact func(string) string) any {
	var text strings.Builder
	to := json.NewEncoder(&text)
	to.SetEscapeHTML(false)
	if v == nil || to.Encode(v) != nil || strings.Contains(text.String(), `\`) {
		return redactValue(v, redact)
	}
	for piece := range strings.SplitSeq(text.String(), `"`) { // without escapes, each string is one of these
		if redact(piece) != piece {
			return redactValue(v, redact)
		}
	}
	return json.RawMessage(text.String())
}

func redactAll(texts []string, redact func(string) string) []string {
	texts = slices.Clone(texts)
	for i := range texts {
		texts[i] = redact(texts[i])
	}
	return texts
}

func redactChanges(changes []module.Change, redact func(string) string) []module.Change {
	changes = slices.Clone(changes)
	for i := range changes {
		changes[i] = redactChange(changes[i], redact)
	}
	return changes
}

func redactChange(c module.Change, redact func(string) string) module.Change {
	c.Summary, c.Shown, c.Predicted = redact(c.Summary), redact(c.Shown), redact(c.Predicted)
	c.Repair, c.Final = redact(c.Repair), redact(c.Final)
	c.Facts, c.Prose = slices.Clone(c.Facts), redactAll(c.Prose, redact)
	for i, fact := range c.Facts {
		c.Facts[i] = redactValue(fact, redact)
	}
	c.Impact.Warnings, c.Impact.Effects = redactAll(c.Impact.Warnings, redact), redactAll(c.Impact.Effects, redact)
	c.Impact.Outages, c.Impact.Disks = redactAll(c.Impact.Outages, redact), redactAll(c.Impact.Disks, redact)
	c.Impact.On, c.Impact.Off = redact(c.Impact.On), redact(c.Impact.Off)
	c.Impact.Access, c.Impact.Migrations = redactAll(c.Impact.Access, redact), slices.Clone(c.Impact.Migrations)
	for i, m := range c.Impact.Migrations {
		c.Impact.Migrations[i] = *redactMove(&m, redact)
	}
	c.Impact.WayBack, c.Impact.Unit = redact(c.Impact.WayBack), redact(c.Impact.Unit)
	c.Impact.Excludes, c.Impact.Permanent = redactAll(c.Impact.Excludes, redact), redact(c.Impact.Permanent)
	c.Before, c.After = redactValue(c.Before, redact), redactValue(c.After, redact)
	c.Intent = redactValue(c.Intent, redact)
	if c.Undo != nil {
		undo := redactUndo(*c.Undo, redact)
		c.Undo = &undo
	}
	return c
}

func redactUndo(u module.Undo, redact func(string) string) module.Undo {
	u.Summary, u.State = redact(u.Summary), redact(u.State)
	u.ByHand, u.Guest = redact(u.ByHand), redactMove(u.Guest, redact)
	u.Command.Argv = redactAll(u.Command.Argv, redact)
	u.Command.Script = redact(u.Command.Script)
	u.Command.EmptyIf = redact(u.Command.EmptyIf)
	u.Command.Reads = nil
	u.Command.Stdin = []byte(redact(string(u.Command.Stdin)))
	u.Command.Request = redactRequest(u.Command.Request, redact)
	if u.Origin != nil {
		origin := *u.Origin
		origin.Function, origin.Values = redact(origin.Function), maps.Clone(origin.Values)
		origin.Record = redact(origin.Record)
		for name, value := range origin.Values {
			if text, ok := value.(string); ok {
				origin.Values[name] = redact(text)
			}
		}
		u.Origin = &origin
	}
	return u
}

func redactRequest(r *transport.Request, redact func(string) string) *transport.Request {
	if r == nil {
		return nil
	}
	clean := *r
	clean.Method, clean.Path, clean.Params = redact(r.Method), redact(r.Path), maps.Clone(r.Params)
	for name, values := range clean.Params {
		clean.Params[name] = redactAll(values, redact)
	}
	return &clean
}

func redactMove(m *module.Moved, redact func(string) string) *module.Moved {
	if m == nil {
		return nil
	}
	clean := *m
	clean.Error = redact(m.Error)
	return &clean
}

// redactValue redacts the strings of a JSON-able value, keys included. Types of modules are turned into plain maps and
// slices first.
func redactValue(v any, redact func(string) string) any {
	switch v := v.(type) {
	case nil, bool, int, int64, float64:
		return v
	case string:
		return redact(v)
	case []string:
		return redactAll(v, redact)
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = redactValue(v[i], redact)
		}
		return out
	case map[string]any:
		out := make(map[string]any, len(v))
		for k, e := range v {
			out[redact(k)] = redactValue(e, redact)
		}
		return out
	default:
		data, err := json.Marshal(v)
		if err != nil {
			return "(cannot be shown: " + redact(err.Error()) + ")"
		}
		var plain any
		if err := json.Unmarshal(data, &plain); err != nil {
			return "(cannot be shown)"
		}
		return redactValue(plain, redact)
	}
}

func redactEntries(entries []replay.Entry, redact func(string) string) []replay.Entry {
	entries = slices.Clone(entries)
	for i := range entries {
		entries[i].Value = redact(entries[i].Value)
		entries[i].On = replay.Subject(redact(string(entries[i].On)))
	}
	return entries
}
