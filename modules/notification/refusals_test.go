package notification

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/require"
)

// onVersion8 is a node of Proxmox VE 8 without targets and matchers.
func onVersion8(t *testing.T) *reconcile.Session {
	target := canned.New(t, canned.Says("/notifications/", "[]"), canned.Says("/version", `{"version":"8.4.1"}`)).Target
	return &reconcile.Session{Node: "pve1", Conn: target.Conns["pve1"], Target: target}
}

func creating(values object.Values) reconcile.Step {
	return reconcile.Step{Action: module.Create, Want: object.Object{Key: "new", Values: values}}
}

func TestWhichMetricServersAreRefused(t *testing.T) {
	for _, c := range []struct{ kind, name, value, want string }{
		{"influxdb", "bucket", "pve", ""},
		{"influxdb", "bucket", "zürich", "is not ASCII"},
		{"influxdb", "port", "", "server or port is missing"},
		{"influxdb", "influxdbproto", "udp", "the protocol is UDP"},
		{"opentelemetry", "port", "4318", "pve1 runs Proxmox VE 8.4.1"},
	} {
		step := creating(object.Values{"server": "metrics.example", "port": "8086", "influxdbproto": "https"})
		step.Want.Values[c.name] = c.value
		step.Want.Secrets = map[string][]secret.String{"token": {secret.New("token")}}
		testkit.Refused(t, checkMetricServer(t.Context(), onVersion8(t), metricArgs{Type: c.kind}, step), c.want)
	}
}

func TestAMatchersExpressionMustBeValid(t *testing.T) {
	for rule, want := range map[string]string{
		"regex:type=(a|b)": "",
		"exact:type=(a":    "",
		"regex:type=(a":    "a valid regular expression",
	} {
		step := creating(object.Values{"match-field": rule})
		testkit.Refused(t, checkMatcher(t.Context(), onVersion8(t), matcherArgs{}, step), want)
	}
}

func TestAMailTargetNeedsARecipient(t *testing.T) {
	for to, want := range map[string]string{"ops@example.com": "", "": "the target has no recipient"} {
		step := creating(object.Values{"type": "sendmail", "mailto": to})
		testkit.Refused(t, checkTarget(t.Context(), onVersion8(t), targetArgs{}, step), want)
	}
}

func TestAnSMTPPasswordCanBeRemoved(t *testing.T) {
	const relay = `{"name":"relay","type":"smtp","server":"mail.example","from-address":"a@example.com","mailto":["b@example.com"]}`
	const private = "priv/notifications.cfg"
	canned.Table{
		"stored":     {Given: canned.Exits(private, 1, "", ""), Does: "delete.password"},
		"gone":       {Given: canned.Says(private, ""), Plans: canned.Nothing},
		"unreadable": {Given: canned.Exits(private, 2, "", ""), Broken: "check for the password"},
	}.Run(t, target(), `name = "relay"; remove = ["password"]`,
		canned.Says("get /cluster/notifications/", "["+relay+"]"), canned.Says("get .*/relay", relay), canned.Says("/matchers", "[]"))
}

func TestTheReadOfARemovedPasswordIsAnnounced(t *testing.T) {
	m, cluster := target(), canned.New(t).Target
	require.Empty(t, m.Probes(cluster, testkit.Args(t, m, "")))
	probes := m.Probes(cluster, testkit.Args(t, m, `remove = ["password"]`))
	require.Contains(t, probes, module.Probe{Host: "pve2", Command: lacksPassword("web")})
}
