package textdiff_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/textdiff"
	"github.com/stretchr/testify/require"
)

// longestCommon is the number of lines that can stay, by the textbook's table.
func longestCommon(a, b []string) int {
	row := make([]int, len(b)+1)
	for _, line := range a {
		diagonal := 0
		for j := range b {
			best := max(row[j], row[j+1])
			if line == b[j] {
				best = diagonal + 1
			}
			diagonal, row[j+1] = row[j+1], best
		}
	}
	return row[len(b)]
}

// patch applies a unified diff, and counts the lines that it removes.
func patch(t *testing.T, old, diff []string) (patched []string, removed int) {
	at := 0
	for _, line := range diff {
		switch line[0] {
		case '@':
			var from int
			_, err := fmt.Sscanf(line, "@@ -%d", &from)
			require.NoError(t, err)
			for ; at < from-1; at++ {
				patched = append(patched, old[at])
			}
		case '+':
			patched = append(patched, line[1:]+"\n")
		case '-':
			require.Equal(t, old[at], line[1:]+"\n")
			at, removed = at+1, removed+1
		default:
			require.Equal(t, old[at], line[1:]+"\n")
			patched, at = append(patched, old[at]), at+1
		}
	}
	return append(patched, old[at:]...), removed
}

func TestADiffIsWholeAndRemovesNothingThatCanStay(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 400 {
		size, kinds, often := []int{4, 30, 600}[round%3], []int{2, 10, 5000}[random.IntN(3)], 2+random.IntN(30)
		line := func() string { return fmt.Sprintf("%s%d\n", []string{"", "-- ", "++ "}[round%4%3], random.IntN(kinds)) }
		var a, b []string
		for range random.IntN(size) {
			switch text := line(); random.IntN(often) {
			case 0:
				a = append(a, text)
			case 1:
				b = append(b, text)
			default:
				a, b = append(a, text), append(b, text)
			}
		}
		patched, removed := patch(t, a, textdiff.Unified(strings.Join(a, ""), strings.Join(b, "")))
		require.Equal(t, strings.Join(b, ""), strings.Join(patched, ""))
		require.Equal(t, len(a)-longestCommon(a, b), removed)
	}
}

func TestFoldedTextsKeepTheirDifference(t *testing.T) {
	before, after := textdiff.Fold("1\n2\n3\n4\nold\n6\n", "1\n2\n3\n4\nnew\n6\n", 1)
	require.Equal(t, []string{" 1", " (no change up to line 3)", " 4", "-old", "+new", " 6"}, textdiff.Unified(before, after))
}

func TestWhatCannotBeSeenIsNamed(t *testing.T) {
	require.Equal(t, "a    é<U+001B>[2K<U+00A0><U+200B> b<SP><TAB><CR>", textdiff.Visible("a\té\x1b[2K\u00a0\u200b b \t\r", false))
	require.Equal(t, "<TAB>a", textdiff.Visible("\ta", true))
}
