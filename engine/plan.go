package engine

import (
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/rights"
)

// PlanFormat is the version of the plan's stored form.
const PlanFormat = 1

// Plan is everything that a run would do, and it is the list that apply works off. Planning writes nothing.
type Plan struct {
	Format  int       `json:"format"`
	Created time.Time `json:"created"`
	Runbook string    `json:"runbook"`
	Cluster string    `json:"cluster,omitempty"`
	// Source is a digest of the files, variables and selections that the plan was made from.
	Source string `json:"source"`
	// Conditional says that the plan marks conditional tasks. The plans of older versions do not.
	Conditional bool       `json:"conditional,omitempty"`
	Tasks       []TaskPlan `json:"tasks"`
	// Blocks are the courses of rolling blocks.
	Blocks []BlockPlan `json:"blocks,omitempty"`
	// Findings are declared and not in effect. They are no part of what is approved.
	Findings []finding.Finding `json:"findings,omitempty"`
	// Undeclared is the access that exists beyond the site. The caller of Plan adds it; it is not approved either.
	Undeclared []rights.Right `json:"undeclared_access,omitempty"`
	// Offline are the nodes that are skipped because they are off.
	Offline []offline.Skipped `json:"offline,omitempty"`
	// Accepted are the problems that were found and excused, each once.
	Accepted []module.Reading `json:"accepted,omitempty"`
	// Resume says what a resume does with earlier work, and why. It is not part of the approval.
	Resume []resume.Item `json:"resume,omitempty"`
	// Remedy gets past the refusals; nil if none has an override for it.
	Remedy *remedy.Remedy `json:"remedy,omitempty"`
	// Partial is nil unless the plan is for a part of its runbook: see Runbook.Only.
	Partial *event.Partial `json:"partial,omitempty"`
	// Script says that it is the preview of a script. Incomplete are the places from which its run may go another way.
	Script     bool          `json:"script,omitempty"`
	Incomplete []preview.Gap `json:"incomplete,omitempty"`
	// ErrorsCaught marks the plan of a script that continues after the tasks that cannot be planned.
	ErrorsCaught bool `json:"-"`
	// Setbacks counts the tasks, guests, nodes and storages without which a run would go on: see KeepGoing.
	Setbacks int `json:"-"`

	// The digests of a plan that was loaded; its texts may have been redacted since.
	digest       string
	savedDigests planDigests
	// key is Config.PlanKey.
	key []byte
	// until is where planning stopped; nil if it went to the end.
	until *Checkpoint
}

// TaskPlan is one task of a plan. In a rolling block there is one for each task with all hosts of the block.
type TaskPlan struct {
	Step   string `json:"step"`
	Module string `json:"module"`
	// Block names the rolling block that it stands in. It is not saved.
	Block string `json:"-"`
	// BuiltIn is Task.BuiltIn. It is not saved.
	BuiltIn bool `json:"-"`
	// On are the hosts that the task is for. Hosts has fewer entries when the module is of cluster scope.
	On []string `json:"on,omitempty"`
	// Skipped, if set, is why the task will not run: its when, tags, or no hosts.
	Skipped string `json:"skipped,omitempty"`
	// OutsideLimit has the hosts of a task that is skipped because the limit selects none of them. It is not saved.
	OutsideLimit []string `json:"-"`
	// Deferred, if set, is why the task cannot be planned yet as a whole.
	Deferred string `json:"deferred,omitempty"`
	// Continue says that a failure on a host does not keep the others, or the later tasks, from running.
	Continue bool       `json:"continue,omitempty"`
	Hosts    []HostPlan `json:"hosts,omitempty"`
	// Call is a digest of the arguments with which a script has called for the task, including those that are not shown.
	Call string `json:"call,omitempty"`
	// Code identifies Skipped or Deferred for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
}

// BlockPlan is how a rolling block would go.
type BlockPlan struct {
	Name string `json:"name"`
	// Step is the path of the task that knows the course; "" if the block goes over its hosts as they are written.
	Step string `json:"step,omitempty"`
	// Order are the hosts in their order, Idle those that are left alone, with the reason.
	Order []string          `json:"order"`
	Idle  map[string]string `json:"idle,omitempty"`
	// Takes is about how long each host takes.
	Takes   map[string]time.Duration `json:"takes_ns,omitempty"`
	Showing *module.Showing          `json:"showing,omitempty"`
	// Limit is the most hosts that the course takes out at once, if that is fewer than the block allows; otherwise 0.
	Limit int `json:"limit,omitempty"`
	// Impact and Rounds are those of the course. AtOnce is the most hosts that may be under way, and Late the number of
	// those for which the time does not suffice. They are for the summary of the plan, and are not saved.
	Impact               module.Impact `json:"-"`
	Rounds, AtOnce, Late int           `json:"-"`
	Soak                 time.Duration `json:"-"`
	// LastSoak follows the last round, and Soak each other one.
	LastSoak time.Duration `json:"-"`
	// TrialTime is what proving the first host with guests adds to the soaks between rounds.
	TrialTime time.Duration `json:"-"`
	// Error says why the block must not be begun.
	Error   string          `json:"error,omitempty"`
	Refused module.Refusals `json:"refused,omitempty"`
	// leftOut says that the run goes on without the block, so that Error does not block the plan.
	leftOut bool
}

