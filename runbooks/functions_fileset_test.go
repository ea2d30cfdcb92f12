package runbooks

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilesetFollowsOnlyTheLinksThatAPartOtherThanTwoStarsMatches(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "real/deep"), 0o700))
	for _, name := range []string{"real/a.conf", "real/deep/b.conf"} {
		require.NoError(t, os.WriteFile(filepath.Join(root, name), nil, 0o600))
	}
	for link, target := range map[string]string{"linked": "real", "real/loop": "..", "c.conf": "real/a.conf", "gone.conf": "missing"} {
		require.NoError(t, os.Symlink(target, filepath.Join(root, link)))
	}
	for pattern, want := range map[string]string{
		"**":               "c.conf real/a.conf real/deep/b.conf",
		"**/*.conf":        "c.conf real/a.conf real/deep/b.conf",
		"*/*.conf":         "linked/a.conf real/a.conf",
		"*/**/b.conf":      "linked/deep/b.conf real/deep/b.conf",
		"./linked/**":      "linked/a.conf linked/deep/b.conf",
		"**/linked/a.conf": "linked/a.conf",
		"c.conf/*":         "",
	} {
		found, err := (&fileSearch{root: root, pattern: pattern}).find()
		require.NoError(t, err, pattern)
		require.Equal(t, want, strings.Join(found, " "), pattern)
	}
	_, err := (&fileSearch{root: root, pattern: strings.Repeat("{a,b}", 40)}).find()
	require.ErrorIs(t, err, errLargeSearch)
}
