package scripts_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// The lab has no databases. Each server gets a client program, a small script that answers as the real one does: from the file
// /srv/state, only to the user and the question that it is for, and with the real one's error when there is no such file.
const (
	psql = `#!/bin/sh
[ "$(id -un)" = postgres ] || { echo "psql: error: connection to server on socket \"/var/run/postgresql/.s.PGSQL.5432\" failed: FATAL:  role \"$(id -un)\" does not exist" >&2; exit 2; }
[ "$PWD" = / ] || echo "could not change directory to \"$PWD\": Permission denied" >&2
case "$*" in "-XAtw -d dbname=postgres connect_timeout=10 "*"-c select case when pg_is_in_recovery()"*) ;; *) echo "ERROR:  syntax error at end of input" >&2; exit 1 ;; esac
[ -e /srv/state ] || { printf 'psql: error: connection to server on socket "/var/run/postgresql/.s.PGSQL.5432" failed: No such file or directory\n\tIs the server running locally and accepting connections on that socket?\n' >&2; exit 2; }
cat /srv/state
`
	mariadb = `#!/bin/sh
[ "$HOME $*" = "/root --connect-timeout=10 -NB -e show global status like 'wsrep_%'" ] || { echo "ERROR 1064 (42000) at line 1: You have an error in your SQL syntax" >&2; exit 1; }
[ -e /srv/state ] || { echo "ERROR 2002 (HY000): Can't connect to local server through socket '/run/mysqld/mysqld.sock' (2)" >&2; exit 1; }
cat /srv/state
`
	etcdctl = `#!/bin/sh
[ "$ETCDCTL_API $*" = "3 endpoint status -w json" ] || { echo "Error: unknown command" >&2; exit 1; }
[ -e /srv/state ] || { cat >&2 <<'EOF'
{"level":"warn","ts":"2026-12-22T22:16:50.980Z","caller":"clientv3/retry_interceptor.go:62","msg":"retrying of unary invoker failed","target":"passthrough:///127.0.0.1:2379","attempt":0,"error":"rpc error: code = DeadlineExceeded desc = latest balancer error: connection error: desc = \"transport: Error while dialing dial tcp 127.0.0.1:2379: connect: connection refused\""}
Failed to get the status of endpoint 127.0.0.1:2379 (context deadline exceeded)
EOF
echo "[]"; exit 1; }
cat /srv/state
`
)

// databases is a cluster of two nodes whose guests db1 to db3 have a tag and a system inside: a machine with a client program.
func databases(t *testing.T, tag, client, program string) *labkit.Target {
	t.Helper()
	pve := labkit.New(t, 2, func(s *lab.Spec) {
		for i := 1; i <= 3; i++ {
			s.Hosts = append(s.Hosts, lab.HostSpec{Name: fmt.Sprintf("db%d", i), Address: fmt.Sprintf("198.51.100.%d", i)})
		}
	})
	pve.Form()
	for i, node := range []string{"pve1", "pve2", "pve2"} {
		name := fmt.Sprintf("db%d", i+1)
		system := pve.Lab.Machine(name)
		require.NoError(t, system.FS.WriteFile("/usr/bin/"+client, []byte(program), 0o755))
		pve.Must(name, "useradd --system postgres")
		kind := "qemu"
		if i == 2 {
			kind = "lxc"
		}
		require.NoError(t, pve.Lab.AddGuest(t.Context(), node, guest.Spec{ID: 101 + i, Name: name, Type: kind, Tags: []string{tag}, System: name, Running: true}))
	}
	return pve
}

// states writes what the clients answer, server by server; "" is a server that does not run.
func states(t *testing.T, pve *labkit.Target, all ...string) {
	t.Helper()
	for i, text := range all {
		disk := pve.Lab.Machine(fmt.Sprintf("db%d", i+1)).FS
		_ = disk.Remove("/srv/state") // there may be none
		if text != "" {
			require.NoError(t, disk.WriteFile("/srv/state", []byte(text+"\n"), 0o644))
		}
	}
}

