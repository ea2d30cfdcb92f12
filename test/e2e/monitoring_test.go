//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// monitor is Debian's Prometheus or Alertmanager on a host. The controller reaches it at url.
type monitor struct {
	host      *host
	unit, url string
}

// startAlertmanager starts an Alertmanager that tells nobody.
func startAlertmanager(h *host) monitor {
	h.t.Helper()
	h.write("/etc/alertmanager-e2e.yml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
	return startMonitor(h, "prometheus-alertmanager", 9093,
		"--config.file=/etc/alertmanager-e2e.yml --storage.path=/srv/alertmanager --cluster.listen-address=")
}

// startPrometheus starts a Prometheus that scrapes nothing. It sends its alerts to the host's Alertmanager, if one runs.
func startPrometheus(h *host, rules ...string) monitor {
	h.t.Helper()
	h.write("/etc/prometheus-e2e.yml", fmt.Sprintf(`
global: {evaluation_interval: 200ms}
rule_files: [/etc/rules-e2e.yml]
alerting: {alertmanagers: [{static_configs: [{targets: ["%s:9093"]}]}]}
`, h.address))
	writeAlertRules(h, rules)
	// The first alert may be sent before the Alertmanager is known.
	return startMonitor(h, "prometheus", 9090,
		"--config.file=/etc/prometheus-e2e.yml --storage.tsdb.path=/srv/prometheus --rules.alert.resend-delay=1s")
}

func writeAlertRules(h *host, rules []string) {
	h.write("/etc/rules-e2e.yml", "groups: [{name: e2e, rules: ["+strings.Join(rules, ", ")+"]}]\n")
}

func startMonitor(h *host, program string, port int, flags string) monitor {
	h.t.Helper()
	address := fmt.Sprintf("%s:%d", h.address, port)
	m := monitor{host: h, unit: program + "-e2e", url: "http://" + address}
	h.sh(fmt.Sprintf("systemd-run --quiet --unit=%s %s --web.listen-address=%s %s", m.unit, program, address, flags))
	m.await("/-/ready", "")
	return m
}

// setRules replaces the rules of a Prometheus.
func (m monitor) setRules(rules ...string) {
	writeAlertRules(m.host, rules)
	m.host.sh("systemctl kill --signal=HUP " + m.unit)
}

// await reads a path, without pxrun, until the answer holds the words. It returns that answer.
func (m monitor) await(path, words string) (body string) {
	m.host.t.Helper()
	const fetch = `python3 -c 'import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())' '%s'`
	for range tries(time.Minute) {
		var exit int
		body, exit = m.host.try(fmt.Sprintf(fetch, m.url+path))
		if exit == 0 && strings.Contains(body, words) {
			return body
		}
	}
	require.FailNow(m.host.t, "no such answer", "%s%s never said %q:\n%s", m.url, path, words, body)
	return ""
}

func TestGateOfPrometheus(t *testing.T) {
	t.Parallel()
	const (
		watchdog = `{alert: Watchdog, expr: vector(1)}`
		firing   = `{alert: DiskFull, expr: vector(1), labels: {severity: critical, instance: pve1}}`
		pending  = `{alert: Hot, expr: vector(1), for: 1h}`
	)
	hosts := newHosts(t, "mon")
	a := newAdmin(t, hosts...)
	alertmanager := startAlertmanager(hosts[0])
	prometheus := startPrometheus(hosts[0], watchdog, firing, pending)
	prometheus.await("/api/v1/alerts", "Hot")
	apply := func(of monitor, within, args string) []string {
		a.site(hosts, fmt.Sprintf(`
runbook "r" {
  hosts = host.mon
  task "gate" "quiet" {
    script = "pxrun:prometheus_alerts"
    http   = true
    within = %q
    args   = { url = %q, %s }
  }
}
`, within, of.url, args))
		return []string{"apply", "site.hcl", "--auto-approve"}
	}
	ask := func(args string) result { return a.pxrun(apply(prometheus, "0s", args)...) }
	ask("").exits(6).says("DiskFull on pve1").hides("Watchdog", "Hot")
	ask(`labels = "severity!=critical"`).exits(0).says(well)
	ask(`ignore = "DiskFull", pending = "true"`).exits(6).says("Hot (pending)")
	a.pxrun(apply(alertmanager, "0s", "")...).exits(6).says("check url")

	waiting := a.start(apply(prometheus, "2m", "")...)
	waiting.await("retrying")
	prometheus.setRules(watchdog, pending)
	waiting.end().exits(0)

	hosts[0].sh("systemctl stop " + prometheus.unit)
	ask("").exits(6).says("cannot be read")
}
