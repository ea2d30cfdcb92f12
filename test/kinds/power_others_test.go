package kinds_test

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// beside runs a command on another controller. The result waits for its end, and gives its exit code and output.
func (p *plant) beside(args ...string) func() (int, string) {
	other := &site{t: p.t, lab: p.lab, dir: p.dir, home: p.home, env: []string{"PXRUN_STATE_DIR=" + p.t.TempDir()}}
	var code int
	var out string
	done := make(chan struct{})
	p.pipes.Go(func() {
		defer other.pipes.Wait()
		defer close(done)
		code, out = other.run(append(args, "-i", p.dir)...)
	})
	return func() (int, string) { <-done; p.t.Log(out); return code, out }
}

func (p *plant) backAgain() {
	p.t.Helper()
	p.switchOn(p.nodes...)
	p.apply(0, "cluster_start")
	p.asBefore()
}

// restartAfter restarts a node when only one guest is left. The node takes a while to go, and answers meanwhile.
func (p *plant) restartAfter(guest int, node string) {
	p.shellOn(node, `printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\nExecStop=/bin/sleep 30\n' >/etc/systemd/system/slow.service
systemctl daemon-reload; systemctl start slow`)
	p.pipes.Go(func() {
		for !slices.Equal(slices.Collect(maps.Keys(p.lab.Guests().Places())), []int{guest}) {
			if p.lab.Clock().Sleep(p.t.Context(), time.Second) != nil {
				return
			}
		}
		p.lab.Machine(node).Shutdown(true)
	})
}

func TestOtherRunsGiveWayToADeadline(t *testing.T) {
	onPlant(t, 2, nil, func(p *plant) {
		p.declare("task \"command\" \"long\" { run = \"sleep 60\" }\ntask \"command\" \"next\" { run = \"touch /root/late\" }")
		p.fault(lab.Fault{Kind: "guest-deaf", Value: "100"})
		earlier := p.beside("apply", "site", "--auto-approve")
		p.pass(5 * time.Second)
		limit := time.Now().Add(3 * time.Minute)
		stop := p.beside("apply", "cluster_stop", "--arg", "deadline=3m")
		_, out := earlier()
		require.Contains(p.t, out, "is powering off under a deadline")
		_, out = p.run("apply", "site", "-i", p.dir, "--auto-approve")
		require.Contains(p.t, out, "is powering off under a deadline")
		p.shell("[ ! -e /root/late ]")
		stop()
		p.offBy(limit)
	})
}

func TestANodeThatIsLeftOnFailsTheStop(t *testing.T) {
	onPlant(t, 2, nil, func(p *plant) {
		p.write("site.hcl", strings.Replace(p.inventory, `node "pve2"`, `# node "pve2"`, 1))
		out := p.apply(engine.ExitPartly, "cluster_stop", "deadline=1m")
		require.Contains(p.t, out, "the power-off command did not reach pve2")
		require.NotContains(p.t, out, "forced to stop", "guests outlast their share, but not the time of all")
		p.offBy(time.Now().Add(time.Minute), "pve2")
		p.switchOn("pve1")
		p.pass(time.Minute)
		require.Contains(p.t, p.expect(engine.ExitInvalid, "resume", "-i", p.dir, "--auto-approve"), "no run to resume")
	})
}

