package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// UpdateFile is the record of an update that has not reached all nodes of its cluster. Its field "open" has the
// incidents that stop it, and that hold other clusters too.
const UpdateFile = "/etc/pve/priv/pxrun-update.json"

var updateRead = read("h_update", `sh -c '`+frame.ReadIfPresent+`' sh `+UpdateFile)

// UpdateFileContent is the content of UpdateFile; empty if the file is missing or was not read.
func (s Snapshot) UpdateFileContent() []byte {
	if s.shared < 0 || len(s.Nodes) == 0 {
		return nil
	}
	return s.Nodes[s.shared].answers.Text(updateRead.Name)
}

// openIncidents reports what keeps an update from going on.
func (r *Report) openIncidents(s Snapshot) {
	var update struct {
		Open []struct {
			Name    string `json:"name"`
			Node    string `json:"node"`
			What    string `json:"what"`
			WayBack bool   `json:"way_back"`
		} `json:"open"`
	}
	_ = json.Unmarshal(s.UpdateFileContent(), &update) // the upgrade reports a damaged record
	for _, i := range update.Open {
		if slices.Contains(s.Resolved, i.Name) {
			continue
		}
		problem := checks.Parse(i.Name, i.Node)
		if f, lasts := lists.Find(r.Findings, func(f pve.Finding) bool { return f.Problem().Name() == problem.Name() }); lasts {
			problem = f.Problem()
		}
		remedy := "find the cause"
		if i.WayBack && !checks.OfCeph(problem.Name()) {
			remedy += ". To roll back the update: pxrun apply rollback"
		}
		remedy += "\nIf the update is not the cause, see: pxrun explain " + problem.Name()
		r.add(pve.Finding{
			Severity: pve.Warning, Check: "incidents", Fault: problem, Brief: strings.TrimPrefix(i.Node+": "+i.What, ": "),
			Saw:  fmt.Sprintf("the incident %s stops the upgrade: %s", problem.Name(), i.What),
			Look: "cat " + UpdateFile, Remedy: remedy,
		})
	}
}

// withholdRollback keeps a rollback out of the advice for the nodes if only Ceph has a fault.
func (r *Report) withholdRollback() {
	faults := lists.Filter(r.Findings, func(f pve.Finding) bool {
		return f.Degraded || f.Severity == pve.Critical || f.Check == "incidents" || f.Check == "units"
	})
	if len(faults) == 0 || slices.ContainsFunc(faults, func(f pve.Finding) bool { return !checks.OfCeph(f.Problem().Name()) }) {
		return
	}
	for i := range r.States {
		r.States[i].OnlyCephFails = true
	}
	for i, f := range r.Findings {
		if f.Check == "service" && f.Run != "" {
			r.Findings[i].Remedy = r.States.Of(f.Node).Advice()
		}
	}
}

// PausedByError reports whether QEMU has stopped the VM.
func (g Guest) PausedByError() bool { return pve.PausedByError(g.Status) }
