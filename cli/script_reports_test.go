package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestScriptSavesReportsAndNotifies(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("site.hcl", []byte(`
secret "token" { env = "TOKEN" }
secret "chat" { env = "CHAT" }
notify "chat" {
  url = secret.chat
  on  = ["attention"]
}
host "unused" { address = "127.0.0.1" }
`), 0o600))
	require.NoError(t, os.WriteFile("r.lua", []byte(`
secret("token")
local seen = "token: correct-horse-battery"
report.save(args[1], seen)
notify("look", seen)`), 0o600))
	var sent []string
	run := func(code int, args ...string) string {
		s, out, errs := quietStreams(t)
		s.Environ = append(s.Environ, "CHAT=to://chat", "TOKEN=correct-horse-battery")
		s.Send = func(_ context.Context, _ secret.String, subject, body string) error {
			sent = append(sent, subject+"\n"+body+"\n")
			return nil
		}
		require.Equal(t, code, Main(append([]string{"run", "r.lua", "-i", "site.hcl"}, args...), s), "%s%s", out, errs)
		return out.String()
	}

	require.Regexp(t, `(?s)save out/r.txt.*notify: look`, run(2, "--check", "--", "out/r.txt"))
	require.NoDirExists(t, "out")
	outside := t.TempDir()
	require.NoError(t, os.Symlink(outside, "link"))
	for _, path := range []string{"site.hcl", "../r.txt", ".state/r.json", "link/r.txt", filepath.Join(outside, "r.txt")} {
		run(exitFailed, "--", path)
	}
	require.Empty(t, sent)

	run(exitOK, "--", "out/r.txt")
	saved, err := os.ReadFile("out/r.txt")
	require.NoError(t, err)
	require.Contains(t, string(saved), "token: ")
	require.NotContains(t, string(saved), "horse")
	require.Equal(t, []string{"pxrun: look\n" + string(saved)}, sent)
}

func TestEverydayExamplesAreShort(t *testing.T) {
	files, err := filepath.Glob("../examples/everyday/*.lua")
	require.NoError(t, err)
	require.Len(t, files, 9)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.LessOrEqual(t, strings.Count(string(text), "\n"), 25, file)
		require.NotRegexp(t, ".{121}", string(text), file)
	}
}
