package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/certainty"
)

// asked is what a Roller is asked with: the engine's view of a block.
type asked struct {
	block *Rolling
	hosts []string // all of them, as they are written
	works map[string]*hostWork
	state *window // nil while planning
}

// course asks the Roller of a block how it goes on. It is nil without an error if the block has none.
func (e *Engine) course(ctx context.Context, b *book, t *target, a asked, results map[string]TaskResult) (*module.Course, error) {
	n, roller := b.roller(a.block)
	if roller == nil {
		return nil, nil
	}
	roll := module.Roll{Block: a.block.Name, MaxUnavailable: a.block.MaxUnavailable.of(len(a.hosts)), Canary: newWindow(a.hosts, a.block).canaries, Planning: a.state == nil, PerSite: a.block.PerSite}
	roll.Soak = a.block.Soak
	if a.block.MaxUnavailable.Percent {
		roll.Percent = a.block.MaxUnavailable.N
	} else if a.block.PerSite {
		roll.MaxUnavailable = a.block.MaxUnavailable.N
	}
	if w := a.state; w != nil {
		roll.Away, roll.Done, roll.Failed, roll.Canary = w.away, w.done, w.out(), w.canaries
	}
	for _, host := range a.hosts {
		h := module.RollHost{Name: host}
		if w := a.works[host]; w != nil {
			h.Work, h.Unknown, h.Idle = w.changes, w.unknown, w.idle
			if w.cleanUp {
				h.Idle, h.Unknown, h.CleanUp = "", "the host has temporary changes in place", true
			}
		}
		if w := a.state; w != nil && slices.Contains(w.restored, host) {
			h.Idle, h.Unknown, h.CleanUp = "the host failed, and its temporary changes were reverted", "", false
		}
		c := n.callIfItRuns(e.scope(b, n, b.host(host), nil, results), roll.Planning && n.conditionPrecedesBlock(b))
		switch {
		case c.problems.HasErrors():
			return nil, c.problems
		case c.unknown != "":
			return nil, fmt.Errorf("the arguments of %s for %s are not known yet: %s", n.task.Path, host, c.unknown)
		case c.skip == "":
			h.Args = c.args
		}
		roll.Hosts = append(roll.Hosts, h)
	}
	b.rolls.Store(a.block, roll)
	t.n, t.hosts = n, b.inventory(a.hosts)
	var course module.Course
	err := guard(n.spec.Name, func() (err error) {
		course, err = roller.Roll(ctx, t, roll)
		return err
	})
	if err != nil {
		return nil, cause(ctx, n.rewriteAdvice(err))
	}
	_ = n.rewriteAdvice(course.Refusals) // in place
	n.rewriteTableAdvice(course.Showing)
	return &course, nil
}

// LastRoll implements module.Upgrade.
func (t *target) LastRoll() module.Roll {
	value, _ := t.b.rolls.Load(t.n.block)
	roll, _ := value.(module.Roll)
	return roll
}

// rolling plans a block: first what it is about, then what makes way for that and clears up behind it.
func (p *planner) rolling(ctx context.Context, block *Rolling, planned []module.Planned) []module.Planned {
	all := slices.Concat(block.Steps, block.Between)
	before := slices.Clip(planned)
	firstTask := len(p.plan.Tasks)
	planned = p.steps(ctx, all, planned, func(n *node) bool { return !n.yields() })
	hosts := p.over(block)
	works := p.works(block, hosts)
	p.idle = idleHosts(works)
	p.unfinished = p.findUnfinished(ctx, block, works)
	p.b.publishBlockWork(block, hosts, works)
	first := p.b.opening(block)
	planned = append(planned, p.steps(ctx, all, before, func(n *node) bool { return n.index < first })[len(before):]...)
	planned = p.steps(ctx, all, planned, func(n *node) bool { return n.yields() && n.index >= first })
	roller, _ := p.b.roller(block)
	inOrder := roller == nil && block.atOnce(len(hosts)) == 1 && p.b.past == nil
	p.markConcurrent(p.plan.Tasks[firstTask:], func(c *certainty.Change, n *node, host string) bool {
		if c.Subject == host {
			return c.Task < n.index
		}
		return !inOrder || n.once() || slices.Index(hosts, c.Subject) < slices.Index(hosts, host)
	})
	p.leftovers(block, works)
	p.idle = nil
	p.unfinished = nil
	index := map[string]int{}
	for _, n := range p.b.nodes {
		index[n.task.Path] = n.index
	}
	slices.SortStableFunc(p.plan.Tasks, func(a, b TaskPlan) int { return index[a.Step] - index[b.Step] })
	bp := BlockPlan{Name: block.Name, Order: hosts, Idle: idleOf(works), AtOnce: block.atOnce(len(hosts)), Soak: block.Soak}
	if roller == nil || !p.hasLostCluster(ctx) {
		p.planCourseAndWatch(ctx, block, &bp, hosts, works)
	}
	if held := p.e.refuseFailedChecks(p.b, block); len(held) > 0 {
		bp.Refused = append(bp.Refused, held...)
		bp.Error = strings.TrimSpace(bp.Error + "\n" + held.Error())
	}
	if block.Pause == BeforeHost || block.Pause == AfterFirst && len(bp.Order) > 1 {
		bp.Impact.Excludes = append(bp.Impact.Excludes, "the wait for approval")
	}
	p.announceRollback(block, &bp)
	p.plan.Blocks = append(p.plan.Blocks, bp)
	return planned
}

