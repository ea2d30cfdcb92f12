//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inside runs a command of package patch as pct exec does: as root, and without an environment.
func (h *host) inside(c transport.Command) transport.Result {
	h.t.Helper()
	out, exit := h.try(shellescape.QuoteCommand(c.Argv))
	return transport.Result{Exit: exit, Stdout: []byte(out)}
}

func (h *host) refreshed() patch.State {
	h.t.Helper()
	r := h.inside(patch.Refresh("RUN"))
	state, err := patch.ParseState(r, "RUN")
	require.NoError(h.t, err)
	require.True(h.t, state.Current, "%v", state.Unreadable)
	return state
}

func (h *host) patched() (job patch.Installation) {
	h.t.Helper()
	require.NoError(h.t, patch.ParseDownload(h.inside(patch.Download())))
	require.NoError(h.t, patch.ParseStep(h.inside(patch.Start(time.Now().String()))))
	for range tries(2 * time.Minute) {
		var err error
		job, err = patch.ParseInstallation(h.inside(patch.Poll()))
		require.NoError(h.t, err)
		if job.Ended {
			break
		}
	}
	require.True(h.t, job.Ended)
	return job
}

// statusWithoutWrites fails the test if the read changes a file. The overlay's upper layers hold all that the host has written.
// Any reader of rpm's database touches SQLite's shared memory.
func (h *host) statusWithoutWrites() patch.State {
	h.t.Helper()
	const files = `find /.over /root /tmp -type f ! -name '*.sqlite-shm' -printf '%p %T@ %s\n' | sort`
	before := h.sh(files)
	state, err := patch.ParseStatus(h.inside(patch.Status()))
	require.NoError(h.t, err)
	assert.Equal(h.t, before, h.sh(files))
	return state
}

// aptHost has only its own packages and repository. apt copies archives from there, as it does from a server.
func aptHost(t *testing.T, files map[string]string) *host {
	t.Helper()
	all := map[string]string{"/etc/apt/sources.list": "deb [trusted=yes] copy:/srv/apt ./\n"}
	maps.Copy(all, files)
	return newHost(t, hostSpec{name: "app", files: all, setup: `rm -rf /etc/apt/sources.list.d /etc/apt/apt.conf.d/* /var/lib/apt /var/cache/apt /var/lib/dpkg
mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/lib/dpkg/updates /var/lib/dpkg/info; touch /var/lib/dpkg/status`})
}

func (h *host) installFirst(names string, packages ...string) {
	h.t.Helper()
	h.publish(packages...)
	h.sh("apt-get -qq update && apt-get -qq install " + names + " && apt-get clean")
}

// servicesNamed returns the services with a name, whatever their number.
func servicesNamed(all patch.Services, name string) patch.Services {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(unit string, _ patch.Service) bool {
		return !strings.HasPrefix(unit, strings.TrimSuffix(name, "1"))
	})
	return some
}