func TestReplicasOfPostgreSQL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve := databases(t, "postgresql", "psql", psql)
		const (
			mib     = 1 << 20
			primary = "primary|7722255666197701487|104857600|none"
		)
		replica := func(position int, state string) string {
			return fmt.Sprintf("replica|7722255666197701487|%d|%s", position, state)
		}
		fine := replica(100*mib, "streaming")
		for _, c := range []struct {
			states        [3]string
			args          string
			outcome, says string
		}{
			{[3]string{primary, fine, replica(99*mib, "streaming")}, "", "pass", "2 replicas of db1 have caught up; the slowest is 1.0 MiB behind"},
			{[3]string{primary, fine, replica(50*mib, "streaming")}, "", "retry", "1 of 2 replicas of db1 have caught up; db3 is 50 MiB behind"},
			{[3]string{primary, fine, replica(50*mib, "streaming")}, `max_lag = "64"`, "pass", "2 replicas"},
			{[3]string{primary, fine, ""}, "", "retry", "db3 does not respond: psql: error: connection to server"},
			{[3]string{primary, fine, ""}, `replicas = "1"`, "pass", "1 replicas"},
			{[3]string{primary, replica(100*mib, "none"), fine}, "", "retry", "db2 is not streaming from db1"},
			{[3]string{primary, replica(100*mib, "paused"), fine}, "", "retry", "db2 has paused its replay"},
			{[3]string{replica(1, "none"), replica(1, "none"), ""}, "", "retry", "there is no primary; db3 does not respond"},
			{[3]string{primary, primary, fine}, "", "retry", "db1 and db2 are both primaries"},
			{[3]string{primary, fine, strings.ReplaceAll(fine, "77222", "66111")}, "", "fail", "db3 belongs to a different cluster"},
			{[3]string{"(1 row)", primary, fine}, "", "error", "db1: psql printed unexpected output"},
			{[3]string{"", "", ""}, `port = "5433"`, "retry", "there is no primary"},
			{[3]string{}, `tag = "none"`, "fail", "no guest has the tag none"},
			{[3]string{}, `group = "none"`, "fail", "no host is in the group none"},
			{[3]string{}, `user = "root"`, "retry", `role "root" does not exist`},
		} {
			states(t, pve, c.states[:]...)
			expect(t, pve, "postgresql_replicas", c.args, c.outcome, c.says)
		}

		states(t, pve, primary, fine, fine)
		pve.Must("pve2", "qm stop 102")
		expect(t, pve, "postgresql_replicas", "", "retry", "db2 does not respond: VM 102 is not running")
		pve.Must("pve1", "qm stop 101 && qm set 101 --agent 0 && qm start 101")
		expect(t, pve, "postgresql_replicas", "", "retry", "db1 does not respond: No QEMU guest agent configured")

		// The same servers as hosts of the site, by SSH.
		pve.Must("pve2", "qm start 102")
		<-time.After(time.Minute) // their systems boot
		for i := range pve.Whole.Hosts {
			if h := &pve.Whole.Hosts[i]; strings.HasPrefix(h.Name, "db") {
				h.Groups = []string{"postgresql"}
			}
		}
		expect(t, pve, "postgresql_replicas", "", "pass", "2 replicas of db1 have caught up")
		require.NoError(t, pve.Lab.Machine("db1").FS.Remove("/usr/bin/psql"))
		expect(t, pve, "postgresql_replicas", "", "error", "db1: su: exit 127")
	})
}

// A gate block names its guests once, and guests may share a name.
func TestDatabasesAreTheGuestsOfTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve := databases(t, "shop", "psql", psql)
		pve.Must("pve2", "qm set 102 --name db1")
		states(t, pve, "primary|77|1|none", "replica|77|1|none", "replica|77|1|streaming")
		expect(t, pve, "postgresql_replicas", "}\nguests = { tag = \"shop\"", "retry", "db1 (102) is not streaming from db1")
	})
}

