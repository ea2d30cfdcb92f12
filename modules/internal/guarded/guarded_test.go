package guarded

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// Edits of a node's interfaces, and rules.
const (
	harmless     = `$ a # a comment`
	wrongAddress = `s/192.0.2.11/192.0.2.99/`
	oneLinkDown  = `s/10.0.2.1/10.0.2.99/`
	noLinks      = `s/\(10.0.[12]\).1/\1.99/`

	allowWeb     = "IN ACCEPT -p tcp -dport 443"
	dropSSH      = "IN DROP -p tcp -dport 22"
	dropCorosync = "IN DROP -p udp\nOUT DROP -p udp"
	dropFirst    = "IN DROP -p udp -source 10.0.1.1,10.0.2.1\nOUT DROP -p udp -dest 10.0.1.1,10.0.2.1"
)

func isReverted(t *testing.T, err error, why string) {
	t.Helper()
	require.ErrorAs(t, err, new(*module.RevertedError))
	require.ErrorContains(t, err, why)
}

func TestAGoodChangeStaysAndIsQuick(t *testing.T) {
	for name, nodes := range map[string]int{"alone": 1, "cluster": 3} {
		onLab(t, name, nodes, func(b *bench) {
			for _, trial := range []Change{b.network(harmless), b.firewall(allowWeb)} {
				began := time.Now()
				require.NoError(b.t, b.try(trial))
				require.Less(b.t, time.Since(began), 10*time.Second)
				b.sleep(2 * DefaultWithin)
				b.has(trial, trial.Files[0].New)
			}
		})
	}
}

func TestABadChangeIsRevertedBeforeTheWatchdogFires(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		trial func(*bench) Change
		why   string
	}{
		"address":          {3, func(b *bench) Change { return b.network(wrongAddress) }, "no confirmation arrived within 60 s"},
		"one link":         {3, func(b *bench) Change { return b.network(oneLinkDown) }, "corosync link 1 to node 2 (10.0.2.2) is down"},
		"all links":        {2, func(b *bench) Change { return b.network(noLinks) }, "the cluster lost votes"},
		"SSH dropped":      {3, func(b *bench) Change { return b.firewall(dropSSH) }, "new SSH connection"},
		"corosync dropped": {3, func(b *bench) Change { return b.firewall(dropCorosync) }, "the cluster lost votes"},
		"one node dropped": {3, func(b *bench) Change { return b.firewall(dropFirst) }, "lost votes"},
		"reload fails": {2, func(b *bench) Change {
			trial := b.network(noLinks)
			trial.Activate += "; echo half-way; exit 3"
			return trial
		}, "exit status 3 (half-way)"},
		"slow revert": {1, func(b *bench) Change {
			trial := b.network(wrongAddress)
			trial.Restore += "; sleep 200"
			return trial
		}, "no confirmation arrived"},
		"reload hangs": {2, func(b *bench) Change {
			trial := b.network(noLinks)
			trial.Activate += "; sleep 100; touch /root/late"
			return trial
		}, "the cluster lost votes"},
	} {
		onLab(t, name, c.nodes, func(b *bench) {
			b.armWatchdog()
			trial := c.trial(b)
			isReverted(b.t, b.try(trial), c.why)
			b.isBack(trial)
			b.sleep(3 * time.Minute)
			b.isBack(trial)
			b.Must("pve1", "! test -e /root/late")
		})
	}
}

func TestARevertThatLeavesDamageIsNotCalledOne(t *testing.T) {
	onLab(t, "a guest's bridge is removed", 1, func(b *bench) {
		err := b.try(b.network("s/vmbr0/vmbr7/"))
		require.NotErrorAs(b.t, err, new(*module.RevertedError))
		require.ErrorContains(b.t, err, "could not be verified: pve1: the guest port tap100i0 is no longer on the bridge vmbr0")
	})
}

