package system

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

// As c09c3257 stores it.
func TestStoredGuestProcess(t *testing.T) {
	host := storedkit.NewHost(t, storedkit.Files{
		"/run/pxrun-guest-lines/100": "\"pid\":4711\n",
		"/run/pxrun-guest-lines/101": "\"pid\":12\n",
		"/run/pxrun-guest-lines/102": "",
	})
	host.Program(t, "pvesh", `echo '{"pid":4711,"status":"running"}'`)
	for id, same := range map[string]bool{"100": true, "101": false, "102": false} {
		c := transport.Command{Script: guestconf.SameProcess, Argv: []string{"/nodes/pve1/lxc/" + id}}
		r, err := host.Run(t.Context(), c)
		require.NoError(t, err)
		require.Equal(t, same, r.Exit == 0, id)
	}
}

// As 42e63911 stores it.
func TestStoredSecretMark(t *testing.T) {
	const file = "/bin/sh" // it exists, and the host does not move its path
	for dir, unprivileged := range map[string]bool{"/var/lib/pxrun": false, "/home/ann/.local/state/pxrun": true} {
		host := storedkit.NewHost(t, storedkit.Files{dir + "/secret" + file + "/": ""})
		host.Unprivileged = unprivileged
		old, err := readOld(t.Context(), host.Target(), file, false)
		require.NoError(t, err)
		require.Contains(t, old.private, "has written a secret", dir)
	}
}

func TestStoredSharedSecretMark(t *testing.T) {
	for file, mark := range map[string]string{"/etc/pve/app.conf": "app.conf/", "/mnt/pve/nas/a": "mounts/nas/a/"} {
		host := storedkit.NewHost(t, storedkit.Files{file: "a\n", "/etc/pve/priv/pxrun-secret/" + mark: ""})
		old, err := readOld(t.Context(), host.Target(), file, false)
		require.NoError(t, err)
		require.Contains(t, old.private, "has written a secret", file)
	}
}

// Only people read a backup. The next one must replace it where 42e63911 stores it.
func TestStoredBackupPlace(t *testing.T) {
	for dir, unprivileged := range map[string]bool{"/var/backups/pxrun": false, "/home/ann/.local/state/pxrun": true} {
		host := storedkit.NewHost(t, nil)
		host.Unprivileged = unprivileged
		place := host.Output(transport.Command{Script: findPlace, Argv: []string{"/opt/app.d/a", "/opt/app.d"}})
		require.Equal(t, dir+"/files/opt/app.d/a.pxrun~\n", place)
	}
}
