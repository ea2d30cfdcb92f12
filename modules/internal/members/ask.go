package members

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/sourcegraph/conc"
)

// askNextAfter is how long a node may be silent before another is asked as well.
const askNextAfter = 5 * time.Second

// Peers are the given nodes, and then the other nodes of the cluster.
func Peers(t module.Target, first ...string) []string {
	var all []string
	if t.Cluster() != nil {
		all = t.Cluster().Nodes
	}
	return lists.AppendNew([]string(nil), slices.Concat(first, all)...)
}

// Ask reads something that every quorate node knows, and returns the first answer. It asks the nodes in their order: the
// next when one has failed or is slow. Reads may overlap, and all have ended when it returns. If no node answers, the
// error is that of the first.
func Ask[T any](ctx context.Context, nodes []string, read func(ctx context.Context, node string) (T, error)) (T, error) {
	type answer struct {
		node  string
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	var reads conc.WaitGroup
	defer reads.Wait()
	defer cancel()
	answers := make(chan answer, len(nodes))
	failed := errors.New("no node is available to query")
	for asked, ended := 0, 0; ; {
		var slow <-chan time.Time
		if asked < len(nodes) && (asked == 0 || ctx.Err() == nil) {
			node := nodes[asked]
			reads.Go(func() {
				a := answer{node: node, err: errors.New("internal error: the query panicked")}
				defer func() { answers <- a }()
				a.value, a.err = read(ctx, node)
			})
			asked, slow = asked+1, time.After(askNextAfter)
		}
		if ended == asked {
			var none T
			return none, failed
		}
		select {
		case <-slow:
		case a := <-answers:
			if a.err == nil {
				return a.value, nil
			}
			if ended++; a.node == nodes[0] {
				failed = a.err
			}
		}
	}
}
