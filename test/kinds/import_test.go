package kinds_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func namesIn(t *testing.T, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestALargeImportIsSplitByTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 2, func(_ *lab.Spec, f *lab.Formed) {
			f.Files = map[string]string{"user.cfg": "user:root@pam:1:0::::::\n"}
			for i := range 150 {
				f.Files["user.cfg"] += fmt.Sprintf("user:u%d@pve:1:0::::::\n", i)
				f.Files[fmt.Sprintf("nodes/pve1/qemu-server/%d.conf", 1000+i)] = "#" + strings.Repeat("n", 7500) + "\nmemory: 64\nname: twin\n"
			}
		})
		defer s.close()
		imported := func(want int, more ...string) string {
			return s.expect(want, append([]string{"import", "root@192.0.2.11", "--free-text", "--identity", s.key()}, more...)...)
		}
		folder, beside := filepath.Join(s.dir, "new", "folder"), t.TempDir()
		imported(0, "-o", folder+"/")
		require.Subset(t, namesIn(t, folder), []string{"site.hcl", "access.hcl", "storages.hcl", "networks.hcl", "import-notes.txt"})
		s.expect(0, "fmt", "--check", folder)
		require.Contains(t, imported(engine.ExitInvalid, "-o", folder), "already has a site")
		imported(0, "-o", filepath.Join(beside, "small.txt"))
		require.Equal(t, []string{"small.txt"}, namesIn(t, beside), "a file that can be read stays one file")

		require.Contains(t, imported(engine.ExitFailed, "--guests"), "-o FOLDER/")
		file, taken := filepath.Join(beside, "a.hcl"), filepath.Join(beside, "a-storages.hcl")
		require.NoError(t, os.WriteFile(taken, []byte("mine"), 0o600))
		imported(engine.ExitFailed, "--guests", "-o", file)
		require.Equal(t, []string{"a-storages.hcl", "small.txt"}, namesIn(t, beside))
		imported(0, "--guests", "-o", file, "--force")
		require.Contains(t, namesIn(t, beside), "a-guests_3.hcl")
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", beside)
		require.NotContains(t, s.expect(0, "drift", "--undeclared", "-i", beside), "twin", "every guest is declared")
	})
}

func TestAnImportFailsIfItCannotReadTheGuests(t *testing.T) {
	for name, reads := range map[string]int{"while it lists them": 0, "while it checks their tasks": 2} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSiteWith(t, 0, 1, func(_ *lab.Spec, f *lab.Formed) {
					f.Files = map[string]string{"nodes/pve1/qemu-server/1000.conf": "memory: 64\nname: web\n"}
				})
				defer s.close()
				s.shell(fmt.Sprintf(`cat >/usr/local/bin/head <<'END'
#!/bin/sh
case "$*" in *1000.conf*) echo >>/run/reads; [ "$(wc -l </run/reads)" -le %d ] || sleep 1000 ;; esac
exec /usr/bin/head "$@"
END
chmod +x /usr/local/bin/head`, reads))
				dir := t.TempDir()
				args := []string{"import", "root@192.0.2.11", "--identity", s.key(), "-o", dir}
				out := s.expect(engine.ExitFailed, append(args, "--guests")...)
				require.Contains(t, out, "the guests could not be read")
				require.Contains(t, out, "time limit")
				require.Empty(t, namesIn(t, dir))
				s.expect(0, args...)
			})
		})
	}
}
