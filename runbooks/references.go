package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// scope says what an expression may refer to besides var, local, secret, cluster, host and group.
type scope struct {
	self, each bool
	// tasks are those of the runbook; nil outside of runbooks.
	tasks *taskNames
	// cluster is what cluster.nodes and cluster.name refer to; nil for nothing.
	cluster *clusterDecl
	// constant refuses references to hosts, clusters and groups too: where no order of evaluation could serve them.
	constant bool
	// args are the arguments of the runbook.
	args []string
	// bindings are its local values, and the arguments that are not constant.
	bindings bindings
	// iterators are those of the dynamic blocks around.
	iterators map[string]*shape
}

// outer are the references that are not to iterators.
func (sc scope) outer(traversals []hcl.Traversal) []hcl.Traversal {
	return slices.DeleteFunc(traversals, func(t hcl.Traversal) bool { return sc.iterators[t.RootName()] != nil })
}

// Attributes of the objects that expressions see.
var (
	hostAttributes = []string{"address", "cluster", "id", "links", "name", "osds", "vars", "votes"}
	selfAttributes = append([]string{"facts", "groups"}, hostAttributes...)
)

// check reports every reference of an expression that leads nowhere and every function that does not exist.
func (l *loader) check(expr hcl.Expression, sc scope) diag.List {
	var diags diag.List
	for _, t := range sc.outer(expr.Variables()) {
		diags = append(diags, l.checkTraversal(t, sc)...)
	}
	_, missing := l.shapeIn(expr, sc)
	for _, d := range missing {
		if !overlaps(diags, *d.Subject) {
			diags = append(diags, d)
		}
	}
	return append(diags, l.checkCalls(expr)...)
}

func (l *loader) checkCalls(expr hcl.Expression) diag.List {
	node, ok := expr.(hclsyntax.Node)
	if !ok {
		return nil
	}
	var diags diag.List
	functions := l.functions(expr.Range().Filename)
	_ = hclsyntax.VisitAll(node, func(n hclsyntax.Node) hcl.Diagnostics {
		call, ok := n.(*hclsyntax.FunctionCallExpr)
		if !ok {
			return nil
		}
		if _, known := functions[call.Name]; !known {
			diags = append(diags,
				diag.Error(diag.Unknown("function"), fmt.Sprintf("There is no function %q.%s", call.Name,
					diag.DidYouMean(call.Name, slices.Collect(maps.Keys(functions)))), call.NameRange)...)
		}
		return nil
	})
	return diags
}

// checkTraversal follows a reference as far as names are known before anything is evaluated.
func (l *loader) checkTraversal(t hcl.Traversal, sc scope) diag.List {
	root, at := t.RootName(), t.SourceRange()
	if sc.constant && (root == "cluster" || root == "host" || root == "group") {
		return diag.Error("Reference not allowed here", fmt.Sprintf("Only var, local and secret can be used here, not %s.", root), at)
	}
	if len(sc.bindings.find(refOf(t))) > 0 {
		return l.checkBindings(t, sc)
	}
	if wrong := l.checkLibraryReference(t); wrong != nil {
		return wrong
	}
	name, _ := step(t, 1)
	switch root {
	case "library":
		return append(l.checkStep(t, "library", l.decls.libraries.order), l.checkAttribute(t, 2, "library", []string{"path"})...)
	case "var":
		if _, declared := l.decls.variables.get(name); declared {
			return nil
		}
		return l.checkStep(t, "variable", l.decls.variables.order)
	case "local":
		if l.declaredFor(at.Filename).locals[name] != nil {
			return nil
		}
		return l.checkStep(t, "local value", append(slices.Sorted(maps.Keys(sc.bindings["local"])), l.declaredFor(at.Filename).localNames...))
	case "secret":
		if _, declared := l.decls.secrets.get(name); declared {
			return nil
		}
		return l.checkStep(t, "secret", l.decls.secrets.order)
	case "group":
		if l.skeleton.groupBy[name] != nil {
			return l.checkAttribute(t, 2, "group", []string{"hosts", "name", "vars"})
		}
		return l.checkStep(t, "group", l.skeleton.groupNames())
	case "host":
		if l.skeleton.hostBy[name] != nil {
			return l.checkAttribute(t, 2, "host", hostAttributes)
		}
		return l.checkStep(t, "host", l.skeleton.hostNames())
	case "cluster":
		return l.checkCluster(t, sc)
	case "self":
		if !sc.self {
			return diag.Error("Reference to self not allowed here",
				"\"self\" is the host that a task runs on. It is available only in a task's arguments, "+
					"in its \"when\" and \"for_each\" settings, and in a runbook's locals.", at)
		}
		return l.checkAttribute(t, 1, "self", selfAttributes)
	case factsName:
		if !sc.self {
			return diag.Error("Facts not available here", "Facts are read from the host during the plan. They are available only in a task's arguments, "+
				"in its \"when\" and \"for_each\" settings, and in a runbook's locals.", at)
		}
		return nil
	case "each":
		if !sc.each {
			detail := "The variable \"each\" refers to the current item of for_each. It is available only inside a task that has for_each."
			for _, iterator := range slices.Sorted(maps.Keys(sc.iterators)) {
				detail += fmt.Sprintf(" In this dynamic block, use %s.key and %[1]s.value.", iterator)
			}
			return diag.Error("Loop item not available", detail, at)
		}
		return l.checkAttribute(t, 1, "each", []string{"key", "value"})
	case "task":
		return l.checkTask(t, sc)
	case "arg":
		if len(sc.args) == 0 {
			return diag.Error("No arguments declared", "arg.<name> refers to a runbook argument. Declare the argument in the runbook with: argument \"<name>\" { … }.", at)
		}
		return l.checkStep(t, "argument", sc.args)
	case "runbook":
		return diag.Error("Reference not allowed here", "runbook.<name> can be used only as the runbook of a schedule.", at)
	}
	known := slices.AppendSeq([]string{"var", "local", "secret", "cluster", "host", "group"}, maps.Keys(sc.iterators))
	if sc.self {
		known = append(known, "self")
	}
	if sc.each {
		known = append(known, "each")
	}
	if sc.tasks != nil {
		known = append(known, "task")
	}
	if len(sc.args) > 0 {
		known = append(known, "arg")
	}
	hint := cmp.Or(l.rootHint(root), referenceEquivalent(root), diag.DidYouMean(root, known), " A string must be in quotes.")
	return diag.Error(diag.Unknown("reference"), fmt.Sprintf("%q is not defined here. References start with %s.%s",
		root, enumerate(known), hint), t[0].SourceRange())
}

