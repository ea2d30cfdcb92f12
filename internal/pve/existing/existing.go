// Package existing asks modules which objects a cluster has, for import and drift.
package existing

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/sourcegraph/conc/iter"
)

// Node is a node that answers.
type Node struct {
	Name string
	Conn transport.Conn
}

// Listing is what one node says of the objects of one module.
type Listing struct {
	Module, Node string
	PerHost      bool
	Tasks        []object.Declared
	Err          error
}

// readsAtOnce bounds the load on a node, where a read may start a Perl program.
const readsAtOnce = 8

// List asks the modules that are an object.Source: PerHost ones on each node, others on the first. The listings are in
// the order of the modules, then of the nodes.
func List(ctx context.Context, modules []module.Module, nodes []Node) []Listing {
	type question struct {
		source object.Source
		conn   transport.Conn
		Listing
	}
	var questions []question
	for _, m := range modules {
		source, lists := m.(object.Source)
		perHost := m.Spec().Scope == module.PerHost
		for i, n := range nodes {
			if lists && (perHost || i == 0) {
				questions = append(questions, question{source, n.Conn, Listing{Module: m.Spec().Name, Node: n.Name, PerHost: perHost}})
			}
		}
	}
	return iter.Mapper[question, Listing]{MaxGoroutines: readsAtOnce}.Map(questions, func(q *question) Listing {
		q.Tasks, q.Err = q.source.Existing(ctx, q.Node, transport.ReadOnly(q.conn))
		return q.Listing
	})
}
