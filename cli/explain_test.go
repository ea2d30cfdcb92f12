package cli

import (
	"os"
	"path/filepath"
	"testing"

	checkdocs "github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReferenceOfChecksIsCurrent(t *testing.T) {
	want := docwidth.Fit(checkdocs.Reference())
	path := filepath.Join("..", "docs", "reference", "troubleshooting.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(have), "docs/reference/troubleshooting.md is stale: make generate")
}

func TestExplainOffersAnAcceptanceOnlyWhereOneWorks(t *testing.T) {
	run := func(args ...string) string {
		s, out, errs := quietStreams(t)
		require.Equal(t, exitOK, Main(append([]string{"explain"}, args...), s), errs.String())
		return out.String()
	}
	assert.Regexp(t, `(?s)Investigate:.*zpool status.*Fix:.*Risk of accepting:.*accept "zfs:pve2:tank" \{`, run("zfs:pve2:tank"))
	assert.NotContains(t, run("ceph_stop:pve1"), "--accept")
	assert.Contains(t, run("zfs", "--json"), `"acceptable_by_wildcard":false`)
	assert.Contains(t, run(), "multipath")
}

func TestExplainSuggestsACheck(t *testing.T) {
	s, _, errs := quietStreams(t)
	assert.NotEqual(t, exitOK, Main([]string{"explain", "lnks:pve2:1"}, s))
	assert.Contains(t, errs.String(), `did you mean "links"`)
}
