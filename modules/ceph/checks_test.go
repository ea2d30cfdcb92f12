package ceph

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDaemonsAreRemovedOnlyFromNamedNodes(t *testing.T) {
	for want, named := range map[string]inventory.Refs{"": {"pve3"}, "no nodes are specified": nil} {
		w := healthy(t)
		w.withoutManagers(named, []string{"pve3"})
		testkit.Refused(t, w.refusals, want)

		w = healthy(t)
		w.withoutMDS(named, []string{"pve3"})
		testkit.Refused(t, w.refusals, want)
	}
}

func TestWhereNoMetadataServerIsCreated(t *testing.T) {
	const global = "[global]\nfsid = 1\n"
	for want, change := range map[string]func(*world){
		"":                         func(*world) {},
		"points to /srv/ceph.conf": func(w *world) { w.local["pve1"].Link = "/srv/ceph.conf" },
		"lists a metadata server":  func(w *world) { w.Conf = ceph.ParseConf([]byte(global + "[mds.pve1]\nhost = pve2\n")) },
		"there is no monitor yet":  func(w *world) { w.Conf, w.Answers = ceph.ParseConf([]byte(global)), false },
	} {
		w := healthy(t)
		change(w)
		changes := w.daemons("mds", []string{"pve1"}, func(string) bool { return false })
		testkit.Refused(t, w.refusals, want)
		assert.Equal(t, want == "", len(changes) > 0, want)
	}
}

func TestNothingIsInstalledOverUnreadPackages(t *testing.T) {
	const why = "cannot determine which packages are installed"
	for read, want := range map[string]string{"disks": "", "packages": why, "here": why, "installing": why} {
		w := healthy(t)
		w.local["pve1"].Unread = frame.Unread{read: "timed out"}
		assert.Equal(t, want == "", w.needInstall("pve1", "install Ceph"), read)
		testkit.Refused(t, w.refusals, want)
	}
}

func TestACephClusterNeedsANodeForAMonitor(t *testing.T) {
	for want, monitors := range map[string][]string{"": {"pve1"}, "none of the monitor nodes": nil} {
		w := &world{Cluster: &ceph.Cluster{}}
		w.will.inited = true
		w.initialise(networks{}, monitors)
		testkit.Refused(t, w.refusals, want)
	}
}

func TestACephClusterThatHasAppearedIsNotMadeAgain(t *testing.T) {
	for command, want := range map[string]string{"pveceph init": "", "pveceph init --size 2": "was created after the plan"} {
		s := made(t)
		s.on("pveceph init", fails("", 0))
		testkit.Refused(t, makeCluster(t.Context(), s.target(), "pve1", strings.Fields(command)), want)
	}
}

