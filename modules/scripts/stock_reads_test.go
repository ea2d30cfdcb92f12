package scripts_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// breaker notes the reads of a script, and damages the answers to one of them.
type breaker struct {
	mu      sync.Mutex
	answers map[string]string
	broken  string
	damage  func(answer string) (damaged string, failed bool)
}

func (b *breaker) pass(read, answer string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch b.broken {
	case "":
		b.answers[read] += answer
	case read:
		return b.damage(answer)
	}
	return answer, false
}

func (b *breaker) intercept(ctx context.Context, commands []transport.Command, send transport.Send) ([]transport.Result, error) {
	results, err := send(ctx, commands)
	for i, r := range results {
		if commands[i].Mutates {
			continue
		}
		answer, failed := b.pass(strings.Join(append([]string{commands[i].Script}, commands[i].Argv...), " "), string(r.Stdout))
		results[i].Stdout = []byte(answer)
		if failed {
			results[i].Exit, results[i].Stderr = 5, []byte("it is broken")
		}
	}
	return results, err
}

func (b *breaker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	read := r.Method + " " + r.URL.Path
	answer, failed := b.pass(read, map[string]string{
		"GET /health":           `{"health":"true","reason":""}`,
		"GET /api/v1/alerts":    noAlerts,
		"GET /api/v1/rules":     `{"status": "success", "data": {"groups": [{"rules": [{"name": "DiskFull", "health": "ok"}]}]}}`,
		"GET /api/v2/silences":  "[]",
		"POST /api/v2/silences": `{"silenceID": "1"}`,
	}[read])
	w.Header().Set("Connection", "close")
	if failed {
		w.WriteHeader(http.StatusInternalServerError)
	}
	io.WriteString(w, answer)
}

// readsCase is a state in which a built-in script passes.
type readsCase struct {
	script string
	// settings are those of the gate. URL stands for the breaker's address.
	settings string
	setUp    func(t *testing.T) *labkit.Target
	// needs are the parts of the answers without which the result is not known.
	needs []string
	// optional are parts of the commands whose answer may be empty.
	optional []string
	// redundant are parts of the commands whose facts have a second source.
	redundant []string
}

func nodeWithHardware(t *testing.T) *labkit.Target {
	return labkit.New(t, 1, func(s *lab.Spec) {
		s.Hosts[0].Pools, s.Hosts[0].Subscription = []string{"tank"}, "pve1c-0123456789"
		s.Hosts[0].Disks = []disk.Spec{{Device: "nvme0n1"}}
	})
}

func clusterWithBackup(t *testing.T) *labkit.Target {
	pve := labkit.New(t, 2, nil)
	pve.Form()
	web := guest.Spec{ID: 100, Name: "web", Tags: []string{"worker"}, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 4}}, Running: true}
	require.NoError(t, pve.Lab.AddGuest(t.Context(), "pve1", web))
	pve.Must("pve1", "vzdump 100 --storage local")
	pve.Must("pve2", "qm create 101 && vzdump 101 --storage local")
	return pve
}

func clusterWithKubectl(t *testing.T) *labkit.Target {
	pve := clusterWithBackup(t)
	const node = `{"metadata": {"name": %q}, "spec": {}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}`
	const leases = `[ "$2" != leases ] || exec printf 'NODE SECONDS WRITTEN\nweb 40 2027-01-01T00:00:00Z\n'`
	program := fmt.Sprintf("#!/bin/sh\n"+leases+"\necho '{\"items\": ["+node+", "+node+"]}'\n", "web", "other")
	require.NoError(t, pve.Lab.Machine("pve2").FS.WriteFile("/usr/bin/kubectl", []byte(program), 0o755))
	return pve
}

func databasesIn(tag, client, program string, all ...string) func(*testing.T) *labkit.Target {
	return func(t *testing.T) *labkit.Target {
		pve := databases(t, tag, client, program)
		states(t, pve, all...)
		return pve
	}
}

func etcdStatus(member int) string {
	return fmt.Sprintf(`[{"Status":{"header":{"cluster_id":7,"member_id":%d},"leader":1,"raftIndex":9}}]`, member)
}

const (
	galeraStatus = "wsrep_local_state_comment\tSynced\nwsrep_cluster_size\t3\nwsrep_cluster_state_uuid\t6bd9\nwsrep_cluster_status\tPrimary\nwsrep_ready\tON"
	kubeArgs     = `args = { host = "pve2" }`
)

var (
	nodeNeeds = []string{"items", "metadata", "spec", "conditions", `"type": "Ready"`, `"status": "True"`}
	// If a node cannot list its running guests, the cluster's list has their status.
	runningGuests = []string{"/proc/$p/cmdline"}
	// Only the exit status of these commands counts.
	silentReads = []string{"stat -c %a /etc/pve/local", "test -e"}
)