func TestRealSystemdJudgesAPatchedMachine(t *testing.T) {
	t.Parallel()
	const dir, enabled = "/etc/systemd/system/", "[Install]\nWantedBy=e2e.target\n"
	const sleeps = "[Service]\nExecStart=/bin/sleep infinity\n"
	h := aptHost(t, map[string]string{
		dir + "once.service":    sleeps + "Restart=always\nRestartSec=1\n" + enabled,
		dir + "loop.service":    "[Service]\nRestart=always\nRestartSec=3\nExecStart=/bin/sh -c 'test -e /run/new && sleep 2 || exec sleep infinity'\n" + enabled,
		dir + "slow.service":    sleeps + "ExecStartPre=/bin/sh -c '! test -e /run/new || sleep 12'\n" + enabled,
		dir + "exports.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/test ! -e /run/new\n" + enabled,
		dir + "agent-1.service": sleeps + enabled,
		dir + "idle.service":    sleeps + enabled,
		dir + "idle.socket":     "[Socket]\nListenStream=/run/idle.sock\n",
		dir + "stopped.service": sleeps + enabled,
	})
	h.sh("systemctl enable --now once loop slow exports agent-1; systemctl start idle.socket idle stopped; systemctl kill loop")
	h.installFirst("app", "Package: app\nVersion: 1")
	require.Eventually(t, func() bool { return h.sh("systemctl show -P NRestarts,SubState loop") == "1\nrunning\n" }, time.Minute, 100*time.Millisecond)

	h.publish("Package: app\nVersion: 2")
	h.refreshed()
	require.False(t, h.patched().Disturbed(), "an update that touches no service needs no watch")
	require.NoError(t, patch.ParseStep(h.inside(patch.Finish("RUN", true))))

	h.publish("Package: app\nVersion: 3\n--\n" + `touch /run/new; cd ` + dir + `
systemctl kill once idle stopped; systemctl restart loop; systemctl restart --no-block slow; systemctl restart exports || true
systemctl disable --now agent-1; mv agent-1.service agent-2.service; systemctl daemon-reload; systemctl enable --now agent-2`)
	h.refreshed()
	require.NoError(t, h.patched().Failure)

	// Each service gets the verdict of a machine that has no other.
	const healthy, broken, waits = "healthy", "broken", "waits"
	want := map[string]string{"once": healthy, "loop": broken, "slow": healthy, "exports": broken, "agent-1": healthy, "idle": healthy, "stopped": broken}
	watches, verdicts, wasBroken := map[string]*patch.Watch{}, map[string]string{}, map[string]bool{}
	for name := range want {
		watches[name] = &patch.Watch{}
	}
	deadline := time.Now().Add(2 * time.Minute)
	for now := range time.Tick(2 * time.Second) {
		o, err := patch.ParseObservation(h.inside(patch.Observe()))
		require.NoError(t, err)
		before, present := o.Before, o.Now
		for name, watch := range watches {
			o.Before, o.Now = servicesNamed(before, name), servicesNamed(present, name)
			require.Equal(t, patch.Active, o.Before[name+".service"].Phase, name)
			switch err := watch.Judge(o, now); {
			case err == nil:
				verdicts[name] = healthy
				delete(watches, name)
			case errors.Is(err, patch.ErrBroken):
				verdicts[name], wasBroken[name] = broken, true
			default:
				verdicts[name] = waits
			}
		}
		if maps.Equal(want, verdicts) || now.After(deadline) {
			break
		}
	}
	require.Equal(t, want, verdicts)
	require.Equal(t, map[string]bool{"loop": true, "exports": true, "stopped": true}, wasBroken)
}

func TestRealAptIsPatched(t *testing.T) {
	t.Parallel()
	h := aptHost(t, map[string]string{"/etc/systemd/system/web.service": "[Service]\nExecStart=/usr/local/bin/web infinity\n"})
	require.NotNil(t, h.statusWithoutWrites().Unreadable, "there are no lists")
	first := func(name string) string { return "Package: " + name + "\nVersion: 1" }
	h.installFirst("tool pinned plugin phased agent libold", first("tool"), first("pinned"), first("plugin"), first("phased"), first("agent"), first("libold"))
	h.sh("apt-mark hold pinned; cp /bin/sleep /usr/local/bin/web; systemctl start web; touch /var/cache/apt/archives/own_1_all.deb")
	h.publish("Package: tool\nVersion: 2\nDepends: libtool\n--\nrm /usr/local/bin/web; cp /bin/sleep /usr/local/bin/web; touch /run/reboot-required", first("libtool"),
		"Package: pinned\nVersion: 2", "Package: plugin\nVersion: 2\nDepends: pinned (>= 2)", "Package: phased\nVersion: 2\nPhased-Update-Percentage: 0",
		"Package: agent\nVersion: 2\nDepends: libnew", first("libnew")+"\nConflicts: libold")
	update := func(name string) patch.Package { return patch.Package{Name: name, From: "1", To: "2"} }
	want := patch.Pending{
		Updates: []patch.Package{{Name: "libtool", To: "1"}, update("tool")}, Held: []patch.Package{update("pinned"), update("plugin")},
		Phased: []patch.Package{update("phased")}, KeptBack: []patch.Package{update("agent")},
	}
	require.Equal(t, want, h.refreshed().Pending)
	h.sh("rm -f /var/cache/apt/*.bin")
	require.Equal(t, want, h.statusWithoutWrites().Pending)

	h.sh("mv /srv/apt/tool_2_all.deb /srv")
	require.Equal(t, patch.DownloadFailed, patch.ReasonOf(patch.ParseDownload(h.inside(patch.Download()))))
	h.sh("mv /srv/tool_2_all.deb /srv/apt")
	job := h.patched()
	require.NoError(t, job.Failure)
	require.Equal(t, want.Updates, job.Packages)
	require.Equal(t, []string{"web"}, job.Outdated)
	require.True(t, job.NeedsReboot)
	require.Contains(t, h.sh("ls /var/cache/apt/archives"), "tool_2")
	require.NoError(t, patch.ParseStep(h.inside(patch.Finish("RUN", true))))
	require.Equal(t, "/var/cache/apt/archives/own_1_all.deb\n", h.sh("find /var/cache/apt/archives -name '*.deb'"))
	state := h.statusWithoutWrites()
	require.Equal(t, patch.KeptBack, patch.ReasonOf(state.Shortfall()))
	require.WithinDuration(t, time.Now(), state.PatchedAt, time.Hour)

	h.sh("echo 'deb [trusted=yes] http://127.0.0.1:1/gone ./' >>/etc/apt/sources.list; echo 'Acquire::Retries 0;' >/etc/apt/apt.conf.d/once")
	h.sh("touch -d '9 days ago' /var/lib/apt/lists")
	state, err := patch.ParseState(h.inside(patch.Refresh("RUN")), "RUN")
	require.Equal(t, patch.DeadRepository, patch.ReasonOf(err), err)
	require.Greater(t, state.ListAge, 8*24*time.Hour)
}

