package scripts

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
)

// errPostsLater is why a plan leaves a script to the run.
var errPostsLater = errors.New("it calls http.post, which a plan does not send; pass {changes = false} if the request only reads")

// postGuard keeps a script from sending POST requests during planning. It remembers the attempt, since the script may catch the error.
type postGuard struct{ refused atomic.Bool }

// interceptor is the value for lua.Environment.InterceptPost.
func (g *postGuard) interceptor(t module.Target) func(context.Context, string) error {
	if module.Performing(t) {
		return nil
	}
	return func(context.Context, string) error {
		g.refused.Store(true)
		return errPostsLater
	}
}