// opening is the first task of a block that does not stand aside. What checks and hooks before it look at, the block has not changed yet.
func (b *book) opening(block *Rolling) int {
	i := slices.IndexFunc(b.nodes, func(n *node) bool { return n.block == block && !n.task.Aside })
	if i < 0 {
		return 0
	}
	return i
}

// leftovers notes the idle hosts on which the last tasks of the block have something to clear up.
func (p *planner) leftovers(block *Rolling, works map[string]*hostWork) {
	for host := range p.unfinished {
		works[host].cleanUp = true
	}
	parts, _ := p.b.partsOf(block)
	for _, t := range p.plan.Tasks {
		if !slices.ContainsFunc(parts.after, func(n *node) bool { return n.task.Path == t.Step && n.spec.Serves }) {
			continue
		}
		for _, h := range t.Hosts {
			if w := works[h.Host]; w != nil && w.idle != "" && h.needsCleanUp() {
				w.cleanUp = true
			}
		}
	}
}

// over gives the hosts of a block in their order; nil if that is not known yet: its tasks say so.
func (p *planner) over(block *Rolling) []string {
	hosts, unknown, problems := p.b.rollingHosts(block, Scope{Results: p.results.view()})
	p.collect(problems)
	if problems.HasErrors() || unknown != nil {
		return nil
	}
	return slices.DeleteFunc(p.e.among(p.b, hosts, nil), func(host string) bool { return p.dropped[host] != "" })
}

func (p *planner) course(ctx context.Context, block *Rolling, bp *BlockPlan, hosts []string, works map[string]*hostWork) {
	if hosts == nil { // Only the run will know them, so any selected host may be among them.
		p.countPostponedHosts(block, bp, p.e.cfg.Limit)
	}
	if len(hosts) == 0 || len(bp.Idle) == len(hosts) {
		bp.Order = []string{}
		return
	}
	t := &target{e: p.e, b: p.b, block: &module.Block{Name: block.Name, Planning: true}}
	course, err := p.e.course(ctx, p.b, t, asked{block: block, hosts: hosts, works: works}, p.results.view())
	switch {
	case err != nil:
		bp.Error, bp.Refused = err.Error(), refusals(err)
		return
	case course == nil && block.PerSite:
		bp.Error = "max_unavailable_per = \"site\" needs a task in the block that can determine each host's site, such as a \"drain\" task"
		return
	case course == nil:
		bp.Order = slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return bp.Idle[h] != "" })
		p.countPostponedHosts(block, bp, bp.Order)
		return
	}
	bp.Impact, bp.Rounds = course.Impact, course.Rounds
	bp.limitTo(course.AtOnce)
	bp.limitTo(earlierLimit(p.e.earlierTerms(), block.Name))
	bp.TrialTime = block.canaryTestTime(course.Order, course.Trials)
	n, _ := p.b.roller(block)
	if !p.e.cfg.mustFinish(block, hosts...) {
		f := block.foresee(p.e.cfg.Clock.Now(), course, bp.AtOnce)
		advised := len(course.Refusals)
		f.tell(course)
		_ = n.rewriteAdvice(course.Refusals[advised:]) // in place
		if bp.Late = len(f.late); !f.opens.IsZero() {
			bp.Impact.Excludes = append(bp.Impact.Excludes, "the wait for the window")
		}
	}
	bp.Step, bp.Order, bp.Takes, bp.Showing = n.task.Path, course.Order, course.Takes, course.Showing
	if len(course.Refusals) > 0 {
		bp.Error, bp.Refused = course.Refusals.Error(), course.Refusals
	}
	p.e.tellCourse(ctx, bp.Step, block.Name, course)
}

func (e *Engine) tellCourse(ctx context.Context, step, block string, c *module.Course) {
	told := event.BlockPlanned{Block: block, Order: c.Order}
	if c.Showing != nil {
		told.Showing = *c.Showing
	}
	e.tell(ctx, step, "", told)
}

// among are hosts of the selection and among only, if that is given, each once.
func (e *Engine) among(b *book, hosts, only []string) []string {
	order := []string{}
	for _, h := range hosts {
		in := e.limitAllows(h) && !b.isOffline(h)
		if in && (only == nil || slices.Contains(only, h)) {
			order = lists.AppendNew(order, h)
		}
	}
	return order
}
