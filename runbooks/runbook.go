package runbooks

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

var stepBlocks = []hcl.BlockHeaderSchema{
	{Type: "task", LabelNames: []string{"module", "name"}},
	{Type: "block", LabelNames: []string{"name"}},
	{Type: "parallel"},
	{Type: "rolling", LabelNames: []string{"name"}},
}

var (
	runbookSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "cluster"}, {Name: "clusters"}, {Name: "description"}, {Name: "hosts"}, {Name: "drift"}, {Name: "plain_names"},
			{Name: "script"}, {Name: "http"}, {Name: "timeout"},
		},
		Blocks: append([]hcl.BlockHeaderSchema{
			{Type: "argument", LabelNames: []string{"name"}}, {Type: "output", LabelNames: []string{"name"}}, {Type: "locals"},
		}, stepBlocks...),
	}
	parallelSchema = &hcl.BodySchema{Blocks: stepBlocks}
)

// builder makes the steps of one runbook.
type builder struct {
	l *loader
	// name is the path that tasks' paths begin with, prefix what their names begin with in results: both grow where a runbook is
	// used inside another.
	name, prefix string
	cluster      *clusterDecl
	env          *environment
	content      *hcl.BodyContent
	// own is the cluster that the runbook names, or else the nearest of its callers.
	own ownCluster
	// noDefaults leaves the site's defaults blocks out.
	noDefaults bool
	// inGate says that it builds a gate block, whose items are the same for all hosts.
	inGate bool
	// many are all clusters of the runbook or of its caller, if cluster is one of several.
	many []string
	// hosts is the runbook's hosts attribute, or else that of the caller hostsOwner; nil without one.
	hosts      *hcl.Attribute
	hostsOwner *builder
	// callerHosts limit the hosts attribute of a used runbook; nil does not.
	callerHosts []string
	// warnedOfHosts are the tasks that limitOwnHosts has reported.
	warnedOfHosts []hcl.Range
	// defaultHosts is the result of runbookHosts.
	defaultHosts func(engine.Scope) ([]string, *engine.Unknown, diag.List)
	// all are the tasks of the whole runbook in the files' order, defined where their blocks stand.
	all       []string
	defined   map[string]hcl.Range
	namesakes namesakes
	// blocks are the rolling blocks so far.
	blocks map[string]hcl.Range
	// blockNames are the names of rolling blocks so far, with those of the runbooks that are used as tasks.
	blockNames map[string]bool
	info       *RunbookInfo
	checks     []func()
	// args are the names of the runbook's arguments.
	args []string
	// passed maps the arguments to those of the outermost runbook that set them. It is nil in that runbook.
	passed map[string]string
	// hooksOf is the runbook whose hooks apply, points the places for hooks that it has.
	hooksOf string
	points  []string
	// calls are the runbooks that this one stands inside of, itself included.
	calls []string
	// parts are the steps of the runbook that is applied in parts.
	parts map[traits.Part][]engine.Step
	// procedure is engine.Task.Procedure.
	procedure string
	// objectPrefix precedes the names of objects that are named after their tasks. With plainNames it does not grow
	// for the runbooks that this one uses; that is nil if the runbook does not say.
	objectPrefix string
	plainNames   *bool
	// notes are for the plans of its rolling blocks.
	notes []string
}

// prepareRunbooks reads their secrets and scripts.
func (l *loader) prepareRunbooks() {
	for _, optional := range []bool{false, true} {
		l.optional = optional
		for _, name := range l.decls.runbooks.order {
			if l.opts.needsSecretsOf(name) != optional {
				l.askForSecrets(l.decls.runbooks.byName[name].Body)
			}
		}
	}
	l.optional = false
	for _, b := range l.decls.hooks {
		l.askForSecrets(b.Body)
	}
	l.optional = l.opts.WithoutGates
	for _, name := range l.decls.gates.order {
		l.askForSecrets(l.decls.gates.byName[name].Body)
	}
	l.optional = false
	for _, name := range l.decls.runbooks.order {
		l.cachedScriptFile(l.decls.runbooks.byName[name]) // its problems concern no cluster in particular
	}
}

func (l *loader) buildRunbook(name string) {
	if b, ok := l.callable(name); ok && l.clustersToBuildFor(b) != nil {
		l.loadForClusters(b, l.clustersToBuildFor(b))
	} else if ok {
		l.loadRunbook(b, nil)
	}
	l.report(l.around.seen.jinja.takeWarnings())
}

// askForSecrets reads the secrets that the expressions of a block use.
func (l *loader) askForSecrets(body hcl.Body) {
	for name, at := range l.secretsIn(body) {
		l.get(ref{"secret", name}, at)
	}
}

