package checks_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/require"
)

// blocksIn returns the names of the accept blocks in a text. Each must be valid.
func blocksIn(t *testing.T, text string) string {
	t.Helper()
	var names []string
	for _, m := range regexp.MustCompile(`accept "(.*?)" \{`).FindAllStringSubmatch(text, -1) {
		require.NoError(t, checks.Validate(m[1]))
		names = append(names, m[1])
	}
	return strings.Join(names, " ")
}

func TestTheAdviceAccountsForEachWordOfARemovedArgument(t *testing.T) {
	for _, c := range []struct{ argument, words, blocks, onResume, mentions string }{
		{"ceph_accept", "OSD_DOWN,PG_DEGRADED,noout", "ceph:PG_DEGRADED ceph_flags:noout", "ceph:PG_DEGRADED", "ceph:OSD_DOWN:osd.ID"},
		{"ceph_accept", "legacy_keys,PG_AVAILABILITY", "", "", `"legacy_keys" "PG_AVAILABILITY" equivalent`},
		{"ignore_preflight", "zfs,space,time", "disk:* storage_full:* time:*", "disk:* storage_full:* time:*", "zfs:NODE:POOL"},
		{"ignore_preflight", "root,half_done,count", "count", "count", `"root" "half_done" equivalent`},
		{"ignore_findings", "dkms:r8125,network:pending", "next_boot:*:dkms:r8125 next_boot:*:network:pending", "", ""},
		{"ignore", "zfs:pve1:rpool,raid:*", "zfs:pve1:rpool", "", "raid:NODE:ARRAY"},
		{"ignore", checks.UnknownWord, "", "", "zfs:NODE:POOL"},
		{"tolerate", checks.UnknownWord, "", "", "offline:NODE"},
		{"allow_failed", "lxcfs", "units:*:lxcfs units:*:lxcfs.service", "units:*:lxcfs units:*:lxcfs.service", ""},
		{"allow_inactive_storages", "true", "storage:*", "storage:*", ""},
		{"allow_inactive_storages", "false", "", "", ""},
		{"decided", "unread:dkms", "", "", "read:NODE:dkms"},
	} {
		words := strings.Split(c.words, ",")
		text := checks.DescribeRemoved("rolling_upgrade", c.argument, words)
		require.Equal(t, c.blocks, blocksIn(t, text), text)
		for part := range strings.FieldsSeq(c.mentions) {
			require.Contains(t, text, part)
		}
		names, removed := checks.Replacement(c.argument, words)
		require.True(t, removed)
		require.Equal(t, c.onResume, strings.Join(names, " "), c.words)
	}
}

func TestBootWarningsAreToldFromTheQuestionsOfAMajorUpgrade(t *testing.T) {
	questions := strings.Fields(`console backups kernel cluster:votes ceph:release:20 storage:inactive:nas vm:passthrough:100 container:cgroup:201
		nvidia:vgpu plugin:truenas patched:Storage role:Ops hold:zfs firmware:linux pin:local space:root`)
	require.Empty(t, checks.DescribeBootWarnings("major_upgrade", "decided", questions))
	text := checks.DescribeBootWarnings("major_upgrade", "decided", append(questions, "dkms:r8125", "kernel:missing"))
	require.Equal(t, "next_boot:*:dkms:r8125 next_boot:*:kernel:missing", blocksIn(t, text))
}
