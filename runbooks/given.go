package runbooks

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/inventory"
	"github.com/zclconf/go-cty/cty"
)

// hostNames are what arguments can name.
type hostNames struct {
	// hosts are the names of all hosts, nodes those of the nodes of the runbook's cluster. No nodes: it has no cluster.
	hosts, nodes []string
	// cluster is the name of the runbook's cluster.
	cluster string
}

// check finds hosts that an argument names and the inventory does not have, and hosts that are no nodes where only a node of
// the runbook's cluster will do.
func (n hostNames) check(body *schema.Body, args any) []*schema.Error {
	var wrong []*schema.Error
	report := func(path cty.Path, summary, detail string) {
		wrong = append(wrong, &schema.Error{Path: slices.Clone(path), Summary: summary, Detail: detail})
	}
	check := func(path cty.Path, name string) {
		if !slices.Contains(n.hosts, name) {
			report(path, diag.Unknown("host"), fmt.Sprintf("There is no host %q.%s", name, suggestion(name, n.hosts)))
		}
	}
	checkNode := func(path cty.Path, name string) {
		switch {
		case !slices.Contains(n.hosts, name):
			report(path, diag.Unknown("host"), fmt.Sprintf("There is no host %q.%s", name,
				suggestion(name, append(slices.Clone(n.nodes), n.hosts...))))
		case len(n.nodes) > 0 && !slices.Contains(n.nodes, name):
			report(path, "Not a node", fmt.Sprintf("The host %q is not a node of the cluster %q. The nodes are %s.", name, n.cluster, enumerate(n.nodes)))
		}
	}
	schema.Walk(body, args, func(path cty.Path, r inventory.Ref) {
		if r != "" {
			check(path, string(r))
		}
	})
	schema.Walk(body, args, func(path cty.Path, refs inventory.Refs) {
		for i, name := range refs {
			check(path.IndexInt(i), name)
		}
	})
	schema.Walk(body, args, func(path cty.Path, r inventory.NodeRef) {
		if r != "" {
			checkNode(path, string(r))
		}
	})
	schema.Walk(body, args, func(path cty.Path, refs inventory.NodeRefs) {
		for i, name := range refs {
			checkNode(path.IndexInt(i), name)
		}
	})
	return wrong
}

// Given are arguments of a module that stand in no file: a script made them.
type Given struct {
	Module  module.Module
	Site    *inventory.Site
	Cluster *inventory.Cluster // nil if none
	// Dir is where relative local paths start.
	Dir   string
	Value cty.Value
}

// Decode makes what the module takes. The error names each argument that is wrong and what is wanted.
func (g Given) Decode() (any, error) {
	body, args := g.Module.Args(), g.Module.NewArgs()
	wrong := body.DecodeStrictly(g.Dir, g.Value, args)
	if template, ok := args.(functionUser); ok { // Document.BindScript adds the functions that need a site
		template.UseFunctions(pureFunctions)
	}
	if len(wrong) == 0 {
		names := hostNames{hosts: valuesOf(g.Site.Hosts, func(h inventory.Host) string { return h.Name })}
		if g.Cluster != nil {
			names.nodes, names.cluster = g.Cluster.Nodes, g.Cluster.Name
		}
		wrong = names.check(body, args)
	}
	errs := make([]error, len(wrong))
	for i, e := range wrong {
		text, at := e.Detail, schema.FormatPath(e.Path)
		if !strings.HasPrefix(text, at) && !strings.Contains(text, strconv.Quote(at)) {
			text = at + ": " + text
		}
		errs[i] = errors.New(text)
	}
	judge, ok := args.(interface{ ValidateTask(name string) error })
	if len(errs) == 0 && ok && judge.ValidateTask("") != nil {
		errs = append(errs, fmt.Errorf("in HCL, module %q takes the name from its task; in a script, pass the name as an argument: "+
			"see `pxrun modules show %s`", g.Module.Spec().Name, g.Module.Spec().Name))
	}
	return args, errors.Join(errs...)
}
