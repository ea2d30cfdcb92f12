package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestRoomOfANode(t *testing.T) {
	t.Parallel()
	const df = "Filesystem 1-blocks Used Available Capacity Mounted on\n"
	for name, test := range map[string]struct {
		read, text string
		rc         int
		want       []string
	}{
		"room enough":        {"h_df", df + "/dev/a 9 9 90000000000 9% /\n/dev/b 9 9 300000000 9% /boot\n", 0, nil},
		"/boot is full":      {"h_df", df + "/dev/a 9 9 90000000000 9% /\n/dev/b 9 9 104857600 9% /boot\n", 0, []string{"space: /boot is 100 % full, 100.0 MiB free"}},
		"no /boot, full /":   {"h_df", df + "/dev/a 9 9 1048576 9% /\n/dev/a 9 9 1048576 9% /\n", 0, []string{"space: / is 100 % full, 1.0 MiB free"}},
		"no ZFS":             {"h_zfs", "", 0, nil},
		"sound pools":        {"h_zfs", "  pool: rpool\n state: ONLINE\n#list\nrpool\t1\n", 0, nil},
		"a degraded pool":    {"h_zfs", "  pool: rpool\n state: DEGRADED\n#list\nrpool\t1\n", 0, []string{"zfs: the pool rpool is DEGRADED"}},
		"a full pool":        {"h_zfs", "  pool: rpool\n state: ONLINE\n#list\nrpool\t97\n", 0, []string{"zfs: the pool rpool is 97 % full"}},
		"ZFS does not speak": {"h_zfs", "", 124, []string{"zfs: the state of zfs cannot be read: no response within the time limit"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			answers := map[string]frame.Answer{"unfinished": {}, "h_df": {}, "h_zfs": {}}
			answers[test.read] = frame.Answer{Text: []byte(test.text), RC: test.rc}
			n := readyNode{host: "pve1", answers: frame.Of(answers)}
			var got []string
			for _, p := range n.judge(preflightArgs{Full: 95}) {
				require.NotEmpty(t, p.Want)
				require.NotEmpty(t, p.Look)
				got = append(got, p.Check+": "+p.Saw)
			}
			require.Equal(t, test.want, got)
		})
	}
}

func TestThickLVMMayBeFullyAllocated(t *testing.T) {
	for kind, problems := range map[string]int{"lvm": 0, "lvmthin": 1} {
		n := readyNode{states: []storage.State{{ID: "san", Type: kind, Status: "active", Total: 100, Used: 100}}}
		require.Len(t, n.storages(95), problems, kind)
	}
}

func TestAFullStorageWithoutDisksOnlyWarns(t *testing.T) {
	for content, warns := range map[string]bool{"backup,iso": true, "backup,images": false} {
		n := readyNode{
			states:  []storage.State{{ID: "nas", Status: "active", Total: 100, Used: 99}},
			answers: frame.Of(map[string]frame.Answer{"h_storage": {Text: []byte("nfs: nas\n\tcontent " + content + "\n")}}),
		}
		require.Equal(t, warns, n.storages(95)[0].UpgradeSafe, content)
	}
}

func TestARunningClusterMayHaveClones(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, nil)
		target.form()
		target.Converge(nodeJoin(), ``)
		for _, node := range []string{"pve1", "pve2"} {
			target.on(node, `printf '%032d\n' 1 >/etc/machine-id; echo "127.0.1.1 $(hostname)" >>/etc/hosts`)
		}
		_, err := target.Plan(preflight(time.Now), `for = "running"`)
		require.NoError(t, err)
	})
}

// answering gives one answer to every command.
type answering struct {
	transport.Conn
	transport.Result
	err error
}

func (a answering) Run(context.Context, transport.Command) (transport.Result, error) {
	return a.Result, a.err
}

func TestStoragesOfANode(t *testing.T) {
	t.Parallel()
	list := func(text string) answering { return answering{Result: transport.Result{Stdout: []byte(text)}} }
	for want, conn := range map[string]answering{
		"": list(`[{"storage":"local","enabled":1,"active":1,"total":1024000,"used":512000},` +
			`{"storage":"old","enabled":0,"active":0}]`),
		"local is 96 % full on pve1": list(`[{"storage":"local","enabled":1,"active":1,"total":1024000,"used":983040}]`),
		"storage san is inactive":    list(`[{"storage":"san","enabled":1,"active":0,"total":0,"used":0}]`),

		"pvesm status does not respond: a storage hangs": {err: &transport.TimeoutError{}},
		"GET /nodes/localhost/storage: no quorum":        {Result: transport.Result{Exit: 255, Stderr: []byte("no quorum\n")}},
	} {
		n := readyNode{host: "pve1"}
		n.states, n.unlisted = storage.ReadStates(t.Context(), conn)
		got := ""
		for _, p := range n.storages(95) {
			got += p.Saw
		}
		require.Equal(t, want, got)
	}
}

// Before work on a cluster that runs, its nodes have room, and its guests have been backed up if that is asked for.
func TestPreflightOfARunningCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labkit.New(t, 3, nil)
		tgt.Form()
		m := labkit.Only(t, All(), "preflight")
		plan := func(src string) string {
			_, err := tgt.Plan(m, "for = \"running\"\n"+src)
			if err == nil {
				return ""
			}
			return err.Error()
		}
		require.Empty(t, plan(""))

		tgt.Fault(lab.Fault{Kind: "boot-full", Target: "pve2"})
		require.Contains(t, plan(""), "pve2: refused: preflight space")
		tgt.Accepted = []string{"disk:*"}
		require.Empty(t, plan(""))
		tgt.Accepted = nil
		require.Contains(t, fmt.Sprint(tgt.Records()), "disk:pve2:")
		require.NoError(t, tgt.Lab.ClearFault(0))

		require.NoError(t, tgt.Lab.AddGuest(t.Context(), "pve2", labguest.Spec{ID: 100, Running: true, Disks: []labguest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}))
		require.NoError(t, tgt.Lab.AddGuest(t.Context(), "pve2", labguest.Spec{ID: 101, Template: true}))
		require.Empty(t, plan(""), "backups were not asked for")
		require.Contains(t, plan(`backups_within = "26h"`), "guest 100 has no backup\n")
		tgt.Must("pve2", "pvesm set local --content iso,vztmpl,backup; vzdump 100 --storage local")
		require.Empty(t, plan(`backups_within = "26h"`))
		tgt.Must("pve2", "mkdir -p /srv/own; pvesm add dir own --path /srv/own --content backup --nodes pve2")
		require.Empty(t, plan(`backups_within = "26h"`), "the other nodes are not asked for a storage that they do not have")
	})
}

func TestAnAcceptedDeadAPICoversItsListOfStorages(t *testing.T) {
	unread := readyNode{host: "pve1", unlisted: errors.New("HTTP 500")}.storages(95)[0].Problem()
	require.True(t, checks.Acceptance{Name: "function:pve1:api"}.Covers(unread))
	require.False(t, checks.Acceptance{Name: "function:pve2:api"}.Covers(unread))
}
