package cli

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
)

// minWatch is the shortest pause between two looks: pvestatd of the nodes itself looks every ten seconds.
const minWatch = time.Second

// watchStatus shows the state of a cluster until it is interrupted. On a terminal one picture replaces the other; elsewhere
// they follow each other under the time. An interrupt is how it ends: the exit status is that of the last look.
func (a *app) watchStatus(ctx context.Context, s statusReader, o statusOptions) error {
	if o.every < minWatch {
		return invalid("--every %s is too short: the minimum is %s", o.every, minWatch)
	}
	code := exitOK
	for {
		all, err := s.read(ctx, nil)
		if ctx.Err() != nil {
			return exitWith(code)
		}
		if err != nil {
			return err
		}
		a.console.waits.Close() // from now on, the time in the picture shows its age
		code = controller.StatusCode(all)
		var picture bytes.Buffer
		fmt.Fprintf(&picture, "%s, every %s\n\n", a.Now().Format(time.TimeOnly), humanize.Span(o.every))
		if s.several {
			picture.WriteString(a.overview().Lines(reportClusters(all)))
		} else if err := a.writeStatus(&picture, all[0].Report, all[0].Left); err != nil {
			return err
		}
		if err := a.draw(a.secrets.Redact(picture.String())); err != nil {
			return err
		}
		if wait.Sleep(ctx, o.every) != nil {
			return exitWith(code)
		}
	}
}

// draw replaces the last picture on a terminal, and appends elsewhere.
func (a *app) draw(picture string) error {
	if !a.OutTerminal {
		_, err := fmt.Fprintln(a.Out, picture)
		return err
	}
	return output.Redraw(a.Out, picture, a.height())
}
