//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"al.essio.dev/pkg/shellescape"
	"filippo.io/age"
	"github.com/stretchr/testify/require"
)

// newTimerHost starts a host that has pxrun, a user alice, and timers that also fire as soon as they start.
func newTimerHost(t *testing.T) *host {
	t.Helper()
	h := newHost(t, hostSpec{name: "ctl", setup: "useradd -m alice; mkdir -m 700 /etc/keys", files: map[string]string{
		"/etc/sudoers.d/alice":                                 "alice ALL=(ALL) NOPASSWD: ALL\n",
		"/etc/systemd/system/pxrun-schedule-.timer.d/now.conf": "[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n",
	}})
	program, err := os.ReadFile(land.binary)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(h.path("/usr/local/bin/pxrun"), program, 0o755))
	h.sh("mount --make-rshared /") // as outside containers; credentials need it
	return h
}

// typed runs a command line on the host.
func (h *host) typed(line string) result {
	h.t.Helper()
	out, exit := h.try(line)
	h.t.Logf("$ %s\n%s", line, out)
	return result{t: h.t, line: line, stdout: out, exit: exit}
}

func (h *host) until(condition string) {
	h.t.Helper()
	h.sh("timeout 25 sh -c " + shellescape.Quote("until "+condition+"; do sleep 0.1; done"))
}

// dueSite has a schedule that is due now. Its first task lasts until /root/go is there; the second writes content.
func dueSite(app *host, content string) string {
	return fmt.Sprintf(`
host "app" { address = %q }
runbook "work" {
  hosts = host.app
  task "command" "first" { run = "touch /root/begun; until [ -e /root/go ]; do sleep 0.1; done; touch /root/finished" }
  task "file" "second" {
    path    = "/root/second"
    content = %q
  }
}
schedule "night" {
  runbook  = runbook.work
  cron     = "%s * * *"
  timezone = "UTC"
}
`, app.address, content, time.Now().UTC().Format("4 15"))
}

const serviceIsIdle = `[ -z "$(systemctl list-units --no-legend --state=activating,deactivating 'pxrun-*.service')" ]`

func TestScheduleIsInstalledAndSurvivesAnUpgradeOfPxrun(t *testing.T) {
	t.Parallel()
	ctl := newTimerHost(t)
	app := newHost(t, hostSpec{name: "app", setup: "useradd -m -p '*' ops; cp -r /root/.ssh /home/ops; chown -R ops /home/ops"})
	const folder = `/srv/a "b" 100%h $HOME it's \n;`
	require.NoError(t, os.Mkdir(ctl.path(folder), 0o755))
	const blocks = `
ssh {
  user = "ops"
  become {}
}
secret "token" { env = "TOKEN" }
secret "sealed" { age_file = "sealed.age" }
`
	writeSite := func() { ctl.write(folder+"/site.hcl", dueSite(app, "${secret.token} ${secret.sealed}")+blocks) }
	writeSite()
	identity, err := age.GenerateX25519Identity() //nolint:staticcheck // the kind that users have
	require.NoError(t, err)
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, identity.Recipient())
	require.NoError(t, err)
	io.WriteString(w, "sealed-word")
	require.NoError(t, w.Close())
	ctl.write(folder+"/sealed.age", sealed.String())
	ctl.write("/etc/keys/age 100%", identity.String())
	ctl.write("/etc/keys/ssh", land.key.private)
	ctl.sh("printf token-word | systemd-creds encrypt --with-key=host --name=secret.token - /etc/keys/token")
	alice := func(line string) result {
		t.Helper()
		return ctl.typed("cd " + shellescape.Quote(folder) + " && runuser -u alice -- " + line)
	}

	alice("pxrun validate").exits(0).says("no timer was found", "night")
	alice("pxrun schedule install").exits(3).says("use sudo")
	alice("sudo TOKEN=mine pxrun schedule install").exits(3).says("user alice", "TOKEN is not set", "no age identity", "--credential secret.NAME", "nothing was installed")
	alice("sudo pxrun schedule install --encrypted-credential other=/etc/keys/token").exits(1).says("cannot load a credential")
	install := "sudo pxrun schedule install --encrypted-credential secret.token=/etc/keys/token --credential 'age-identity=/etc/keys/age 100%'"
	alice(install).exits(1).says("failed host app: host key", "/home/alice/.ssh/known_hosts")
	ctl.write("/etc/ssh/ssh_config", "StrictHostKeyChecking accept-new\n")
	alice(install).exits(1).says("cannot accept a new host key")
	ctl.write("/etc/ssh/ssh_known_hosts", app.knownHosts())
	alice(install).exits(1).says("--credential ssh-key=FILE")
	install += " --credential ssh-key=/etc/keys/ssh"
	alice(install).exits(1).says("NOPASSWD")
	require.Empty(t, ctl.sh("find /run /etc/systemd -name 'pxrun-schedule-[!.]*' -type f"))
	app.write("/etc/sudoers.d/ops", "ops ALL=(ALL) NOPASSWD: ALL\n")
	writeSite()
	alice(install).exits(0).says("ok state on app", "ok schedule night", "Installed and started").hides("-word")
	unit := strings.TrimSpace(ctl.sh("basename /etc/systemd/system/pxrun-*.service"))
	require.NotRegexp(t, "-word|KEY", ctl.sh("systemctl cat "+unit))
	ctl.typed("systemd-analyze security --offline=true --threshold=20 /etc/systemd/system/" + unit).exits(0)
	ctl.typed("systemctl show -p TimersCalendar 'pxrun-*.timer'").says("*:*:00 UTC")
	alice("pxrun validate site.hcl").exits(0).hides("no timer")

	app.until("test -e /root/begun")
	ctl.sh("cd /usr/local/bin && cp pxrun pxrun.new && mv pxrun.new pxrun")
	alice("sudo pxrun schedule install -i site.hcl --max-runs 2").exits(0).says(strings.TrimSuffix(unit, "service") + "timer")
	ctl.typed("systemctl restart " + unit).says("refused")
	alice("sudo pxrun schedule uninstall").exits(1).says("a run is in progress")
	app.write("/root/go", "")
	ctl.until(serviceIsIdle)
	require.Equal(t, "token-word sealed-word", app.read("/root/second"))
	ctl.typed("systemctl show -p Result " + unit).says("success")
	alice("env -i /usr/local/bin/pxrun runs").exits(0).says("work", "changed")

	alice("pxrun validate").exits(0).says("no timer")
	alice("sudo pxrun schedule uninstall").exits(0).says("Removed")
	require.Empty(t, ctl.sh("find /run/systemd/system /etc/systemd -name 'pxrun-schedule-[!.]*'; find /home/alice ! -user alice"))
}

