package kinds_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

const joinTasks = `
task "cluster_create" "form" {}
task "node_join" "members" {
  nodes = cluster.lab.nodes
  via   = cluster.lab.pve1
}
`

const cephTasks = joinTasks + `
task "ceph_init" "storage" {
  network    = "192.0.2.0/24"
  version    = "squid"
  repository = "no-subscription"
  pool "vm" {
    storage   = true
    pg_num    = 8
    autoscale = "off"
  }
  fs "cephfs" {
    pg_num    = 8
    autoscale = "off"
  }
}
task "vm" "database" {
  id     = 200
  node   = "pve1"
  memory = "1G"
  disk "scsi0" {
    storage = "vm"
    size    = "1G"
  }
}
task "ha_resource" "runs" { resources = ["vm:200"] }
`

// watcher is output that is acted on as it comes.
type watcher struct {
	testkit.Transcript
	on   func(text string)
	turn sync.Mutex
}

func (w *watcher) Write(p []byte) (int, error) {
	w.turn.Lock()
	defer w.turn.Unlock()
	if w.on != nil {
		w.on(string(p))
	}
	return w.Transcript.Write(p)
}

// watched is run with somebody who reads along. stop ends the run at once.
func (s *site) watched(modules module.Registry, on func(text string, stop func()), args ...string) (int, string) {
	var signals chan<- os.Signal
	ended := make(chan struct{})
	defer close(ended)
	stop := func() {
		s.pipes.Go(func() {
			for range 2 {
				select {
				case signals <- os.Interrupt:
				case <-ended:
				}
			}
		})
	}
	out := &watcher{}
	if on != nil {
		out.on = func(text string) { on(text, stop) }
	}
	defer labkit.Limit(s.t)()
	code := judged.Main(s.t, append(args, "-i", s.dir), cli.Streams{
		Modules: modules, In: strings.NewReader(""), Out: out, Err: out, Home: s.home, Now: time.Now, Dial: s.dial,
		Signals: func(to chan<- os.Signal) func() { signals = to; return func() {} },
		Environ: []string{"USER=ann", "PXRUN_STATE_DIR=" + s.state()}, PollPause: s.pollPause(),
	}, s.lab)
	return code, out.String()
}

// answer gives the open question an answer, from another process.
func (s *site) answer(flags ...string) {
	s.pipes.Go(func() {
		for range 100 {
			if code, _ := s.watched(builtIn, nil, append([]string{"approve"}, flags...)...); code == 0 {
				return
			}
			<-time.After(time.Second)
		}
	})
}

func (s *site) hostKey(node string) (line, fingerprint string) {
	text, err := s.lab.Machine(node).FS.ReadFile("/etc/ssh/ssh_host_ed25519_key.pub")
	require.NoError(s.t, err)
	key, _, _, _, err := ssh.ParseAuthorizedKey(text)
	require.NoError(s.t, err)
	return strings.Fields(string(text))[1], ssh.FingerprintSHA256(key)
}

func (s *site) knownHosts() string {
	text, err := os.ReadFile(filepath.Join(s.home, ".ssh", "known_hosts"))
	require.NoError(s.t, err)
	return string(text)
}

func (s *site) clusterFile(name string) string {
	text, _ := s.lab.Machine("pve3").FS.ReadFile("/etc/pve/" + name)
	return string(text)
}

func (s *site) strike(kind, node string) (undo func()) {
	id, err := s.lab.AddFault(lab.Fault{Kind: kind, Target: node})
	require.NoError(s.t, err)
	<-time.After(time.Minute)
	return func() { require.NoError(s.t, s.lab.ClearFault(id)) }
}

// newCephSite applies cephTasks to fresh nodes with one disk each.
func newCephSite(t *testing.T, nodes int) *site {
	s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	spec := lab.Spec{Seed: 1, Common: &common}
	s.inventory = fmt.Sprintf("cluster \"lab\" {\nssh { identity_file = %q }\n", s.key())
	for i := 1; i <= nodes; i++ {
		h := lab.HostSpec{Name: fmt.Sprint("pve", i), Address: fmt.Sprint("192.0.2.", 10+i), PVE: "9.1.8", Disks: []disk.Spec{{ID: fmt.Sprint("ata-D", i)}}}
		spec.Hosts = append(spec.Hosts, h)
		s.inventory += fmt.Sprintf("node %q {\naddress = %q\nosds = [{ device = \"/dev/disk/by-id/ata-D%d\" }]\n}\n", h.Name, h.Address, i)
	}
	s.inventory += "}\n"
	var err error
	s.lab, err = lab.New(spec)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(s.key(), s.lab.ClientKey(), 0o600))
	var known []byte
	for _, h := range spec.Hosts {
		key, _ := s.hostKey(h.Name)
		known = fmt.Appendf(known, "%s ssh-ed25519 %s\n", h.Address, key)
	}
	require.NoError(t, os.Mkdir(filepath.Join(s.home, ".ssh"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(s.home, ".ssh", "known_hosts"), known, 0o600))
	s.declare(cephTasks)
	s.expect(0, "apply", "site", "-i", s.dir, "--auto-approve")
	<-time.After(30 * time.Second) // the last pool becomes active
	return s
}

