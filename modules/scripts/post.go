package scripts

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/lua"
)

// sendsLaterError is why a plan leaves a script to the run.
type sendsLaterError struct{ method string }

func (e *sendsLaterError) Error() string {
	return "the script calls http." + strings.ToLower(e.method) + ", but pxrun does not send this request during planning; " +
		"pass {changes = false} if the request only reads"
}

// postGuard keeps a script from sending changes during planning. It remembers the attempt, since the script may catch the error.
type postGuard struct {
	planning bool
	refused  atomic.Pointer[sendsLaterError]
}

// allowRequests gives a script a client whose requests all pass the door of the run. guard may be nil.
func allowRequests(env *lua.Environment, t module.Target, guard *postGuard) {
	// A connection ends with its answer: nobody would close those that are kept.
	env.HTTP = &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}}
	env.Send = func(ctx context.Context, r lua.Request, send func(context.Context) error) error {
		if r.Changes && guard != nil && guard.planning {
			later := &sendsLaterError{r.Method}
			guard.refused.CompareAndSwap(nil, later)
			return later
		}
		return t.Outside().Send(ctx, outside.HTTP(r.Method, r.Server, r.Changes), send)
	}
}

// maySend is what a plan shows in place of a change's summary if its script may send requests; else "".
func maySend(http bool, summary string) string {
	if !http {
		return ""
	}
	return summary + " (may send HTTP requests)"
}