func TestRealDpkgFailsAndIsRepaired(t *testing.T) {
	t.Parallel()
	h := aptHost(t, nil)
	h.installFirst("app", "Package: app\nVersion: 1")

	// The update needs more space than the disk has.
	h.sh(`mkdir -p /usr/share/big /tmp/big/DEBIAN /tmp/big/usr/share/big; mount -t tmpfs -o size=64k tmpfs /usr/share/big; cd /tmp/big
dpkg-deb -f /srv/apt/app_1_all.deb | sed 's/^Version.*/Version: 2/' >DEBIAN/control; head -c 1M /dev/zero >usr/share/big/data
dpkg-deb -Znone -b . /srv/apt >/dev/null; cd /srv/apt; rm Release; apt-ftparchive packages . >Packages; apt-ftparchive release . >Release`)
	h.refreshed()
	job := h.patched()
	require.Equal(t, patch.DiskFull, patch.ReasonOf(job.Failure), job.Failure)
	require.False(t, job.Changed)

	h.publish("Package: app\nVersion: 3\n--\necho no database; exit 1")
	h.refreshed()
	job = h.patched()
	require.ErrorIs(t, job.Failure, patch.ErrBroken)
	require.ErrorContains(t, job.Failure, "no database")
	require.Equal(t, []string{"app"}, job.Unfinished)

	// dpkg is killed in this script, once.
	h.publish("Package: app\nVersion: 4\n--\ntest -e /run/killed || { touch /run/killed; systemctl kill -s KILL pxrun-upgrade; sleep 20; }")
	h.refreshed()
	job = h.patched()
	require.True(t, job.Lost && job.Changed)
	require.NotErrorIs(t, job.Failure, patch.ErrBroken)
	out, _ := h.try("apt-get -y --download-only upgrade")
	require.Contains(t, out, "dpkg was interrupted")

	require.Equal(t, []string{"app"}, h.refreshed().Unfinished)
	job = h.patched()
	require.NoError(t, job.Failure)
	require.Equal(t, []patch.Package{{Name: "app", From: "1", To: "4"}}, job.Packages)
	require.Empty(t, h.sh("dpkg --audit"))
}

