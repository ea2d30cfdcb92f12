package runbooks

import (
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"
)

// arguments evaluates and decodes what belongs to the module of one task. It is safe for concurrent use.
type arguments struct {
	env    *environment
	module module.Module
	body   hcl.Body
	spec   hcldec.Spec
	uses   uses
	block  *engine.Rolling
	task   string
	label  hcl.Range // of the task's name
	dir    string
	seen   *filesSeen
	reads  *checkout.Reads // may be nil
	wrong  diag.List       // what is wrong whatever the host

	functions map[string]function.Function // for a functionUser

	libraries library.Set
	library   *library.Library // nil for a task of the site
	isBuiltIn bool             // the task is part of a built-in runbook

	dynamics  map[*hclsyntax.Block]*dynamicBlock
	budget    *budget.Budget
	expanding sync.Mutex // or each host could use the whole budget at once

	once  sync.Once // for arguments that are the same everywhere
	value any
	why   *engine.Unknown
	diags diag.List
}

// evaluate is engine.Task.Args.
func (a *arguments) evaluate(s engine.Scope) (any, *engine.Unknown, diag.List) {
	if a.wrong.HasErrors() {
		return nil, nil, a.wrong
	}
	if !a.uses.constant() {
		return a.decode(s)
	}
	a.once.Do(func() { a.value, a.why, a.diags = a.decode(engine.Scope{}) })
	return a.value, a.why, a.diags
}

// locator gives a problem of the evaluated arguments its place in the file.
type locator func(*schema.Error) *hcl.Diagnostic

// read evaluates the arguments.
func (a *arguments) read(s engine.Scope) (cty.Value, locator, diag.List) {
	ctx, body, x := a.env.context(s, a.uses), a.body, &blockExpander{}
	var diags diag.List
	if syntax, ok := body.(*hclsyntax.Body); ok && len(a.dynamics) > 0 {
		a.expanding.Lock()
		defer a.expanding.Unlock()
		x.evaluate, x.dynamics, x.elements, x.unknown = a.budget.Together(), a.dynamics, map[string]string{}, map[string]bool{}
		body, diags = x.expand(syntax, a.module.Args(), ctx, nil, "")
	}
	v, more := hcldec.Decode(body, a.spec, ctx)
	return x.withUnknown(v), func(e *schema.Error) *hcl.Diagnostic {
		return annotateErrors(diag.Error(e.Summary, a.detail(e), a.module.Args().RangeOf(body, e.Path)), x.elementAt(e.Path))[0]
	}, a.explain(a.env.explainMissingOutputs(withRejection(append(diags, more...), ctx), s, a.uses))
}

func (a *arguments) decode(s engine.Scope) (any, *engine.Unknown, diag.List) {
	v, locate, diags := a.read(s)
	if diags.HasErrors() {
		return nil, nil, diags
	}
	if !v.IsWhollyKnown() {
		if a.reads != nil {
			a.reads.Arguments(a.known(s))
		}
		return nil, a.env.unknown(s, a.uses), diags
	}
	a.env.secrets.AddComposed(v)
	args := a.module.NewArgs()
	if wrong := a.decodeInto(v, args); len(wrong) > 0 {
		return args, nil, append(diags, valuesOf(wrong[:min(len(wrong), maxProblems)], locate)...)
	}
	a.reads.Arguments(args)
	return args, nil, slices.Concat(diags, a.checkHosts(args, locate), a.checkName(args))
}

// preview evaluates as far as possible before anything is known of hosts and results, and returns what is wrong
// already.
func (a *arguments) preview(s engine.Scope) diag.List {
	v, locate, diags := a.read(s)
	args := a.module.NewArgs()
	wrong := slices.DeleteFunc(a.decodeInto(v, args), func(e *schema.Error) bool {
		return e.Summary == schema.NotKnown
	})
	for _, e := range wrong[:min(len(wrong), maxProblems)] {
		if d := locate(e); !a.follows(e, diags) && !overlaps(diags, *d.Subject) {
			diags = append(diags, d)
		}
	}
	a.reads.Arguments(args)
	diags = append(diags, a.checkHosts(args, locate)...)
	if v.IsWhollyKnown() {
		diags = append(diags, a.checkName(args)...)
		if !diags.HasErrors() {
			diags = append(diags, a.checkScripts(args)...)
		}
	} else {
		diags = append(diags, a.previewName(v)...)
	}
	a.checkTemplate(args)
	return slices.Concat(diags, a.scriptWarnings(args), a.habitWarnings(args, v), a.checkDecided(v))
}

