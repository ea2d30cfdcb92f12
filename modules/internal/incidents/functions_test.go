package incidents

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const (
	logUpdate  = `echo "$(date '+%F %T') upgrade pve-manager:all 9.1.8 9.1.9" >>/var/log/dpkg.log`
	toolkit    = "/usr/share/javascript/proxmox-widget-toolkit/proxmoxlib.js"
	addStorage = "pvesm add dir extra --path /srv/extra"
)

func onCluster(t *testing.T, name string, nodes int, test func(*testing.T, *labkit.Target)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			tgt := labkit.New(t, nodes, nil)
			tgt.Form()
			tgt.Must("pve1", addStorage+" && sleep 60")
			test(t, tgt)
		})
	})
}

func failing(command string) func(*labkit.Target) {
	return func(tgt *labkit.Target) {
		tgt.Fault(lab.Fault{Kind: "fail", Target: "pve1", Match: command, Every: true, Value: "Undefined subroutine"})
	}
}

func running(command string) func(*labkit.Target) {
	return func(tgt *labkit.Target) { tgt.Must("pve1", command) }
}

func TestAFunctionThatAnUpdateBreaksIsAnIncident(t *testing.T) {
	for name, breakIt := range map[string]func(*labkit.Target){
		"function:pve1:api":        failing("^pvesh get /nodes/localhost/hosts"),
		"function:pve1:web":        running(": >" + toolkit),
		"function:pve1:scripts":    running("echo 'if (a || ) {}' >>" + toolkit),
		"function:pve1:listen":     running("echo LISTEN_IP=127.0.0.1 >/etc/default/pveproxy; systemctl restart pveproxy"),
		"function:pve1:qm":         failing("^qm "),
		"function:pve1:pct":        failing("^pct "),
		"function:pve1:ha":         failing("^ha-manager "),
		"function:pve1:firewall":   failing("^pve-firewall "),
		"function:pve1:statistics": running("systemctl stop pvestatd"),
		"storage:pve1:extra":       running("rm -r /srv/extra && touch /srv/extra"),
	} {
		onCluster(t, name, 2, func(t *testing.T, tgt *labkit.Target) {
			require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must("pve1", logUpdate)
			breakIt(tgt)
			resumed := New()
			require.ErrorContains(t, resumed.BeforeChange(t.Context(), tgt, "pve2"), "does not work")
			require.Contains(t, names(resumed.record.Open), name)
			tgt.Accepted = names(resumed.record.Open)
			require.NoError(t, New().BeforeChange(t.Context(), tgt, "pve2"))
		})
		onCluster(t, name+" before the update", 2, func(t *testing.T, tgt *labkit.Target) {
			breakIt(tgt)
			require.NoError(t, tgt.Sleep(t.Context(), 20*time.Second))
			w := New()
			require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must("pve1", logUpdate)
			require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve2"))
		})
	}
}

func TestOrdinaryFailuresOfFunctionsAreNoIncidents(t *testing.T) {
	for name, command := range map[string]string{
		"a slow start":    "systemctl stop pvedaemon; (sleep 40; systemctl start pvedaemon) >/dev/null 2>&1 &",
		"a working patch": "echo 'if (false) {}' >>" + toolkit,
		"a script as packaged": "echo 'new syntax !' >" + toolkit + "; mkdir -p /var/lib/dpkg/info; " +
			"md5sum " + toolkit + " >/var/lib/dpkg/info/proxmox-widget-toolkit.md5sums",
		"a disabled storage":        "pvesm set extra --disable 1",
		"a storage for other nodes": "pvesm set extra --nodes pve2",
		"a storage that all lose":   "pvesm set extra --is_mountpoint 1",
	} {
		onCluster(t, name, 2, func(t *testing.T, tgt *labkit.Target) {
			w := New()
			require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
			tgt.Must("pve1", logUpdate+"; "+command)
			require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve2"))
		})
	}
}

