package lab_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

const (
	sendAtOnce    = `$config->send("error", $name, $text, { type => '\''own'\'' })`
	shippedFolder = "/usr/share/pve-manager/templates/default"
)

func writeTemplates(folder string) string {
	return "mkdir -p " + folder + " && echo {{subject}} >" + folder + "/own-subject.txt.hbs && echo text >" + folder + "/own-body.txt.hbs && "
}

func notifyCall(call, template string) string {
	return `echo '{"subject": "a", "severity": "error"}' | perl -e '# send a notification` + "\n" + call + `' ` + template
}

func mailed(l *lab.Lab) bool {
	return slices.ContainsFunc(l.Machine("pve1").Journal(), func(e machine.Entry) bool { return e.Ident == "mail-to-root" })
}

func TestEachReleaseFindsAndRefusesTemplates(t *testing.T) {
	const queued = `PVE::Notify::error($name, $text)`
	byPath := writeTemplates("/run/t") + notifyCall(sendAtOnce, "/run/t/own")
	removed := writeTemplates(shippedFolder) + notifyCall(queued, "own") + " && rm " + shippedFolder + "/own-*"
	for _, tt := range []struct {
		pve, script            string
		refused, atOnce, later bool
	}{
		{pve: "8.4.1", script: byPath, atOnce: true, later: true},
		{pve: "9.2.11", script: byPath, atOnce: true, later: true},
		{pve: "9.3.1", script: byPath, refused: true},
		{pve: "9.3.1", script: writeTemplates("/run/t") + notifyCall(queued, "/run/t/own"), refused: true},
		{pve: "9.3.1", script: writeTemplates(shippedFolder) + notifyCall(sendAtOnce, "own"), atOnce: true, later: true},
		{pve: "8.4.1", script: writeTemplates("/etc/pve/notification-templates/default") + notifyCall(sendAtOnce, "own"), atOnce: true, later: true},
		{pve: "9.3.1", script: writeTemplates(shippedFolder) + "rm " + shippedFolder + "/own-body* && " + notifyCall(sendAtOnce, "own")},
		{pve: "9.3.1", script: writeTemplates(shippedFolder) + notifyCall(queued, "own"), later: true},
		{pve: "9.2.11", script: removed, atOnce: true, later: true},
		{pve: "9.3.1", script: removed},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, sh := upgradable(t, tt.pve, nil)
			out, code := sh(tt.script)
			require.Equal(t, tt.refused, code != 0, out)
			require.Equal(t, tt.atOnce, mailed(l), tt)
			require.NoError(t, l.Clock().Sleep(t.Context(), 6*time.Second))
			require.Equal(t, tt.later, mailed(l), tt)
		})
	}
}

func TestMatchersChooseTheMessages(t *testing.T) {
	const (
		isError = `{"match":{"type":"severity","severities":["error"]}}`
		isOwn   = `{"match":{"type":"field","field":"type","values":["own"]}}`
	)
	for options, want := range map[string]bool{
		"--match-severity info,error":                                   true,
		"--match-severity info --match-field exact:type=own":            false,
		"--match-severity info --match-field exact:type=own --mode any": true,
		"--match-field regex:hostname=^pve --invert-match 1":            false,
		"--match-field 'regex:job-id=.*'":                               false,
		"--invert-match 1":                                              true,
		"--disable 1":                                                   false,
		`--expression '{"all-of":[` + isError + `,` + isOwn + `]}'`:     true,
		`--expression '{"one-of":[` + isError + `,` + isOwn + `]}'`:     false,
	} {
		synctest.Test(t, func(t *testing.T) {
			l, sh := upgradable(t, "9.3.1", nil)
			out, code := sh("pvesh set /cluster/notifications/matchers/default-matcher --delete mode && " +
				"pvesh set /cluster/notifications/matchers/default-matcher " + options + " && " + writeTemplates(shippedFolder) + notifyCall(sendAtOnce, "own"))
			require.Zero(t, code, out)
			require.Equal(t, want, mailed(l), options)
		})
	}
}
