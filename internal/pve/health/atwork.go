package health

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
)

// atWork is the run that holds the lease of the cluster, from whatever machine; the zero value if there is none.
type atWork struct {
	Run   string `json:"run"`
	Owner struct {
		Controller string    `json:"controller"`
		Runbook    string    `json:"runbook"`
		Since      time.Time `json:"since"`
	} `json:"owner"`
	Expires int64 `json:"expires"`

	dead bool // its process is gone
}

// work reads who is at work on the cluster. A lease that has run out is nobody's.
func (s Snapshot) work() atWork {
	if s.shared < 0 {
		return atWork{}
	}
	n := s.Nodes[s.shared]
	text, err := n.text("h_lease")
	var w atWork
	if err != nil || json.Unmarshal([]byte(text), &w) != nil || w.Expires <= n.Time.Unix() {
		return atWork{}
	}
	w.dead = s.Dead != nil && s.Dead(w.Run, w.Owner.Controller)
	return w
}

// on reports whether a run is at work now.
func (w atWork) on(run string) bool { return w.Run != "" && w.Run == run && !w.dead }

// atWork tells of a run that is at work now.
func (r *Report) atWork(w atWork) {
	if w.Run == "" {
		return
	}
	if w.dead {
		remedy := "pxrun resume " + w.Run + " continues the run"
		if r.States.Releasable(w.Run) {
			remedy += "; pxrun release " + w.Run + " reverts the run's temporary changes where possible"
		}
		r.add(pve.Finding{
			Severity: pve.Warning, Check: "run", Subject: w.Run, Run: w.Run,
			Saw: fmt.Sprintf("run %s (%s) was interrupted: its process is gone. Other runs can start from %s",
				w.Run, w.Owner.Runbook, time.Unix(w.Expires, 0).Format("15:04:05 MST")),
			Look: "pxrun runs show " + w.Run, Remedy: remedy,
		})
		return
	}
	r.add(pve.Finding{
		Severity: pve.Info, Check: "run", Subject: w.Run, Run: w.Run,
		Saw: fmt.Sprintf("run %s of %s (%s) has been running since %s",
			w.Run, w.Owner.Controller, w.Owner.Runbook, w.Owner.Since.Local().Format("2006-01-02 15:04 MST")),
		Look: "pxrun runs, on " + w.Owner.Controller, Remedy: "wait for the run to finish; if the run was killed, other runs can start two minutes later",
	})
}
