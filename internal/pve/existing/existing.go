// Package existing asks modules which objects a cluster has, for import and drift.
package existing

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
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

// ErrElsewhere is the answer of a module that cannot list its objects on this node. The next one is asked.
var ErrElsewhere = errors.New("these objects cannot be queried from this node")

// readsAtOnce bounds the load on a node, where a read may start a Perl program.
const readsAtOnce = 8

// List asks the modules that are an object.Source: PerHost ones on each node, others on the first. The listings are in
// the order of the modules, then of the nodes.
func List(ctx context.Context, modules []module.Module, nodes []Node) []Listing {
	return ask(ctx, modules, nodes, sourceOf)
}

// All is List with the modules that are an object.Lister too.
func All(ctx context.Context, modules []module.Module, nodes []Node) []Listing {
	return ask(ctx, modules, nodes, func(m module.Module) source {
		lister, ok := m.(object.Lister)
		if !ok {
			return sourceOf(m)
		}
		return func(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error) {
			listed, err := lister.List(ctx, node, conn)
			return []object.Declared{listed}, err
		}
	})
}

type source func(ctx context.Context, node string, conn transport.Conn) ([]object.Declared, error)

func sourceOf(m module.Module) source {
	if s, ok := m.(object.Source); ok {
		return s.Existing
	}
	return nil
}

func ask(ctx context.Context, modules []module.Module, nodes []Node, of func(module.Module) source) []Listing {
	type question struct {
		read source
		conn transport.Conn
		Listing
	}
	var questions []question
	for _, m := range modules {
		read, perHost := of(m), m.Spec().Scope == module.PerHost
		for i, n := range nodes {
			if read != nil && (perHost || i == 0) {
				questions = append(questions, question{read, n.Conn, Listing{Module: m.Spec().Name, Node: n.Name, PerHost: perHost}})
			}
		}
	}
	return iter.Mapper[question, Listing]{MaxGoroutines: readsAtOnce}.Map(questions, func(q *question) Listing {
		q.Tasks, q.Err = q.read(ctx, q.Node, transport.ReadOnly(q.conn))
		for _, n := range nodes[1:] {
			if errors.Is(q.Err, ErrElsewhere) {
				q.Tasks, q.Err = q.read(ctx, n.Name, transport.ReadOnly(n.Conn))
			}
		}
		return q.Listing
	})
}
