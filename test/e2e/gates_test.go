//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// well is what a run prints whose only task is a gate that passes.
const well = "No changes"

// gate is a built-in gate, an admin who asks it, and the hosts that it is about.
type gate struct {
	*admin
	script string
	hosts  []*host
}

func newGate(t *testing.T, script string, names ...string) gate {
	t.Helper()
	hosts := newHosts(t, names...)
	return gate{admin: newAdmin(t, hosts...), script: script, hosts: hosts}
}

// ask asks once. The hosts are in the group where the gates about databases look for servers.
func (g gate) ask(args string) result {
	g.t.Helper()
	group, _, _ := strings.Cut(g.script, "_")
	names := make([]string, len(g.hosts))
	for i, h := range g.hosts {
		names[i] = "host." + h.name
	}
	g.site(g.hosts, fmt.Sprintf(`
group %q { hosts = [%s] }

runbook "r" {
  hosts = %s
  task "gate" "well" {
    script = "pxrun:%s"
    args   = { %s }
    within = "0s"
  }
}
`, group, strings.Join(names, ", "), names[0], g.script, args))
	return g.pxrun("apply", "site.hcl", "--auto-approve")
}

// becomes asks until the answer holds the words.
func (g gate) becomes(args, words string) {
	g.t.Helper()
	var last string
	for range tries(2 * time.Minute) {
		if last = strings.Join(strings.Fields(g.ask(args).text()), " "); strings.Contains(last, words) {
			return
		}
	}
	require.Contains(g.t, last, words)
}

func TestGateOfPostgreSQL(t *testing.T) {
	t.Parallel()
	g := newGate(t, "postgresql_replicas", "db1", "db2")
	primary, replica := g.hosts[0], g.hosts[1]
	const (
		prepare = `set -e; rm -rf /etc/postgresql; install -d -o postgres /srv/pg /run/postgresql; cd /srv/pg; PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1):$PATH; `
		start   = `systemd-run --quiet --unit=postgres-e2e -p User=postgres -p Type=notify -p KillMode=mixed "$(command -v postgres)" -D /srv/pg -c fsync=off -c 'listen_addresses=*'`
		sql     = `cd /; su postgres -c 'psql -XAtqc "%s"'`
	)
	primary.sh(prepare + `su postgres -c "PATH=$PATH initdb -A trust --no-sync -D /srv/pg" >/dev/null; echo host replication all 198.51.100.0/24 trust >>pg_hba.conf; ` + start)
	replica.sh(prepare + `chmod 700 .; su postgres -c "PATH=$PATH pg_basebackup -h ` + primary.address + ` -c fast --no-sync -R -D /srv/pg"; ` + start)
	g.becomes("", well)
	g.ask(`replicas = "2"`).exits(6).says("1 of 2 replicas of db1 have caught up")

	replica.sh(fmt.Sprintf(sql, "select pg_wal_replay_pause()"))
	g.ask("").exits(6).says("0 of 1 replicas of db1 have caught up; db2 has paused its replay")
	replica.sh(fmt.Sprintf(sql, "select pg_wal_replay_resume()"))

	receiver := strings.TrimSpace(replica.sh(fmt.Sprintf(sql, "select pid from pg_stat_wal_receiver")))
	replica.sh("kill -STOP " + receiver)
	primary.sh(fmt.Sprintf(sql, "create table t as select repeat(md5(i::text), 30) from generate_series(1, 5000) i"))
	g.ask(`max_lag = "1"`).exits(6).says("MiB behind")
	replica.sh("kill -CONT " + receiver)
	g.becomes(`max_lag = "1"`, well)

	replica.sh("systemctl stop postgres-e2e")
	g.ask("").exits(6).says("db2 does not respond: psql: error: connection to server")
}

// The second server stays a joiner: the scripts that would send it the data are in a package with many more, which is not installed for them.
func TestGateOfGalera(t *testing.T) {
	t.Parallel()
	g := newGate(t, "galera_replicas", "db1", "db2")
	first, second := g.hosts[0], g.hosts[1]
	for i, h := range g.hosts {
		h.sh("mkdir -p /run/mysqld; mariadb-install-db --user=root --datadir=/srv/mysql --skip-test-db >/dev/null")
		h.sh("systemd-run --quiet --unit=mariadb-e2e -p Type=notify mariadbd --user=root --datadir=/srv/mysql --binlog-format=ROW --innodb-autoinc-lock-mode=2" +
			" --wsrep-on=ON --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-provider-options='gcache.size=1M' --wsrep-sst-method=skip" +
			" --wsrep-node-address=" + h.address + " --wsrep-cluster-address=gcomm://" + []string{"", first.address}[i])
	}
	g.becomes(`size = "1"`, well)
	g.ask("").exits(6).says("1 of 2 servers are synced; db2 is not synced (non-Primary, Joining: receiving State Transfer)")
	first.sh("mariadb -e 'set global wsrep_desync = on'") // as for a backup
	g.ask(`size = "1"`).exits(6).says("0 of 1 servers are synced; db1 is not synced (Primary, Donor/Desynced)")
	second.sh("systemctl kill --signal=KILL mariadb-e2e")
	g.becomes("", "db1 is not synced (non-Primary, Initialized)")
	g.ask("").exits(6).says("db2 does not respond: ERROR 2002 (HY000)")
}

func TestGateOfEtcd(t *testing.T) {
	t.Parallel()
	g := newGate(t, "etcd_members", "db1", "db2")
	for _, h := range g.hosts {
		h.write("/etc/etcdctl.env", "ETCDCTL_ENDPOINTS=http://"+h.address+":2379\nETCDCTL_COMMAND_TIMEOUT=1s\n")
		h.sh(fmt.Sprintf("systemd-run --quiet --unit=etcd-e2e etcd --name %s --data-dir /srv/etcd --listen-client-urls http://%[2]s:2379 --advertise-client-urls http://%[2]s:2379"+
			" --listen-peer-urls http://%[2]s:2380 --initial-advertise-peer-urls http://%[2]s:2380 --initial-cluster db1=http://%[3]s:2380,db2=http://%[4]s:2380",
			h.name, h.address, g.hosts[0].address, g.hosts[1].address))
	}
	const options = `options = "/etc/etcdctl.env"`
	g.becomes(options, well)
	g.hosts[1].sh("systemctl kill --signal=KILL etcd-e2e")
	g.becomes(options, "db1 has no leader")
}

func TestGateOfCertificates(t *testing.T) {
	t.Parallel()
	g := newGate(t, "certificate_expiry", "app")
	for _, days := range []string{"9", "90"} {
		g.hosts[0].sh("openssl req -x509 -newkey ed25519 -nodes -subj /CN=app -days " + days + " -keyout /dev/null -out /srv/" + days + ".pem 2>&1")
	}
	g.ask(`files = "/srv/*.pem"`).exits(6).says("/srv/9.pem expires in 9 days")
	g.ask(`files = "/srv/*.pem", days = "8"`).exits(0).says(well)
	g.ask(`files = "/srv/9.pem,/etc/hostname"`).exits(6).says("/etc/hostname cannot be read as a certificate")
}
