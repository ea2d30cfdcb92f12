package input

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATabInYAMLIsNamed(t *testing.T) {
	for _, text := range []string{"groups:\n\t- core\n", "a: 1\n\tb: 2\n", "a:\n  \tb: 2\n"} {
		_, err := YAML([]byte(text))
		require.ErrorContains(t, err, "line 2 is indented with a tab")
	}
	_, err := YAML([]byte("a: |\n  x\n  \ty\nb: 1\nc: d: e\n"))
	require.Error(t, err)
	require.NotContains(t, err.Error(), "tab")
}