var readsCases = []readsCase{
	{script: "alertmanager_silence", needs: []string{"silenceID"}},
	{script: "backup_freshness", setUp: clusterWithBackup, needs: []string{`"enabled":1`, `"active":1`, `"ctime"`, `"vmid"`, `"size"`}},
	{script: "certificate_expiry", setUp: nodeWithHardware, needs: []string{"notAfter", "notBefore"}},
	{script: "cluster_health", settings: `args = { severity = "critical" }`, setUp: clusterWithBackup, needs: []string{"Quorate"}},
	{script: "etcd_members", setUp: databasesIn("etcd", "etcdctl", etcdctl, etcdStatus(1), etcdStatus(2), etcdStatus(3)),
		needs: []string{"Status", "header", "cluster_id", "member_id", "leader", "raftIndex", "exited", "exitcode", "out-data"}},
	{script: "etcd_members", settings: "http = true\nargs = { urls = \"URL\" }", setUp: nodeWithHardware, needs: []string{"health"}},
	{script: "galera_replicas", setUp: databasesIn("galera", "mariadb", mariadb, galeraStatus, galeraStatus, galeraStatus),
		needs: []string{"local_state_comment", "cluster_size", "cluster_state_uuid", "cluster_status", "ready"}},
	{script: "kubernetes_drain", settings: kubeArgs, setUp: clusterWithKubectl, needs: nodeNeeds, redundant: runningGuests},
	{script: "kubernetes_nodes", settings: kubeArgs + "\nguests = { tag = \"worker\" }", setUp: clusterWithKubectl, needs: nodeNeeds, redundant: runningGuests},
	{script: "kubernetes_uncordon", settings: kubeArgs, setUp: clusterWithKubectl, needs: []string{"items", "metadata"}, redundant: runningGuests},
	{script: "orphaned_disks", setUp: clusterWithBackup, needs: []string{`"enabled"`, `"active"`, `"content"`, `"volid"`},
		redundant: []string{"corosync-quorumtool"},                               // Each node knows whether the cluster has quorum.
		optional:  []string{"/etc/pve/storage.cfg", "/etc/pve/replication.cfg"}}, // Without these files, no fewer disks count as orphaned.
	{script: "postgresql_replicas", setUp: databasesIn("postgresql", "psql", psql, "primary|77|9|none", "replica|77|9|streaming", "replica|77|9|streaming"),
		needs: []string{"|77", "|9", "|streaming"}},
	{script: "prometheus_alerts", settings: "http = true\nargs = { url = \"URL\" }", setUp: nodeWithHardware, needs: []string{"data", "alerts", "groups", `"rules"`, "health"}},
	{script: "smart_health", setUp: nodeWithHardware,
		needs: []string{"devices", "smart_status", "passed", "ata_smart_attributes", `"table"`, `"raw"`, `"id"`, "nvme_smart_health", "media_errors", "critical_warning"}},
	{script: "subscription", setUp: nodeWithHardware, needs: []string{"status", "nextduedate"}},
	{script: "zfs_health", setUp: nodeWithHardware, needs: []string{"\tONLINE", "errors:", "READ WRITE CKSUM"}},
}

func TestNoBuiltInScriptPassesWhatItCouldNotRead(t *testing.T) {
	names := lists.Map(stock.Scripts(), func(s stock.Script) string { return s.Name })
	require.Equal(t, names, lists.SortedSet(lists.Map(readsCases, func(c readsCase) string { return c.script })), "each script needs a case")
	for _, c := range readsCases {
		t.Run(c.script, func(t *testing.T) {
			t.Parallel()
			b := &breaker{answers: map[string]string{}}
			server := httptest.NewServer(b)
			defer server.Close()
			synctest.Test(t, func(t *testing.T) { c.breakEachRead(t, b, c.prepare(t, b, server.URL)) })
		})
	}
}

// prepare returns a function that runs the script.
func (c readsCase) prepare(t *testing.T, b *breaker, url string) func() error {
	if c.setUp == nil {
		script, call := (&silencer{server: b}).script(t)
		return func() error {
			_, err := script.Run(t.Context(), call)
			return err
		}
	}
	pve := c.setUp(t)
	direct := pve.Lab.Machine("pve2")
	for host, conn := range pve.Conns {
		pve.Conns[host] = transport.Intercept(conn, b.intercept)
	}
	settings := fmt.Sprintf("script = \"pxrun:%s\"\n%s\n", c.script, strings.ReplaceAll(c.settings, "URL", url))
	if c.script != "kubernetes_drain" && c.script != "kubernetes_uncordon" {
		gate := labkit.Only(t, scripts.All(), "gate")
		return func() error {
			pve.Performs = true
			_, err := gate.Plan(t.Context(), pve, testkit.Args(t, gate, settings+`within = "0s"`))
			return err
		}
	}
	return func() error {
		require.NoError(t, direct.FS.WriteFile("/.pxrun-cordon-lab-pve1-100", nil, 0o644)) // This connection sets no HOME.
		changes, err := pve.Plan(labkit.Only(t, scripts.All(), "lua"), settings)
		require.NoError(t, err)
		return changes[0].Apply(sitegate.WithGuests(t.Context(), "vm:100"), pve)
	}
}

func (c readsCase) breakEachRead(t *testing.T, b *breaker, run func() error) {
	require.NoError(t, run())
	clear(b.answers) // The first run also learns the hosts' secrets.
	require.NoError(t, run())
	unused := slices.Clone(c.needs)
	for _, read := range slices.Sorted(maps.Keys(b.answers)) {
		isListed := func(parts ...string) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(read, part) })
		}
		if isListed(c.redundant...) {
			continue
		}
		try := func(fault string, damage func(string) (string, bool)) {
			b.broken, b.damage = read, damage
			assert.Error(t, run(), "passes with %s of %.200s", fault, read)
		}
		try("an error", func(string) (string, bool) { return "", true })
		if !isListed(silentReads...) && !isListed(c.optional...) {
			try("an empty answer", func(string) (string, bool) { return "", false })
		}
		for _, part := range lists.Filter(c.needs, func(part string) bool { return strings.Contains(b.answers[read], part) }) {
			unused = lists.Without(unused, part)
			try("no "+part+" in the answer", func(answer string) (string, bool) { return strings.ReplaceAll(answer, part, renamed(part)), false })
		}
	}
	require.Empty(t, unused, "no answer has these parts")
}

// renamed hides a field, and keeps JSON valid.
func renamed(field string) string {
	i := len(field) - len(strings.TrimLeft(field, `"`))
	return field[:i] + "_" + field[i+1:]
}
