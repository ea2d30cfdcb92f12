package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A task that calls a runbook acts like a block around the runbook's tasks: they inherit its `when`, `hosts` and `tags`
// (see inherited.go). This file has the two differences. The task's other attributes are arguments of the runbook, and a
// built-in runbook is limited only as a whole, by the hosts of the calling runbook.

// inheritFromCall is inherit for a task that calls a runbook. It also returns the task without when, hosts and tags, so
// that only the runbook's arguments remain. An attribute that the runbook declares as an argument is not inherited.
func (bu *builder) inheritFromCall(b *hcl.Block, declared []*Variable, pos position) (*hcl.Block, inheritedSettings) {
	body, isSyntax := b.Body.(*hclsyntax.Body)
	if !isSyntax {
		return b, pos.inherited
	}
	rest := cloneBody(body)
	attrs := hcl.Attributes{}
	for _, common := range blockSchema.Attributes {
		if attr := body.Attributes[common.Name]; attr != nil && !slices.Contains(namesOf(declared), attr.Name) {
			attrs[attr.Name] = attr.AsHCLAttribute()
			delete(rest.Attributes, attr.Name)
		}
	}
	inherited := bu.inherit(attrs, pos, b.Labels[1])
	if inherited.alwaysSkipped { // its arguments need not be valid
		rest = withUnknownAttributes(rest)
	}
	call := *b
	call.Body = rest
	return &call, inherited
}

// forBuiltIn makes the inherited condition the same for all hosts, since a built-in runbook runs whole or not at all.
func (bu *builder) forBuiltIn(inherited inheritedSettings, call *hcl.Block) inheritedSettings {
	conditionDependsOnHost := inherited.when.self
	if inherited.hosts != nil || conditionDependsOnHost {
		bu.l.report(diag.Error("Built-in runbook limited to some hosts", fmt.Sprintf("The tasks of %q depend on each other for safety, so the runbook cannot run partially. "+
			"Do not restrict the runbook with \"hosts\", or with a \"when\" condition that uses \"self\". "+
			"Select nodes with the \"hosts\" of the calling runbook, or with --limit.", call.Labels[0]), call.DefRange))
	}
	if evaluate := inherited.when.evaluate; evaluate != nil {
		inherited.when.evaluate = func(s engine.Scope) (bool, *engine.Unknown, diag.List) {
			return evaluate(engine.Scope{Results: s.Results}) // without a host, task.NAME.changed means "on any host"
		}
	}
	return inherited
}

// limitForBuiltIns returns the runbook's hosts, if they limit the built-in runbooks that it calls at pos. They do not if they include
// only hosts outside the cluster, or if a rolling block selects the hosts.
func (bu *builder) limitForBuiltIns(pos position) []string {
	if bu.cluster == nil || bu.procedure != "" || pos.rolling != nil {
		return nil
	}
	hosts := bu.certainHosts()
	if nodes := sharedHosts(hosts, bu.cluster.nodeNames()); len(nodes) > 0 || len(hosts) == 0 {
		return nodes
	}
	return nil
}
