package system_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestReplacementsShowNoPrivateText(t *testing.T) {
	s := simulatedScratch(t)
	s.sh("echo 'old hunter2' >x; chmod 600 x")
	c := s.runTask(lineAt("x", `match = "^old " | replace = ""`))[0]
	require.NotContains(t, fmt.Sprint(secret.Shown(c.Before), secret.Shown(c.After)), "hunter2")
	require.Equal(t, "hunter2", strings.TrimSpace(s.sh("cat x")))
}

func TestUnknownReferencesAreRefused(t *testing.T) {
	for _, text := range []string{`\2`, `\10`, `\0`, `\g<name>`, `\d`} {
		_, problems := testkit.TryArgs(t, get(t, "line"), fmt.Sprintf("path = \"/x\"\nmatch = \"(a)\"\nreplace = %q", text))
		require.Contains(t, fmt.Sprint(problems), "unknown group or escape", text)
	}
}
