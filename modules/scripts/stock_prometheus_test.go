package scripts_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

const noAlerts = `{"status": "success", "data": {"alerts": []}}`

const someAlerts = `{"status": "success", "data": {"alerts": [
	{"state": "firing", "labels": {"alertname": "Watchdog"}},
	{"state": "firing", "labels": {"alertname": "DiskFull", "severity": "critical", "instance": "pve-1:9100"}},
	{"state": "firing", "labels": {"alertname": "Slow", "severity": "warning", "team": "web"}},
	{"state": "pending", "labels": {"alertname": "Hot", "severity": "page"}}]}}`

func TestTheGateOfPrometheus(t *testing.T) {
	const cut = -1
	for name, c := range map[string]struct {
		args, body, login, want string
		health                  string // of the only rule; without it, the server does not list its rules
		status                  int
	}{
		"quiet":         {body: noAlerts, want: "^pass: Prometheus has no alerts$"},
		"restarted":     {health: "unknown", body: noAlerts, want: "retry: .* not evaluated the rule DiskFull"},
		"evaluated":     {health: "ok", body: noAlerts, want: "^pass"},
		"ignored rule":  {health: "unknown", args: `ignore = "Disk*"`, body: noAlerts, want: "^pass"},
		"firing":        {want: "retry: Prometheus has alerts: DiskFull on pve-1:9100, Slow$"},
		"pending":       {args: `pending = "true", labels = "severity=page"`, want: `retry: .*: Hot \(pending\)$`},
		"ignored":       {args: `ignore = "Disk*, Slow"`, want: "^pass: .*[(]4 ignored"},
		"alternatives":  {args: `labels = "severity = page | warning"`, want: "retry: .*: Slow$"},
		"missing label": {args: `labels = "team!=web, instance=\"pve-1:*\""`, want: "retry: .*: DiskFull on pve-1:9100$"},
		"whole values":  {args: `labels = "severity=crit"`, want: "^pass"},
		"PromQL":        {args: `labels = "severity=~crit.*"`, want: "labels: write NAME=VALUE"},
		"no comma":      {args: `labels = "severity=warning team=web"`, want: "labels: write NAME=VALUE"},
		"no boolean":    {args: `pending = "yes"`, want: "pending must be true or false"},
		"token":         {args: `token = "t"`, login: "Bearer s3cret-token", want: "retry: Prometheus has alerts"},
		"basic":         {args: `token = "t", scheme = "Basic"`, login: "Basic s3cret-token", want: "retry: Prometheus has alerts"},
		"no login":      {login: "Bearer s3cret-token", want: "fail: .* 401: check token"},
		"starting":      {status: 503, want: "retry: .* status 503"},
		"cut":           {status: cut, want: "retry: .* cannot be read"},
		"wrong path":    {status: 404, want: "fail: .* 404: check url"},
		"login page":    {body: "<html>", want: "fail: .* list of alerts"},
		"Alertmanager":  {body: `{"status": "success", "data": []}`, want: "fail: .* list of alerts"},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case c.health != "" && r.URL.Path == "/api/v1/rules":
					fmt.Fprintf(w, `{"status": "success", "data": {"groups": [{"rules": [{"name": "DiskFull", "health": %q}]}]}}`, c.health)
				case c.status == cut:
					panic(http.ErrAbortHandler)
				case r.URL.Path != "/api/v1/alerts":
					http.NotFound(w, r)
				case r.Header.Get("Authorization") != c.login:
					w.WriteHeader(http.StatusUnauthorized)
				default:
					w.WriteHeader(cmp.Or(c.status, http.StatusOK))
					io.WriteString(w, cmp.Or(c.body, someAlerts))
				}
			}))
			defer server.Close()
			pve1, gate := target(t), labkit.Only(t, scripts.All(), "gate")
			pve1.Performs = true
			_, err := gate.Plan(t.Context(), pve1, testkit.Args(t, gate, fmt.Sprintf(`
				script  = "pxrun:prometheus_alerts"
				http    = true
				within  = "0s"
				secrets = { t = secret.token }
				args    = { url = "%s/", %s }`, server.URL, c.args)))
			said := "pass: " + pve1.Records()[0].(module.Reading).Saw
			if err != nil {
				var refusal *module.Refusal
				require.ErrorAs(t, err, &refusal)
				said = outcomeOf(err) + ": " + refusal.Saw
			}
			require.Regexp(t, c.want, said)
		})
	}
}
