package runbooks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/zclconf/go-cty/cty"
)

// Argument is what a runbook may be told: by a task that uses it as a module, or on the command line.
type Argument struct {
	Name, Description, Type string
	// Default is cty.NilVal when the argument must be given.
	Default   cty.Value
	Sensitive bool
	// Group is its heading in a form; "" for a usual argument.
	Group string
	// Choices is the list of the strings that it, or each of its items, may be; cty.NilVal for any. Nodes says that they are the
	// nodes of the cluster instead.
	Choices cty.Value
	Nodes   bool
}

// declareArguments returns the declared arguments of a runbook.
func (l *loader) declareArguments(content *hcl.BodyContent) []*Variable {
	var all []*Variable
	for _, b := range content.Blocks {
		if b.Type != "argument" {
			continue
		}
		l.report(identifier("argument", b.Labels[0], b.LabelRanges[0]))
		if slices.ContainsFunc(all, func(v *Variable) bool { return v.Name == b.Labels[0] }) {
			l.report(diag.Error("Duplicate argument", fmt.Sprintf("The argument %q is already defined in this runbook.", b.Labels[0]), b.LabelRanges[0]))
			continue
		}
		v, diags := declareVariable(b, l.functions(b.DefRange.Filename))
		l.report(diags)
		all = append(all, v)
	}
	return all
}

// giveArguments makes the object arg of what is given. at is where to say that something is missing; no place leaves it unknown.
func (l *loader) giveArguments(declared []*Variable, values map[string]given, at hcl.Range, runbook string) cty.Value {
	parts := map[string]cty.Value{}
	for _, v := range declared {
		g, ok := values[v.Name]
		if !ok {
			g = given{value: v.Default, from: "default", at: v.Range}
			if v.Default == cty.NilVal {
				parts[v.Name] = cty.DynamicVal
				if at == (hcl.Range{}) {
					continue // nobody runs it now
				}
				detail := missingArgument(runbook, v.Name, v.Description)
				if l.opts.CommandLine && runbook == l.opts.Runbook {
					detail += fmt.Sprintf("\nSet it with --arg %s=VALUE", v.Name)
				}
				l.report(tagWithArgument(v.Name, diag.Error("Missing argument", detail, at)))
				continue
			}
		}
		parts[v.Name] = cty.DynamicVal
		if !g.value.IsKnown() {
			continue
		}
		if diags := v.accept(g, l.functions(v.Range.Filename)); diags.HasErrors() {
			if g.from == "--arg" {
				tagWithArgument(v.Name, diags)
			}
			l.report(diags)
			continue
		}
		if !g.recorded && l.isBuiltIn(v.Range.Filename) { // a resume turns them into acceptances
			l.report(refuseBootWarnings(runbook, v.Name, v.Value, g.at))
		}
		parts[v.Name] = v.Value
		l.libraries.grantPaths(v, g)
		if v.Sensitive {
			l.hidden.add(v.Value)
		}
	}
	return cty.ObjectVal(parts)
}

// directArguments are those of the command line for the runbook that is to be run.
func (l *loader) directArguments(declared []*Variable, runbook string, at hcl.Range) map[string]given {
	values := map[string]given{}
	if l.opts.Runbook != runbook {
		return values
	}
	for _, a := range append(l.argumentsFromEnvironment(declared), l.opts.Arguments...) {
		i := slices.IndexFunc(declared, func(v *Variable) bool { return v.Name == a.Name })
		if _, removed := checks.Replacement(a.Name, nil); i < 0 && removed && a.Recorded {
			continue // the caller turns it into acceptances
		}
		if i < 0 {
			l.report(unknownArgument(runbook, a.Name, a.Words(), declared, at))
			continue
		}
		v, diags := declared[i].parseText(a.Value, "--arg", "--arg "+a.Name)
		l.report(tagWithArgument(a.Name, diags))
		if !diags.HasErrors() {
			values[a.Name] = given{value: v, from: "--arg", recorded: a.Recorded}
			l.around.inputs.add("--arg "+a.Name, canonical(v))
		}
	}
	return values
}

// ArgumentPrefix starts the name of an environment variable that sets a sensitive argument. Unlike --arg, it does not show in ps.
const ArgumentPrefix = "PXRUN_ARG_"

func (l *loader) argumentsFromEnvironment(declared []*Variable) []Assignment {
	var all []Assignment
	for _, v := range declared {
		onCommandLine := slices.ContainsFunc(l.opts.Arguments, func(a Assignment) bool { return a.Name == v.Name })
		if text, ok := l.around.env[ArgumentPrefix+v.Name]; ok && v.Sensitive && !onCommandLine {
			all = append(all, Assignment{Name: v.Name, Value: text})
		}
	}
	return all
}