func TestABucketMustBeWhereRulesLook(t *testing.T) {
	for root, want := range map[string]string{"default": "", "archive": "rack r1 is below"} {
		w := healthy(t)
		w.Map.Buckets = []ceph.Bucket{{Name: root, Kind: "root"}, {Name: "r1", Kind: "rack", Parent: root}}
		assert.Equal(t, want == "", w.bucketFor(&placement{kind: "rack"}, "r1", "place"), root)
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAReplacedNodeNeedsItsOSDsBack(t *testing.T) {
	for osds, want := range map[int]string{3: "", 2: "the node has no OSD, and"} {
		w := healthy(t)
		w.Map.OSDs = w.Map.OSDs[:osds]
		w.verifyNode("pve3", time.Minute, forecast.Earlier{})
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAnOSDIsRemovedOnlyFromANodeOfTheInventory(t *testing.T) {
	for nodes, want := range map[int]string{3: "", 2: "osd.2 belongs to pve3, which is not a node of the inventory"} {
		w := healthy(t)
		w.Map.Pools = nil
		w.nodes = w.nodes[:nodes]
		w.withoutOSDs(osdArgs{IDs: []int{2}})
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAReplicatedPoolIsNotTakenForErasureCoded(t *testing.T) {
	for erasure, want := range map[bool]string{true: "", false: "bulk-data is a replicated pool"} {
		w := healthy(t)
		assert.Equal(t, erasure, w.sameCode("bulk", ceph.Pool{Erasure: erasure}, erasureBlock{K: 2, M: 1}))
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAnErasureCodedPoolKeepsItsName(t *testing.T) {
	for name, want := range map[string]string{"fast": "", "bulk": "an erasure coded pool bulk-data already exists"} {
		w := healthy(t)
		w.Map.Pools = append(w.Map.Pools, ceph.Pool{Name: "bulk-data", Erasure: true})
		w.pool(name, poolSettings{})
		testkit.Refused(t, w.refusals, want)
	}
}

func TestAFailedDaemonStopsAnUpgrade(t *testing.T) {
	for state, want := range map[string]string{"active": "", "failed": "ceph-mgr@pve2"} {
		s := made(t)
		s.nodes["pve2"].daemons["mgr.pve2"] = state
		w, err := look(t.Context(), s.target())
		require.NoError(t, err)
		u := &upgrade{world: w, running: &ceph.Running{Status: w.Status, Map: w.Map}}
		u.refuseLasting(s.target())
		testkit.Refused(t, u.refusals, want)
	}
}

func TestRanksAreNotRestoredFromADamagedNote(t *testing.T) {
	for note, want := range map[string]string{
		"max_mds=2,allow_standby_replay=false": "",
		"max_mds=0,allow_standby_replay=false": "cannot restore cephfs",
		"max_mds=":                             "cannot restore cephfs",
	} {
		u := &upgrade{world: healthy(t), running: &ceph.Running{
			Filesystems: []ceph.MDSMap{{Name: "cephfs"}},
			Notes:       map[string]string{ceph.NotePrefix + "fs/cephfs": note},
		}}
		assert.Equal(t, want == "", len(u.onOneRank(nil)) > 0, note)
		testkit.Refused(t, u.refusals, want)
	}
}

func cannedSession(t *testing.T, facts ...canned.Fact) *reconcile.Session {
	target := canned.New(t, facts...).Target
	return &reconcile.Session{Node: "pve1", Conn: target.Conns["pve1"], Target: target}
}

func TestWhichSettingsOfCephAreRefused(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"osd_max_backfills", "2", ""},
		{"osd_max_backfills", "many", "a valid value"},
		{"osd_max_backfills", "2\n3", "the secret has several lines"},
		{"mon_host", "pve1", "this setting cannot be stored in the configuration database"},
		{"colour", "red", "Ceph has no setting colour"},
	} {
		s := cannedSession(t,
			canned.Says(`config\sls`, `["mon_host","osd_max_backfills"]`),
			canned.Says("osd_max_backfills", `{"type":"uint"}`),
			canned.Says("mon_host", `{"type":"str","flags":["no_mon_update"]}`),
			canned.Exits("colour", 2, "", "Error ENOENT"),
		)
		setting := &object.Object{Key: "global " + c.name}
		setting.Secrets = map[string][]secret.String{"value": {secret.New(c.value)}}
		_, err := healthy(t).resolveSetting(t.Context(), s, nil, setting)
		testkit.Refused(t, err, c.want)
	}
}

func TestWhichManagerModulesAreNotSwitched(t *testing.T) {
	const list = `{"always_on_modules":["balancer"],"disabled_modules":[{"name":"influx","error_string":"no client"}]}`
	for want, step := range map[string]reconcile.Step{
		"":                        {Action: module.Create, Want: object.Object{Key: "prometheus"}},
		"the module cannot run":   {Action: module.Create, Want: object.Object{Key: "influx"}},
		"not installed on pve2":   {Action: module.Create, Want: object.Object{Key: "dashboard"}},
		"the module is always on": {Action: module.Delete, Want: object.Object{Key: "balancer", Absent: true}},
	} {
		s := cannedSession(t,
			canned.Says(`module\sls`, list),
			canned.Says("/usr/share/ceph/mgr/", ""),
			canned.Says("^pve2: .*/mgr/dashboard", "no\n"),
		)
		testkit.Refused(t, healthy(t).checkModule(t.Context(), s, mgrModuleArgs{}, step), want)
	}
}

func TestCephIsNotUpgradedOverAnInterruptedDpkg(t *testing.T) {
	for interrupted, want := range map[string]string{"": "", "yes": "dpkg has not finished"} {
		in := installer{upgrade: &upgrade{world: healthy(t), running: &ceph.Running{Map: &ceph.OSDMap{}}}}
		c := canned.New(t,
			canned.Read("boot_kernel", "6.17.2-1-pve boot1"),
			canned.Read("age", "60"),
			canned.Read("df", "at /\n/dev/sda1 9000 1000 8000 12% /\n"),
			canned.Read("interrupted", interrupted),
		)
		assert.Empty(t, in.changes(t.Context(), c.Target))
		require.Empty(t, in.errs)
		testkit.Refused(t, in.refusals, want)
	}
}
