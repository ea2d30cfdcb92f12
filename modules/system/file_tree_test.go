package system_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// sourceTree makes a local directory with shell text, and returns the argument that names it.
func sourceTree(t *testing.T, text string) string {
	t.Helper()
	target, _ := local(t)
	s := scratch{target, t, t.TempDir()}
	s.sh(text)
	return fmt.Sprintf("source = %q", s.dir)
}

func removeTree(name string) string { return fileAt(name, `state = "absent" | recursive = true`) }

func (s scratch) runTask(task string) []module.Change {
	s.t.Helper()
	name, args, _ := strings.Cut(task, " ")
	return testkit.Converge(s.t, get(s.t, name), s.Target, s.args(args))
}

func TestScenarioATreeIsCopiedAndRemoved(t *testing.T) {
	source := sourceTree(t, `mkdir -p a/empty 'n
l'; printf 'x\0y' >a/binary; echo run >a/run; chmod 744 a/run; ln -s ../../keep a/link; : >a/zero
for name in -rf "it's \$HOME *" 'back\slash' .hidden 'n
l/ü'; do printf odd >"./$name"; done; seq 30000 >large`)
	onBothShells(t, "tree", func(t *testing.T, s scratch) {
		s.sh("mkdir keep; echo kept >keep/x")
		require.Len(t, s.runTask(fileAt("d", source)), 14)
		require.Equal(t, []string{"755", "../../keep", "odd"}, strings.Fields(s.sh("stat -c %a d/a/run; readlink d/a/link; cat d/-rf")))

		s.sh("echo other >d/a/run; chmod 640 d/a/run; touch d/extra")
		require.Equal(t, "change content of d/a/run", s.describe(s.runTask(fileAt("d", source))))
		require.Contains(t, s.sh("stat -c %a d/a/run"), "640")

		s.runTask(fileAt("d/", source+` | state = "directory" | mode = "0600" | directory_mode = "0710"`))
		require.Equal(t, []string{"710", "710", "600"}, strings.Fields(s.sh("stat -c %a d d/a/empty d/large")))

		require.Len(t, s.runTask(removeTree("d")), 15)
		s.sh("ln -s keep l")
		require.Equal(t, "remove l", s.describe(s.runTask(removeTree("l/"))))
		require.Equal(t, []string{"keep", "kept"}, strings.Fields(s.sh("ls -A; cat keep/x")))
	})
}

func TestScenarioATreeTakesFewCommands(t *testing.T) {
	target, conn := local(t)
	s := scratch{target, t, t.TempDir()}
	require.Len(t, s.runTask(fileAt("d", sourceTree(t, "for n in $(seq 600); do echo $n >$n; done"))), 601)
	require.Len(t, s.runTask(removeTree("d")), 601)
	require.Less(t, len(conn.Calls()), 30)
}

// tripCounter counts the round trips to a machine of the lab.
type tripCounter struct {
	simulated
	trips int
}

func (c *tripCounter) Run(ctx context.Context, cmd transport.Command) (transport.Result, error) {
	c.trips++
	return c.simulated.Run(ctx, cmd)
}

func (c *tripCounter) Batch(ctx context.Context, cs []transport.Command) ([]transport.Result, error) {
	c.trips++
	return c.simulated.Batch(ctx, cs)
}

func TestRewritingATreeTakesFewRoundTrips(t *testing.T) {
	s := simulatedScratch(t)
	s.sh("useradd ann; mkdir d; for n in $(seq 100); do echo old >d/$n; done")
	conn := &tripCounter{simulated: s.Conns["pve1"].(simulated)}
	s.Conns["pve1"] = conn
	require.Len(t, s.runTask(fileAt("d", `owner = "ann" | `+sourceTree(t, "for n in $(seq 100); do echo $n >$n; done"))), 101)
	require.Less(t, conn.trips, 20)
}

