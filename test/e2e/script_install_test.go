//go:build e2e

package e2e

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The package prints while it is configured, so a closed pipe would fail it as surely as a signal.
func TestAScriptsInstallationIsNeverKilled(t *testing.T) {
	t.Parallel()
	h, a := debian(t)
	h.publish("Package: e2e-slow\nVersion: 1\n--\n" +
		"touch /run/begun; until [ -e /run/go ]; do echo out; echo err >&2; sleep 0.1; done; echo configured >>/run/log")
	h.sh("apt-get update -qq")
	a.site([]*host{h}, "")
	const apt, dpkg = "apt-get -y install e2e-slow | cat", "dpkg -E -i /srv/apt/*.deb"
	for _, tt := range []struct {
		install, timeout, says string
		end                    func(p *process)
	}{
		{dpkg, "8s", "installation is still in progress (dpkg", func(*process) {}},
		{dpkg, "1h", "", func(p *process) { p.Process.Kill() }},
		{dpkg, "1h", "connection lost", func(*process) { h.cutSessions() }},
		{apt, "1h", "installation is still in progress (apt-get", func(p *process) {
			p.Process.Signal(syscall.SIGINT)
			p.Process.Signal(syscall.SIGTERM)
		}},
	} {
		h.sh("dpkg --purge e2e-slow; rm -f /run/begun /run/go /run/log")
		h.write("/root/work", tt.install)
		a.write("s.lua", fmt.Sprintf(`host("app"):run("sh /root/work", {timeout = %q})`, tt.timeout))
		p := a.start("run", "s.lua", "-i", "site.hcl", "--auto-approve")
		h.awaitFile("/run/begun")
		tt.end(p)
		p.end().says(tt.says)

		p = a.start("resume", "--auto-approve")
		p.await("package installation is still running")
		h.write("/run/go", "")
		p.end().exits(0)
		require.Equal(t, "configured\n", h.read("/run/log"))
		require.Equal(t, "installed", h.sh("dpkg-query -W -f '${db:Status-Status}' e2e-slow"))
	}
}

// sshd passes no signal on to root, so a kill takes its time. This installation begins once the time-out has passed.
func TestALateInstallationIsSparedAndHoldsTheUndoBack(t *testing.T) {
	t.Parallel()
	h, a := debian(t)
	h.publish("Package: e2e-slow\nVersion: 1\n--\nuntil [ -e /run/go ]; do sleep 0.1; done; echo configured >>/run/log")
	a.site([]*host{h}, "")
	a.write("s.lua", `undo.run(host("app"), "echo undone >>/run/log")
host("app"):run("sleep 3.5; dpkg -i /srv/apt/*.deb", {timeout = "3s"})`)
	p := a.start("run", "s.lua", "-i", "site.hcl", "--auto-approve")
	p.await("package installation is still running")
	h.write("/run/go", "")
	p.end().says("installation is still in progress (dpkg")
	require.Equal(t, "configured\nundone\n", h.read("/run/log"))
}
