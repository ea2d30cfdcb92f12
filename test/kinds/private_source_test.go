package kinds_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

const privatePassword = "only-the-controller-knows"

var advisedSymbolicMode = regexp.MustCompile(`set (mode = "[^"]+")`)

// newPrivateSourceSite has a password in several local files, and files that all may read beside them.
func newPrivateSourceSite(t *testing.T) *site {
	s := newSiteOf(t, 0, 1)
	for _, name := range []string{"app/.env", "tools/login", "keys/inner/token"} {
		s.write(name, "PASSWORD="+privatePassword+"\n")
	}
	s.write("app/index.html", "hello\n")
	for name, mode := range map[string]fs.FileMode{
		"app": 0o755, "app/index.html": 0o644, "tools": 0o755, "tools/login": 0o750, "keys": 0o755, "keys/inner/token": 0o644,
	} {
		s.chmod(name, mode)
	}
	return s
}

func (s *site) chmod(name string, mode fs.FileMode) {
	require.NoError(s.t, os.Chmod(filepath.Join(s.dir, name), mode))
}

// applyPrivately applies a public runbook, whose output must not have the password.
func (s *site) applyPrivately(want int, tasks string, flags ...string) string {
	s.t.Helper()
	s.declare(tasks)
	s.chmod("site.hcl", 0o644)
	out := s.expect(want, append([]string{"apply", "site", "--auto-approve", "-v", "-i", s.dir}, flags...)...)
	require.NotContains(s.t, out, privatePassword, tasks)
	return out
}

func TestACopyOfAPrivateFileStaysPrivate(t *testing.T) {
	const single, tree = `path = "/srv/t/copy"` + "\n", `path = "/srv/t"` + "\nstate = \"directory\"\n"
	synctest.Test(t, func(t *testing.T) {
		s := newPrivateSourceSite(t)
		defer s.close()
		for _, c := range []struct{ module, args, file, mode string }{
			{"file", single + `source = "app/.env"`, "/srv/t/copy", "640"},
			{"file", single + `content = "# managed\n${file("app/.env")}"`, "/srv/t/copy", "640"},
			{"file", single + `content = templatefile("app/.env", {})`, "/srv/t/copy", "640"},
			{"file", single + `source = "keys/inner/token"`, "/srv/t/copy", "640"},
			{"template", single + `source = "app/.env"`, "/srv/t/copy", "640"},
			{"file", tree + `source = "app/"`, "/srv/t/.env", "640"},
			{"file", tree + `source = "tools"`, "/srv/t/login", "750"},
			{"file", tree + `source = "keys"`, "/srv/t/inner/token", "640"},
		} {
			s.resetPublicFile()
			out := s.applyPrivately(engine.ExitRefused, taskOnPve1(c.module, "t", c.args))
			require.Contains(t, out, "public_secret:pve1:"+c.file, c.args)

			advised := taskOnPve1(c.module, "t", c.args, advisedSymbolicMode.FindStringSubmatch(out)[1])
			s.applyPrivately(0, advised)
			require.Equal(t, c.mode, s.modeOf(c.file), c.args)
			require.Contains(t, s.shell("cat "+c.file), privatePassword, c.args)

			// An existing private copy needs no mode, and a public one does.
			s.shell("echo >>" + c.file)
			s.applyPrivately(0, taskOnPve1(c.module, "t", c.args))
			s.shell("echo old >" + c.file + "; chmod 644 " + c.file)
			s.applyPrivately(engine.ExitRefused, taskOnPve1(c.module, "t", c.args))
			require.Equal(t, "old\n", s.shell("cat "+c.file), c.args)
		}
		require.NotContains(t, s.applyPrivately(0, taskOnPve1("script", "t", `source = "tools/login"`)), "PASSWORD")
		s.resetPublicFile()
		s.applyPrivately(0, taskOnPve1("command", "t", `run = "cat"`, `stdin = file("app/.env")`))
		s.applyPrivately(engine.ExitRefused, taskOnPve1("line", "t", appConf, `line = trimspace(file("app/.env"))`))
		s.applyPrivately(engine.ExitFailed, taskOnPve1("file", "t", single+`source = "app/.env"`, `mode = "0600"`, `validate = "cat %s >&2; false"`))
	})
}

func TestOrdinaryCopiesNeedNoMode(t *testing.T) {
	const copyEnv = `path = "/srv/t/copy"` + "\n" + `source = "app/.env"`
	synctest.Test(t, func(t *testing.T) {
		s := newPrivateSourceSite(t)
		defer s.close()
		s.resetPublicFile()
		require.Contains(t, s.applyPrivately(0, taskOnPve1("file", "t", `path = "/srv/t/index"`, `source = "app/index.html"`)), "hello")
		s.applyPrivately(0, taskOnPve1("file", "t", `path = "/etc/pve/env"`, `source = "app/.env"`))
		s.applyPrivately(0, taskOnPve1("file", "t", appConf, `source = "app/.env"`, "overwrite = false"))
		s.applyPrivately(0, taskOnPve1("file", "t", copyEnv), "--accept", "public_secret:pve1:/srv/t/copy")
		require.Equal(t, "644", s.modeOf("/srv/t/copy"))

		// With the umask 077, all files of a checkout are private.
		s.resetPublicFile()
		s.chmod("site.hcl", 0o600)
		require.NotContains(t, s.expect(0, "apply", "site", "--auto-approve", "-v", "-i", s.dir), privatePassword)
		require.Equal(t, "644", s.modeOf("/srv/t/copy"))

		s.resetPublicFile()
		s.write("copy.lua", `task("file", {hosts = {"pve1"}, path = "/srv/t/copy", source = "app/.env"})`)
		run := []string{"run", filepath.Join(s.dir, "copy.lua"), "--auto-approve", "-i", s.dir}
		s.chmod("copy.lua", 0o644)
		code, out := s.run(run...)
		require.NotZero(t, code)
		require.Contains(t, out, "public_secret:pve1:/srv/t/copy")
		s.chmod("copy.lua", 0o600)
		s.expect(0, run...)
	})
}