func TestScenarioADeadlineMeetsOtherWork(t *testing.T) {
	stop := []string{"apply", "cluster_stop", "--arg", "deadline=5m"}
	for name, story := range map[string]func(p *plant, limit time.Time){
		"a node reboots with its order": func(p *plant, limit time.Time) {
			p.fault(lab.Fault{Kind: "guest-deaf", Value: "100"})
			defer time.AfterFunc(10*time.Second, func() { p.lab.Machine("pve2").Shutdown(true) }).Stop()
			p.apply(0, "cluster_stop", "deadline=5m")
			p.offBy(limit)
		},
		"a node reboots as the run ends": func(p *plant, limit time.Time) {
			p.restartAfter(100, "pve2")
			require.Contains(p.t, p.apply(0, "cluster_stop", "deadline=5m"), "pve2 rebooted during the stop")
			p.offBy(limit)
		},
		"a node reboots as a planned stop ends": func(p *plant, _ time.Time) {
			p.shellOn("pve2", "qm set 101 --onboot 0; qm set 103 --onboot 0")
			p.restartAfter(100, "pve2")
			require.Contains(p.t, p.apply(engine.ExitPartly, "cluster_stop"), "pve2 is rebooting")
		},
		"a node is booting": func(p *plant, limit time.Time) {
			p.lab.Machine("pve2").PowerOff()
			p.switchOn("pve2")
			p.apply(0, "cluster_stop", "deadline=5m")
			p.offBy(limit)
		},
		"apt runs": func(p *plant, limit time.Time) {
			p.fault(lab.Fault{Kind: "dpkg-lock", Target: "pve1"})
			p.shell(`systemd-run sh -c 'apt-get -o DPkg::Lock::Timeout=120 -y dist-upgrade; touch /root/ended'`)
			p.apply(0, "cluster_stop", "deadline=5m")
			p.pass(2 * time.Second)
			p.shellOn("pve2", "qm start 103")
			p.offBy(limit)
			record, err := p.lab.Machine("pve2").FS.ReadFile(power.File)
			require.NoError(p.t, err)
			require.NotContains(p.t, string(record), power.Hard, "a guest that starts late is asked, too")
			_, err = p.lab.Machine("pve1").FS.ReadFile("/root/ended")
			require.NoError(p.t, err)
		},
		"two stops at once": func(p *plant, limit time.Time) {
			for _, ended := range []func() (int, string){p.beside(stop...), p.beside(stop...)} {
				code, _ := ended()
				require.Zero(p.t, code)
			}
			p.offBy(limit)
			p.backAgain()
		},
		"the state folder cannot be written": func(p *plant, limit time.Time) {
			require.NoError(p.t, os.WriteFile(p.state(), nil, 0o600))
			_, rest, found := strings.Cut(p.apply(0, "cluster_stop", "deadline=5m"), "continuing with the journal in ")
			require.True(p.t, found)
			spare, _, _ := strings.Cut(rest, ":")
			require.Contains(p.t, spare, "pxrun-state-")
			require.NoError(p.t, os.RemoveAll(spare))
			p.offBy(limit)
		},
		"the power returns": func(p *plant, _ time.Time) {
			p.fault(lab.Fault{Kind: "guest-deaf", Value: "105"})
			ended := p.beside(stop...)
			p.pass(15 * time.Second)
			p.apply(0, "cluster_start")
			code, out := ended()
			require.Equal(p.t, engine.ExitFailed, code)
			require.Contains(p.t, out, "the power-off was cancelled")
			p.pass(5 * time.Minute)
			require.NotContains(p.t, p.seen, "-105")
			p.asBefore()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPlant(t, 2, nil, func(p *plant) { story(p, time.Now().Add(5*time.Minute)) })
		})
	}
}

// A rehearsal's nodes sleep faster than their clocks go.
func TestAnOrderCountsWhatItHasSlept(t *testing.T) {
	onPlant(t, 1, []fitting{func(spec *lab.Spec, _ *lab.Formed) { spec.Speed = 60 }}, func(p *plant) {
		p.apply(0, "cluster_stop")
		p.pass(2 * time.Minute)
		require.Empty(p.t, p.powered())
	})
}

func TestScenarioHAStatesSurviveAStop(t *testing.T) {
	onPlant(t, 3, []fitting{withHA}, func(p *plant) {
		p.shell(`ha-manager add vm:100 --state ignored; ha-manager add ct:105 --state disabled; ha-manager add vm:106 --state stopped
qm create 107 --net0 virtio,bridge=vmbr9; ha-manager add vm:107 --max_restart 0 --max_relocate 0`)
		p.pass(2 * time.Minute)
		p.shell("ha-manager status | grep vm:107 | grep error; cp /etc/pve/ha/resources.cfg /root/before")
		p.ran = p.lab.Guests().Places()
		require.Contains(p.t, p.apply(engine.ExitRefused, "cluster_stop", "last=[999]"), "guest 999, which does not exist")
		p.apply(0, "cluster_stop")
		p.offBy(time.Now().Add(2 * time.Minute))
		p.switchOn(p.nodes...)
		p.apply(0, "cluster_start")
		require.Equal(p.t, p.ran, p.lab.Guests().Places())
		p.shell("cmp /etc/pve/ha/resources.cfg /root/before")
	})
}
