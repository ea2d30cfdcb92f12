package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/words"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/zclconf/go-cty/cty"
)

// What every task can have, whatever its module. A module that declares an argument of one of these names gets it.
var (
	commonAttributes = []string{"hosts", "when", "for_each", "timeout", "tags", "on_failure", "sensitive", "delegate_to", "run_once"}
	commonBlocks     = []hcl.BlockHeaderSchema{{Type: "retry"}, {Type: "before"}, {Type: "check", LabelNames: []string{"name"}}, {Type: "after"}}

	retrySchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "attempts"}, {Name: "delay"}}}
)

func commonSchema(m module.Module) *hcl.BodySchema {
	s := &hcl.BodySchema{}
	for _, name := range commonAttributes {
		if _, own := m.Args().Field(name); !own {
			s.Attributes = append(s.Attributes, hcl.AttributeSchema{Name: name})
		}
	}
	for _, b := range commonBlocks {
		if _, own := m.Args().Field(b.Type); !own {
			s.Blocks = append(s.Blocks, b)
		}
	}
	return s
}

// task builds one task; nil when its module is not known. each is cty.NilVal unless it is built for one item.
func (bu *builder) task(b *hcl.Block, p position, each cty.Value) *engine.Task {
	m, ok := bu.module(b)
	if !ok {
		bu.env.unresolved = append(bu.env.unresolved, b.Labels[1])
		return nil
	}
	common := commonSchema(m)
	body := b.Body
	if syntax, ok := body.(*hclsyntax.Body); ok {
		body = bu.withCommonBlocks(syntax, common, each)
	}
	content, rest, diags := body.PartialContent(common)
	bu.l.report(bodyPlace{what: "The task block", body: body, schema: common, at: b.DefRange}.explain(diags))
	t := &engine.Task{
		Path: bu.name + "/" + b.Labels[1], Name: bu.prefix + b.Labels[1], Label: bu.objectPrefix + bu.namesakes.originalName(b), Module: m,
		Range: b.DefRange, OnFailure: engine.Stop, Aside: p.hook, ShowsReads: true, Unreferenced: true, OutputsUnused: true, Procedure: bu.procedure,
	}
	t.Declared = t.Path
	t.BuiltIn = bu.l.isBuiltIn(b.DefRange.Filename)
	bu.constants(t, content)
	withoutDelegate := bu.setDelegates(t, content, p)
	bu.attachAdvice(t, b, p)
	sc := bu.scope(p, b.Labels[1])
	shape := &taskShape{task: t, name: t.Name, block: p.rolling, once: t.RunOnce || m.Spec().Scope == module.PerCluster && p.rolling == nil}
	for _, f := range m.Outputs().Fields() {
		shape.outputs = append(shape.outputs, f.Name)
	}
	t.Hosts = bu.limitHosts(p.inherited, bu.taskHosts(t, content, p), b.DefRange)
	bu.restrictToCluster(t, p.rolling)
	if forEach, ok := content.Attributes["for_each"]; ok {
		sc.self = !bu.inGate
		t.NeedsFacts = bu.env.usesOf(forEach.Expr.Variables()).facts
		t.Items, t.ItemsOf = bu.itemsFunc(forEach, b.Body, sc, p), bu.itemsSource(forEach.Expr)
		sc.each, shape.items = true, !slices.Contains(shape.outputs, "items")
	}
	sc.self = true
	when := bu.when(t, content, sc, p)
	args := bu.arguments(t, b, rest, sc, p)
	t.Args, t.KnownArgs, bu.l.argumentsOf[t] = args.evaluate, args.known, args
	t.Values = args.values
	t.NeedsFacts = t.NeedsFacts || when.facts || args.uses.facts
	t.Follows = bu.tasksTestedByBody(b.Body, changeAttributes)
	t.Handles = bu.tasksTestedByBody(b.Body, failureAttributes)
	if body, ok := b.Body.(*hclsyntax.Body); ok {
		bu.addTaskReferences(t, body, p)
	}
	when = p.inherited.applyToTask(t, when)
	if t.OnFailure == engine.Ignore {
		bu.checkMayFail(t, p.rolling)
	}
	bu.around(t, content.Blocks, when, sc, p)
	bu.requireDelegates(t, withoutDelegate, when, p.rolling)
	bu.gated(t, p)
	bu.checkCalledTask(t, p)
	skipInvalidItems(t, when.uses)
	bu.checks = append(bu.checks, func() { bu.dryRun(t, args, when) })
	bu.env.tasks[b.Labels[1]] = shape
	return t
}

