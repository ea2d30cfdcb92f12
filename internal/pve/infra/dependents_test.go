package infra

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

const (
	nasGuest    = "name: nas\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0"
	tankClient  = "scsi0: tank:101/vm-101-disk-0.raw"
	tankAtHost  = "server nas.lan 192.0.2.60"
	voteAtHost  = "qdevice 192.0.2.60 192.0.2.60"
	hostAnswer  = "address 192.0.2.60\naddress 10.0.0.60\nmac 02:00:00:00:00:60\nconnections\n"
	nfsStranger = "client 0 0 192.0.2.60:2049 192.0.2.77:801\n"
	voter       = "client 0 0 [::ffff:192.0.2.60]:5403 [::ffff:192.0.2.77]:40000\n"
)

// clusterAt has the guests nasGuest (100) and tankClient (101), and all three votes.
func clusterAt(t *testing.T, answer string) Cluster {
	locations, err := Parse("pve1", transport.Result{Stdout: []byte("own - 192.0.2.11\n" + answer)})
	require.NoError(t, err)
	members := []pve.QuorumMember{{ID: 1, Votes: 1}, {ID: 2, Votes: 1}}
	votes := func(id int) *pve.QuorumStatus {
		return &pve.QuorumStatus{NodeID: id, Quorate: true, Total: 3, Quorum: 2, Members: members, Device: &pve.QuorumDevice{Votes: 1}}
	}
	return Cluster{
		Name: "lab", Locations: locations, Coverage: Coverage{"pve1": Complete, "pve2": Complete}, Site: siteOf(nasGuest, tankClient),
		Votes: map[string]*pve.QuorumStatus{"pve1": votes(1), "pve2": votes(2)},
	}
}

// problemsOf gives Dependents the guests only if it asks for them, as its callers do.
func problemsOf(m Machine, clusters ...Cluster) []string {
	for i, c := range clusters {
		if !c.NeedsGuests(m) {
			clusters[i].Site, clusters[i].SiteErr = nil, nil
		}
	}
	return lists.Map(Dependents(m, clusters).Harms, func(h Harm) string { return h.Problem.Name() })
}

