package diag_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/stretchr/testify/require"
)

func TestSuggestFindsTypingMistakesOnly(t *testing.T) {
	names := []string{"host", "hosts", "node", "node_join", "preflight", "run", "web"}
	for given, want := range map[string]string{
		"hsot":      "host",
		"node_jion": "node_join",
		"prefligt":  "preflight",
		"HOST":      "host",
		"rn":        "run",
		"wbe":       "web",
		"database":  "",
		"x":         "",
		"":          "",
	} {
		require.Equal(t, want, diag.Suggest(given, names), given)
	}
	require.Equal(t, ` Did you mean "host"?`, diag.DidYouMean("hosst", names))
	require.Empty(t, diag.DidYouMean("zzz", names))
}

func TestSuggestDoesNotDependOnTheOrderOfNames(t *testing.T) {
	for _, names := range [][]string{{"web1", "web2", "Db", "DB", "db1"}, {"db1", "DB", "Db", "web2", "web1"}} {
		require.Equal(t, "web1", diag.Suggest("web3", names))
		require.Equal(t, "DB", diag.Suggest("db", names))
		require.Equal(t, ` Did you mean "web2"?`, diag.DidYouMean("web1", names))
	}
}
