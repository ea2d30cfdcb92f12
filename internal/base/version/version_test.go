package version

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOf(t *testing.T) {
	const commit = "1.2.4-0.20260102030405-0123456789ab"
	git := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified}}
	}
	for _, c := range []struct {
		linked, module string
		settings       []debug.BuildSetting
		text, release  string
	}{
		{"", "(devel)", nil, "development", ""},
		{"", "v1.2.3", nil, "1.2.3", "1.2.3"},
		{"", "v1.2.3", git("false"), "1.2.3 (0123456789ab)", "1.2.3"},
		{"", "v" + commit + "+dirty", git("true"), commit + "+dirty", ""},
		{"v2.0.0", "v" + commit, git("true"), "2.0.0 (0123456789ab, modified)", "2.0.0"},
	} {
		got := Of(c.linked, &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings})
		require.Equal(t, c.text, got.String())
		require.Equal(t, c.release, got.Release, c.text)
	}
	require.Equal(t, Info{Version: Development}, Of("", nil))
	require.Equal(t, Info{Version: commit, Revision: "0123456789ab", Time: "2026-01-02T03:04:05Z"}, Of("", &debug.BuildInfo{Main: debug.Module{Version: "v" + commit}}))
}