// previewName judges the task's name while some arguments are unknown. Any of them may come to name the object, so
// each is taken to be a usable name.
func (a *arguments) previewName(v cty.Value) diag.List {
	if v, _ = v.Unmark(); !v.IsKnown() {
		return nil
	}
	attrs := v.AsValueMap()
	for name, attr := range attrs {
		if !attr.IsKnown() {
			attrs[name] = cty.StringVal("unknown")
		}
	}
	args := a.module.NewArgs()
	_ = a.module.Args().DecodeIn(a.dir, cty.ObjectVal(attrs), args) // preview reports the faults of the real values
	return a.checkName(args)
}

func overlaps(diags diag.List, r hcl.Range) bool {
	return slices.ContainsFunc(diags, func(d *hcl.Diagnostic) bool { return d.Subject != nil && d.Subject.Overlaps(r) })
}

// condition is a task's when.
type condition struct {
	uses
	evaluate func(engine.Scope) (bool, *engine.Unknown, diag.List)
}

// when prepares the condition of a task.
func (bu *builder) when(t *engine.Task, content *hcl.BodyContent, sc scope, p position) condition {
	attr, ok := content.Attributes["when"]
	if !ok {
		return condition{}
	}
	if wrong := bu.l.check(attr.Expr, sc); wrong.HasErrors() {
		bu.l.report(wrong)
		t.When = func(engine.Scope) (bool, *engine.Unknown, diag.List) { return false, nil, wrong }
		return condition{}
	}
	u, at := bu.env.usesIn(t.Name, p.rolling, attr.Expr), attr.Expr.Range()
	t.Condition = bu.l.src.excerpt(at)
	t.When = func(m moment) (bool, *engine.Unknown, diag.List) {
		v, diags := bu.env.value(attr.Expr, m, u)
		if diags.HasErrors() {
			return false, nil, diags
		}
		v, _ = v.Unmark()
		b, err := convert.Convert(v, cty.Bool)
		switch {
		case err != nil:
			return false, nil, diag.Error("Invalid condition", fmt.Sprintf("The \"when\" condition must be true or false, not %s.", describe(v)), at)
		case !b.IsKnown():
			return false, bu.env.unknown(m, u), nil
		case b.IsNull():
			return false, nil, diag.Error("Invalid condition", "The \"when\" condition must be true or false, not null. "+
				"Use coalesce(…, false) to treat null as false.", at)
		}
		return b.True(), nil, nil
	}
	return condition{u, t.When}
}

// itemsFunc prepares for_each.
func (bu *builder) itemsFunc(
	attr *hcl.Attribute, task hcl.Body, sc scope, p position,
) func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) {
	if wrong := bu.l.check(attr.Expr, sc); wrong.HasErrors() {
		bu.l.report(wrong)
		return func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) { return nil, nil, wrong }
	}
	u, at := bu.env.usesIn(sc.tasks.current, p.rolling, attr.Expr), attr.Expr.Range()
	u.reading = u.reading.forItemsOf(task)
	return func(m moment) ([]engine.Item, *engine.Unknown, diag.List) {
		v, diags := bu.env.value(attr.Expr, m, u)
		if diags.HasErrors() {
			return nil, nil, diags
		}
		v, marks := v.Unmark()
		lacksHost := (u.self && m.Host == nil) || (u.facts && !hasFacts(m.Facts))
		lacksKeys := !v.IsKnown() || (v.Type().IsSetType() && !v.IsWhollyKnown())
		if lacksKeys || (lacksHost && !v.IsWhollyKnown()) {
			return nil, bu.env.unknown(m, u), nil
		}
		if _, hidden := marks[secret.Mark]; hidden {
			return nil, nil, diag.Error("Secret items", "The keys of for_each must not be secret, because they are shown in plans and reports. "+
				"Iterate over values that are not secret, and use each.key to look up the secret.", at)
		}
		items, diags := itemsOf(v, marks, at)
		if u.usesWholeCollection() {
			items = inListOrder(items)
		}
		return items, nil, diags
	}
}

// inListOrder puts items that were made from the items of a list back into its order.
func inListOrder(items []engine.Item) []engine.Item {
	byKey := make(map[string]engine.Item, len(items))
	for _, item := range items {
		byKey[item.Key] = item
	}
	keys, _ := inNumericOrder(valuesOf(items, func(item engine.Item) string { return item.Key }))
	return valuesOf(keys, func(key string) engine.Item { return byKey[key] })
}