func TestTheGuardsNeedNoController(t *testing.T) {
	for _, moment := range [][2]string{{"pve1", "start"}, {"pve2", "start"}, {"pve1", "go"}} {
		onLab(t, moment[0]+" "+moment[1], 2, func(b *bench) {
			b.armWatchdog()
			b.dieAfter(moment[0], moment[1])
			trial := b.firewall(dropCorosync)
			require.Error(b.t, b.try(trial))
			b.sleep(3 * time.Minute)
			b.isBack(trial)
			why := map[string]string{"start": "no confirmation", "go": "lost votes"}[moment[1]]
			require.Contains(b.t, b.Must("pve1", Probe().Script), why)
		})
	}
	onLab(t, "one confirmation counts for all", 3, func(b *bench) {
		b.dieAfter("pve1", "confirm")
		trial := b.firewall(allowWeb)
		require.Error(b.t, b.try(trial))
		b.sleep(3 * time.Minute)
		b.has(trial, trial.Files[0].New)
	})
}

func TestARestartBringsTheOldStateBack(t *testing.T) {
	for name, trial := range map[string]func(*bench) Change{
		"network":  func(b *bench) Change { return b.network(wrongAddress + ";" + noLinks) },
		"firewall": func(b *bench) Change { return b.firewall(dropCorosync) },
	} {
		onLab(t, name, 2, func(b *bench) {
			b.dieAfter("pve1", "go")
			trial := trial(b)
			require.Error(b.t, b.try(trial))
			b.sleep(5 * time.Second)
			require.Equal(b.t, string(trial.Files[0].New), b.Must("pve1", "cat "+trial.Files[0].Path))
			for range 2 { // the second boot finds nothing to do
				for _, node := range trial.Nodes {
					b.Lab.Machine(node).PowerOff()
					b.Lab.Machine(node).PowerOn()
				}
				b.sleep(5 * time.Minute)
				for _, node := range trial.Nodes {
					b.boots[node] = b.Lab.Machine(node).BootID()
					require.NotContains(b.t, b.Must(node, "systemctl list-units --failed"), "pxrun")
				}
				b.isBack(trial)
			}
			require.NoError(b.t, b.apply(check))
			require.Contains(b.t, b.warnings(), "the "+name+" change of run run1 was reverted: the node restarted")
		})
	}
}

func check(ctx context.Context, t module.Target) error { return Check(ctx, t, "pve1") }

func TestALateConfirmationDoesNotCount(t *testing.T) {
	for _, name := range []string{"network", "firewall"} {
		onLab(t, name, 2, func(b *bench) {
			trial := b.network(harmless)
			if name == "firewall" {
				trial = b.firewall(allowWeb)
			}
			b.dieAfter("pve1", "go")
			require.Error(b.t, b.try(trial))
			b.sleep(10 * time.Second)
			// The guard still looks active, as it does when the deadline passes in the middle of a confirmation.
			decide := "ln -s revert " + root + "/open/verdict"
			if name == "firewall" {
				decide = `f=$(ls /etc/pve/priv/pxrun-trial-*.open); mv "$f" "${f%.open}.revert"`
			}
			b.Must("pve1", decide+" && ! sh "+root+"/open/guard confirm")
			b.sleep(15 * time.Second)
			b.isBack(trial)
		})
	}
}