// secretsIn yields the secrets that the expressions of a block use, and where.
func (l *loader) secretsIn(body hcl.Body) iter.Seq2[string, hcl.Range] {
	return func(yield func(string, hcl.Range) bool) {
		for _, t := range bodyVariables(body) {
			if t.RootName() != "secret" {
				continue
			}
			names := l.decls.secrets.order
			if name, ok := step(t, 1); ok {
				names = []string{name}
			}
			for _, name := range names {
				if _, exists := l.secretBy[name]; exists && !yield(name, t.SourceRange()) {
					return
				}
			}
		}
	}
}

// bodyVariables are all references in a block and the blocks inside it.
func bodyVariables(body hcl.Body) []hcl.Traversal {
	syntax, ok := body.(*hclsyntax.Body)
	if !ok {
		return nil
	}
	var all []hcl.Traversal
	for _, attr := range syntax.Attributes {
		all = append(all, attr.Expr.Variables()...)
	}
	for _, b := range syntax.Blocks {
		all = append(all, bodyVariables(b.Body)...)
	}
	return all
}

// loadRunbook builds a runbook. fallback is its cluster if it finds none; it may be nil.
func (l *loader) loadRunbook(b *hcl.Block, fallback *clusterDecl) {
	content, diags := contentOf(b, runbookSchema)
	l.report(diags)
	rb := &engine.Runbook{Name: b.Labels[0], Site: l.site, Range: b.DefRange}
	info := RunbookInfo{Name: rb.Name, Range: b.DefRange}
	constants := l.attributes(content, scope{constant: true})
	constants.text("description", &info.Description)
	if content.Attributes["drift"] != nil {
		info.Drift = new(bool)
		constants.flag("drift", info.Drift)
	}
	bu := &builder{l: l, name: rb.Name, content: content, hosts: content.Attributes["hosts"], defined: map[string]hcl.Range{}, blocks: map[string]hcl.Range{}, info: &info, hooksOf: rb.Name, calls: []string{rb.Name}}
	bu.blockNames, bu.plainNames, bu.namesakes = map[string]bool{}, l.plainNames(b, content), namesakes{}
	bu.cluster, bu.own = cmp.Or(l.runbookCluster(content, b.Body), fallback), l.ownClusterOf(b)
	if bu.cluster == nil && content.Attributes["cluster"] == nil {
		bu.cluster = l.clusterOfCalledRunbook(content, map[*hcl.Block]bool{})
	}
	bu.many = l.clustersToBuildFor(b)
	info.Clusters, info.InWaves = bu.many, len(l.waves) > 0 && l.installsUpdates(rb.Name)
	if chosen := l.skeleton.clusterBy[l.opts.Cluster]; chosen != nil && l.opts.Runbook == rb.Name && l.withoutCluster(rb.Name) {
		l.report(diag.Warning("Cluster without effect",
			fmt.Sprintf("The runbook %q works on hosts outside the clusters. To select some of them, use --limit.", rb.Name), diag.Range{}))
	} else if chosen != nil && l.opts.Runbook == rb.Name && bu.many == nil {
		l.report(bu.own.requireSameCluster(chosen.name, "this run", b.DefRange))
		bu.cluster = chosen
	}
	if bu.cluster != nil {
		rb.Cluster, _ = l.site.Cluster(bu.cluster.name)
		info.Cluster = bu.cluster.name
	}
	bu.env = l.newEnvironment(b.DefRange.Filename, bu.cluster)
	declared := l.declareArguments(content)
	info.Arguments = argumentsOf(declared)
	_, info.BuiltIn = l.stock[rb.Name]
	if l.isBuiltIn(b.DefRange.Filename) {
		bu.procedure = bu.name
	}
	at := hcl.Range{}
	if l.opts.Runbook == rb.Name {
		at = b.DefRange
		rb.Given = l.givenArguments(declared)
	}
	first := len(l.diags)
	values := l.directArguments(declared, rb.Name, b.DefRange)
	defer l.relocateDiagnostics(first, callSite{values: values})
	bu.bind(declared, values, at, rb.Name)
	bu.declareLocals(content)
	info.known = at != hcl.Range{}
	info.script = bu.buildScript(b)
	bu.collectTasks(content.Blocks)
	bu.collectHooks()
	steps, made := bu.steps(content.Blocks, position{})
	rb.Steps, info.hosts = steps, bu.certainHosts()
	bu.declareOutputs(content, position{}.with(made))
	bu.hooksDone()
	for _, check := range bu.checks {
		if !l.stopped() && l.taskCount <= maxExpandedTasks {
			check()
		}
	}
	if len(rb.Steps) == 0 && info.script == nil && bu.many == nil && !l.diags.HasErrors() {
		l.report(diag.Warning("Empty runbook", fmt.Sprintf("The runbook %q has no steps.", rb.Name), b.DefRange))
	}
	info.Tasks = append(bu.all, info.Tasks...)
	l.runbooks = append(l.runbooks, rb)
	l.infos = append(l.infos, info)
}

