package health

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// OutOfService is where a run that takes a node out of service writes down what was where (module drain): it is there until the node
// is given back.
const OutOfService = "/var/lib/pxrun/rolling.json"

// outOfService tells of a node that a run has taken out of service and not given back, whoever started it.
func (r *Report) outOfService(n Node, work atWork) {
	text, err := n.text("h_service")
	if err != nil || strings.TrimSpace(text) == "" {
		return
	}
	r.OutOfService[n.Host] = true
	f := pve.Finding{
		Severity: pve.Warning, Node: n.Host, Check: "service", Cause: "service " + n.Host, Look: "cat " + OutOfService,
		Remedy: "pxrun resume -i …, on any machine; or pxrun apply release_nodes -i … --limit " + n.Host,
		Fault:  checks.Problem{Check: "out_of_service", Node: n.Host},
	}
	if n.unfinished().String() != "" {
		f.Remedy = "pxrun resume: it is half upgraded"
	}
	var written struct {
		Run     string     `json:"run"`
		Since   int64      `json:"since"`
		Guests  []struct{} `json:"guests"`
		InPlace bool       `json:"in_place"`
	}
	if err := json.Unmarshal([]byte(text), &written); err != nil {
		f.Saw = "a run has taken it out of service, and its record cannot be parsed: " + err.Error()
		r.add(f)
		return
	}
	f.Run = written.Run
	f.Saw = fmt.Sprintf("run %s took it out of service at %s and has not returned it to service; guests that ran on it: %d",
		written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"), len(written.Guests))
	if work.on(written.Run) {
		f.Saw = fmt.Sprintf("run %s has had it out of service since %s and is still running; guests that ran on it: %d",
			written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"), len(written.Guests))
		f.Remedy = "wait: the run returns it to service"
	}
	if written.InPlace {
		f.Saw = fmt.Sprintf("run %s began to upgrade it beside its guests at %s and has not finished",
			written.Run, time.Unix(written.Since, 0).Format("2006-01-02 15:04 MST"))
	}
	if n.HandedOverBy != "" {
		next := "resume"
		if work.on(n.HandedOverBy) {
			next = "approve"
		}
		f.Remedy = "when the manual work on it is done: pxrun " + next + " " + n.HandedOverBy
	}
	r.add(f)
}