// publishRPMs builds packages into the host's repository. Each is "NAME VERSION", then further tags, then scriptlets after a line "--".
func (h *host) publishRPMs(packages ...string) {
	h.t.Helper()
	h.sh("mkdir -p /tmp/specs /srv/rpm")
	for i, p := range packages {
		tags, scripts, _ := strings.Cut(p, "\n--\n")
		head, more, _ := strings.Cut(tags, "\n")
		name, version, _ := strings.Cut(head, " ")
		h.write(fmt.Sprintf("/tmp/specs/%d.spec", i), fmt.Sprintf(
			"Name: %s\nVersion: %s\nRelease: 1\nSummary: test\nLicense: MIT\nBuildArch: noarch\n%s\n%%description\n%%files\n%s\n", name, version, more, scripts))
	}
	h.sh(`rpmbuild --quiet -bb -D '_topdir /tmp/rpm' -D '_rpmdir /srv/rpm' -D '__spec_install_post :' /tmp/specs/*.spec && rm -r /tmp/specs && createrepo_c -q /srv/rpm`)
}

func TestRealDnfIsPatched(t *testing.T) {
	t.Parallel()
	const long = "a-name-that-is-too-long-for-the-table-of-a-terminal-with-eighty-columns"
	h := newHost(t, hostSpec{name: "app", setup: "rm /etc/debian_version", files: map[string]string{
		"/etc/rpm/macros":           "%_dbpath /var/lib/rpm\n",
		"/etc/dnf/vars/releasever":  "9\n",
		"/etc/dnf/dnf.conf":         "[main]\nbest=True\nskip_if_unavailable=True\n",
		"/etc/yum.repos.d/own.repo": "[own]\nname=own\nbaseurl=file:///srv/rpm\ngpgcheck=0\n",
		"/srv/updateinfo.xml": `<updates><update type="security" status="final"><id>SA-1</id><title>tool</title><pkglist><collection>
<package name="tool" epoch="0" version="2" release="1" arch="noarch"><filename>tool-2-1.noarch.rpm</filename></package></collection></pkglist></update></updates>`,
	}})
	h.publishRPMs("tool 1", "pinned 1", "plugin 1", "agent 1", long+" 1")
	h.sh("rpm -i /srv/rpm/noarch/*.rpm; echo excludepkgs=pinned >>/etc/dnf/dnf.conf")
	require.NotNil(t, h.statusWithoutWrites().Unreadable, "there are no lists")
	h.publishRPMs("tool 2\nRequires: libtool", "libtool 1", "pinned 2", "plugin 2\nRequires: pinned >= 2", "agent 2\nRequires: missing", long+" 2")
	h.sh("modifyrepo_c /srv/updateinfo.xml /srv/rpm/repodata")
	update := func(name string) patch.Package { return patch.Package{Name: name, From: "1-1", To: "2-1"} }
	want := patch.Pending{
		Updates: []patch.Package{update(long), {Name: "libtool", To: "1-1"}, {Name: "tool", From: "1-1", To: "2-1", Security: true}},
		Held:    []patch.Package{update("pinned"), update("plugin")}, KeptBack: []patch.Package{update("agent")},
	}
	require.Equal(t, want, h.refreshed().Pending)
	require.Equal(t, want, h.statusWithoutWrites().Pending)

	h.sh("mv /srv/rpm/noarch/tool-2-1.noarch.rpm /srv")
	require.Equal(t, patch.DownloadFailed, patch.ReasonOf(patch.ParseDownload(h.inside(patch.Download()))))
	h.sh("mv /srv/tool-2-1.noarch.rpm /srv/rpm/noarch")
	job := h.patched()
	require.NoError(t, job.Failure)
	require.Equal(t, []patch.Package{update(long), {Name: "libtool", To: "1-1"}, update("tool")}, job.Packages)
	require.NoError(t, patch.ParseStep(h.inside(patch.Finish("RUN", true))))

	h.publishRPMs("tool 3\n--\n%post -p <lua>\nerror('no database')")
	h.refreshed()
	require.ErrorIs(t, h.patched().Failure, patch.ErrBroken)
	require.Equal(t, "pxrun-exit=0\n", h.read("/run/pxrun-upgrade.exit"), "dnf itself reports a success")

	h.write("/etc/yum.repos.d/gone.repo", "[gone]\nname=gone\nbaseurl=file:///srv/gone\nskip_if_unavailable=True\n")
	_, err := patch.ParseState(h.inside(patch.Refresh("RUN")), "RUN")
	require.Equal(t, patch.DeadRepository, patch.ReasonOf(err), err)
	require.ErrorContains(t, h.statusWithoutWrites().Shortfall(), "gone")
}
