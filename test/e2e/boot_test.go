//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSystemdIsAskedAboutTheNextBoot(t *testing.T) {
	t.Parallel()
	const dir, install = "/etc/systemd/system/", "[Install]\nWantedBy=e2e.target\n"
	h := newHost(t, hostSpec{name: "app", files: map[string]string{
		dir + "web.service":                         webUnit + "Alias=www.service\n",
		dir + "web.socket":                          "[Unit]\nDefaultDependencies=no\n[Socket]\nListenStream=/run/web.sock\n" + install,
		dir + "loop.service":                        "[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nExecStart=/bin/sh -c 'sleep 1; exit 1'\n",
		dir + "never.service":                       "[Unit]\nConditionPathExists=/nowhere\n[Service]\nExecStart=/bin/sleep infinity\n" + install,
		"/usr/local/lib/systemd/system/lib.service": "[Service]\nExecStart=/bin/sleep infinity\n",
	}})
	a := newAdmin(t, h)
	service := func(name, line string) {
		a.site([]*host{h}, "runbook \"r\" {\n hosts = host.app\n task \"service\" \"s\" {\n name = \""+name+"\"\n"+line+"\n }\n}\n")
	}
	onDisk := func(name string) string {
		out, _ := h.try("systemctl is-enabled " + name)
		return strings.TrimSpace(out)
	}
	h.sh("systemctl enable --runtime web; systemctl mask --runtime lib")
	service("www", "enabled = true")
	a.apply()
	require.Equal(t, "enabled", onDisk("web"))
	h.sh("systemctl disable --runtime web; systemctl show web >/dev/null; rm " + dir + "e2e.target.wants/web.service " + dir + "www.service")
	service("web", "enabled = true")
	a.apply()
	require.Equal(t, "enabled", onDisk("web"))

	h.sh("systemctl enable --now web.socket")
	service("web", "enabled = false")
	a.pxrun("apply", "site.hcl", "--auto-approve").says("started by web.socket")

	service("lib", "masked = true")
	a.apply()
	require.Equal(t, "masked", onDisk("lib"))
	service("lib", "masked = false")
	a.apply()
	require.Equal(t, "static", onDisk("lib"))

	h.sh("systemctl enable never") // systemd forgets a stopped unit that nothing refers to
	service("never", `state = "started"`)
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("a condition is not met")
	service("loop", `state = "started"`)
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(1).says("crash loop")
	a.pxrun("plan", "site.hcl", "--detailed-exitcode").exits(2)
}

func TestWhatIsOnAndCannotWorkIsAFinding(t *testing.T) {
	t.Parallel()
	const dir = "/etc/systemd/system/"
	h := newHost(t, hostSpec{name: "app", files: map[string]string{
		dir + "web.service":                        webUnit + "[Unit]\nRequires=db.service\n",
		"/usr/local/lib/systemd/system/db.service": "[Service]\nExecStart=/bin/sleep infinity\n",
		dir + "job.service":                        webUnit,
		dir + "job.timer":                          "[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=e2e.target\n",
	}})
	a := newAdmin(t, h)
	a.site([]*host{h}, `
runbook "r" {
  hosts = host.app
  task "service" "units" {
    for_each = { web = true, job = false, "job.timer" = true }
    name     = each.key
    enabled  = each.value
    state    = each.value ? "started" : "stopped"
  }
  task "account" "ann" {
    name     = "ann"
    ssh_keys = ["`+strings.TrimSpace(land.key.public)+`"]
  }
}
`)
	a.apply()
	h.sh("chage -E 2999-01-01 ann")
	a.pxrun("drift", "site.hcl").exits(0)
	h.sh("systemctl mask db; chage -E 2020-01-01 ann")
	a.pxrun("drift", "site.hcl").exits(2).says("web.service cannot start at boot: it requires db.service", "account ann has expired")
	h.sh("systemctl unmask db; sed -i /ExecStart/d " + dir + "web.service; systemctl daemon-reload")
	a.pxrun("drift", "site.hcl").exits(2).says("its file has an error")
}

func TestSystemdSysctlIsAskedForItsFiles(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "app"})
	a := newAdmin(t, h)
	now := strings.TrimSpace(h.sh("sysctl -n vm.swappiness")) // a host cannot change it
	a.site([]*host{h}, "runbook \"r\" {\n hosts = host.app\n task \"sysctl\" \"s\" { values = { \"vm.swappiness\" = "+now+" } }\n}\n")
	a.apply()
	h.sh("mkdir -p /run/sysctl.d; echo -vm/swappiness=199 >/run/sysctl.d/zzz.conf")
	a.pxrun("plan", "site.hcl").says("vm.swappiness is overridden", "/run/sysctl.d/zzz.conf")
	h.sh("ln -s /dev/null /etc/sysctl.d/zzz.conf")
	require.NotContains(t, a.pxrun("plan", "site.hcl").exits(0).text(), "overridden")
}
