package health

import (
	"fmt"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/detach"
)

// jobs tells of long commands that runs have started on a node and not taken the results of.
func (r *Report) jobs(n Node) {
	text, err := n.text("h_jobs")
	if err != nil {
		return
	}
	list := detach.ParseList(text)
	if len(list) == 0 {
		return
	}
	if r.Jobs == nil {
		r.Jobs = map[string][]detach.Left{}
	}
	r.Jobs[n.Host] = list
	for _, j := range list {
		f := pve.Finding{
			Severity: pve.Info, Node: n.Host, Check: "jobs", Look: "systemctl status " + j.Unit,
			Remedy: "pxrun resume " + j.Run + " reattaches to the job, but this is not needed if a run is already waiting for the job",
		}
		f.Run = j.Run
		f.Subject = j.Unit
		what := j.Name
		if what == "" {
			what = j.Unit
		}
		switch j.State {
		case "running":
			f.Saw = fmt.Sprintf("the job %q of run %s is running", what, j.Run)
		case "done":
			f.Saw = fmt.Sprintf("the job %q of run %s exited with status %d, and no run has collected its result", what, j.Run, j.Exit)
			f.Look = "tail /run/pxrun/" + j.Unit + "/out"
			f.Remedy = "pxrun resume " + j.Run + " collects the result; pxrun release " + n.Host + " discards the result. A reboot of the node also discards it"
		default:
			f.Saw = fmt.Sprintf("the job %q of run %s was killed", what, j.Run)
			f.Look = "journalctl -u " + j.Unit
			f.Remedy = "pxrun resume " + j.Run + " starts the job again; a reboot of the node removes the job"
		}
		r.add(f)
	}
}
