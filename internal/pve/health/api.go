package health

import (
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/function"
)

// deadAPI reports an API that fails although its services run. Only ReadWithMaintenance tries the API: as a gate, this
// finding would refuse the update or rollback that repairs it.
func (r *Report) deadAPI(n Node) {
	api := function.Named(function.API)
	if len(n.ServiceFindings(api.Units)) > 0 || !n.Mounted {
		return
	}
	if result := function.ResultOf(api.Name, n.answers); result.Failure != "" && !result.Unclear {
		r.add(pve.Finding{
			Severity: pve.Critical, Node: n.Host, Check: function.Check, Subject: api.Name,
			Saw: "the API does not work: " + result.Failure, Look: api.Look,
			Remedy: "fix the cause, then: systemctl restart pvedaemon pveproxy",
		})
	}
}