var (
	changeDone = regexp.MustCompile(`"type":"change_done".*?"id":"([^"]+)"`)
	failures   = regexp.MustCompile(`"error":"(\\.|[^"])*"`)
)

const installNow = "install Proxmox VE on the new machine now"

// The founder is replaced while it runs. The run is cut after every change, and two controllers take turns.
func TestScenarioReplacementIsCutAfterEveryChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCephSite(t, 3)
		defer s.close()
		s.shell("ha-manager rules add node-affinity home --resources vm:200 --nodes pve1:2,pve2:1,pve3:1")
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", guest.Spec{ID: 300, MemoryMiB: 512}))
		oldKey, _ := s.hostKey("pve1")
		homes := []string{s.home, t.TempDir()}
		require.NoError(t, os.CopyFS(filepath.Join(homes[1], ".ssh"), os.DirFS(filepath.Join(s.home, ".ssh"))))

		var asked, made []string
		installed, cuts := false, 0
		args := []string{"apply", "replace_node", "--arg", "node=pve1", "--arg", "policy=migrate_with_disks", "--auto-approve", "--json"}
		for ; ; cuts++ {
			require.Less(t, cuts, 40, made)
			s.home = homes[cuts/2%2]
			cut := false
			code, out := s.watched(builtIn, func(text string, stop func()) {
				switch done := changeDone.FindStringSubmatch(text); {
				case cut:
				case strings.Contains(text, installNow) && !installed:
					installed, cut = true, true
					require.NoError(t, s.lab.Reinstall("pve1"))
					stop()
				case strings.Contains(text, `"type":"paused"`):
					asked = append(asked, text)
					s.answer()
				case done != nil && !slices.Contains(made, done[1]):
					made, cut = append(made, done[1]), true
					stop()
				}
			}, args...)
			if code == 0 {
				break
			}
			require.True(t, cut, "after %v: exit %d\n%s", made, code, failures.FindAllString(out, -1))
			args = []string{"resume", "--auto-approve", "--json"}
		}
		require.Greater(t, cuts, 12)

		newKey, fingerprint := s.hostKey("pve1")
		require.Len(t, asked, 2)
		require.Contains(t, asked[0], fingerprint)
		require.Contains(t, asked[1], "/dev/sdb with osd.")
		for _, s.home = range homes {
			require.Contains(t, s.knownHosts(), newKey)
			require.NotContains(t, s.knownHosts(), oldKey)
		}
		require.Contains(t, s.clusterFile("ha/rules.cfg"), "pve1:2")
		require.NotEmpty(t, s.clusterFile("nodes/pve2/qemu-server/300.conf")+s.clusterFile("nodes/pve3/qemu-server/300.conf"))
		s.shell(`ceph -s | grep -q HEALTH_OK; ceph mon stat | grep -q "3 mons"; test -d /var/lib/ceph/osd/ceph-*; ! ha-manager status | grep -q maintenance`)
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "No changes")
		require.NotContains(t, s.expect(0, "release", "-i", s.dir), "pve1")

		out := s.expect(6, "apply", "replace_node", "--arg", "node=pve1", "--auto-approve", "-i", s.dir)
		require.Contains(t, out, "has already replaced this node")
		require.Contains(t, s.expect(0, "plan", "replace_node", "--arg", "node=pve1", "--arg", "again="+fingerprint, "-i", s.dir), "power pve1 off")
	})
}

func TestScenarioADeadNodeOfFourIsReplacedAfterCephHasRebalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCephSite(t, 4)
		defer s.close()
		s.shell("qm create 300 --scsi0 vm:1")
		_, err := s.lab.AddFault(lab.Fault{Kind: "mon-name", Target: "pve1", Value: "alpha"})
		require.NoError(t, err)
		s.strike("power-off", "pve1")

		// The machine was reinstalled before anybody thought of pxrun.
		require.NoError(t, s.lab.Reinstall("pve1"))
		_, fingerprint := s.hostKey("pve1")
		args := []string{"apply", "replace_node", "--arg", "node=pve1", "--arg", "wipe_osds=true", "--auto-approve", "-i", s.dir}
		require.Contains(t, s.expect(6, args...), fingerprint)
		out := s.expect(0, append(args, "--arg", "fingerprint="+fingerprint)...)
		require.Contains(t, out, "once the other hosts hold every replica")
		require.Contains(t, out, "move the config of vm 300")
		s.shell(`ceph -s | grep -q HEALTH_OK; ceph osd stat | grep -q "4 up"; grep -q '"300"' /etc/pve/.vmlist`)
		require.NotContains(t, s.clusterFile("ceph.conf"), "mon.alpha")
	})
}

