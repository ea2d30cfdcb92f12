package main

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	if os.Getenv("PXRUN_TEST_MAIN") != "" {
		main()
	}
	m.Run()
}

func TestTheProgramPrintsItsChangelog(t *testing.T) {
	want, err := os.ReadFile("CHANGELOG.md")
	require.NoError(t, err)
	pxrun := exec.CommandContext(t.Context(), os.Args[0], "docs", "updating")
	pxrun.Env = []string{"PXRUN_TEST_MAIN=1", "HOME=" + t.TempDir()}
	got, err := pxrun.Output()
	require.NoError(t, err)
	require.Equal(t, string(want), string(got))
}