func TestOthersAtWork(t *testing.T) {
	onLab(t, "an edit before the change stays", 1, func(b *bench) {
		for _, trial := range []Change{b.network(harmless), b.firewall(allowWeb)} {
			edited := b.Must("pve1", "f="+trial.Files[0].Path+"; mkdir -p ${f%/*}; echo '# mine' >>$f; cat $f")
			err := b.try(trial)
			require.ErrorAs(b.t, err, new(*module.UntouchedError))
			require.ErrorContains(b.t, err, "somebody has changed the file")
			b.has(trial, []byte(edited))
		}
	})
	onLab(t, "an edit during the change is saved", 1, func(b *bench) {
		trial := b.network(harmless)
		trial.Prove = func(context.Context, map[string]transport.Conn) error {
			b.Must("pve1", "echo '# mine' >>"+interfaces)
			return module.Fatal(errors.New("not good"))
		}
		began := time.Now()
		isReverted(b.t, b.apply(func(ctx context.Context, t module.Target) error { return Run(ctx, t, trial) }), "not good")
		require.Less(b.t, time.Since(began), 10*time.Second, "nobody waits for the deadline")
		b.isBack(trial)
		require.Contains(b.t, b.warnings(), "/edited.0")
		b.Must("pve1", "grep mine "+root+"/last/edited.0")
	})
	onLab(t, "a second run waits or is refused", 1, func(b *bench) {
		b.dieAfter("pve1", "go")
		trial := b.network(harmless)
		require.Error(b.t, b.try(trial))
		b.after = nil
		require.ErrorContains(b.t, b.try(b.firewall(allowWeb)), "another change is waiting for its confirmation")
		require.NoError(b.t, b.apply(check))
		require.Contains(b.t, b.warnings(), "was reverted: no confirmation arrived")
		b.isBack(trial)
	})
	onLab(t, "a stopped guard is refused with a fix", 1, func(b *bench) {
		b.dieAfter("pve1", "go")
		trial := b.network(harmless)
		require.Error(b.t, b.try(trial))
		b.Must("pve1", "sleep 5; systemctl stop pxrun-guard-$(readlink "+root+"/open)")
		require.ErrorContains(b.t, b.apply(check), "sh "+root+"/open/guard revert")
		b.Must("pve1", "sh "+root+"/open/guard revert; sleep 10")
		b.isBack(trial)
	})
}

func TestAMovedNodeIsFollowed(t *testing.T) {
	onLab(t, "kept", 2, func(b *bench) {
		trial := b.network(wrongAddress)
		trial.Address = map[string]string{"pve1": "192.0.2.99"}
		began := time.Now()
		require.NoError(b.t, b.apply(func(ctx context.Context, t module.Target) error {
			require.NoError(b.t, proved(ctx, t, trial))
			conn, err := t.Conn(ctx, "pve1")
			require.NoError(b.t, err)
			_, err = output(ctx, conn, transport.Command{Argv: []string{"true"}, Mutates: true})
			return err
		}))
		require.Less(b.t, time.Since(began), 11*time.Second)
		require.Equal(b.t, trial.Address, event.Fold(b.events).Addresses)
		require.Contains(b.t, b.warnings(), "pve1 is now at 192.0.2.99")
	})
	onLab(t, "reverted while a plan waits", 2, func(b *bench) {
		trial := b.network(wrongAddress)
		trial.Address = map[string]string{"pve1": "192.0.2.99"}
		b.dieAfter("pve1", "go")
		require.Error(b.t, b.try(trial))
		b.sleep(5 * time.Second)
		b.dialer.Reconnect("pve1", "192.0.2.99") // as a resumed run does
		began := time.Now()
		require.NoError(b.t, b.apply(check))
		require.Less(b.t, time.Since(began), DefaultWithin+loginTime)
		require.Contains(b.t, b.warnings(), "was reverted")
	})
	onLab(t, "another host answers there", 2, func(b *bench) {
		trial := b.network(harmless)
		trial.Address = map[string]string{"pve1": "192.0.2.12"}
		isReverted(b.t, b.try(trial), "host key")
		b.dialer.Reconnect("pve1", "192.0.2.12") // as a resumed run does
		b.isBack(trial)
	})
}

// hurried is a target as in a rehearsal: its waits take next to none of the time that the nodes' uptimes count.
type hurried struct {
	module.Target
	slept *time.Duration
}

func (h hurried) Sleep(_ context.Context, d time.Duration) error { *h.slept += d; return nil }

