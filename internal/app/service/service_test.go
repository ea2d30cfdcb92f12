package service

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func oddSpec() Spec {
	files := []string{`/srv/a "b" 5% $X\/site.hcl`}
	return Spec{
		Name: Name(files), Program: "/opt/my tools/pxrun", User: Account{"ops", "/home/ops"}, Files: files, StateDir: "/var/lib/a b",
		Credentials: map[string]Credential{"ssh-key": {File: "/etc/5% key", Encrypted: true}},
	}
}

func TestOddPathsAreQuoted(t *testing.T) {
	s := oddSpec()
	require.NoError(t, s.Validate())
	require.Regexp(t, `^pxrun-schedule-a_b_5_X_-[0-9a-f]{6}$`, s.Name)
	require.Contains(t, s.Service().Text, `
ExecStart=":/opt/my tools/pxrun" schedule tick --wait -i "/srv/a \"b\" 5%% $X\\/site.hcl" --state-dir "/var/lib/a b" --lab=false
ReadWritePaths="-/var/lib/a b"
LoadCredentialEncrypted=ssh-key:/etc/5%% key
`)
	require.Equal(t, `* * * * * '/opt/my tools/pxrun' schedule tick -i '/srv/a "b" 5\% $X\''/site.hcl' --state-dir '/var/lib/a b' --lab=false 2>&1 | logger -t pxrun`, s.CronLine())
}

func TestSettingsAreReadBackFromTheUnit(t *testing.T) {
	s, ok := parseService(oddSpec().Service())
	require.True(t, ok)
	require.Equal(t, oddSpec(), s)
	_, ok = parseService(Unit{"pxrun-schedule-own.service", "[Service]\nExecStart=/bin/true\n"})
	require.False(t, ok)
}

func TestWhatAUnitCannotHoldIsRefused(t *testing.T) {
	for want, spoil := range map[string]func(*Spec){
		"control characters": func(s *Spec) { s.Files[0] += "\nUser=root" },
		"--var-file":         func(s *Spec) { s.Vars = []string{"a=1\n2"} },
		"backslashes":        func(s *Spec) { s.EnvFile = `/etc/env\` },
		"credential name":    func(s *Spec) { s.Credentials["a:b"] = Credential{File: "/a"} },
	} {
		s := oddSpec()
		spoil(&s)
		require.ErrorContains(t, s.Validate(), want)
	}
}

func TestASiteIsKnownByItsFiles(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "current")
	a, b := filepath.Join(dir, "a.hcl"), filepath.Join(dir, "b.hcl")
	require.NoError(t, os.WriteFile(a, nil, 0o600))
	require.NoError(t, os.WriteFile(b, nil, 0o600))
	require.NoError(t, os.Symlink(dir, link))
	s := Spec{Files: []string{link}}
	require.True(t, s.SameSite([]string{b, a}))
	require.False(t, s.SameSite([]string{a}))
	require.True(t, s.Reads(a))
	require.NotEqual(t, Name([]string{a}), Name([]string{b}))
	require.NoError(t, os.RemoveAll(dir))
	require.True(t, s.SameSite([]string{link}), "it can still be uninstalled")
}