func TestReplicasOfGalera(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pve := databases(t, "galera", "mariadb", mariadb)
		status := func(component, state string, size int) string {
			ready := map[bool]string{true: "ON", false: "OFF"}[component == "Primary"]
			return fmt.Sprintf("wsrep_local_state_uuid\t6bd9d59d-fe55-11f1-be30-424c3f0e6fd2\nwsrep_local_recv_queue\t0\nwsrep_local_recv_queue_avg\t0.5\nwsrep_local_state_comment\t%s\nwsrep_evs_delayed\t\n"+
				"wsrep_cluster_size\t%d\nwsrep_cluster_state_uuid\t6bd9d59d-fe55-11f1-be30-424c3f0e6fd2\nwsrep_cluster_status\t%s\nwsrep_connected\tON\nwsrep_ready\t%s", state, size, component, ready)
		}
		fine := status("Primary", "Synced", 3)
		for _, c := range []struct {
			third, args, outcome, says string
		}{
			{fine, "", "pass", "3 servers are synced"},
			{status("Primary", "Donor/Desynced", 3), "", "retry", "2 of 3 servers are synced; db3 is not synced (Primary, Donor/Desynced)"},
			{status("Primary", "Donor/Desynced", 3), `size = "2"`, "pass", "2 servers are synced"},
			{status("non-Primary", "Initialized", 1), "", "retry", "db3 is not synced (non-Primary, Initialized)"},
			{status("Primary", "Synced", 2), "", "retry", "db3 sees 2 servers"},
			{"", "", "retry", "db3 does not respond: ERROR 2002"},
			{fine, `size = "4"`, "retry", "0 of 4 servers are synced"},
			{strings.ReplaceAll(fine, "6bd9d59d", "9b2f0000"), "", "fail", "db3 belongs to a different cluster"},
			{"wsrep_cluster_size\t3\nwsrep_cluster_status\tPrimary\nwsrep_connected\tON\nwsrep_ready\tON", "", "error", "db3 runs without Galera"}, // wsrep_on is off
		} {
			states(t, pve, fine, fine, c.third)
			expect(t, pve, "galera_replicas", c.args, c.outcome, c.says)
		}
	})
}

func TestMembersOfEtcd(t *testing.T) {
	var sick atomic.Bool
	// The server starts outside simulated time, which stands still only while a request is under way.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" || sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, `{"health":"false","reason":"RAFT NO LEADER"}`)
			return
		}
		fmt.Fprint(w, `{"health":"true","reason":""}`)
	}))
	defer server.Close()
	synctest.Test(t, func(t *testing.T) {
		pve := databases(t, "etcd", "etcdctl", etcdctl)
		const leader = `,"leader":975050037397374526`
		ids := []uint64{12428976124636271536, 13668033151171901709, 975050037397374526}
		status := func(member int, leader string, applied int, more string) string {
			return fmt.Sprintf(`[{"Endpoint":"127.0.0.1:2379","Status":{"header":{"cluster_id":14050359209041629581,"member_id":%d,"revision":1,"raft_term":2},`+
				`"version":"3.4.23","dbSize":20480%s,"raftIndex":%d,"raftTerm":2,"raftAppliedIndex":%d%s,"dbSizeInUse":16384}}]`, ids[member-1], leader, applied, applied, more)
		}
		fine := status(3, leader, 5000, "")
		for _, c := range []struct {
			third, args, outcome, says string
		}{
			{fine, "", "pass", "3 of 3 members are healthy"},
			{status(3, leader, 100, ""), "", "retry", "2 of 3 members are healthy; db3 is 4900 entries behind"},
			{status(3, "", 5000, `,"errors":["etcdserver: no leader"]`), "", "retry", "db3 has no leader"},
			{status(3, leader, 5000, `,"errors":["memberID:12428976124636271536 alarm:NOSPACE "]`), "", "retry", "db3 reports: memberID:12428976124636271536 alarm:NOSPACE"},
			{status(3, leader, 5000, `,"isLearner":true`), "", "retry", "db3 is still a learner"},
			{strings.ReplaceAll(fine, `"raftAppliedIndex":5000,`, ""), "", "pass", "3 of 3"}, // version 3.3
			{"", "", "retry", "db3 does not respond: Failed to get the status of endpoint 127.0.0.1:2379 (context deadline exceeded)"},
			{"", `size = "2"`, "pass", "2 of 3 members are healthy"},
			{"[]", "", "error", "db3: etcdctl printed unexpected output"},
			{status(1, leader, 5000, ""), "", "error", "db1 and db3 report the same member"},
			{fine, `options = "/etc/etcdctl.env"`, "error", "/etc/etcdctl.env"}, // there is no such file
		} {
			states(t, pve, status(1, leader, 5000, ""), status(2, leader, 5000, ""), c.third)
			expect(t, pve, "etcd_members", c.args, c.outcome, c.says)
		}

		urls := fmt.Sprintf("urls = %q }\nhttp = true\nsecrets = {", server.URL+"/")
		expect(t, pve, "etcd_members", urls, "pass", "1 of 1 members are healthy")
		sick.Store(true)
		expect(t, pve, "etcd_members", urls, "retry", "is not healthy: {\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}")
		server.Close()
		expect(t, pve, "etcd_members", urls, "retry", "does not respond")
		expect(t, pve, "etcd_members", fmt.Sprintf("urls = %q", server.URL), "error", "set http = true in the script's task")
	})
}
