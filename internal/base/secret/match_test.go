package secret

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestSkipPassesOverNoMatchAndNoMask(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, fragments := NewRedactor(), []string{" ", "-----------", Masked}
		for range rapid.IntRange(1, 2).Draw(t, "secrets") {
			size := rapid.IntRange(1, 40).Draw(t, "size")
			value := rapid.StringOfN(rapid.RuneFrom([]rune("abcdefXYZ0189")), size, size, -1).Draw(t, "value")
			r.add(needle{text: value})
			fragments = append(fragments, value, value[size/3:], value[:min(size, minDistinctive)]+"…")
		}
		text := strings.Join(rapid.SliceOfN(rapid.SampledFrom(fragments), 4, 12).Draw(t, "text"), "")
		for from := range len(text) {
			to := r.all.skip(text, from)
			require.Less(t, to, len(text))
			for i := from; i < to; i++ {
				if r.all.match(text, i, nil) > 0 || strings.HasPrefix(text[i:], Masked) {
					t.Fatalf("skipped position %d of %q", i, text)
				}
			}
		}
	})
}
