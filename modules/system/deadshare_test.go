package system_test

import (
	"fmt"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestDeadSharesDelayNoOtherTask(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) {
			exports := []storage.Export{{Kind: "nfs", Name: "/a"}, {Kind: "nfs", Name: "/b"}, {Kind: "nfs", Name: "/c"}}
			s.Hosts = append(s.Hosts, lab.HostSpec{Name: "nas", Address: "192.0.2.9", Exports: exports})
		})
		for _, name := range []string{"a", "b", "b/c"} {
			const share = "type = \"nfs\"\nsource = \"192.0.2.9:/%s\"\npath = \"/mnt/%s\""
			target.Converge(get(t, "mount"), fmt.Sprintf(share, path.Base(name), name))
		}
		target.Must("pve1", `mkdir -p /srv /mnt/b/dump && ln -s ../mnt/b/dump /srv/dump &&
			printf '\ndir: dump\n\tpath /srv/dump/x\n\tdisable\n' >>/etc/pve/storage.cfg`)
		target.Fault(lab.Fault{Kind: "power-off", Target: "nas"})
		const moment = 4 * time.Second // of simulated time
		for _, c := range []struct {
			module, args string
			within       time.Duration
		}{
			{"file", "path = \"/srv/note\"\ncontent = \"x\"", moment},
			{"line", "path = \"/srv/note\"\nline = \"y\"", moment},
			{"file", "path = \"/srv/note\"\nstate = \"absent\"", moment},
			{"service", "name = \"chrony\"\nenabled = false", moment},
			{"mount", "path = \"/mnt/t\"\nsource = \"tmpfs\"\ntype = \"tmpfs\"", moment},
			{"mount", "path = \"/mnt/t\"\nensure = \"absent\"", moment},
			{"mount", "path = \"/mnt/a\"\nensure = \"absent\"", 4 * moment}, // it asks that share
		} {
			began := time.Now()
			require.NotEmpty(t, target.Converge(get(t, c.module), c.args))
			require.Less(t, time.Since(began), c.within, c.args)
		}
		for module, args := range map[string]string{
			"file": "path = \"/mnt/b/c/note\"\ncontent = \"x\"",
			"line": "path = \"/srv/dump/note\"\nline = \"y\"",
		} {
			_, err := target.Plan(get(t, module), args)
			require.ErrorContains(t, err, "the share at /mnt/b does not respond")
		}
		target.Must("pve1", `grep -q " /mnt/b/c nfs4" /proc/mounts && test -z "$(ls /run/systemd/system-generators)"`)
	})
}