func namesOf(declared []*Variable) []string {
	return valuesOf(declared, func(v *Variable) string { return v.Name })
}

func argumentsOf(declared []*Variable) []Argument {
	return valuesOf(declared, func(v *Variable) Argument {
		a := Argument{Name: v.Name, Description: v.Description, Type: v.Type, Default: v.Default, Sensitive: v.Sensitive, Group: v.group, Nodes: v.nodes}
		if len(v.choices) > 0 && !v.nodes {
			a.Choices = cty.ListVal(valuesOf(v.choices, cty.StringVal))
		}
		return a
	})
}

// callable finds the runbook that a task's first label names: one of the files, or a built-in one.
func (l *loader) callable(name string) (*hcl.Block, bool) {
	if b, ok := l.decls.runbooks.get(name); ok {
		return b, true
	}
	return l.stockRunbook(name)
}

// maxExpandedTasks bounds what runbooks that use each other expand to: thirty that each use the next twice make a billion tasks.
const maxExpandedTasks = 20000

// expand puts the steps of a runbook in the place of a task that uses it as a module.
func (bu *builder) expand(called *hcl.Block, b *hcl.Block, p position) ([]engine.Step, map[string]taskInfo) {
	l, label := bu.l, b.Labels[1]
	wrong := map[string]taskInfo{label: {any: true}}
	bu.env.tasks[label] = runbookCallShape(nil)
	switch {
	case l.taskCount > maxExpandedTasks, l.stopped(), l.hasTooManyErrors():
		return nil, wrong
	case slices.Contains(bu.calls, called.Labels[0]):
		l.report(diag.Error("Recursive runbook",
			fmt.Sprintf("The runbook %q would contain itself: %s.", called.Labels[0], strings.Join(append(bu.calls, called.Labels[0]), " → ")), b.LabelRanges[0]))
		return nil, wrong
	case hasScript(called):
		detail := fmt.Sprintf("The tasks of %q (%s) are known only when its script runs, so this runbook cannot be used as a task here. "+
			"Apply the runbook separately, or call task(%[1]q) in a script.", b.Labels[0], place(called.DefRange))
		l.report(diag.Error("Script runbook used as a task", detail, b.LabelRanges[0]))
		return nil, wrong
	case bu.skipCallOnCluster(called, b):
		return nil, wrong
	}
	if refused := bu.checkBuiltInCall(called, b, p); refused != nil {
		l.report(refused)
		return nil, wrong
	}
	content, diags := contentOf(called, runbookSchema)
	l.report(diags)
	declared := l.declareArguments(content)
	b, inherits := bu.inheritFromCall(b, declared, p)
	inner := &builder{
		l: l, name: bu.name + "/" + label, prefix: bu.prefix + label + ".", content: bu.content, cluster: bu.cluster,
		hooksOf: called.Labels[0], calls: append(slices.Clone(bu.calls), called.Labels[0]),
		defined: map[string]hcl.Range{}, blocks: map[string]hcl.Range{}, blockNames: bu.blockNames, info: &RunbookInfo{},
		own: bu.own, procedure: bu.procedure, namesakes: namesakes{}, noDefaults: bu.noDefaults,
		many: lists.AppendNew(slices.Clone(bu.many), l.clustersToBuildFor(called)...),
	}
	if bu.procedure == "" && l.isBuiltIn(called.DefRange.Filename) {
		inner.procedure = inner.name
		inherits = bu.forBuiltIn(inherits, b)
	}
	inner.objectPrefix, inner.plainNames = bu.objectPrefix, l.plainNames(called, content)
	if bu.plainNames == nil || !*bu.plainNames {
		inner.objectPrefix += strings.ReplaceAll(strings.ReplaceAll(label, "[", "."), "]", "") + "." // web[a] is an item
	}
	inner.env = l.newEnvironment(called.DefRange.Filename, bu.cluster)
	inner.passed = bu.passedBy(b)
	inner.chooseHosts(bu, content, p)
	limit := bu.limitForBuiltIns(p)
	if inner.procedure != "" && len(limit) > 0 { // with an empty limit, TagsToSelect must still see hosts that await guests
		inner.hosts, inner.hostsOwner = nil, nil // as under --limit, its tasks are for the cluster's nodes
	}
	values, missing := bu.givenTo(b, declared, p)
	call := callSite{values: values, at: b.DefRange}
	defer l.relocateDiagnostics(len(l.diags), call)
	inner.bind(declared, values, missing, called.Labels[0])
	inner.declareLocals(content)
	if refused := bu.checkCallCluster(inner, called, b, p); refused != nil {
		l.report(refused)
		return nil, wrong
	}
	if !inherits.replacesHosts {
		bu.limitOwnHosts(inner, content, b, p)
	}
	inherits.replacesHosts = inherits.replacesHosts && !inner.hasOwnHosts()
	inner.collectTasks(content.Blocks)
	l.taskCount += l.usedOnce[called] // the size of the files bounds the first use
	l.usedOnce[called] = len(inner.all)
	if l.taskCount > maxExpandedTasks {
		l.report(diag.Error("Too many tasks", fmt.Sprintf("Runbooks that are used as tasks add more than %d tasks to the site. Use for_each to repeat a task.", maxExpandedTasks), b.DefRange))
		return nil, wrong
	}
	start := p.insideCall(b)
	start.inherited = inherits
	steps, made := inner.steps(content.Blocks, start)
	if limit != nil {
		cluster, _ := l.site.Cluster(bu.cluster.name)
		(&engine.Runbook{Cluster: cluster, Steps: steps}).LimitBuiltIns(limit)
	}
	bu.env.tasks[label] = runbookCallShape(inner.env.tasks)
	bu.env.tasks[label].env = inner.env
	bu.env.tasks[label].returns = inner.declareOutputs(content, start.with(made))
	inner.hooksDone()
	bu.warnOfPrefix(b, steps)
	bu.checks = append(bu.checks, func() {
		defer l.relocateDiagnostics(len(l.diags), call)
		for _, check := range inner.checks {
			check()
		}
	})
	bu.info.Uses = append(bu.info.Uses, called.Labels[0])
	bu.info.Tags = lists.AppendNew(bu.info.Tags, inner.info.Tags...)
	for _, name := range inner.all {
		bu.info.Tasks = append(bu.info.Tasks, label+"/"+name)
	}
	return steps, wrong
}

