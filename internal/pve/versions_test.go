package pve

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// drawVersions returns two valid versions that share most of their pieces, so that each piece gets to decide.
func drawVersions(r *rand.Rand) (a, b string) {
	numbers := []string{"0", "1", "01", "2", "9", "10", "99999999999999999999"}
	suffixes := []string{"", "", ".", ".0", ".1", "~", "~~", "~rc1", "+", "+deb13u1", "a", "Z", "-1", "-pve2"}
	for _, choices := range [][]string{{"", "", "0:", "1:", "2:", "10:"}, numbers, suffixes, suffixes, {"", "-0", "-1", "-10"}, suffixes} {
		piece := choices[r.IntN(len(choices))]
		a += piece
		if r.IntN(3) == 0 {
			piece = choices[r.IntN(len(choices))]
		}
		b += piece
	}
	return a, b
}

func TestVersionsHaveTheOrderOfDpkg(t *testing.T) {
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("dpkg is not installed")
	}
	r := rand.New(rand.NewPCG(1, 2))
	var claims strings.Builder
	for range 300 {
		a, b := drawVersions(r)
		fmt.Fprintln(&claims, a, []string{"lt", "eq", "gt"}[CompareVersions(a, b)+1], b)
	}
	dpkg := exec.CommandContext(t.Context(), "sh", "-c", `while read -r claim; do dpkg --compare-versions $claim || echo "$claim"; done`)
	dpkg.Stdin = strings.NewReader(claims.String())
	wrong, err := dpkg.CombinedOutput()
	require.NoError(t, err)
	require.Empty(t, string(wrong))
}

func TestKernelReleasesHaveNoRevision(t *testing.T) {
	inOrder := []string{"", "6.8.12-9-pve", "6.8.12-10-pve", "6.14.8-2-bpo12-pve", "6.14.8-2-pve", "6.14.11-1-bpo12-pve"}
	for i, newer := range inOrder[1:] {
		require.Negative(t, CompareKernels(inOrder[i], newer), newer)
	}
}
