package failure_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// verdicts has the verdict of each part in the table, by its kind and name.
func verdicts(c *failure.Cluster) map[string]string {
	all := map[string]string{}
	for _, row := range c.Table() {
		for _, part := range row.Parts {
			all[string(row.Kind)+" "+part] = verdictOf(row)
		}
	}
	return all
}

func TestTheTableAgreesWithTheFindings(t *testing.T) {
	inactive := func(severity pve.Severity, host, id string) pve.Finding {
		return pve.Finding{Severity: severity, Check: "storage", Fault: pve.StorageProblem(host, id)}
	}
	silent := pve.Finding{Severity: pve.Warning, Check: "statistics", Node: "host2"}
	for name, test := range map[string]struct {
		// want has the verdicts for the guest's node, and for another node.
		want     string
		findings []pve.Finding
	}{
		"none":                   {"survives survives", nil},
		"inactive on a target":   {"fails survives", []pve.Finding{inactive(pve.Warning, "host2", "nas")}},
		"inactive everywhere":    {"fails survives", []pve.Finding{inactive(pve.Warning, "", "nas")}},
		"another storage":        {"survives survives", []pve.Finding{inactive(pve.Warning, "host2", "inner")}},
		"failed under the guest": {"survives fails", []pve.Finding{inactive(pve.Critical, "host1", "nas")}},
		"not reported":           {"unknown unknown", []pve.Finding{inactive(pve.Warning, "host2", "nas"), silent}},
		"failed and silent":      {"fails survives", []pve.Finding{inactive(pve.Critical, "host2", "nas"), silent}},
		"an LRM hangs":           {"fails survives", []pve.Finding{{Fault: pve.LRMProblem("host2")}}},
		"the master hangs":       {"unknown unknown", []pve.Finding{{Fault: pve.HAProblem("master")}}},
		"corosync.conf differs":  {"unknown unknown", []pve.Finding{{Severity: pve.Critical, Check: "configuration"}}},
		"Ceph has an error":      {"unknown unknown", []pve.Finding{{Severity: pve.Critical, Check: "ceph"}}},
		"DRBD resyncs":           {"unknown unknown", []pve.Finding{{Severity: pve.Warning, Check: "drbd", Node: "host2", Subject: "resync"}}},
		"Ceph warns":             {"survives survives", []pve.Finding{{Severity: pve.Warning, Check: "ceph"}}},
	} {
		c := cluster(3)
		addVM(c, "pve1", "nas", true)
		c.Units = map[string]map[string]pve.Unit{"pve1": {}, "pve2": {}, "pve3": {}}
		var members []pve.NodeState
		for _, number := range []string{"1", "2", "3"} {
			members = append(members, pve.NodeState{Host: "host" + number, Hostname: "pve" + number})
		}
		c.AddFindings(test.findings, members)
		got := verdicts(c)
		require.Equal(t, test.want, got["node pve1"]+" "+got["node pve3"], name)
	}
}

func TestASuspendedPoolStartsNoGuest(t *testing.T) {
	for subject, want := range map[string]string{"tank:suspended": "100 down ha_choice", "other:suspended": "100 on pve2"} {
		c := cluster(3)
		addVM(c, "pve1", "zfs", true).Jobs = []guest.Job{{Guest: 100, Target: "pve2"}, {Guest: 100, Target: "pve3"}}
		suspended := pve.Finding{Severity: pve.Critical, Check: "zfs", Node: "pve2", Subject: subject}
		c.AddFindings([]pve.Finding{suspended}, []pve.NodeState{{Host: "pve2", Hostname: "pve2"}})
		require.Equal(t, want, fates(c.Without(nodes("pve1"))), subject)
	}
}

func TestHANeedsItsWatchdog(t *testing.T) {
	c := cluster(3)
	addVM(c, "pve1", "nas", true)
	c.Units = map[string]map[string]pve.Unit{"pve2": {"watchdog-mux": {}}}
	require.Equal(t, "100 down ha_choice", fates(c.Without(nodes("pve1"))))
}

