package runbooks

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// ref is something that an expression can depend on.
type ref struct{ kind, name string }

func (r ref) String() string {
	if h := r.kind + "." + r.name; !strings.ContainsAny(r.name, ". ") {
		return h
	}
	return fmt.Sprintf("%s[%q]", r.kind, r.name)
}

// evaluator evaluates what depends on each other in whatever order the references ask for.
type evaluator struct {
	done map[ref]cty.Value
	busy []ref
	// secrets caches secretObject while done has secretsAt entries. Copies of the loader share done.
	secrets   cty.Value
	secretsAt int
}

// functions are those for the expressions of a file.
func (l *loader) functions(filename string) map[string]function.Function {
	if all, ok := l.functionsIn[filename]; ok {
		return all
	}
	around, file := l.around, l.src.open(filename)
	around.library, around.isPrivate = l.libraries.byFile[filename], secret.HasPrivateMode(file)
	shared := fmt.Sprintf("%s/ %t", filepath.Dir(file), around.isPrivate) // The files of a folder share their functions.
	all, ok := l.functionsIn[shared]
	if !ok {
		all = around.in(filepath.Dir(file))
		all[factsName] = factsFunc
	}
	l.functionsIn[shared], l.functionsIn[filename] = all, all
	return all
}

// eval evaluates an expression of the inventory. What is wrong is reported, and gives a DynamicVal.
func (l *loader) eval(expr hcl.Expression, sc scope) cty.Value {
	if l.hasTooManyErrors() {
		return cty.DynamicVal
	}
	if wrong := l.check(expr, sc); wrong.HasErrors() {
		l.report(wrong)
		return cty.DynamicVal
	}
	variables := l.variablesFor(expr.Variables())
	if sc.cluster != nil && len(expr.Variables()) > 0 {
		variables["cluster"] = l.clustersSeenFrom(sc.cluster)
	}
	v, diags := expr.Value(&hcl.EvalContext{
		Variables: variables,
		Functions: l.functions(expr.Range().Filename),
	})
	l.report(diags)
	if diags.HasErrors() {
		return cty.DynamicVal
	}
	return v
}

// variablesFor builds just those objects that the references need, so that evaluating one host does not ask for all.
func (l *loader) variablesFor(traversals []hcl.Traversal) map[string]cty.Value {
	roots := map[string]map[string]cty.Value{}
	put := func(root, name string, v cty.Value) {
		if roots[root] == nil {
			roots[root] = map[string]cty.Value{}
		}
		roots[root][name] = v
	}
	clusters := map[string]map[string]cty.Value{}
	for _, t := range traversals {
		root, at := t.RootName(), t.SourceRange()
		name, named := step(t, 1)
		switch root {
		case "cluster":
			for _, c := range l.skeleton.clusters {
				if !named || c.name == name {
					l.clusterParts(c, t, clusters, at)
				}
			}
			continue
		case "var", "local", "secret", "host", "group", "library":
		default:
			continue
		}
		names := []string{name}
		if !named {
			names = l.namesUnder(root, at.Filename)
		}
		if _, exists := roots[root]; !exists {
			roots[root] = map[string]cty.Value{}
		}
		for _, n := range names {
			put(root, n, l.get(ref{l.kindAt(root, at.Filename), n}, at))
		}
	}
	for name, parts := range clusters {
		put("cluster", name, cty.ObjectVal(parts))
	}
	vars := make(map[string]cty.Value, len(roots))
	for root, names := range roots {
		vars[root] = cty.ObjectVal(names)
	}
	return vars
}

// clusterParts adds what a reference cluster.<name>… needs of a cluster.
func (l *loader) clusterParts(c *clusterDecl, t hcl.Traversal, into map[string]map[string]cty.Value, at hcl.Range) {
	parts := into[c.name]
	if parts == nil {
		parts = map[string]cty.Value{"name": cty.StringVal(c.name)}
		into[c.name] = parts
	}
	attr, ok := step(t, 2)
	if ok && attr == "name" {
		return
	}
	if ok && attr == "vars" && l.skeleton.hasVars(c) {
		parts[attr] = l.get(ref{"cluster", c.name}, at)
		return
	}
	if n, isNode := c.node(attr); ok && isNode {
		parts[attr] = l.get(ref{"host", n.name}, at)
		return
	}
	nodes := make([]cty.Value, len(c.nodes))
	for i, n := range c.nodes {
		nodes[i] = l.get(ref{"host", n.name}, at)
		parts[n.name] = nodes[i]
	}
	parts["nodes"] = cty.TupleVal(nodes)
}

func (l *loader) namesUnder(root, filename string) []string {
	switch root {
	case "var":
		return l.decls.variables.order
	case "local":
		return l.declaredFor(filename).localNames
	case "library":
		return l.decls.libraries.order
	case "secret":
		return l.decls.secrets.order
	case "host":
		return l.skeleton.hostNames()
	}
	return l.skeleton.groupNames()
}

// maxReferenceChain bounds the recursion of get.
const maxReferenceChain = 1000

// get returns the value of something by name, evaluating it when it was not yet. Something that depends on itself is
// reported once.
func (l *loader) get(r ref, at hcl.Range) cty.Value {
	if v, ok := l.evaluation.done[r]; ok {
		return v
	}
	if diags := checkChain(l.evaluation.busy, r, at); diags != nil {
		l.report(diags)
		return cty.DynamicVal
	}
	l.evaluation.busy = append(l.evaluation.busy, r)
	v := l.compute(r)
	l.evaluation.busy = l.evaluation.busy[:len(l.evaluation.busy)-1]
	l.evaluation.done[r] = v
	return v
}

// checkChain refuses a further reference that closes a cycle, or makes a chain too long.
func checkChain(chain []ref, next ref, at hcl.Range) diag.List {
	if i := slices.Index(chain, next); i >= 0 {
		return cycle(append(slices.Clone(chain[i:]), next), at)
	}
	if len(chain) >= maxReferenceChain {
		return diag.Error("Reference chain too long", fmt.Sprintf("%s depends on a chain of more than %d values. Shorten the chain.", chain[0], maxReferenceChain), at)
	}
	return nil
}

func cycle(path []ref, at hcl.Range) diag.List {
	if len(path) == 2 {
		return diag.Error("Self-reference", fmt.Sprintf("%s cannot refer to itself.", path[0]), at)
	}
	return diag.Error("Reference cycle", fmt.Sprintf("These values depend on each other: %s. "+
		"Remove one of the references.", strings.Join(valuesOf(path, ref.String), " → ")), at)
}

func (l *loader) compute(r ref) cty.Value {
	switch r.kind {
	case "cluster":
		return l.clusterVars(l.skeleton.clusterBy[r.name])
	case "var":
		if v, ok := l.variableBy[r.name]; ok {
			return v.Value
		}
	case "local":
		if a, ok := l.decls.locals[r.name]; ok {
			return l.eval(a.Expr, scope{})
		}
	case "secret":
		if s, ok := l.secretBy[r.name]; ok {
			return l.secretValue(s)
		}
	case "host":
		if h, ok := l.skeleton.hostBy[r.name]; ok {
			return l.evalHost(h)
		}
	case "group":
		if g, ok := l.skeleton.groupBy[r.name]; ok {
			return l.evalGroup(g)
		}
	default:
		return l.computeLibraryValue(r)
	}
	return cty.DynamicVal
}
