package fleet

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestResumeAddsOnlyWhatTheRecordLacks(t *testing.T) {
	site := controller.Request{Files: []string{"/srv/site"}, Vars: []string{"token=abc", "size=2"}, VarFiles: []string{"/etc/a.hcl", "/etc/b.hcl"}}
	require.Zero(t, resumeRequest(site, journal.Meta{Vars: map[string]string{"size": "1"}}))
	require.Equal(t, controller.Request{Files: site.Files, Vars: site.Vars[:1], VarFiles: site.VarFiles[1:]},
		resumeRequest(site, journal.Meta{Remote: &journal.Remote{}, Withheld: []string{"--var token"}, Unconfirmed: []string{"--var-file b.hcl"}}))
}

func TestResumeKeepsTheLimitOfAFailedResume(t *testing.T) {
	run := journal.Meta{Resumed: []journal.Resumption{{Limit: []string{"!pve3"}}}}
	require.Equal(t, []string{"!pve3"}, resumeRequest(controller.Request{}, run).Place.Limit)
}

func TestRedactedCopiesNestedValues(t *testing.T) {
	f := &Fleet{cfg: Config{Controller: &controller.Controller{Secrets: secret.NewRedactor(secret.New("critical"))}}}
	value := func(text string) map[string]any {
		return map[string]any{"all": []*Cluster{nil, {Health: HealthCritical, Summary: text, Read: time.Unix(1, 0)}}}
	}
	original := value("critical")
	require.Equal(t, value(secret.Masked), redacted(f, original))
	require.Equal(t, value("critical"), original)
}

func TestOnlyPlansThatAreDoneExpire(t *testing.T) {
	f := &Fleet{cfg: Config{Controller: &controller.Controller{Now: func() time.Time { return time.Unix(10, 0) }}}}
	fresh, starting := Plan{State: PlanReady, Expires: time.Unix(11, 0)}, Plan{State: PlanStarting}
	f.plans.all = []*heldPlan{{Plan: Plan{State: PlanReady, Expires: time.Unix(10, 0)}}, {Plan: starting}, {Plan: fresh}}
	f.expirePlans()
	require.Equal(t, []Plan{fresh, starting}, f.Plans())
}