func TestScenarioPlansBuildOnTrees(t *testing.T) {
	tree := fileAt("d", sourceTree(t, "mkdir e; echo a >e/x"))
	onBothShells(t, "tree", func(t *testing.T, s scratch) {
		s.sh("mkdir -p d/e; touch d/old d/e/x")
		tasks := []string{removeTree("d"), tree, tree, lineAt("d/e/x", `line = "a"`), fileAt("d/f/y", "parents = true"), removeTree("d")}
		plans, err := s.planAll(tasks...)
		require.NoError(t, err)
		for i, task := range tasks {
			require.Equal(t, s.describe(s.runTask(task)), s.describe(plans[i]), task)
		}
	})
}

func TestATreeLosesOnlyWhatWasPlanned(t *testing.T) {
	for name, tt := range map[string]struct{ meanwhile, problem, stays string }{
		"new file": {"echo kept >d/e/new", "not empty", "d/e/new"},
		"new link": {"mv d/e moved; ln -s ../moved d/e", "leads through a link", "moved/x"},
	} {
		onBothShells(t, name, func(t *testing.T, s scratch) {
			s.sh("mkdir -p d/e; echo kept >d/e/x")
			plans, err := s.planAll(removeTree("d"))
			require.NoError(t, err)
			s.sh(tt.meanwhile)
			require.ErrorContains(t, testkit.Apply(t.Context(), s.Target, plans[0]), tt.problem)
			require.Contains(t, s.sh("cat "+tt.stays), "kept")
		})
	}
}

func simulatedScratch(t *testing.T) scratch {
	t.Helper()
	m := machine.New(machine.Options{Name: "pve1", Seed: 1})
	t.Cleanup(func() { m.Close() })
	return scratch{testkit.NewTarget(t, "pve1", simulated{m}), t, "/srv"}
}

func TestWhichTreesAreRefused(t *testing.T) {
	const storage = `mkdir -p /etc/pve d/images/100; printf 'dir: big\n\tpath /srv/d\n' >/etc/pve/storage.cfg`
	const mount = "mkdir -p d/e; echo 'nas:/x /srv/d/e nfs noauto' >>/etc/fstab"
	source := sourceTree(t, "mkdir e; echo a >e/x; echo a >authkey")
	for name, tt := range map[string]struct{ before, task, problem string }{
		"system":         {"ln -s /var l", removeTree("l/lib"), "the system needs /var/lib"},
		"protected":      {"mkdir /etc/corosync; touch /etc/corosync/authkey; ln -s /etc l", removeTree("l/corosync"), "would separate the node"},
		"storage":        {storage, removeTree("d"), "the storage big"},
		"disks":          {storage, removeTree("d/images/100"), "the storage big"},
		"guest":          {"mkdir -p /etc/pve/nodes/old/lxc; ln -s /etc/pve l", removeTree("l/nodes/old") + ` | allow_in_use = ["unknown"]`, "of a guest"},
		"mount":          {mount, removeTree("d") + ` | allow_in_use = ["mount /srv/d/e"]`, "has a mount on"},
		"home":           {"useradd -m -d /srv/d/ann ann", removeTree("d"), "home directory of ann"},
		"copy unmounted": {mount, fileAt("d", source), "is not mounted"},
		"copy protected": {"ln -s /etc l", fileAt("l/corosync", source), "would separate the node"},
		"copy on a link": {"mkdir d; ln -s /tmp d/e", fileAt("d", source), "is a link, not a directory"},
		"copy on a key":  {"mkdir -p d/e; echo k >d/e/x; echo 'safe /dev/sdb /srv/d/e/x' >/etc/crypttab", fileAt("d", source), "key of safe"},
	} {
		t.Run(name, func(t *testing.T) {
			s := simulatedScratch(t)
			s.sh(tt.before)
			_, err := s.planAll(tt.task)
			require.ErrorContains(t, err, tt.problem)
		})
	}
}