// givenTo reads the attributes of a task that uses a runbook. missing is where to say that one is missing: nowhere if a name was
// not understood, which may have been meant to be it.
func (bu *builder) givenTo(b *hcl.Block, declared []*Variable, p position) (values map[string]given, missing hcl.Range) {
	schema := &hcl.BodySchema{}
	for _, v := range declared {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: v.Name})
	}
	content, diags := b.Body.Content(schema)
	bu.l.report(bodyPlace{what: fmt.Sprintf("The runbook %q", b.Labels[0]), owner: b.Labels[0], body: b.Body, schema: schema, at: b.DefRange}.explain(diags))
	if !diags.HasErrors() {
		missing = b.DefRange
	}
	values = map[string]given{}
	for _, v := range declared {
		if g, ok := bu.readCallArgument(v, content, bu.scope(p, b.Labels[1])); ok {
			values[v.Name] = g
		}
	}
	return values, missing
}

// bind makes arg.<name> known to the runbook's expressions.
func (bu *builder) bind(declared []*Variable, values map[string]given, at hcl.Range, runbook string) {
	var defaults map[string]given
	if !bu.noDefaults {
		defaults = bu.effectiveDefaults()[runbook]
		values = bu.effectiveDefaults().fillDefaults(values, runbook)
		bu.inheritPolicies(values, declared, runbook)
	}
	bu.args = namesOf(declared)
	for _, v := range declared {
		if v.nodes {
			v.choices = bu.env.hostNames.nodes
		}
		if _, builtIn := bu.l.stock[runbook]; v.nodes && builtIn { // maintenance also takes a group; the others' modules refuse one
			v.selects = bu.env.selectsNodes
		}
	}
	bu.env.base.Variables = maps.Clone(bu.env.base.Variables)
	bu.env.base.Variables["arg"] = bu.l.giveArguments(declared, values, at, runbook)
	bu.bindLateArguments(declared, values, defaults)
}

// plainNames reports whether the runbooks that b uses name their objects as they do when they run alone.
// It is nil if b does not say.
func (l *loader) plainNames(b *hcl.Block, content *hcl.BodyContent) *bool {
	plain := l.isBuiltIn(b.DefRange.Filename)
	if !plain && content.Attributes["plain_names"] == nil {
		return nil
	}
	l.attributes(content, scope{constant: true}).flag("plain_names", &plain)
	return &plain
}

// missingArgument returns the sentence that reports a required argument. The description may be empty.
func missingArgument(runbook, name, description string) string {
	text := fmt.Sprintf("The runbook %q needs the argument %q", runbook, name)
	if description = strings.TrimSpace(description); description != "" {
		text += ": " + description
	}
	return sentence(text)
}
