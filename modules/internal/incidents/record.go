package incidents

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// file exists from the first change of an update until all nodes have it and no incident is open. It binds every
// run, from any machine.
const file = health.UpdateFile

const format = 1

type record struct {
	Format   int               `json:"format"`
	Run      string            `json:"run"`
	Baseline incident.Baseline `json:"mark"`
	// Open outlasts the traces, and states that have healed. Accepted has whole names.
	Open     []incident.Incident `json:"open,omitempty"`
	Accepted []string            `json:"accepted,omitempty"`
	// Logged keeps a later run from logging the same dismissed events again.
	Logged incident.Logged `json:"logged,omitempty"`
	// Update is set while a rollback is under way. The rest is then about that rollback.
	Update *update `json:"update,omitempty"`
}

func (r record) progress() incident.Progress {
	p := incident.Progress{Baseline: r.Baseline, Open: r.Open, Accepted: r.Accepted}
	if r.Update != nil {
		p.RollingBack = &incident.Progress{Open: r.Update.Open}
	}
	return p
}

// judge adds what was found to a record, and takes out what is accepted. Doubts are states that may pass; they become
// incidents of the record once they have lasted.
func (r record) judge(found []incident.Incident, policy checks.Policy, lasted bool) (next record, doubts []incident.Incident) {
	all := slices.Clone(r.Open)
	for _, i := range incident.Open(found, r.Accepted) {
		if at := slices.IndexFunc(all, i.Repeats); at < 0 {
			all = append(all, i)
		} else if all[at].Name != i.Name {
			all[at] = i
		}
	}
	next = r
	next.Open, next.Accepted = nil, slices.Clone(r.Accepted)
	for _, i := range all {
		certain := !i.MayBeTemporary() || lasted || slices.ContainsFunc(r.Open, i.Repeats)
		switch {
		case policy.Allows(latest(i.Name, found, all).Problem()):
			next.Accepted = append(next.Accepted, i.Name)
		case certain && i.Kind != incident.Unread:
			next.Open = append(next.Open, i)
		default:
			doubts = append(doubts, i)
		}
	}
	return next, doubts
}

// latest prefers the incident as it was found: a stored one has lost its causes.
func latest(name string, found, stored []incident.Incident) incident.Incident {
	return lists.First(slices.Concat(found, stored), func(i incident.Incident) bool { return i.Name == name })
}

func (r record) sameIncidents(other record) bool {
	return slices.Equal(names(r.Open), names(other.Open)) && slices.Equal(r.Accepted, other.Accepted)
}

func names(all []incident.Incident) []string {
	return lists.Map(all, func(i incident.Incident) string { return i.Name })
}

// load gives nil if there is no record.
func load(ctx context.Context, t module.Target) (*record, error) {
	text, err := onQuorateNode(ctx, t, transport.Command{Script: frame.ReadIfPresent})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	if len(bytes.TrimSpace(text)) > 0 && !json.Valid(text) {
		refusal := gates.UnreadRecordRefusal(present(t)[0], file, text) // all nodes share the file
		refusal.Code = reasons.Incident
		return nil, module.Refusals{refusal}
	}
	return parse(text)
}

func parse(text []byte) (*record, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, nil
	}
	refusal := &module.Refusal{
		Gate: gate, Code: reasons.Incident, Want: "a readable record of the unfinished update", Look: "cat " + file,
		Fix: "check the cluster manually, then remove the file",
	}
	var r record
	switch err := json.Unmarshal(text, &r); {
	case r.Format > format:
		refusal.Saw, refusal.Fix = file+" is from a newer pxrun", "use the newer pxrun version"
	case err != nil:
		refusal.Saw = file + " is damaged: " + err.Error()
	case r.Baseline.IsZero():
		refusal.Saw = file + " is damaged: it has no baseline"
	default:
		return &r, nil
	}
	return nil, module.Refusals{refusal}
}

func save(ctx context.Context, t module.Target, r record) error {
	text, err := json.Marshal(r)
	if err == nil {
		_, err = onQuorateNode(ctx, t, transport.Command{Script: safefile.WriteRecord(text), Stdin: text, Mutates: true})
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", file, err)
	}
	return nil
}

func remove(ctx context.Context, t module.Target) error {
	if _, err := onQuorateNode(ctx, t, transport.Command{Script: `rm -f "$1" "$1.new"`, Mutates: true}); err != nil {
		return fmt.Errorf("remove %s: %w", file, err)
	}
	return nil
}

// onQuorateNode runs a script with the file as $1. A node without quorum may have an old one.
func onQuorateNode(ctx context.Context, t module.Target, c transport.Command) ([]byte, error) {
	c.Script = "# the record of the update\n" +
		`[ "$(stat -c %a /etc/pve/local)" = 755 ] || { echo "no quorum" >&2; exit 1; }` + "\n" + c.Script
	c.Argv, c.Timeout, c.Quiet = []string{file}, 20*time.Second, true
	return members.Ask(ctx, present(t), func(ctx context.Context, node string) ([]byte, error) {
		r, err := members.Exec(ctx, t, node, c)
		return r.Stdout, err
	})
}

// present are the nodes that no other turn is working on.
func present(t module.Target) []string {
	return lists.Filter(t.Cluster().Nodes, func(node string) bool {
		return t.Block() == nil || !slices.Contains(t.Block().Away, node)
	})
}
