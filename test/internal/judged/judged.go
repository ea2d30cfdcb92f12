// Package judged runs pxrun's command line under the lab's judge of plans.
package judged

import (
	"testing"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
)

// Main is cli.Main. It fails the test if the command stops a guest or loses data that its plan did not name.
func Main(tb testing.TB, args []string, streams cli.Streams, labs ...*lab.Lab) int {
	tb.Helper()
	judge := admin.Watch(tb, args, labs...)
	notify := streams.OnApproval
	streams.OnApproval = func(p *engine.Plan) {
		judge.AddPlan(p)
		if notify != nil {
			notify(p)
		}
	}
	exit := cli.Main(args, streams)
	judge.Finish(exit)
	return exit
}