func TestScheduleServiceFinishesItsChangeWhenStopped(t *testing.T) {
	t.Parallel()
	ctl, app := newTimerHost(t), newHost(t, hostSpec{name: "app"})
	ctl.write("/etc/ssh/ssh_known_hosts", app.knownHosts())
	ctl.write("/etc/keys/ssh", land.key.private)
	ctl.write("/srv/site.hcl", dueSite(app, "done"))
	ctl.write("/srv/other.hcl", strings.Replace(dueSite(app, "done"), "  cron", "  enabled = false\n  cron", 1))
	withAgent := func(line string) result {
		return ctl.typed("chmod 600 /etc/keys/ssh; ssh-agent sh -c 'ssh-add -q /etc/keys/ssh; " + line + "'")
	}
	withAgent("pxrun schedule check -i /srv/site.hcl --here").exits(0)
	withAgent("pxrun schedule check -i /srv/site.hcl").exits(1).says("a timer has no SSH agent")
	withAgent("pxrun schedule check -i /srv/site.hcl --cron --user alice").exits(1).says("a timer has no SSH agent", "/home/alice/.local")

	ctl.sh("cp /etc/keys/ssh /root/.ssh/id_ed25519")
	ctl.write("/root/.ssh/config", "Host app\n ProxyCommand ssh -F none -W 127.0.0.1:22 "+app.address+"\n")
	ctl.typed("pxrun schedule install -i /srv/other.hcl").exits(0)
	ctl.write("/srv/site.hcl", dueSite(app, "done"))
	ctl.typed("pxrun schedule install -i /srv/site.hcl").exits(0)
	require.Equal(t, "active\nactive\n", ctl.sh("systemctl is-active 'pxrun-*.timer'"))

	app.until("test -e /root/begun")
	ctl.sh("systemctl stop 'pxrun-*.timer'; systemctl stop --no-block 'pxrun-*.service'")
	ctl.until("grep -rq 'shutting down' /root/.local/state/pxrun/runs")
	app.write("/root/go", "")
	ctl.until(serviceIsIdle)
	require.FileExists(t, app.path("/root/finished"))
	require.NoFileExists(t, app.path("/root/second"))
	ctl.typed("runuser -u alice -- sudo pxrun schedule pause night -i /srv/site.hcl").exits(0).says("alice@ctl")
	ctl.sh("grep -rq handed_over /root/.local/state/pxrun/runs")

	// The hosts of a test share a kernel, so this schedule restarts its own machine.
	ctl.write("/srv/own.hcl", strings.Replace(dueSite(app, "done"), "  task", "  task \"reboot\" \"restart\" {}\n  task", 1))
	ctl.typed("pxrun schedule check -i /srv/own.hcl").exits(0).says("can be planned")

	ctl.sh(`for u in /etc/systemd/system/pxrun-*.service; do mkdir $u.d; printf '[Service]\nInaccessiblePaths=/srv\n' >$u.d/override.conf; done`)
	ctl.typed("pxrun schedule check -i /srv/site.hcl").exits(3).says("failed files")
}