func TestCorosyncGetsItsTimeOnTheClockOfTheRun(t *testing.T) {
	onLab(t, "two nodes", 2, func(b *bench) {
		var slept time.Duration
		ctx := b.t.Context()
		before, err := Baseline(ctx, hurried{b.Target, &slept}, "pve1")
		require.NoError(b.t, err)
		conn, err := b.Conn(ctx, "pve1")
		require.NoError(b.t, err)
		fresh := map[string]transport.Conn{"pve1": conn}
		require.ErrorIs(b.t, before.Prove(ctx, fresh), errEarly)
		require.Equal(b.t, 3250*time.Millisecond, slept, "three quarters of the token time, and a second")
		require.NoError(b.t, before.Prove(ctx, fresh))
	})
}

func TestFilesKeepTheirLinksAndPermissions(t *testing.T) {
	onLab(t, "reverted", 1, func(b *bench) {
		b.Must("pve1", "mkdir /srv/t; cd /srv/t; for f in a b c; do echo old >$f; chown 7:4 $f; chmod 640 $f; done; "+
			"ln -s a to-a; ln -s b to-b; ln -s d to-d")
		const look = "cd /srv/t; for f in $(ls -A); do echo $f $(readlink $f) $(stat -c '%a %u %g' $f) $(cat $f 2>/dev/null); done"
		before, was, now := b.Must("pve1", look), []byte("old\n"), []byte("new\n")
		trial := Change{Name: "files", Nodes: []string{"pve1"}, Files: []File{
			{"/srv/t/to-a", was, now}, {"/srv/t/to-b", was, nil}, {"/srv/t/c", was, nil}, {"/srv/t/to-d", nil, now},
		}}
		trial.Prove = func(context.Context, map[string]transport.Conn) error {
			return module.Fatal(errors.New(b.Must("pve1", "cd /srv/t; echo $(ls -A) $(stat -c '%a %u %g' a) $(cat a b d)")))
		}
		err := b.apply(func(ctx context.Context, t module.Target) error { return Run(ctx, t, trial) })
		isReverted(b.t, err, "a b d to-a to-d 640 7 4 new old new")
		require.Equal(b.t, before, b.Must("pve1", look))
	})
}

func TestTheGuardNeverWritesIntoTheBareMountPoint(t *testing.T) {
	onLab(t, "pmxcfs has stopped", 1, func(b *bench) {
		b.dieAfter("pve1", "start")
		trial := b.firewall(allowWeb)
		require.Error(b.t, b.try(trial))
		const look = "find /etc/pve"
		before := b.Must("pve1", "sleep 2; systemctl stop pve-cluster; mkdir /etc/pve/priv; "+look)
		b.Must("pve1", "! sh "+root+"/open/guard each put new; sleep 90")
		require.Equal(b.t, before, b.Must("pve1", look))
		b.Must("pve1", "test -L "+OpenLink+" && rmdir /etc/pve/priv && systemctl start pve-cluster && sleep 60")
		b.isBack(trial)
	})
}

func TestTheOpenTrialOfAnEarlierVersionIsUnderstood(t *testing.T) {
	earlier, err := os.ReadFile("testdata/guard-without-snapshot.sh")
	require.NoError(t, err)
	onLab(t, "network", 1, func(b *bench) {
		b.dieAfter("pve1", "start")
		trial := b.network(harmless)
		require.Error(b.t, b.try(trial))
		b.Must("pve1", "sleep 2; systemctl stop pxrun-guard-$(readlink "+root+"/open)")
		require.NoError(b.t, b.Lab.Machine("pve1").FS.WriteFile(root+"/open/guard", earlier, 0o644))
		b.Must("pve1", "cd "+root+"; id=$(readlink open); rm open $id/state; sh "+root+"/$id/guard start; sleep 2; sh open/guard go")
		require.NoError(b.t, b.apply(check))
		require.Contains(b.t, b.warnings(), "was reverted: no confirmation arrived")
		b.after = nil
		require.NoError(b.t, b.try(trial))
	})
}
