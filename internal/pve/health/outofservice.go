package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
)

// outOfService tells of a node that a run has taken out of service and not given back, whoever started it.
func (r *Report) outOfService(n Node, work atWork) {
	text, err := n.text("h_service")
	if err != nil || strings.TrimSpace(text) == "" {
		return
	}
	r.OutOfService[n.Host] = true
	f := pve.Finding{
		Severity: pve.Warning, Node: n.Host, Check: "service", Cause: "service " + n.Host, Look: "cat " + drainrecord.File,
		Remedy: r.States.Of(n.Host).Advice(),
		Fault:  checks.Problem{Check: "out_of_service", Node: n.Host},
	}
	written, err := drainrecord.Parse([]byte(text))
	if err != nil {
		f.Remedy = "revert the temporary changes that pxrun status lists, then remove the drain record file"
		f.Saw = "a run has taken the node out of service, and its drain record cannot be parsed: " + err.Error()
		r.add(f)
		return
	}
	f.Run = written.Run
	f.Saw = fmt.Sprintf("run %s took the node out of service at %s and has not returned it to service; guests that ran on it: %d",
		written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"), len(written.Guests))
	if work.on(written.Run) {
		f.Saw = fmt.Sprintf("run %s took the node out of service at %s and is still running; guests that ran on it: %d",
			written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"), len(written.Guests))
	}
	if written.InPlace {
		f.Saw = fmt.Sprintf("run %s started to upgrade the node without a drain at %s and has not finished",
			written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"))
	}
	r.add(f)
}