func TestADeadNodeIsReplacedOnlyByAConfirmedNewMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		// A module of the site has the name of a new built-in one.
		s.inventory += `runbook "replacement" {` + "\n" + `task "command" "own" { run = "false" }` + "\n}\n"
		s.declare(joinTasks + `task "pool" "tenants" {}`)
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: 300, MemoryMiB: 512}))
		s.shell(`echo 'scsi1: local-lvm:vm-300-disk-1,size=1G' >>/etc/pve/nodes/pve2/qemu-server/300.conf
printf 'local: 100-0\n\ttarget pve2\n\tschedule yearly\n' >/etc/pve/replication.cfg`)
		powerOn := s.strike("power-off", "pve2")
		args := []string{"apply", "replace_node", "--arg", "node=pve2", "--auto-approve", "-i", s.dir}
		require.Contains(t, s.expect(6, args...), "abandon='[300]'")
		require.Contains(t, s.expect(3, append(slices.Clone(args), "--arg", "runbook=form")...), `no runbook "form"`)
		args = append(args, "--arg", "abandon=[300]", "--arg", "install_within=5m")

		s.expect(5, args...)
		require.Contains(t, s.clusterFile("nodes/pve2/abandoned-vm-300.conf"), "vm-300-disk-1")
		require.Contains(t, s.clusterFile("replication.cfg"), "disable")
		powerOn()
		require.Contains(t, s.expect(1, args...), "it is the old system")

		require.NoError(t, s.lab.Reinstall("pve2"))
		rejected, rejectedKey := s.hostKey("pve2")
		code, out := s.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, `"type":"paused"`) {
				s.answer("--reject")
			}
		}, append(slices.Clone(args), "--json")...)
		require.NotZero(t, code)
		require.Contains(t, out, "its host key is not confirmed yet")
		require.Contains(t, out, rejectedKey+" is not confirmed")
		require.NotContains(t, s.knownHosts(), rejected)

		// A saved plan has not shown what the site does, so that is asked too.
		require.NoError(t, s.lab.Reinstall("pve2"))
		saved, questions := filepath.Join(s.home, "saved.plan"), 0
		s.expect(0, "plan", "replace_node", "--arg", "node=pve2", "-i", s.dir, "-o", saved)
		code, out = s.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, "To confirm") {
				questions++
				s.answer()
			}
		}, "apply", saved)
		require.Zero(t, code, out)
		require.Equal(t, 2, questions, out)
		require.Contains(t, s.clusterFile("corosync.conf"), "name: pve2")
		require.Contains(t, s.clusterFile("user.cfg"), "pool:tenants:")
		require.NotContains(t, s.clusterFile("replication.cfg"), "disable")
	})
}

func TestOnlyTheConfirmedKeyIsTrustedAndAPinnedOneIsForThePerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		s.declare(joinTasks)
		s.strike("power-off", "pve2")
		args := []string{"apply", "replace_node", "--arg", "node=pve2", "--arg", "install_within=1m", "--auto-approve", "-i", s.dir}
		s.expect(5, args...)
		old, _ := s.hostKey("pve2")

		// Another machine takes the address while the question is open.
		require.NoError(t, s.lab.Reinstall("pve2"))
		questions := 0
		_, out := s.watched(builtIn, func(text string, _ func()) {
			if !strings.Contains(text, "To confirm") {
				return
			}
			questions++
			if questions > 1 {
				s.answer("--reject")
				return
			}
			require.NoError(t, s.lab.Reinstall("pve2"))
			s.answer()
		}, args...)
		key, fingerprint := s.hostKey("pve2")
		require.Contains(t, out, fingerprint+" is not confirmed")
		require.NotContains(t, s.knownHosts(), key)

		s.inventory = strings.Replace(s.inventory, `{ address = "192.0.2.12" }`, "{\naddress = \"192.0.2.12\"\nhost_key = \"ssh-ed25519 "+old+"\"\n}", 1)
		s.declare(joinTasks)
		_, out = s.run(append(args, "--arg", "fingerprint="+fingerprint)...)
		require.Contains(t, out, `write host_key = "ssh-ed25519 `+key)
		s.inventory = strings.Replace(s.inventory, old, key, 1)
		s.declare(joinTasks)
		s.expect(0, "resume", "--auto-approve", "--accept-changes", "-i", s.dir)
		require.Contains(t, s.clusterFile("corosync.conf"), "name: pve2")
	})
}
