package rolling

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func text(t Table) string {
	lines := []string{t.Title}
	for i, row := range t.Rows {
		line := strings.Join(row, " | ")
		if mark := t.Marks[i]; mark != "" {
			line = mark + ": " + line
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestTablesThatAPersonCanRead(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", 32*gib).guest(101, "pve1", 8*gib, container).guest(102, "pve2", 8*gib, local).guest(103, "pve3", 4*gib).guest(104, "pve3", 4*gib, stopped)
	w.guest(105, "pve2", 2*gib).managed(105)
	w.s.Policies.Containers, w.s.Return = RestartContainer, ReturnMoved
	p := w.prove()
	var got []string
	for _, table := range p.Tables() {
		got = append(got, text(table))
	}
	require.Equal(t, `Blocking problems
block: pve2 | vm 102 (g102) | local-zfs:vm-102-disk-0 (100 GiB) is on the local storage local-zfs | permission to copy the disk over the network | qm config 102 | - | guests = { "102" = "migrate_with_disks" }, which copies the disks over the network, or guests = { "102" = "shutdown" }

Node order
1 | pve3 | 20 packages, reboot: a new kernel | 1 out, 1 back | 45 s | 0 | 24 GiB on pve1 | 2 (2 needed) | - | 7 min | this order minimizes the guest memory that is copied twice (2 guests)
block: 2 | pve2 | 20 packages, reboot: a new kernel | 1 out, 1 back | 27 s | 0 | 22 GiB on pve1 | 2 (2 needed) | - | 7 min | its guests fit on upgraded nodes
warn: 3 | pve1 | 20 packages, reboot: a new kernel | 2 out, 2 back | 5 min | 2 | 28 GiB on pve3 | 2 (2 needed) | - | 16 min | late: it is the HA master

Guests of pve3 (stopped guests that stay on the node: 1)
vm 103 (g103) | 4 GiB | migrates live | pve2 | 45 s | the most free memory; 50 GiB of memory remains free
vm 103 (g103) | 4 GiB | returns from pve2: migrates live | pve3 | 45 s | returns to its original node

Guests of pve2
block: vm 102 (g102) | 8 GiB | cannot migrate | - | - | local-zfs:vm-102-disk-0 (100 GiB) is on the local storage local-zfs
vm 105 (g105) | 2 GiB | migrates live (HA) | pve1 | 27 s | the node with the fewest HA services; the HA manager decides
vm 105 (g105) | 2 GiB | returns from pve1: migrates live (HA) | pve2 | 27 s | the HA manager migrates it back

Guests of pve1
vm 100 (g100) | 32 GiB | migrates live | pve3 | 5 min | the target is already upgraded; 28 GiB of memory remains free
warn: ct 101 (g101) | 8 GiB | is shut down, migrated and started | pve2 | 28 s | the target is already upgraded; 46 GiB of memory remains free
vm 100 (g100) | 32 GiB | returns from pve3: migrates live | pve1 | 5 min | returns to its original node
warn: ct 101 (g101) | 8 GiB | returns from pve2: is shut down, migrated and started | pve1 | 28 s | returns to its original node

Guests that stop
warn: ct 101 (g101) | pve1 | is shut down, migrated and started | 28 s | restart_container | the target is already upgraded; 46 GiB of memory remains free
warn: ct 101 (g101) | pve1 | is shut down, migrated and started | 28 s | restart_container | returns to its original node`, strings.Join(got, "\n\n"))
	require.Equal(t, []string{"3 nodes in 3 batches, about 30 min: 8 migrations and 2 guest shutdowns.", "The run is blocked."}, p.Summary())
}

func TestTheSummaryOfNothing(t *testing.T) {
	w := newWorld("pve1")
	w.node("pve1").Idle = "nothing to upgrade, no reboot needed"
	p := w.prove()
	require.Equal(t, []string{"No node needs changes."}, p.Summary())
	require.Len(t, p.Tables(), 1)
}

// Programs read the proof: empty lists are lists, and units are in the names.
func TestTheProofAsJSON(t *testing.T) {
	w := newWorld("pve1", "pve2", "pve3")
	w.guest(100, "pve1", 32*gib)
	text, err := json.Marshal(w.prove())
	require.NoError(t, err)
	for _, want := range []string{
		`"order":["pve2","pve3","pve1"]`, `"votes":{"left":2,"needed":2}`, `"least_headroom":{"node":"pve1","bytes":34359738368}`,
		`"memory_bytes":34359738368`, `"duration_seconds":`, `"downtime_seconds":0.1`, `"fate":"moves"`, `"way":"live"`,
	} {
		require.Contains(t, string(text), want)
	}
	w.node("pve1").Idle, w.node("pve2").Idle, w.node("pve3").Idle = "done", "done", "done"
	text, err = json.Marshal(w.prove())
	require.NoError(t, err)
	require.Contains(t, string(text), `"order":[],`)
	require.Contains(t, string(text), `"next":[],`)
	require.Contains(t, string(text), `"rounds":[]`)
}

func TestTimesForPeople(t *testing.T) {
	for seconds, want := range map[float64]string{0.4: "0 s", 40: "40 s", 89.6: "90 s", 720: "12 min", 7199: "120 min", 7200: "2 h", 7800: "2 h 10 min"} {
		require.Equal(t, want, about(seconds))
	}
}

func TestTheRoundedTimesOfTheNodesAddUp(t *testing.T) {
	var p Proof
	for range 5 { // 22 minutes in all
		p.Rounds = append(p.Rounds, Round{Steps: []Step{{Seconds: 264}}})
	}
	var times []string
	for _, row := range p.Overview().Rows {
		times = append(times, row[len(row)-2])
	}
	require.Equal(t, []string{"4 min", "5 min", "4 min", "5 min", "4 min"}, times)
}