// runbookCluster finds the cluster that a runbook is for: the one that it names, or the only one of the site if the
// runbook needs a cluster and names no hosts either.
func (l *loader) runbookCluster(content *hcl.BodyContent, body hcl.Body) *clusterDecl {
	if attr, ok := content.Attributes["cluster"]; ok {
		return l.clusterReference(attr)
	}
	if len(l.skeleton.clusters) != 1 {
		return nil
	}
	needsHosts := content.Attributes["script"] != nil || tasksWithoutHosts(content.Blocks)
	if usesOwnCluster(body) || (needsHosts && content.Attributes["hosts"] == nil) {
		return l.skeleton.clusters[0]
	}
	return nil
}

// usesOwnCluster reports whether a runbook refers to cluster.nodes, cluster.name or cluster.vars.
func usesOwnCluster(body hcl.Body) bool {
	return slices.ContainsFunc(bodyVariables(body), func(t hcl.Traversal) bool {
		name, _ := step(t, 1)
		return t.RootName() == "cluster" && (name == "nodes" || name == "name" || name == "vars")
	})
}

// tasksWithoutHosts reports whether some task leaves its hosts to the runbook.
func tasksWithoutHosts(blocks hcl.Blocks) bool {
	for _, b := range blocks {
		switch b.Type {
		case "parallel", "block", "rescue", "always":
			inner, _, _ := b.Body.PartialContent(blockSchema)
			if inner.Attributes["hosts"] == nil && tasksWithoutHosts(inner.Blocks) {
				return true
			}
		case "task":
			c, _, _ := b.Body.PartialContent(&hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "hosts"}}})
			if c.Attributes["hosts"] == nil {
				return true
			}
		}
	}
	return false
}

// clusterReference reads cluster = cluster.lab, as a name: what the cluster is made of does not matter here.
func (l *loader) clusterReference(attr *hcl.Attribute) *clusterDecl {
	t, diags := hcl.AbsTraversalForExpr(attr.Expr)
	if diags.HasErrors() || t.RootName() != "cluster" || len(t) != 2 {
		l.report(diag.Error("Invalid cluster", "Specify the runbook's cluster as cluster = cluster.<name>.", attr.Expr.Range()))
		return nil
	}
	if wrong := l.checkStep(t, "cluster", l.skeleton.clusterNames()); wrong != nil {
		l.report(wrong)
		return nil
	}
	name, _ := step(t, 1)
	return l.skeleton.clusterBy[name]
}

// collectTasks lists all tasks first, so that a reference to a later one can be told from one to none at all.
func (bu *builder) collectTasks(blocks hcl.Blocks) {
	for _, b := range flattenBlocks(blocks) {
		switch b.Type {
		case "task":
			if _, called := bu.calledBy(b); !called && !bu.isApplyRunbook(b) { // the name of those precedes that of objects
				bu.namesakes.add(b)
			}
			bu.define(bu.namesakes.rename(b))
		case "parallel":
			inner, _, _ := b.Body.PartialContent(parallelSchema)
			bu.collectTasks(inner.Blocks)
		case "rolling":
			inner, _, _ := b.Body.PartialContent(rollingSchema)
			bu.collectTasks(inner.Blocks)
		case "check":
			bu.define(inPlaceOf(b, gateModule, b.Labels[0]))
		case "between":
			inner, _, _ := b.Body.PartialContent(parallelSchema)
			bu.collectTasks(inner.Blocks)
		}
	}
}

func (bu *builder) define(b *hcl.Block) {
	name := b.Labels[1]
	if first, twice := bu.defined[name]; twice {
		bu.l.report(diag.Error("Duplicate task",
			fmt.Sprintf("The task %q is already defined at %s. Task names must be unique in a runbook.", name, place(first)), b.LabelRanges[1]))
		return
	}
	bu.l.report(identifier("task", name, b.LabelRanges[1]))
	bu.defined[name] = b.DefRange
	bu.all = append(bu.all, name)
}

// position is where a step stands: what it can see, and what it is inside of.
type position struct {
	visible   visibleTasks
	beside    *otherBranches
	rolling   *engine.Rolling
	parallel  *engine.Parallel
	hook      bool // inside of a hook
	inherited inheritedSettings
	calledIn  enclosingCalls
}

// with is the position after some tasks.
func (p position) with(done map[string]taskInfo) position {
	p.visible = p.visible.with(done)
	return p
}

