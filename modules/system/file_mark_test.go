package system_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// markedHost is a machine on which a task writes a secret, and a later site replaces it.
type markedHost struct {
	t *testing.T
	*testkit.Target
	conn simulated
}

func newMarkedHost(t *testing.T) markedHost {
	m := machine.New(machine.Options{Name: "pve1", Seed: 1})
	t.Cleanup(func() { m.Close() })
	return markedHost{t, testkit.NewTarget(t, "pve1", simulated{m}), simulated{m}}
}

func (h markedHost) sh(script string) {
	h.t.Helper()
	r, err := h.conn.Run(h.t.Context(), transport.Command{Script: script})
	require.NoError(h.t, err)
	require.Zero(h.t, r.Exit, "%s: %s", script, r.Stderr)
}

func (h markedHost) write(args string) error {
	for _, c := range testkit.Plan(h.t, get(h.t, "file"), h.Target, args) {
		if err := c.Apply(h.t.Context(), h.Target); err != nil {
			return err
		}
	}
	return nil
}

// oldText is what the diff of another content shows of a file.
func (h markedHost) oldText(file string) string {
	changes := testkit.Plan(h.t, get(h.t, "file"), h.Target, fmt.Sprintf("path = %q\ncontent = \"other\"", file))
	require.Len(h.t, changes, 1)
	return fmt.Sprint(secret.Shown(changes[0].Before))
}

func TestAnOldSecretStaysOutOfDiffs(t *testing.T) {
	const (
		open  = "path = \"/etc/a\"\nmode = \"0644\"\n"
		known = "content = secret.x"
	)
	for name, c := range map[string]struct {
		before, task, after, read string
		sensitive, shown          bool
	}{
		"no secret":          {task: open + `content = "s3cret-x"`, read: "/etc/a", shown: true},
		"an open file":       {task: open + known, read: "/etc/a"},
		"a sensitive task":   {task: open + `content = "s3cret-x"`, sensitive: true, read: "/etc/a"},
		"opened by hand":     {task: "path = \"/etc/a\"\n" + known, after: "chmod 644 /etc/a", read: "/etc/a"},
		"opened by the task": {before: "printf s3cret-x >/etc/a; chmod 600 /etc/a", task: open + known, read: "/etc/a"},
		"under another name": {task: open + known, after: "ln -s /etc /srv/etc", read: "/srv/etc/a"},
		"its backup":         {task: open + known, after: "cp -p /etc/a /etc/a.pxrun~", read: "/etc/a.pxrun~"},
		"a storage, from afar": {
			before: "mkdir -p /etc/pve/priv /mnt/pve/nas && mount -t tmpfs none /mnt/pve/nas",
			after:  "rm -rf /var/lib/pxrun", read: "/mnt/pve/nas/a",
			task: "path = \"/mnt/pve/nas/a\"\nmode = \"0644\"\n" + known,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newMarkedHost(t)
			h.sh("mkdir -p /srv; " + c.before)
			h.IsSensitive = c.sensitive
			require.NoError(t, h.write(c.task))
			h.IsSensitive = false
			h.sh(":; " + c.after)
			if c.shown {
				require.Contains(t, h.oldText(c.read), "s3cret-x")
			} else {
				require.Contains(t, h.oldText(c.read), "has written a secret")
			}
		})
	}
}

func TestAMarkThatCannotBeSetIsReported(t *testing.T) {
	h := newMarkedHost(t)
	h.sh("mkdir -p /var/lib/pxrun && : >/var/lib/pxrun/secret")
	require.ErrorContains(t, h.write("path = \"/etc/a\"\nmode = \"0644\"\ncontent = secret.x"), "contains a secret")
	h.sh("! test -e /etc/a")
	require.NoError(t, h.write("path = \"/etc/a\"\ncontent = secret.x"))
	require.Len(t, h.Warnings(), 1)
	require.Contains(t, h.Warnings()[0], "could not record that /etc/a contains a secret")
}

func TestASecretGoesToAStorageWithoutTheSharedMark(t *testing.T) {
	h := newMarkedHost(t)
	h.sh("mkdir -p /etc/pve/priv /mnt/pve/nas && mount -t tmpfs none /mnt/pve/nas && : >/etc/pve/priv/pxrun-secret")
	require.NoError(t, h.write("path = \"/mnt/pve/nas/a\"\nmode = \"0644\"\ncontent = secret.x"))
	require.Len(t, h.Warnings(), 1)
	require.Contains(t, h.Warnings()[0], "only this node")
	require.Contains(t, h.oldText("/mnt/pve/nas/a"), "has written a secret")
}
