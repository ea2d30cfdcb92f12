package repo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

func TestLazyExpressionsAreValid(t *testing.T) {
	require.NotEmpty(t, lazy.All())
	for _, r := range lazy.All() {
		_, err := regexp.Compile(r.String())
		require.NoError(t, err)
	}
}

// Every command pays for the variables of every package.
func TestScenarioPackagesAllocateLittleAtTheStart(t *testing.T) {
	const limit = 3 << 20
	program := filepath.Join(t.TempDir(), "pxrun") // not this test's own, which may have the race detector
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", program, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	said, err := build.CombinedOutput()
	require.NoError(t, err, "%s", said)
	cmd := exec.CommandContext(t.Context(), program, "version")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	require.NoError(t, err)
	sum := 0
	for line := range strings.Lines(string(out)) {
		var name string
		var at, took float64
		var size int
		if _, err := fmt.Sscanf(line, "init %s @%f ms, %f ms clock, %d bytes", &name, &at, &took, &size); err == nil && strings.HasPrefix(name, self) {
			sum += size
		}
	}
	require.Positive(t, sum)
	require.Less(t, sum, limit, "build large values on first use, with lazy.Compile or sync.OnceValue:\n%s", out)
}
