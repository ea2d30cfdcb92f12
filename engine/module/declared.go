package module

import (
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Claim returns an object of the task's cluster, on which the task can make claims.
func Claim(t Target, id, name string) claim.Object { return t.Tasks().Sheet().Object(id, name) }

// ClaimOnHost is Claim for an object of the task's host.
func ClaimOnHost(t Target, name string) claim.Object { return Claim(t, t.Host().Name+": "+name, name) }

// ClaimGuest is Claim for a VM or container.
func ClaimGuest(t Target, id any) claim.Object {
	return Claim(t, fmt.Sprint("/guests/", id), fmt.Sprint("guest ", id))
}

// RefuseAsFinding reports a refusal as a finding, and returns the refusal. If the plan only compares the cluster with the site,
// the finding is sufficient and the result is nil.
func RefuseAsFinding(t Target, subject string, state finding.State, r *Refusal) error {
	t.Output().Found(finding.Finding{Subject: subject, Host: r.Host, State: state, Text: subject + ": " + r.Saw, Fix: r.Fix})
	if t.Situation().Comparing {
		return nil
	}
	return r
}

// SurveyOf prepares the survey for a task. It returns a refusal if the site's other runbooks are not known.
func SurveyOf(t Target, conn transport.Conn) (rights.Survey, error) {
	declared := t.Tasks().SiteTasks()
	if declared == nil {
		return rights.Survey{}, &Refusal{
			Gate: "revoke undeclared access", Saw: "this run cannot read all of the site's declarations",
			Fix: "put the task into one of the site's HCL runbooks",
		}
	}
	return rights.Survey{Host: t.Host(), Conn: conn, Inventory: t.Site(), Declared: declared, Everything: true}, nil
}

// ReportDoubt reports a finding for a right that is not revoked because a runbook may declare it.
func ReportDoubt(t Target, host string, r rights.Right, holder string) {
	revoke := `ignore_runbooks = ["` + r.Doubt + `"] revokes it`
	taskPath := t.Situation().Step
	if strings.HasPrefix(taskPath, r.Doubt+"/") { // a task cannot ignore its own runbook
		revoke = "a separate task for this access can revoke it"
	}
	t.Output().Found(finding.Finding{
		Subject: r.Object, Host: host, State: finding.Pending, Text: r.Line() + ", so it is not revoked",
		Fix: `keep = ["` + holder + `"] accepts this access, and ` + revoke,
	})
}