func TestEachSharedStorageWithDisksHasARow(t *testing.T) {
	const more = "\nlvm: san\n\tvgname san\n\tshared 1\n\nlvm: empty\n\tvgname e\n\tshared 1\n\nlvm: lun\n\tvgname lun\n\tshared 1\n\n" +
		"iscsi: target\n\tportal 192.0.2.60\n\nlvm: based\n\tvgname b\n\tbase target:0.0.0.lun\n\tshared 1\n\ndrbd: linstor\n\tcontent images\n"
	c := cluster(3)
	withCeph(c, "aaa")
	c.Site.Storages = storage.ParseStorages([]byte(storages + more))
	for _, id := range []string{"san", "lun", "based", "vm"} {
		addVM(c, "pve1", id, true)
	}
	addVM(c, "pve1", "zfs", false)
	c.AddServer("192.0.2.70", "storage:lun")
	c.AddServer("192.0.2.71", "storage:lun")
	c.AddExternalServers()
	got := verdicts(c)
	require.Equal(t, "fails", got["storage san"])
	require.Equal(t, "survives", got["storage vm"])
	require.Equal(t, "survives", got["node pve1"])
	require.Equal(t, "fails", got["storage_server 192.0.2.60"])
	require.Equal(t, "fails", got["storage_server 192.0.2.70 and 192.0.2.71"])
	for _, part := range []string{"storage empty", "storage zfs", "storage based", "storage lun", "storage_server 192.0.2.70"} {
		require.NotContains(t, got, part)
	}

	addVM(c, "pve2", "linstor", true)
	c.AddExternalServers()
	require.Equal(t, "unknown", verdicts(c)["node pve3"], "the node may have the only copy")
	c.Ceph.Map.Pools[0].Size = 2
	require.Equal(t, "fails", verdicts(c)["storage vm"])
}

func TestAServerCountsInItsLocation(t *testing.T) {
	host := func(name, address, site string) inventory.Host {
		return inventory.Host{Name: name, Address: address, Vars: map[string]cty.Value{"site": cty.StringVal(site)}}
	}
	arbiter, nas := host("arbiter", "192.0.2.9", "c"), host("filer", "192.0.2.50", "c")
	for name, test := range map[string]struct {
		// want has the verdicts for both locations, and for the line between them.
		want  string
		hosts []inventory.Host
	}{
		"in a third location":    {"survives survives survives", []inventory.Host{arbiter, nas}},
		"QDevice in a room":      {"fails survives unknown", []inventory.Host{host("q", "arbiter", "A "), nas}},
		"NAS in a CRUSH bucket":  {"survives fails unknown", []inventory.Host{arbiter, host("filer", "192.0.2.50", "b")}},
		"named as its storage":   {"fails survives unknown", []inventory.Host{arbiter, host("nas", "198.51.100.1", "a")}},
		"QDevice is undeclared":  {"unknown unknown unknown", []inventory.Host{{Name: "arbiter"}, nas}},
		"NAS is undeclared":      {"unknown unknown unknown", []inventory.Host{arbiter}},
		"backups are not needed": {"survives survives survives", []inventory.Host{arbiter, nas, host("pbs", "192.0.2.52", "a")}},
	} {
		c := cluster(4)
		c.Site.Storages = storage.ParseStorages([]byte("nfs: nas\n\tserver 192.0.2.50\n\tcontent images\n\npbs: backups\n\tserver 192.0.2.52\n\tcontent backup\n"))
		withDevice(c, "ffsplit", 1)
		addVM(c, "pve1", "nas", true)
		c.AddServer("arbiter", infra.QDevice)
		c.AddExternalServers()
		c.SetLocations(map[string][]string{"room b": {"pve3", "pve4"}}, map[string][]string{"site a": {"pve1", "pve2"}})
		c.LocateServers(&inventory.Site{Hosts: test.hosts})
		got := verdicts(c)
		require.Equal(t, test.want, strings.Join([]string{got["location site a"], got["location room b"], got["cut site a"]}, " "), name)
	}
}

func TestSettingsThatDelayAFailoverAreUnknown(t *testing.T) {
	for name, test := range map[string]struct {
		want, totem, flag string
		nodes             int
	}{
		"defaults":          {"survives", "", "noout", 3},
		"32 nodes":          {"survives", "", "", 32},
		"36 nodes":          {"unknown", "", "", 36},
		"small coefficient": {"survives", "token_coefficient: 125", "", 36},
		"long token":        {"unknown", "token: 30000", "", 3},
		"long consensus":    {"unknown", "consensus: 60000", "", 3},
		"nodown":            {"unknown", "", "nodown", 3},
		"paused":            {"unknown", "", "pausewr", 3},
	} {
		c := cluster(test.nodes)
		conf, err := pve.ParseCorosyncConf(fmt.Appendf(nil, "totem {\n%s\n}\n", test.totem))
		require.NoError(t, err)
		conf.Nodes = c.Corosync.Nodes
		c.Site.HA.Resources = []ha.Resource{{SID: "vm:100"}}
		own := &ceph.Cluster{Status: &ceph.Status{}, Map: &ceph.OSDMap{Flags: []string{test.flag}}}
		observed := failure.Observed([]pve.NodeState{{Conf: conf}}, c.Site, own)
		c.Doubts = observed.Doubts
		c.FailoverDoubts = observed.FailoverDoubts
		require.Equal(t, test.want, verdict(c, failure.Node), name)
	}
}
