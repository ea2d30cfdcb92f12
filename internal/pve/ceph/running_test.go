package ceph_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

const halfUpgraded = `
#status 0

{"health":{"status":"HEALTH_OK"},"quorum_names":["a"],"monmap":{"min_mon_release_name":"squid"},"mgrmap":{"modules":["restful"],"services":{}}}

#dump 0
{"require_osd_release":"squid","osds":[{"osd":0,"up":1,"in":1},{"osd":1,"up":0,"in":0}]}

#mon 0
[{"name":"a","ceph_version_short":"20.2.4"},{"name":"b","ceph_version_short":"20.2.4"}]

#mgr 0
[{"name":"a","ceph_version_short":"19.2.3"},{"name":"b","ceph_version_short":"19.2.3"}]

#osd 0
[{"id":0,"ceph_version_short":"19.2.3"},{"id":1}]

#mds 0
[]

#active 0
{"active_name":"a"}

#fs 0
dumped fsmap epoch 1

{"filesystems":[]}

#versions 0
{"rgw":{"ceph version 19.2.3 squid":1}}

#notes 0

{
    "pxrun/upgrade/noout": "set"
}
`

func TestParseKindNeedsOnlyItsOwnAnswers(t *testing.T) {
	out, _, _ := strings.Cut(halfUpgraded, "#mgr 0")
	r, err := ceph.ParseKind([]byte(out), "mon")
	require.NoError(t, err)
	require.Equal(t, []ceph.Process{{"mon", "a", "20.2.4", true}, {"mon", "b", "20.2.4", false}}, r.Processes)
	require.Equal(t, "squid", r.MonRelease)

	_, err = ceph.ParseKind([]byte(out), "osd")
	require.ErrorContains(t, err, `"osd" failed: the answer is missing`)
	_, err = ceph.ParseKind([]byte(strings.Replace(halfUpgraded, "#dump 0", "#dump 1", 1)), "osd")
	require.ErrorContains(t, err, `"dump" failed`)
}

func TestParseRunning(t *testing.T) {
	r, err := ceph.ParseRunning([]byte(halfUpgraded))
	require.NoError(t, err)
	require.Equal(t, []ceph.Process{{"mgr", "b", "19.2.3", true}, {"mgr", "a", "19.2.3", true}, {"osd", "0", "19.2.3", true}}, r.Outdated("tentacle"))
	require.True(t, r.Runs(ceph.Process{Kind: "mon", ID: "a"}, "tentacle"))
	require.False(t, r.Runs(ceph.Process{Kind: "mon", ID: "b"}, "tentacle"), "it is not in quorum")
	require.Equal(t, map[string]string{ceph.NotePrefix + "noout": "set"}, r.Notes)

	for _, broken := range []string{"", halfUpgraded[:len(halfUpgraded)-3], strings.Replace(halfUpgraded, "#mds 0", "#mds 124", 1)} {
		_, err := ceph.ParseRunning([]byte(broken))
		require.Error(t, err)
	}
	_, err = ceph.ParseRunning([]byte(strings.Replace(halfUpgraded, "#status 0", "#status 124", 1)))
	require.ErrorContains(t, err, "timed out")
	require.NotContains(t, err.Error(), "HEALTH_OK", "an answer that came too late is not the reason")
}

func TestJudgeCluster(t *testing.T) {
	step, _ := ceph.StepTo("tentacle")
	for saw, edit := range map[string]func(*ceph.Running){
		"zabbix is in use":   func(r *ceph.Running) { r.Modules = []string{"zabbix"} },
		"restful is in use":  func(r *ceph.Running) { r.Services["restful"] = "https://a:8003/" },
		"was not finished":   func(r *ceph.Running) { r.OSDRelease = "reef" },
		"an unknown version": func(r *ceph.Running) { r.Processes[0].Version = "" },
	} {
		r, err := ceph.ParseRunning([]byte(halfUpgraded))
		require.NoError(t, err)
		require.Nil(t, step.JudgeCluster(r))
		edit(r)
		require.Contains(t, step.JudgeCluster(r).Saw, saw)
	}
	require.Nil(t, step.JudgeOffer("19.2.6", "20.2.4-pve1"))
	require.Nil(t, step.JudgeOffer("19.2.5", "20.2.3-pve1"))
	require.NotNil(t, step.JudgeOffer("19.2.10", "20.2.3-pve1"))
}

func FuzzParseRunning(f *testing.F) {
	f.Add([]byte(halfUpgraded))
	f.Fuzz(func(t *testing.T, out []byte) {
		if r, err := ceph.ParseRunning(out); err == nil {
			require.Subset(t, r.Processes, r.Outdated("squid"))
		}
	})
}