func TestDependentsOfAHost(t *testing.T) {
	const clients, vote, unread = "infrastructure:box:clients", "infrastructure:box:vote", "infrastructure:box:unread"
	oneNodeOff := func(_ *Machine, c *Cluster) {
		c.Votes["pve1"].Total, c.Coverage["pve2"] = 2, Silent
		delete(c.Votes, "pve2")
	}
	installs := func(m *Machine, _ *Cluster) { m.Installs = true }
	backsUp := func(_ *Machine, c *Cluster) {
		c.Site.Storages, c.Backups = storage.ParseStorages([]byte("pbs: vault\n\tserver nas.lan\n\tcontent backup\n")), []string{"vzdump on pve1"}
	}
	unreachable := func(_ *Machine, c *Cluster) {
		*c = Cluster{Name: "lab", Coverage: Coverage{"pve1": Silent}, VotesUnread: true}
	}
	type edits = []func(*Machine, *Cluster)
	for name, c := range map[string]struct {
		locations, answer string
		edits             edits
		want              string
	}{
		"an unrelated host":            {locations: "server nas.lan 192.0.2.9\nqdevice x 192.0.2.9", edits: edits{oneNodeOff}},
		"a gateway":                    {locations: "gateway - 192.0.2.60\ndns - 192.0.2.60"},
		"a storage":                    {locations: tankAtHost, want: clients},
		"a storage at another address": {locations: "server nas.lan 10.0.0.60", want: clients},
		"a storage behind a router":    {locations: "server nas.lan 10.9.9.9\nserver nas.lan 10.0.0.60 routed", want: clients},
		"a floating address":           {locations: "server nas.lan 10.0.0.1 10.0.0.1 dev vmbr0 lladdr 02:00:00:00:00:60 STALE", want: clients},
		"the same address elsewhere":   {locations: "server nas.lan 10.0.0.60 10.0.0.60 dev vmbr0 lladdr 02:00:00:00:00:99 STALE"},
		"an address of a node":         {locations: "server nas.lan 10.0.0.60\nown - 10.0.0.60"},
		"a name that does not resolve": {locations: "server box.lan -", want: clients, edits: edits{func(_ *Machine, c *Cluster) {
			c.Site.Storages = storage.ParseStorages([]byte("nfs: tank\n\tserver box.lan\n"))
		}}},
		"a stopped client": {locations: tankAtHost, edits: edits{func(_ *Machine, c *Cluster) { c.Site.Guests[1].Status = "stopped" }}},
		"a declared guest": {answer: "mac bc:24:11:00:00:01\n", want: clients, edits: edits{func(_ *Machine, c *Cluster) {
			c.Declared = map[int][]string{100: {"guest:101"}}
		}}},
		"a node of another cluster": {locations: tankAtHost, edits: edits{func(m *Machine, _ *Cluster) { m.Cluster = "other" }}, want: clients},
		"a monitor of another's Ceph": {locations: "monitor 192.0.2.70 192.0.2.60", edits: edits{func(_ *Machine, c *Cluster) {
			c.Site = siteOf("scsi0: pool:vm-100-disk-0")
		}}},
		"unreadable guests": {locations: tankAtHost, want: unread, edits: edits{func(_ *Machine, c *Cluster) { c.Site, c.SiteErr = nil, errors.New("hangs") }}},

		"a spare vote":            {locations: voteAtHost},
		"a needed vote":           {locations: voteAtHost, edits: edits{oneNodeOff}, want: vote},
		"a node that reboots too": {locations: voteAtHost, edits: edits{func(m *Machine, _ *Cluster) { m.Along = []string{"web", "pve2"} }}, want: vote},
		"quorum is already lost":  {locations: voteAtHost, edits: edits{oneNodeOff, func(_ *Machine, c *Cluster) { c.Votes["pve1"].Quorate = false }}},

		"an installation and a needed vote": {locations: voteAtHost, edits: edits{oneNodeOff, installs}, want: vote},
		"an installation on a NAS":          {locations: tankAtHost, edits: edits{oneNodeOff, installs}},

		"a running backup":       {locations: tankAtHost, edits: edits{backsUp}, want: "busy:box:backup"},
		"a backup to elsewhere":  {locations: "server nas.lan 192.0.2.9", edits: edits{backsUp}},
		"a garbage collection":   {answer: `tasks [{"worker_type":"garbage_collection","worker_id":"vault"}]`, want: "busy:box:backup_server"},
		"a console":              {answer: `tasks [{"worker_type":"termproxy","worker_id":null}]`},
		"unreadable tasks":       {answer: "tasks unread", want: "busy:box:backup_server"},
		"an update during tasks": {answer: `tasks [{"worker_type":"verify"}]`, edits: edits{installs}},

		"an unreachable cluster":           {edits: edits{unreachable}},
		"a stranger, and all nodes answer": {answer: nfsStranger + voter},
		"a stranger, and a silent node":    {answer: nfsStranger, edits: edits{oneNodeOff}, want: unread},
		"a known node, and a silent one":   {answer: "client 0 0 192.0.2.60:2049 192.0.2.11:801\n", edits: edits{oneNodeOff}},
		"a voter, and no votes":            {answer: voter, edits: edits{unreachable}, want: unread},
		"no connections, and no nodes":     {edits: edits{unreachable, func(m *Machine, _ *Cluster) { m.hasClientList = false }}, want: unread},
	} {
		t.Run(name, func(t *testing.T) {
			m := HostMachine(inventory.Host{Name: "box", Address: "192.0.2.60"}).WithAnswer(hostAnswer + c.answer)
			cluster := clusterAt(t, c.locations)
			for _, edit := range c.edits {
				edit(&m, &cluster)
			}
			require.ElementsMatch(t, lists.Without([]string{c.want}, ""), problemsOf(m, cluster))
		})
	}
}

func TestAHostIsFoundByTheNameThatTheStorageUses(t *testing.T) {
	for address, want := range map[string]int{"NAS.lan": 1, "nas.elsewhere": 0} {
		m := HostMachine(inventory.Host{Name: "box", Address: address}).WithAnswer(hostAnswer)
		require.Len(t, problemsOf(m, clusterAt(t, "server nas.lan 10.9.9.9")), want, address)
	}
}