// rootHint guesses what a bare name was meant to be.
func (l *loader) rootHint(name string) string {
	for prefix, names := range map[string][]string{"var": l.decls.variables.order, "local": l.decls.localNames, "host": l.skeleton.hostNames()} {
		if slices.Contains(names, name) {
			return fmt.Sprintf(" Did you mean %s.%s?", prefix, name)
		}
	}
	return ""
}

// checkStep checks the first name after the root: var.<name>.
func (l *loader) checkStep(t hcl.Traversal, kind string, known []string) diag.List {
	if len(t) == 1 {
		return nil // var["x"] with a computed key, or all of them
	}
	name, ok := step(t, 1)
	if !ok || slices.Contains(known, name) {
		return nil
	}
	return diag.Error(diag.Unknown(kind), fmt.Sprintf("There is no %s %q.%s", kind, name, suggestion(name, known)),
		t[:2].SourceRange())
}

func (l *loader) checkAttribute(t hcl.Traversal, i int, kind string, attributes []string) diag.List {
	name, ok := step(t, i)
	if !ok || slices.Contains(attributes, name) {
		return nil
	}
	hint := suggestion(name, attributes)
	if kind == "host" && name == "groups" {
		hint = " This attribute is available only on self."
	}
	return diag.Error(diag.Unknown("attribute"), fmt.Sprintf("%s has no attribute %q.%s", written(t[:i]), name, hint),
		t[i].SourceRange())
}

func (l *loader) checkCluster(t hcl.Traversal, sc scope) diag.List {
	name, ok := step(t, 1)
	if !ok {
		return nil
	}
	if l.skeleton.isCurrentClusterAttribute(name) {
		if sc.cluster != nil {
			return nil
		}
		hint := ""
		if len(l.skeleton.clusters) > 0 {
			hint = fmt.Sprintf(" Write cluster.%s.%s.", l.skeleton.clusters[0].name, name)
			if sc.tasks != nil {
				hint = fmt.Sprintf(" Add cluster = cluster.%s to the runbook, or write cluster.%s.%s.", l.skeleton.clusters[0].name, l.skeleton.clusters[0].name, name)
			}
		}
		return diag.Error("Which cluster?", fmt.Sprintf("cluster.%s refers to the runbook's own cluster, but no cluster is set here.%s", name, hint), t.SourceRange())
	}
	if diags := l.checkStep(t, "cluster", l.skeleton.clusterNames()); diags != nil {
		return diags
	}
	c := l.skeleton.clusterBy[name]
	attr, ok := step(t, 2)
	if !ok || attr == "name" || attr == "nodes" {
		return nil
	}
	if _, isNode := c.node(attr); isNode {
		return l.checkAttribute(t, 3, "host", hostAttributes)
	}
	if attr == "vars" {
		return nil
	}
	return diag.Error(diag.Unknown("node"), fmt.Sprintf("The cluster %q has no node %q.%s", name, attr,
		suggestion(attr, append(c.nodeNames(), "nodes", "name"))), t[2].SourceRange())
}

