package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestBaselineOfStoragesAndOSDs(t *testing.T) {
	const storages = "Name Type Status Total Used Available %\nnas nfs inactive 0 0 0 0.00%\n"
	before := ParseBaseline(frame.Stored(frame.Answer{Text: []byte("@@n begin\n@@n well_storages\n" + storages + "\n@@n rc 0\n@@n osds\n" +
		`{"epoch":7,"fsid":"x","osds":[{"osd":0,"up":0,"in":0},{"osd":1,"up":0,"in":1}]}` + "\n@@n rc 0\n@@n cut\n")}))
	w := well{Facts{
		Own:  frame.Of(map[string]frame.Answer{"well_storages": {Text: []byte(storages + "pbs pbs inactive 0 0 0 0.00%\n")}}),
		Ceph: &CephFacts{Map: before.osds}, OSDs: []int{0, 1},
	}, WellOptions{Before: before}}
	require.Equal(t, "storage nas is inactive, storage pbs is inactive", w.storages().Saw)
	stopping := lists.Filter(w.osds().byFault(), Verdict.Stops)
	require.Len(t, stopping, 1)
	require.Contains(t, stopping[0].Saw, "osd.1 is down", "Ceph still counts on one that is in")
}

func TestBaselineOfUnfinishedPackages(t *testing.T) {
	const old = "half-configured agent 1\nexit 0\n"
	verdict := func(now string) Verdict {
		before := ParseBaseline(frame.Stored(frame.Answer{Text: []byte("@@n begin\n@@n unfinished\n" + old + "\n@@n rc 0\n@@n end\n")}))
		return well{Facts{Own: frame.Of(map[string]frame.Answer{"unfinished": {Text: []byte(now)}})}, WellOptions{Before: before}}.packages()
	}
	require.True(t, passes(verdict(old)))
	require.Equal(t, "dpkg has not finished with lxcfs", verdict("unpacked lxcfs 6\n"+old).Saw)
	require.False(t, passes(verdict("exit 2\n")))
}

func TestBaselineOfRedundancy(t *testing.T) {
	const pool, path = "  pool: tank\n state: DEGRADED\n", "36|failed|faulty\n"
	now := Facts{Own: frame.Of(map[string]frame.Answer{"h_zfs": {Text: []byte(pool)}, "h_multipath": {Text: []byte(path)}})}
	stored := func(name, text string) string { return "@@n " + name + "\n" + text + "\n@@n rc 0\n" }
	for file, want := range map[string][]string{
		stored("h_zfs", "") + stored("h_multipath", ""):     {"zfs", "multipath"},
		stored("h_zfs", pool) + stored("h_multipath", path): nil,
		stored("well_failed", ""):                           {"zfs"}, // written by an older version
	} {
		before := ParseBaseline(frame.Stored(frame.Answer{Text: []byte("@@n begin\n" + file + "@@n end\n")}))
		var stopping []string
		for _, v := range Well(now, WellOptions{Before: before}) {
			if v.Reading.Override == "" && (v.Gate == "zfs" || v.Gate == "multipath") {
				stopping = append(stopping, v.Gate)
			}
		}
		require.Equal(t, want, stopping, file)
	}
}

func TestTheGatesOwnReadsHaveForms(t *testing.T) {
	for _, name := range []string{"version", "ceph_conf", "osds"} {
		result := frame.Join(map[string]frame.Answer{name: {Text: []byte("~ a new format ~")}})
		answers, err := frame.Split(result, probe(ownReads, BaselineReads, []frame.Read{cephRead}))
		require.NoError(t, err)
		require.True(t, answers.NotUnderstood().Has(name), name)
	}
}
