package kinds_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

var lifeCount = flag.Uint64("lives", 1, "how many clusters are drawn and live until all their rack is exchanged")

// life is a cluster with an admin who does what pxrun advises first.
type life struct {
	*rack
	random    *rand.Rand
	disksEach int
}

// Each event occurs at least once, in a drawn order. Then the remaining original nodes are exchanged.
func TestScenarioLife(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*lifeCount; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				l := &life{random: random, disksEach: 1 + random.IntN(2)}
				l.rack = (&rack{fast: random.IntN(2) == 0}).build(t, 3, l.disksEach)
				defer l.close()
				l.ask("qm create 200 --memory 512 --scsi0 vm:1; ha-manager add vm:200")
				original := l.nodes()

				events := []func(){l.grow, l.loseDisk, l.swapDiskUnasked, l.loseNode}
				random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
				for _, event := range events {
					event()
					l.settle()
				}
				for _, node := range original {
					if l.disks[node] != nil {
						l.exchange(node)
					}
				}
				for _, node := range original {
					l.requireGone(node)
				}
			})
		})
	}
}

func (l *life) settle() {
	l.t.Helper()
	l.converge()
	l.ask(`ha-manager status | grep -q 'vm:200 .*started'`)
}

func (l *life) anyNode() string { return l.nodes()[l.random.IntN(len(l.disks))] }

func (l *life) anyDisk() (node, name string) {
	node = l.anyNode()
	return node, l.disks[node][l.random.IntN(l.disksEach)]
}

// grow adds a node. A QDevice suits only an even number of nodes, so the admin edits that too.
func (l *life) grow() {
	host := l.buyNode(l.disksEach)
	l.t.Log("new node", host.Name)
	require.NoError(l.t, l.lab.AddHost(l.t.Context(), lab.NewHost{Spec: host}))
	l.trust(l.lab.Spec().Hosts...)
	l.qdevice = len(l.disks)%2 == 0
}

// loseDisk lets a disk die. The admin reads the status soon, or after Ceph has marked the OSD out.
func (l *life) loseDisk() {
	node, name := l.anyDisk()
	l.t.Log("dead disk", name, "in", node)
	l.inject("osd-down", node, l.osdOn(name))
	<-time.After(time.Duration(2+l.random.IntN(20)) * time.Minute)
	code, out := l.swapping(node, name, l.advised("status")...)
	require.Zero(l.t, code, out)
	l.editAsTold(out)
}

// swapDiskUnasked exchanges a disk without pxrun, so that the site's plan meets the result.
func (l *life) swapDiskUnasked() {
	node, name := l.anyDisk()
	l.t.Log("swapped disk", name, "in", node)
	l.swap(node, name)
	<-time.After(time.Duration(2+l.random.IntN(20)) * time.Minute)
	l.editAsTold(l.expect(0, l.advised("plan", "site")...))
}

// loseNode lets a node die for good. A cluster of three nodes gets another one.
func (l *life) loseNode() {
	node := l.anyNode()
	l.t.Log("dead node", node)
	l.inject("power-off", node, "")
	<-time.After(time.Duration(2+l.random.IntN(20)) * time.Minute)
	_, out := l.run("status", "-i", l.dir)
	require.Contains(l.t, out, "retire_node")
	l.editAsTold(l.apply(0, "retire_node", "node="+node))
	if len(l.disks) < 3 {
		l.grow()
	}
}

// exchange adds a node, and retires a working one. No guest may stop for that.
func (l *life) exchange(node string) {
	if len(l.disks) == 3 {
		l.grow()
		l.settle()
	}
	l.t.Log("retired node", node)
	before := len(l.lab.Guests().Outages())
	l.editAsTold(l.apply(0, "retire_node", "node="+node))
	l.settle()
	for _, outage := range l.lab.Guests().Outages()[before:] {
		require.Less(l.t, outage.Duration, time.Second, outage)
	}
}