// steps builds steps that run one after the other. It returns the tasks among them.
func (bu *builder) steps(blocks hcl.Blocks, p position) ([]engine.Step, map[string]taskInfo) {
	var steps []engine.Step
	made := map[string]taskInfo{}
	add := func(more []engine.Step, done map[string]taskInfo) {
		steps = append(steps, more...)
		p = p.with(done)
		for name, info := range done {
			made[name] = info
		}
	}
	for _, b := range blocks {
		if !isStep(b) {
			continue
		}
		b = bu.namesakes.rename(b)
		if bu.isApplyRunbook(b) {
			add(bu.buildApplyRunbook(b, p))
			continue
		}
		hooks := p.inOwnRollingBlock() && b.Type == "task" && !p.hook
		if hooks {
			add(bu.hookedAt(p, module.Before, b))
		}
		add(bu.step(b, p))
		if hooks {
			add(bu.hookedAt(p, module.After, b))
		}
	}
	return steps, made
}

// isStep tells the steps of a runbook from its declarations.
func isStep(b *hcl.Block) bool {
	return b.Type != "argument" && b.Type != "locals" && b.Type != "output"
}

// calledBy is the runbook that a task uses as its module, if it does.
func (bu *builder) calledBy(b *hcl.Block) (*hcl.Block, bool) {
	if b.Type != "task" {
		return nil, false
	}
	_, called := bu.resolve(b)
	return called, called != nil
}

func (bu *builder) step(b *hcl.Block, p position) ([]engine.Step, map[string]taskInfo) {
	switch b.Type {
	case "block":
		return bu.block(b, p)
	case "parallel":
		s, made := bu.parallel(b, p)
		return []engine.Step{s}, made
	case "rolling":
		s, made := bu.rolling(b, p)
		return []engine.Step{s}, made
	}
	if called, ok := bu.calledBy(b); ok {
		return bu.buildRunbookCalls(called, b, p)
	}
	if p.inherited.alwaysSkipped {
		b = bu.switchOff(b)
	}
	tasks := bu.buildTasks(b, p)
	if len(tasks) == 0 {
		// A task that is wrong still has a name that later ones may use.
		return nil, map[string]taskInfo{b.Labels[1]: {any: true}}
	}
	info := taskInfo{outputs: tasks[0].Module.Outputs().Type(), items: tasks[0].Items != nil}
	return valuesOf(tasks, func(t *engine.Task) engine.Step { return t }), map[string]taskInfo{b.Labels[1]: info}
}

func (bu *builder) parallel(b *hcl.Block, p position) (engine.Step, map[string]taskInfo) {
	content, diags := contentOf(b, parallelSchema)
	bu.l.report(diags)
	par := &engine.Parallel{Range: b.DefRange}
	made := map[string]taskInfo{}
	// A branch sees what ran before the block, and what stands earlier in the branch itself.
	branchOf := map[string]int{}
	for i, inner := range content.Blocks {
		for _, name := range bu.tasksIn(inner) {
			branchOf[name] = i
		}
	}
	for i, inner := range content.Blocks {
		branch := p
		branch.parallel = par
		branch.visible = p.visible.branch()
		branch.beside = &otherBranches{branchOf: branchOf, own: i, outer: p.beside}
		steps, done := bu.step(bu.namesakes.rename(inner), branch)
		if _, calls := bu.calledBy(inner); calls && len(steps) > 0 { // the runbook's steps are one branch
			steps = []engine.Step{&engine.Parallel{Steps: steps, Range: inner.DefRange, Block: &engine.Block{Name: bu.prefix + inner.Labels[1]}}}
		}
		par.Steps = append(par.Steps, steps...)
		for name, info := range done {
			made[name] = info
		}
	}
	return par, made
}

// tasksIn are the names of the tasks in a step.
func (bu *builder) tasksIn(b *hcl.Block) []string {
	if b.Type == "task" {
		return []string{bu.namesakes.rename(b).Labels[1]}
	}
	content, _, _ := b.Body.PartialContent(blockSchema)
	var names []string
	for _, inner := range content.Blocks {
		names = append(names, bu.tasksIn(inner)...)
	}
	return names
}

// attributes reads a block of a runbook, whose expressions may use cluster.nodes.
func (bu *builder) attributes(c *hcl.BodyContent) attributes {
	return attributes{c.Attributes, func(expr hcl.Expression) cty.Value {
		if wrong := bu.l.check(expr, bu.fixedScope()); wrong.HasErrors() {
			bu.l.report(wrong)
			return cty.DynamicVal
		}
		v, diags := bu.env.eval(expr)
		bu.l.report(diags)
		if diags.HasErrors() {
			return cty.DynamicVal
		}
		return v
	}, bu.l.report}
}
