package health_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/stretchr/testify/require"
)

const (
	drbdCurrent = "UpToDate"
	drbdClient  = "Diskless client:yes"
)

// drbdResource has the layout of drbdsetup status --verbose. The peers are pve2 and pve3, and one without a state is not connected.
func drbdResource(name, disk string, peers ...string) string {
	text := name + " node-id:0 role:Secondary suspended:no force-io-failures:no\n" +
		"  volume:0 minor:1000 disk:" + disk + "\n      backing_dev:/dev/vg/a quorum:yes open:no blocked:no\n"
	for i, state := range peers {
		text += fmt.Sprintf("  pve%d node-id:%d", i+2, i+1)
		if state == "" {
			text += " connection:Connecting role:Unknown\n      congested:no\n    volume:0 replication:Off peer-disk:DUnknown\n"
			continue
		}
		text += " connection:Connected role:Primary\n      congested:no\n    volume:0 replication:Established peer-disk:" +
			strings.ReplaceAll(state, " client:", "\n        peer-client:") + " resync-suspended:no\n"
	}
	return text + "\n"
}

func problemNames(found []pve.Finding) string {
	var names []string
	for _, f := range found {
		names = append(names, strings.TrimPrefix(f.Problem().Name(), "drbd:pve1:"))
	}
	return strings.Join(names, " ")
}

func TestWhatDRBDHasLostSinceTheDrain(t *testing.T) {
	healthy := drbdResource("r0", drbdCurrent, drbdCurrent, drbdClient)
	const twoVolumes = "r0 role:Primary\n  volume:0 disk:UpToDate\n  volume:1 disk:UpToDate\n  peer connection:Connected role:Secondary\n" +
		"    volume:0 replication:Established peer-disk:UpToDate\n    volume:1 replication:SyncSource peer-disk:Inconsistent done:4.10\n"
	for name, c := range map[string]struct {
		now, want string
		incident  bool
	}{
		"a tiebreaker":      {now: healthy},
		"a client":          {now: healthy + drbdResource("r1", drbdClient, drbdCurrent, drbdCurrent)},
		"no peers":          {now: drbdResource("r1", drbdCurrent) + healthy},
		"a third copy":      {now: drbdResource("r0", drbdCurrent, "Inconsistent", drbdCurrent)},
		"a resync":          {now: drbdResource("r0", "Inconsistent", drbdCurrent), want: "resync"},
		"an outdated copy":  {now: drbdResource("r0", "Outdated", drbdCurrent), want: "resync"},
		"a resync's source": {now: drbdResource("r1", drbdCurrent, "Inconsistent", drbdClient) + healthy, want: "last_copy"},
		"a second volume":   {now: twoVolumes, want: "last_copy"},
		"only clients":      {now: drbdResource("r0", drbdCurrent, drbdClient), want: "last_copy"},
		"a failed disk":     {now: drbdResource("r0", "Diskless client:no", drbdCurrent), want: "disk", incident: true},
		"a lost tiebreaker": {now: drbdResource("r0", drbdCurrent, drbdCurrent, ""), want: "connection", incident: true},
		"a lost peer":       {now: drbdResource("r0", drbdCurrent, "", drbdClient), want: "connection last_copy", incident: true},
		"no resources":      {now: "# No currently configured DRBD found.\n", want: "stopped"},
		"no module":         {want: "stopped"},
	} {
		stopping, _ := local("h_drbd", c.now).Since(local("h_drbd", healthy))
		require.Equal(t, c.want, problemNames(stopping), name)
		require.Equal(t, c.incident, len(stopping) > 0 && stopping[0].Degraded, name)
	}
	stopping, _ := local("h_drbd", "").Since(local("h_drbd", drbdResource("r0", drbdClient, drbdCurrent)))
	require.Empty(t, stopping, "a client's resource leaves with its guest")
}

func TestANodeKeepsDRBDsQuorum(t *testing.T) {
	const majority, disk, tiebreaker = "quorum majority;", "", "volume 0 {\nbitmap no;"
	for name, c := range map[string]struct {
		own     string
		peers   []string
		options string
		// settings are those of pve2 and pve3.
		settings, away []string
		loses          bool
	}{
		"quorum is off":             {peers: []string{drbdCurrent}},
		"two copies":                {peers: []string{drbdCurrent}, options: majority, loses: true},
		"a quorum of one":           {peers: []string{drbdCurrent}, options: "quorum 1;"},
		"no peers":                  {options: majority},
		"three copies":              {peers: []string{drbdCurrent, "Inconsistent"}, options: majority},
		"all copies":                {peers: []string{drbdCurrent, drbdCurrent}, options: "quorum all;", loses: true},
		"too few current copies":    {peers: []string{drbdCurrent, "Inconsistent"}, options: majority + "\nquorum-minimum-redundancy\t2;", loses: true},
		"a lost copy":               {peers: []string{drbdCurrent, ""}, options: majority, loses: true},
		"a copy in the same batch":  {peers: []string{drbdCurrent, drbdCurrent}, options: majority, away: []string{"pve3"}, loses: true},
		"a copy without a vote":     {peers: []string{drbdCurrent, drbdCurrent}, options: majority, settings: []string{disk, "allow-remote-read no;"}, loses: true},
		"a tiebreaker":              {peers: []string{drbdCurrent, drbdClient}, options: majority, settings: []string{disk, tiebreaker}},
		"a lost tiebreaker":         {peers: []string{drbdCurrent, ""}, options: majority, settings: []string{disk, tiebreaker}, loses: true},
		"a tiebreaker in the batch": {peers: []string{drbdCurrent, drbdClient}, options: majority, settings: []string{disk, tiebreaker}, away: []string{"pve3"}, loses: true},
		"a mere client":             {peers: []string{drbdCurrent, drbdClient}, options: majority, settings: []string{disk, tiebreaker + "\npeer-tiebreaker no;"}, loses: true},
		"the tiebreaker itself":     {own: drbdClient, peers: []string{drbdCurrent, drbdCurrent}, options: majority},
		"the tiebreaker and a copy": {own: drbdClient, peers: []string{drbdCurrent, drbdCurrent}, options: majority, away: []string{"pve2"}, loses: true},
	} {
		text := drbdResource("other", drbdCurrent, drbdCurrent) + drbdResource("r0", cmp.Or(c.own, drbdCurrent), c.peers...) +
			"# settings\nresource \"other\" {\nresource \"r0\" {\n" + c.options + "\n        volume 0 {\n"
		for i, settings := range c.settings {
			text += fmt.Sprintf("        _peer_node_id %d;\n%s\n", i+1, settings)
		}
		node := local("h_drbd", text)
		require.Equal(t, c.loses, strings.Contains(problemNames(node.DRBDObstacles(c.away)), "quorum"), name)
		require.NotContains(t, problemNames(node.Findings()), "quorum", name)
	}
}