// HostPlan is one task for one host. For a module of cluster scope there is one, and its changes name their hosts.
type HostPlan struct {
	Host     string          `json:"host"`
	Item     string          `json:"item,omitempty"`
	Changes  []module.Change `json:"changes,omitempty"`
	Deferred string          `json:"deferred,omitempty"`
	Skipped  string          `json:"skipped,omitempty"`
	// Condition, if set, says that the run decides on the changes, and on what: "if task.conf.changed". Without changes,
	// the task has nothing to do now and is checked again in the run.
	Condition string `json:"condition,omitempty"`
	// Code identifies Deferred, Skipped or Condition for programs, whatever the wording. It may be empty.
	Code string `json:"reason_code,omitempty"`
	// Printed is the value that a debug task shows, if the plan knows it. It is no part of what is approved.
	Printed string `json:"printed,omitempty"`
	// Error is a failed or refused plan; an apply of such a plan does not start.
	Error   string          `json:"error,omitempty"`
	Refused module.Refusals `json:"refused,omitempty"`
	// Follows is the step of an earlier task that the same thing stands against; Error then only names it.
	Follows string `json:"follows,omitempty"`
	// Unreachable says that the host could not be connected to.
	Unreachable bool `json:"unreachable,omitempty"`
	// Away are the hosts that could not be connected to, where they are others than Host: a task for a whole cluster looks at all nodes.
	Away []Away `json:"away,omitempty"`
	// Gates are the scripts that were asked, or will be in the run. What they said is no part of what is approved.
	Gates []GatePlan `json:"gates,omitempty"`
	// Declares are the IDs of the objects that the task declares, with Config.Compare; nil if they are not known.
	Declares []string `json:"-"`
	// prediction is what the planner knows beyond the changes.
	prediction
	// sheet has the claims of the task until they are judged.
	sheet *claim.Sheet
	// hiddenFields are the fields that the changes of a sensitive task would show, by change ID.
	hiddenFields map[string][]string
	// hidden are the values of those changes, by change ID. Only a keyed digest of them is saved.
	hidden map[string]*hiddenValues
	// spared is what a task would do that was skipped since the host is idle; looked says that this was found out.
	spared []module.Change
	looked bool
	// args are those of a task that its module could not plan. needsAll says that no --limit spares it those that are Away.
	args     any
	needsAll bool
}

// GatePlan is what a gate said while planning. Later, if set, is why only the run can ask it.
type GatePlan struct {
	module.Reading
	Later string `json:"later,omitempty"`
}

// Away is a host that could not be connected to, and why.
type Away struct {
	Host  string `json:"host"`
	Error string `json:"error"`
}

// Empty reports whether there is nothing to do and nothing unknown.
func (p *Plan) Empty() bool {
	for _, t := range p.Tasks {
		if t.Deferred != "" {
			return false
		}
		for _, h := range t.Hosts {
			if len(h.Changes) > 0 || h.Deferred != "" || h.Error != "" {
				return false
			}
		}
	}
	for _, b := range p.Blocks {
		if b.Error != "" {
			return false
		}
	}
	return len(p.Incomplete) == 0
}

// Blocked says why the plan must not be performed; nil if nothing stands against it. Hosts of tasks that say
// on_failure = "continue" do not block: they are left out.
func (p *Plan) Blocked() error {
	b := &BlockedError{remedy: p.Remedy}
	var followers []string
	for _, t := range p.Tasks {
		for _, h := range t.Hosts {
			if h.Error == "" || t.Continue {
				continue
			}
			b.Status = worse(b.Status, h.status())
			text := t.Step + " on " + h.Host + ": " + h.Error
			if h.Follows != "" {
				followers = append(followers, text)
				continue
			}
			b.Failures = append(b.Failures, text)
		}
	}
	for _, block := range p.Blocks {
		if block.Error != "" && !block.leftOut {
			b.Status = worse(b.Status, block.status())
			b.Failures = append(b.Failures, fmt.Sprintf("rolling %q: %s", block.Name, block.Error))
		}
	}
	if len(b.Failures) == 0 {
		b.Failures = followers // what they follow is left out with its hosts, and they are not
	}
	if len(b.Failures) == 0 {
		return nil
	}
	return b
}

func (b BlockPlan) status() event.Status {
	switch {
	case len(b.Refused) > 0:
		return event.Refused
	case b.Error != "":
		return event.Failed
	}
	return event.OK
}