func TestFunctionsInTheCourseOfAnUpdate(t *testing.T) {
	onCluster(t, "the only node is repaired", 1, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; rm "+toolkit)
		require.ErrorContains(t, w.End(t.Context(), tgt, module.BlockComplete), "GET /proxmoxlib.js: HTTP 500")
		require.Error(t, New().Plan(t.Context(), tgt))
		tgt.Must("pve1", "echo // >"+toolkit)
		require.NoError(t, New().Plan(t.Context(), tgt))
		require.NoError(t, New().End(t.Context(), tgt, module.BlockComplete))
		tgt.Must("pve1", "test ! -e "+file)
	})
	onCluster(t, "a syntax error stops the update without a wait", 1, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate+"; echo '}' >>"+toolkit)
		require.ErrorContains(t, w.End(t.Context(), tgt, module.BlockComplete), toolkit)
		require.Zero(t, w.waited)
	})
	onCluster(t, "tools run twice, and the API stays watched", 3, func(t *testing.T, tgt *labkit.Target) {
		tgt.Lab.ResetCosts()
		w := New()
		for _, node := range tgt.In.Nodes {
			require.NoError(t, w.BeforeChange(t.Context(), tgt, node))
			tgt.Must(node, logUpdate)
			_, err := w.BeforeHost(t.Context(), tgt)
			require.NoError(t, err)
		}
		require.Empty(t, tgt.Warnings())
		failing("^pvesh ")(tgt)
		require.ErrorContains(t, w.End(t.Context(), tgt, module.BlockComplete), "pve1: the API does not work")
		require.Equal(t, 2*3, tgt.Lab.PerlStarts()["qm"])
	})
	onCluster(t, "a node that waits for days gets a new baseline", 2, func(t *testing.T, tgt *labkit.Target) {
		w := New()
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve2"))
		old := w.record.Baseline.Nodes["pve1"]
		old.Tried = old.Tried.Add(-48 * time.Hour)
		w.record.Baseline.Nodes["pve1"] = old
		failing("^qm ")(tgt)
		require.NoError(t, w.BeforeChange(t.Context(), tgt, "pve1"))
		tgt.Must("pve1", logUpdate)
		require.NoError(t, New().End(t.Context(), tgt, module.BlockComplete))
	})
	onCluster(t, "status and the soak of a wave see a dead API", 2, func(t *testing.T, tgt *labkit.Target) {
		wanted := pve.WantedCluster(tgt.In, tgt.Whole)
		look := func(since incident.Baseline) incident.Reading {
			return incident.ReadAndTest(t.Context(), tgt.In.Nodes, tgt.Conn, wanted, since, incident.FunctionTests{Scope: incident.DuringSoak})
		}
		mark := look(incident.Baseline{}).Baseline()
		failing("^pvesh ")(tgt)
		tgt.Must("pve2", "systemctl stop pveproxy")
		require.Equal(t, []string{"function:pve1:api"}, names(incident.Find(mark, look(mark), incident.Run{})))
		snapshot, _ := health.ReadWithMaintenance(t.Context(), tgt.In.Nodes, tgt.Conn, health.UpdateCache{}, &health.BackupLists{})
		findings := fmt.Sprint(health.Judge(snapshot, wanted).Findings)
		require.Contains(t, findings, "critical pve1 function the API does not work: GET /api2/json/version: HTTP 500")
		require.NotContains(t, findings, "pve2 function")
	})
}

func TestStoredFunctionsOpen(t *testing.T) {
	r, err := parse([]byte(`{"format":1,"mark":{"nodes":{"a":{"tried":"1970-01-01T00:00:05Z","works":{"api":7}}}},` +
		`"open":[{"name":"function:a:api","kind":"function","function":"api"}]}`))
	require.NoError(t, err)
	require.Equal(t, incident.NodeBaseline{Tried: time.Unix(5, 0).UTC(), Works: map[string]int64{"api": 7}}, r.Baseline.Nodes["a"])
	require.Equal(t, []incident.Incident{{Name: "function:a:api", Kind: incident.Function, Function: "api"}}, r.Open)
}
