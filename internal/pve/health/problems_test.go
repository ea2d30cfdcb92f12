package health_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

// openProblems are the names that count, except the margin of votes that two nodes lack.
func openProblems(r health.Report, accepted ...string) (names []string) {
	policy := checks.PolicyOf(checks.FromFlags(append(accepted, "quorum:margin")), "lab")
	for _, f := range r.Problems(policy) {
		if f.Counts() && f.Check != "inventory" {
			names = append(names, f.Name)
		}
	}
	return names
}

func TestEachSubjectHasOneName(t *testing.T) {
	const hangs, nas = "137 /mnt/pve/nas\n", "\nnfs: nas\n\tpath /mnt/pve/nas\n"
	for want, change := range map[string]func(a, b map[string]string){
		"zfs:pve1:tank zfs:pve2:tank+2": func(a, b map[string]string) {
			a["h_zfs"] = zpool("DEGRADED", "sda REMOVED")
			b["h_zfs"] = zpool("DEGRADED", "sda REMOVED", "sdb FAULTED")
		},
		"zfs:pve1:tank:suspended": func(a, _ map[string]string) { a["h_zfs"] = zpool("SUSPENDED", "sda REMOVED") },
		"units:pve2:a.service units:pve2:b.mount": func(_, b map[string]string) {
			b["h_failed"] = "a.service loaded failed\nb.mount loaded failed\n"
		},
		"storage:nas": func(a, _ map[string]string) {
			a["h_storage"] += nas
			a["h_shares"] = hangs
		},
		"storage:pve1:nas": func(a, _ map[string]string) {
			a["h_storage"] += nas
			a["h_shares"] = hangs
			a["h_rrd"] += fmt.Sprintf("pve-storage-9.0/pve2/nas:%d:9:1\n", now)
		},
		"ceph:OSD_DOWN:osd.1": func(a, _ map[string]string) {
			a["h_ceph"] = `{"health":{"status":"HEALTH_WARN","checks":{"OSD_DOWN":{}}},"osdmap":{"num_osds":2,"num_up_osds":1}}` +
				"\n#versions\n#osdmap\n" + `{"epoch":1,"osds":[{"osd":0,"up":1,"in":1},{"osd":1,"up":0,"in":1}]}`
		},
	} {
		r := judge(t, change)
		names := strings.Fields(want)
		require.ElementsMatch(t, names, openProblems(r))
		require.ElementsMatch(t, names[1:], openProblems(r, names[0]))
		require.NoError(t, checks.Validate(names[0]))
	}
}

func TestAProblemIsGoneOnlyWhereItWouldBeSeen(t *testing.T) {
	well := judge(t, nil)
	zfs := func(text string) health.Report {
		return judge(t, func(_, b map[string]string) { b["h_zfs"] = text })
	}
	silent := look(t, func(nodes map[string]map[string]string) { delete(nodes, "a1") })
	for name, c := range map[string]struct {
		accepted checks.Acceptance
		report   health.Report
		other    string
		want     string
	}{
		"repaired":          {checks.Acceptance{Name: "zfs:pve2:tank"}, well, "lab", "is gone"},
		"clocks agree":      {checks.Acceptance{Name: "time:pve2+apart"}, well, "lab", "is gone"},
		"worse":             {checks.Acceptance{Name: "zfs:pve2:tank"}, zfs(zpool("DEGRADED", "a REMOVED", "b REMOVED")), "lab", ""},
		"the read hangs":    {checks.Acceptance{Name: "zfs:pve2:tank"}, zfs("rc124|"), "lab", ""},
		"the node is off":   {checks.Acceptance{Name: "units:a*"}, silent, "lab", ""},
		"another is off":    {checks.Acceptance{Name: "zfs:b1:tank"}, silent, "lab", "is gone"},
		"an unread cluster": {checks.Acceptance{Name: "storage:nas"}, well, "prod", ""},
		"its own cluster":   {checks.Acceptance{Name: "storage:nas", Cluster: "lab"}, well, "prod", "is gone"},
		"an event":          {checks.Acceptance{Name: "crash:*:vm104"}, well, "lab", ""},
		"no upkeep":         {checks.Acceptance{Name: "backups:vm104"}, well, "lab", ""},
		"expired":           {checks.Acceptance{Name: "crash:*", Until: "2001-01-01"}, well, "prod", "expired"},
	} {
		stale := health.StaleAcceptances([]checks.Acceptance{c.accepted}, []string{"lab", c.other}, []health.Report{c.report}, time.Unix(now, 0))
		said := fmt.Sprint(stale)
		require.Equal(t, c.want == "", len(stale) == 0, name)
		require.Contains(t, said, c.want, name)
	}
}

func TestAShareIsNamedAsItsStorage(t *testing.T) {
	found := health.LocalOf("pve1", frame.Of(map[string]frame.Answer{
		"h_shares": {Text: []byte("137 /srv/a\n137 /srv/b\n")}, "h_storage": {Text: []byte("dir: archive\n\tpath /srv/a\n")},
	})).Findings()
	require.Equal(t, "storage:pve1:archive", found[0].Problem().Name())
	require.Equal(t, "storage:pve1:/srv/b", found[1].Problem().Name())
}