func (l *loader) checkTask(t hcl.Traversal, sc scope) diag.List {
	if sc.tasks == nil {
		return diag.Error("Task result not available", "task.<name> is the result of an earlier task, but this value is needed before any task runs.", t.SourceRange())
	}
	sc.tasks.refer(t)
	name, ok := step(t, 1)
	if !ok || sc.tasks.unordered {
		return nil
	}
	at := t[:2].SourceRange()
	if _, visible := sc.tasks.visible.get(name); !visible {
		switch {
		case name == sc.tasks.current && sc.iterators[resultName] != nil:
			return diag.Error("Self-reference", "To refer to this command's own result, use result.exit, result.stdout and result.stderr.", at)
		case name == sc.tasks.current:
			return diag.Error("Self-reference", fmt.Sprintf("The task %q cannot use its own result.", name), at)
		case sc.tasks.beside.has(name):
			return diag.Error("Task runs at the same time", fmt.Sprintf("The task %q is in the same parallel block, so it runs at the same time and its result is not known yet. "+
				"Move one of the two tasks out of the block.", name), at)
		case sc.tasks.later(name):
			return diag.Error("Task runs later", fmt.Sprintf("The task %q comes later, so its result is not known here. Only results of earlier tasks can be used.", name), at)
		}
		return diag.Error(diag.Unknown("task"),
			fmt.Sprintf("The runbook has no task %q.%s", name, suggestion(name, sc.tasks.names())), at)
	}
	return sc.tasks.namesakes.rejectAmbiguousReference(name, sc.tasks.visible, at)
}

// suggestion is a did-you-mean, or the list of what there is when it is short.
func suggestion(name string, known []string) string {
	if hint := diag.DidYouMean(name, known); hint != "" {
		return hint
	}
	switch n := len(known); {
	case n == 0:
		return " None is defined."
	case n <= 12:
		return " Available: " + enumerate(known) + "."
	}
	return ""
}

// enumerate writes a list for people, each name once.
func enumerate(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}

// written is a traversal as it stands in the file.
func written(t hcl.Traversal) string {
	var b strings.Builder
	for i := range t {
		name, ok := step(t, i)
		switch {
		case !ok:
			b.WriteString("[…]")
		case i == 0:
			b.WriteString(name)
		case hclsyntax.ValidIdentifier(name):
			b.WriteString("." + name)
		default:
			fmt.Fprintf(&b, "[%q]", name)
		}
	}
	return b.String()
}

// taskNames are the tasks of a runbook as one expression sees them.
type taskNames struct {
	// all are the tasks of the runbook in order.
	all []string
	// visible are those that have ended by the time that the expression is evaluated.
	visible visibleTasks
	// beside are those that run at the same time.
	beside    *otherBranches
	current   string
	built     map[string]*taskShape
	namesakes namesakes
	// unordered allows every name. It is for a local value, whose tasks are checked where it is used.
	unordered bool
}

// taskInfo is what is known of a task before it runs.
type taskInfo struct {
	outputs cty.Type
	items   bool // it has a for_each
	any     bool // the task is wrong itself, so what it has is not known
}

// refer notes that a reference takes a task's result. What the task reads is then not shown, if the reference may take that
// too. A reference without a name may mean any task.
func (n *taskNames) refer(t hcl.Traversal) {
	attr, _ := step(t, 2)
	last, _ := step(t, len(t)-1)
	mayTakeAny := slices.Contains([]string{"", "items", "results"}, attr) && last != "stdout" && last != "exit"
	meant := n.built
	if name, named := step(t, 1); named {
		meant = map[string]*taskShape{name: n.built[name]}
	}
	for _, shape := range meant {
		if shape == nil {
			continue
		}
		for _, part := range shape.engineTasks() {
			part.task.Unreferenced = false
			if shape.returns.byName[attr] != nil {
				continue // the output block has marked what it reads
			}
			part.task.UsesStderr = part.task.UsesStderr || attr == "stderr" || mayTakeAny
			onlyStatus := slices.Contains(changeAttributes, attr) || slices.Contains(failureAttributes, attr)
			part.task.OutputsUnused = part.task.OutputsUnused && onlyStatus
			part.task.ShowsReads = part.task.ShowsReads && (onlyStatus || attr == "exit")
		}
	}
}

func (n *taskNames) later(name string) bool { return slices.Contains(n.all, name) }

func (n *taskNames) names() []string { return n.visible.names() }