// itemsOf reads a map, an object, a set or a list. Items of a set bear their value as key, those of a list their index.
func itemsOf(v cty.Value, marks cty.ValueMarks, at hcl.Range) ([]engine.Item, diag.List) {
	t := v.Type()
	if v.IsNull() || !v.CanIterateElements() {
		return nil, wrongType("for_each", "a map, a list or a set", v, at)
	}
	var items []engine.Item
	for it := v.ElementIterator(); it.Next(); {
		key, item := it.Element()
		if t.IsSetType() {
			key = item
		}
		text, err := convert.Convert(key, cty.String)
		if err != nil || text.IsNull() || !text.IsKnown() || text.IsMarked() {
			return nil, diag.Error("Invalid for_each", "Items of a set are identified by their values, which must be strings or numbers here. Use a map or a list.", at)
		}
		items = append(items, engine.Item{Key: text.AsString(), Value: item.WithMarks(marks)})
	}
	return items, nil
}

// dryRun evaluates a task without facts and results, so that what is wrong in any case is found before any connection.
func (bu *builder) dryRun(t *engine.Task, a *arguments, when condition) {
	if bu.l.hasTooManyErrors() {
		return
	}
	hosts, _, _ := t.Hosts(engine.Scope{})
	if len(hosts) == 0 && a.block != nil {
		hosts, _, _ = a.block.Over(engine.Scope{})
	}
	if t.Items == nil {
		bu.dryRunItems(a, when, hosts, nil)
		return
	}
	list, unknown, diags := t.Items(engine.Scope{})
	if unknown != nil {
		bu.dryRunEachHost(t, a, when, hosts)
		return
	}
	check := conditionCheck{when: when, findHost: bu.l.site.Host, hosts: hosts, items: []*engine.Item{nil}}
	if diags.HasErrors() && !check.mayRun(engine.Scope{}, uses{}) {
		t.Items = func(engine.Scope) ([]engine.Item, *engine.Unknown, diag.List) { return nil, nil, nil }
		diags = nil
	}
	bu.l.report(diags)
	bu.dryRunItems(a, when, hosts, list)
}

// dryRunItems is dryRun for hosts that have the same items. list is empty if there are none, or they are not known.
func (bu *builder) dryRunItems(a *arguments, when condition, hosts []string, list []engine.Item) {
	items := []*engine.Item{nil}
	if len(list) > 0 {
		items = valuesOf(list, func(item engine.Item) *engine.Item { return &item })
	}
	check := conditionCheck{when: when, findHost: bu.l.site.Host, hosts: hosts, items: items}
	bu.l.report(firstWrong(bu.l.site.Host, hosts[:min(len(hosts), 1)], items, a.uses, func(s engine.Scope) diag.List {
		diags := bu.checkCalls(a, s)
		if diags.HasErrors() && !check.mayRun(s, a.uses) {
			return nil
		}
		return diags
	}))
	bu.l.report(firstWrong(bu.l.site.Host, hosts, items, when.uses, func(s engine.Scope) diag.List {
		if when.evaluate == nil {
			return nil
		}
		_, _, diags := when.evaluate(s)
		return diags
	}))
	bu.l.report(firstWrong(bu.l.site.Host, hosts, items, a.uses, func(s engine.Scope) diag.List {
		return check.validateArguments(a, s)
	}))
}

// firstWrong evaluates without a host, then for the hosts and items that can make a difference, up to the first for
// which something is wrong: the others are most likely wrong in the same way.
func firstWrong(find func(string) (inventory.Host, bool), hosts []string, items []*engine.Item, u uses, evaluate func(engine.Scope) diag.List) diag.List {
	first := engine.Scope{Item: items[0]}
	diags := evaluate(first)
	if u.each && first.Item != nil && diags.HasErrors() {
		general := slices.DeleteFunc(slices.Clone(evaluate(engine.Scope{})), func(d *hcl.Diagnostic) bool { return d.Severity != hcl.DiagError })
		for _, d := range diags {
			if d.Subject != nil && !overlaps(general, *d.Subject) {
				annotateErrors(diag.List{d}, fmt.Sprintf("the item %q", first.Item.Key))
			}
		}
	}
	try := func(s engine.Scope, who string) bool {
		before := slices.DeleteFunc(slices.Clone(diags), func(d *hcl.Diagnostic) bool { return d.Severity != hcl.DiagError })
		wrong := false
		for _, d := range evaluate(s) {
			if d.Severity != hcl.DiagError {
				diags = diag.Sort(append(diags, d)) // without repetitions
			} else if d.Subject == nil || !overlaps(before, *d.Subject) {
				diags, wrong = append(diags, annotateErrors(diag.List{d}, who)...), true
			}
		}
		return wrong
	}
	if u.self {
		for _, name := range hosts {
			if h, ok := find(name); ok {
				s := engine.Scope{Host: &h, Item: items[0]}
				if first.Host == nil {
					first = s
				}
				if try(s, name) {
					break
				}
			}
		}
	}
	if u.each {
		for _, item := range items[1:] {
			if try(engine.Scope{Host: first.Host, Item: item}, fmt.Sprintf("the item %q", item.Key)) {
				break
			}
		}
	}
	return diags
}
