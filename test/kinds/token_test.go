package kinds_test

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

const tokenTasks = `
task "api_token" "ci" {
  id          = "root@pam!ci"
  secret_file = "ci.token"
  rotate      = %q
}
task "file" "copy" {
  hosts   = ["pve1"]
  path    = "/root/copy"
  content = task.ci.secret
}`

func TestATokensSecretReachesOnlyItsFileAndLaterTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		file, saved := filepath.Join(s.dir, "ci.token"), filepath.Join(s.home, "saved.plan")
		apply := func(rotate string) (value string) {
			s.declare(fmt.Sprintf(tokenTasks, rotate))
			out := s.expect(engine.ExitChanges, "plan", "site", "--detailed-exitcode", "--json", "-i", s.dir, "-o", saved)
			out += s.expect(0, "apply", saved, "-vvv", "-i", s.dir)
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			info, err := os.Stat(file)
			require.NoError(t, err)
			require.Equal(t, fs.FileMode(0o600), info.Mode())
			s.shell(fmt.Sprintf(`grep -qx 'root@pam!ci %s' /etc/pve/priv/token.cfg; grep -qx '%[1]s' /root/copy`, text))
			s.env = append(s.env, "TOKEN="+string(text))
			s.noSecretIn("plan and apply", out)
			s.noSecretIsStored()
			s.env = nil // the next command must learn it from the node
			out = s.expect(0, "plan", "site", "--detailed-exitcode", "-vvv", "-i", s.dir)
			require.NotContains(t, out, string(text))
			require.Equal(t, rotate == "", strings.Contains(strings.Join(strings.Fields(out), " "), "no ACL entry"), out)
			return string(text)
		}
		first := apply("")
		require.NoError(t, os.Remove(file))
		require.Equal(t, first, apply(""), "a missing file is no reason to rotate")
		s.shell("pveum user token modify root@pam ci --comment a:b --expire 4000000000\n" +
			"pveum acl modify /vms --tokens 'root@pam!ci' --roles PVEAuditor --propagate 0; cp /etc/pve/user.cfg /root")
		require.NoError(t, os.Chmod(file, 0o644))
		require.Equal(t, first, apply("00000000"), "another secret is named")
		require.NotEqual(t, first, apply(fmt.Sprintf("%x", sha256.Sum256([]byte(first)))[:8]))
		s.shell("cmp /etc/pve/user.cfg /root/user.cfg")
	})
}

func TestATokenWithoutRightsWarnsUnlessItsRunbookGrantsThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		warns := func(tasks string, command ...string) bool {
			s.declare(tasks)
			out := s.expect(0, append(command, "site", "-i", s.dir)...)
			return strings.Contains(strings.Join(strings.Fields(out), " "), "no ACL entry")
		}
		const token = `
task "api_token" "ci" {
  id = "root@pam!ci"
}`
		const grant = `
task "acl" "audit" {
  path   = "/vms"
  roles  = ["PVEAuditor"]
  tokens = [task.ci.id]
}`
		require.False(t, warns(strings.Replace(token, "id =", "privilege_separation = false\nid =", 1), "plan"))
		require.False(t, warns(token+grant, "plan"))
		require.True(t, warns(token, "apply", "--auto-approve"))
		require.False(t, warns(token+grant, "apply", "--auto-approve"))
		require.False(t, warns(token, "plan"))
	})
}

func TestATokensFileInSavedPlansAndDrift(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		file, saved := filepath.Join(s.dir, "ci.token"), filepath.Join(s.home, "saved.plan")
		s.declare(fmt.Sprintf(tokenTasks, ""))
		here, err := os.Getwd()
		require.NoError(t, err)
		relative, err := filepath.Rel(here, s.dir)
		require.NoError(t, err)
		s.expect(0, "plan", "site", "-i", relative, "-o", saved)
		s.expect(0, "apply", saved, "-i", s.dir)
		require.FileExists(t, file)

		s.shell("pveum user token remove root@pam ci")
		require.Contains(t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), "api_token/root@pam!ci: missing")
		s.expect(engine.ExitRefused, "plan", "site", "-i", s.dir)
	})
}

// A rehearsal's lab listens on real sockets, so time is not simulated here.
func TestARehearsalWritesNoTokenFile(t *testing.T) {
	t.Parallel()
	s := newSite(t, 100)
	defer s.close()
	s.declare(fmt.Sprintf(tokenTasks, ""))
	require.Contains(t, s.expect(0, "rehearse", "site", "-i", s.dir), "add API token root@pam!ci")
	require.NoFileExists(t, filepath.Join(s.dir, "ci.token"))
}