func (bu *builder) module(b *hcl.Block) (module.Module, bool) {
	name := b.Labels[0]
	if m, _ := bu.resolve(b); m != nil {
		return m, true
	}
	if bu.l.explainLibraryTask(b) {
		return nil, false
	}
	if _, declared := bu.l.decls.modules.get(name); declared {
		return nil, false // what is wrong with it was said at its block
	}
	known := slices.Concat(bu.l.opts.Modules.Names(), bu.l.decls.modules.order, stockNames())
	ours, sentence := words.Module(name, known)
	hint := diag.DidYouMean(strings.TrimPrefix(name, "ansible.builtin."), known)
	if ours = cmp.Or(diag.Slip(name, known), ours); ours != "" {
		hint = fmt.Sprintf(" Did you mean %q?", ours)
	} else if sentence != "" {
		hint = " " + sentence
	}
	if hint == "" {
		hint = " The command `pxrun modules` lists the available modules."
	}
	bu.l.report(diag.Error(diag.Unknown("module"), fmt.Sprintf("%q is not a module.%s", name, hint), b.LabelRanges[0]))
	return nil, false
}

func (bu *builder) scope(p position, current string) scope {
	tasks := &taskNames{all: bu.all, visible: p.visible, beside: p.beside, current: current, built: bu.env.tasks, namesakes: bu.namesakes}
	sc := bu.fixedScope()
	sc.tasks = tasks
	return sc
}

// fixedScope is the scope of the values that are needed before the run.
func (bu *builder) fixedScope() scope {
	return scope{cluster: bu.cluster, args: bu.args, bindings: bu.env.bindings}
}

var tagForm = lazy.Compile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// constants reads what is the same for all hosts.
func (bu *builder) constants(t *engine.Task, content *hcl.BodyContent) {
	a := bu.attributes(content)
	a.duration("timeout", &t.Timeout)
	a.flag("sensitive", &t.Sensitive)
	a.flag("run_once", &t.RunOnce)
	var onFailure string
	a.oneOf("on_failure", &onFailure, string(engine.Stop), string(engine.Continue), string(engine.KeepGoing), string(engine.Ignore))
	if onFailure != "" {
		t.OnFailure = engine.OnFailure(onFailure)
	}
	at, _ := a.texts("tags", &t.Tags)
	for _, tag := range t.Tags {
		if !tagForm.MatchString(tag) {
			bu.l.report(diag.Error("Invalid tag", fmt.Sprintf("%q is not a valid tag: a tag consists of letters, digits, dots, hyphens and underscores.", tag), at))
		}
		bu.info.Tags = lists.AppendNew(bu.info.Tags, tag)
	}
	seen := false
	for _, b := range content.Blocks {
		if b.Type != "retry" {
			continue
		}
		if seen {
			bu.l.report(diag.Error("Duplicate retry block", "There can be only one retry block.", b.DefRange))
		}
		seen = true
		bu.retry(t, b)
	}
}

func (bu *builder) retry(t *engine.Task, b *hcl.Block) {
	content, diags := contentOf(b, retrySchema)
	bu.l.report(diags)
	a := bu.attributes(content)
	t.Retry = engine.Retry{Attempts: 3, Delay: 10 * time.Second}
	a.whole("attempts", 1, 1000, &t.Retry.Attempts)
	a.duration("delay", &t.Retry.Delay)
}

// taskHosts makes Hosts: the task's own attribute, the runbook's, or the nodes of its cluster. Inside of a rolling
// block a task without an attribute leaves its hosts to the block.
func (bu *builder) taskHosts(t *engine.Task, content *hcl.BodyContent, p position) func(engine.Scope) ([]string, *engine.Unknown, diag.List) {
	attr, own := content.Attributes["hosts"]
	switch {
	case own:
		return bu.hostsFunc(attr, p, t.Name)
	case p.inOwnRollingBlock(), p.rolling != nil && bu.hosts == nil, p.inherited.replacesHosts:
		return func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return nil, nil, nil }
	case bu.hosts != nil:
		return bu.runbookHosts(t.Name)
	case bu.cluster != nil:
		nodes := bu.cluster.nodeNames()
		return func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return nodes, nil, nil }
	}
	if slices.Contains(bu.l.libraries.runbooks, bu.name) && !bu.clusterIsWrong() {
		bu.l.report(bu.l.libraryRunbookWithoutHosts(bu.name))
	} else if !bu.clusterIsWrong() && !bu.getsHostsFromCaller() {
		bu.l.report(diag.Error("Task without hosts",
			"This task has no hosts. Add hosts = … to the task or to the runbook. Alternatively, add cluster = cluster.<name> to the runbook.", t.Range))
	}
	return func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return nil, nil, nil }
}

// clusterIsWrong: the runbook names a cluster that does not exist, which is reported already.
func (bu *builder) clusterIsWrong() bool {
	return bu.content.Attributes["cluster"] != nil && bu.cluster == nil
}

