package ceph_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestUnfinishedUpgrade(t *testing.T) {
	banners := strings.NewReplacer("R", `"ceph version 18.2.4 (a) reef (stable)": 1`, "S", `"ceph version 19.2.3 (b) squid (stable)": 2`)
	for _, c := range []struct {
		running, installed string
		behind             []string
	}{
		{`{"mon": {R}, "osd": {R}}`, "18.2.7-pve1", nil},
		{`{"mon": {S}, "mds": {}, "rgw": {R}, "overall": {R, S}}`, "19.2.3-pve1", nil},
		{`{"mon": {R}, "osd": {R}}`, "19.2.3-pve1", []string{"mon", "osd"}},
		{"a warning\n{\n\"mon\": {R, S},\n\"mgr\": {R}\n}", "", []string{"mon", "mgr"}},
		{`{"mon": {S}, "osd": {S}, "mds": {R}}`, "19.2.3-pve1", []string{"mds"}},
		{"", "19.2.3-pve1", nil},
	} {
		var want ceph.Unfinished
		if c.behind != nil {
			want = ceph.Unfinished{From: "reef", To: "squid", Behind: c.behind}
		}
		require.Equal(t, want, ceph.ParseVersions(banners.Replace(c.running)).Unfinished(c.installed), c.running)
	}
}

func TestFileStoreIsRefusedWithoutCephsWarning(t *testing.T) {
	step, _ := ceph.StepTo("tentacle")
	r, err := ceph.ParseRunning([]byte(strings.Replace(halfUpgraded, `{"id":1}`, `{"id":1,"osd_objectstore":"filestore"}`, 1)))
	require.NoError(t, err)
	require.Equal(t, "FileStore is in use by osd.1", step.JudgeCluster(r).Saw)
}