func TestADrainInterruptsOnlyItsGuests(t *testing.T) {
	node := HostMachine(inventory.Host{Name: "far1", Cluster: "far", Address: "192.0.2.60"}).OnlyGuests()
	nas := []guest.Guest{guest.Parse(guest.VM, 500, "far1", "net0: virtio=BC:24:11:00:05:00,bridge=vmbr0")}
	for location, want := range map[string]int{tankAtHost: 0, "server nas.lan 192.0.2.5 192.0.2.5 dev vmbr0 lladdr bc:24:11:00:05:00 REACHABLE": 1} {
		clusters := []Cluster{clusterAt(t, location)}
		require.Len(t, problemsOf(node.WithServers(nas, clusters), clusters...), want, location)
	}
}

func TestAHealthyClustersVoteIsNoDoubtBesideAnUnreachableCluster(t *testing.T) {
	m := HostMachine(inventory.Host{Name: "box", Address: "192.0.2.60"}).WithAnswer(hostAnswer + "client 0 0 192.0.2.60:5403 192.0.2.11:40000")
	require.Empty(t, problemsOf(m, clusterAt(t, voteAtHost), Cluster{Name: "far", Coverage: Coverage{"far1": Silent}, VotesUnread: true}))
}

func TestDependentsOfAGuest(t *testing.T) {
	const tankAtGuest = "server nas.lan 192.0.2.5 192.0.2.5 dev vmbr0 lladdr bc:24:11:00:00:01 REACHABLE"
	nas := guest.Parse(guest.VM, 100, "pve1", nasGuest)
	require.Empty(t, problemsOf(GuestMachine("lab", nas, nil), clusterAt(t, tankAtHost)))
	for _, cluster := range []string{"lab", "other"} {
		require.Equal(t, []string{"infrastructure:vm100:clients"}, problemsOf(GuestMachine(cluster, nas, nil), clusterAt(t, tankAtGuest)), cluster)
	}

	declared := clusterAt(t, "")
	declared.Declared = map[int][]string{100: {"storage:tank"}}
	require.Equal(t, []string{"infrastructure:vm100:clients"}, problemsOf(GuestMachine("lab", nas, nil), declared))
	require.Empty(t, problemsOf(GuestMachine("other", nas, nil), declared), "the same ID in another cluster")

	declared.Site = siteOf(nasGuest + "\nide2: tank:iso/nas.iso,media=cdrom")
	require.Equal(t, []string{"infrastructure:vm100:cycle"}, problemsOf(GuestMachine("lab", nas, nil), declared))

	files := map[string]string{"/proc/net/dev": "  eth0: 1 2\n", "/sys/class/net/eth0/address": "BC:24:11:00:00:01\n"}
	own := ControllerIDs(func(name string) ([]byte, error) { return []byte(files[name]), nil })
	require.Equal(t, []string{"infrastructure:vm100:controller"}, problemsOf(GuestMachine("lab", nas, own), clusterAt(t, "")))
}

func TestTheProbeListsTheTasksOfABackupServer(t *testing.T) {
	for name, c := range map[string]struct {
		manager, systemctl string
		busy               bool
	}{
		"a task after the first 50": {manager: `case "$*" in *"--limit 1000"*) echo '[{"worker_type":"sync"}]' ;; *) echo '[]' ;; esac`, busy: true},
		"no task":                   {manager: "echo '[]'"},
		"a failed list":             {manager: "exit 255", systemctl: "exit 0", busy: true},
		"a stopped proxy":           {manager: "exit 255", systemctl: "exit 3"},
	} {
		dir := t.TempDir()
		programs := map[string]string{"proxmox-backup-manager": c.manager, "systemctl": c.systemctl, "ss": "", "ip": "", "timeout": `shift 3; exec "$@"`}
		for program, text := range programs {
			require.NoError(t, os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\n"+text+"\n"), 0o700))
		}
		probe := exec.Command("sh", "-c", MachineProbe().Script)
		probe.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		answer, err := probe.Output()
		require.NoError(t, err, name)
		require.Equal(t, c.busy, len(problemsOf(Machine{Name: "pbs"}.WithAnswer(string(answer)))) > 0, name)
	}
}