// hostsFunc evaluates an expression that gives hosts.
func (bu *builder) hostsFunc(attr *hcl.Attribute, p position, task string) func(engine.Scope) ([]string, *engine.Unknown, diag.List) {
	sc := bu.scope(p, task)
	if wrong := bu.l.check(attr.Expr, sc); wrong.HasErrors() {
		bu.l.report(wrong)
		return func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return nil, nil, wrong }
	}
	u, places := bu.env.usesIn(task, p.rolling, attr.Expr), placesIn(attr.Expr)
	evaluate := func(m moment) ([]string, *engine.Unknown, diag.List) {
		m.Host = nil // hosts are those of the whole task
		v, diags := bu.env.value(attr.Expr, m, u)
		if diags.HasErrors() {
			return nil, nil, diags
		}
		if !namesKnown(v) && !v.IsWhollyKnown() {
			return nil, bu.env.unknown(m, u), nil
		}
		if bu.l.pending.mayMatchValue(v) {
			return nil, awaitsGuests, nil
		}
		names, diags := selectHosts(bu.l.site, v, places)
		if names == nil {
			names = []string{} // none; nil would leave it to a rolling block
		}
		return names, nil, append(diags, bu.warnOfOtherClustersNodes(names, attr)...)
	}
	if u.constant() {
		names, unknown, diags := evaluate(engine.Scope{})
		bu.l.report(diags)
		if len(names) == 0 && unknown == nil && !diags.HasErrors() {
			bu.l.report(diag.Warning("No hosts", fmt.Sprintf("%s selects no host, so nothing will be done here.", attr.Name), places.whole))
		}
		return func(engine.Scope) ([]string, *engine.Unknown, diag.List) { return names, unknown, diags }
	}
	bu.checks = append(bu.checks, func() {
		_, _, diags := evaluate(engine.Scope{})
		bu.l.report(diags)
	})
	return evaluate
}

// namesKnown tells whether the hosts in a value are known, whatever else of them is not (an address from a secret).
func namesKnown(v cty.Value) bool {
	v, _ = v.Unmark()
	if !v.IsKnown() || v.IsNull() {
		return false
	}
	switch t := v.Type(); {
	case t == cty.String:
		return true
	case t.IsTupleType(), t.IsListType(), t.IsSetType():
		for it := v.ElementIterator(); it.Next(); {
			if _, item := it.Element(); !namesKnown(item) {
				return false
			}
		}
		return true
	case t.IsObjectType() && t.HasAttribute("nodes"):
		return namesKnown(v.GetAttr("nodes"))
	case t.IsObjectType() && t.HasAttribute("hosts"):
		return namesKnown(v.GetAttr("hosts"))
	case t.IsObjectType() && t.HasAttribute("name"):
		return v.GetAttr("name").IsKnown()
	}
	return false
}

func (e *environment) unknown(m moment, u uses) *engine.Unknown {
	return &engine.Unknown{Reason: u.reason(func(t taskUse) bool { return t.known(m) }, hasFacts(m.Facts))}
}

// arguments prepares the evaluation of what belongs to the module.
func (bu *builder) arguments(t *engine.Task, b *hcl.Block, rest hcl.Body, sc scope, p position) *arguments {
	spec := t.Module.Args().Spec()
	a := &arguments{
		env: bu.env, module: t.Module, body: rest, spec: spec, block: p.rolling, task: t.Label, label: b.LabelRanges[len(b.LabelRanges)-1],
		dir: filepath.Dir(bu.l.src.open(b.DefRange.Filename)), seen: bu.l.around.seen, reads: checkout.Of(bu.l.ctx),
		libraries: bu.l.libraries.all, library: bu.l.libraries.byFile[b.DefRange.Filename], isBuiltIn: bu.l.isBuiltIn(b.DefRange.Filename),
	}
	if _, renders := t.Module.NewArgs().(functionUser); renders {
		a.functions = bu.l.functions(b.DefRange.Filename)
	}
	if body, ok := rest.(*hclsyntax.Body); ok {
		a.body = bu.l.withResultConditions(body, t.Module.Args())
		a.dynamics, a.budget = map[*hclsyntax.Block]*dynamicBlock{}, bu.l.src.budget
		a.uses = bu.env.usesOf(a.checkBodyStatically(bu.l, body, t.Module.Args(), sc))
		if len(a.uses.tasks) > 0 {
			a.uses.reading = analyzeResultUsage(t.Name, p.rolling, ownPart(body, t.Module))
		}
	}
	bu.l.report(a.wrong)
	return a
}

// ownPart is a task's body without the attributes that every task has.
func ownPart(body *hclsyntax.Body, m module.Module) *hclsyntax.Body {
	own := *body
	own.Attributes = maps.Clone(body.Attributes)
	for _, common := range commonSchema(m).Attributes {
		delete(own.Attributes, common.Name)
	}
	return &own
}
