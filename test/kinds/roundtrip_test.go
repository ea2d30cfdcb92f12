package kinds_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var roundTrips = flag.Int("trips", 1, "how many clusters are drawn, lost and recovered")

// TestScenarioRoundTrip draws a cluster, imports it, loses it and recovers it. Only what neither a site nor a backup
// can hold may differ then, and a rehearsal on what was known before lists exactly that.
func TestScenarioRoundTrip(t *testing.T) {
	t.Parallel()
	began, seed := time.Now(), *firstSeed
	for trips := 0; trips < *roundTrips || time.Since(began) < *drawFor; trips++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { roundTrip(t, seed) })
		seed++
	}
}

func TestScenarioADiskOutsideTheBackupSurvives(t *testing.T) {
	t.Parallel()
	roundTrip(t, 308580088)
}

func roundTrip(t *testing.T, seed uint64) {
	c := newClicker(&site{dir: t.TempDir(), home: t.TempDir(), env: []string{"PBS=s3cret-of-pbs"}}, seed)
	defer func() {
		if t.Failed() {
			t.Logf("%s\nAgain: go test ./test/kinds -run TestScenarioRoundTrip -seed %d -v", &c.history, seed)
		}
	}()
	snapshot := filepath.Join(c.home, "snapshot.json")
	var differences map[string]string
	synctest.Test(t, func(t *testing.T) {
		var err error
		c.t = t
		c.lab, err = lab.New(lab.Spec{Seed: seed, Common: &common, Hosts: c.machines()})
		require.NoError(t, err)
		defer c.close()
		c.click()
		before := c.view()
		c.importSite(c.declaresGuests)
		c.expect(0, "snapshot", "--backups", "-i", c.dir, "-o", snapshot)
		c.loseNodes()
		c.applyOrMiss("recover", "old_is_off=true")
		c.applyOrMiss("recover_complete")
		differences = before.differences(c.view())
	})
	c.t = t
	listed := c.rehearsedLosses(snapshot)
	for what, values := range differences {
		thing, _, _ := strings.Cut(what, ": ")
		assert.True(t, c.mayLose(what), "%s has not come back: %s", what, values)
		blank := slices.Contains(listed, thing+": all data")
		assert.True(t, blank || slices.Contains(listed, what), "the rehearsal does not list %s: %s", what, values)
	}
	for _, what := range listed {
		// Proxmox VE does not show what is on a disk.
		unseen := strings.Contains(what, " data") || strings.HasSuffix(what, "its files")
		assert.True(t, differences[what] != "" || (unseen && c.mayLose(what)), "the rehearsal wrongly lists %s", what)
	}
}

var startWithoutData = regexp.MustCompile(`does not contain the data of .* on (\w+) \((\w+ start \d+)\)`)

// applyOrMiss lets a run fail only if a guest has no backup. It must fail where a blank disk would hide an old one.
// As advised, it starts the guests whose backups lack a volume.
func (c *clicker) applyOrMiss(runbook string, arguments ...string) {
	code, out := c.run(c.recoveryLine("apply "+runbook, arguments...)...)
	c.history.WriteString(out)
	if withheld := startWithoutData.FindAllStringSubmatch(out, -1); withheld != nil {
		for _, start := range withheld {
			c.lab.Machine(start[1]).Exec(c.t.Context(), machine.Proc{Argv: strings.Fields(start[2]), Dir: "/", Stdout: &c.history, Stderr: &c.history})
		}
		c.shell("sleep 60") // HA starts its guests in its next round
		code, out = c.run(c.recoveryLine("apply "+runbook, arguments...)...)
		c.history.WriteString(out)
	}
	if c.wouldHideADisk() && !c.lacksBackup() {
		require.NotZero(c.t, code, runbook)
		require.Regexp(c.t, `scsi2 would get a new volume, but .*disk-0\..*disk-1\.`, out)
		return
	}
	require.True(c.t, code == 0 || c.lacksBackup(), "%s has failed", runbook)
}

func (c *clicker) wouldHideADisk() bool {
	return c.declaresGuests && slices.ContainsFunc(c.guests, func(g clickedGuest) bool { return g.unsavedDiskSurvives })
}

func (c *clicker) lacksBackup() bool {
	return slices.ContainsFunc(c.guests, func(g clickedGuest) bool { return !g.saved })
}

func (c *clicker) mayLose(what string) bool {
	thing, _, _ := strings.Cut(what, ": ")
	return slices.Contains(c.mayDiffer, what) || slices.Contains(c.mayDiffer, thing)
}

// importSite adds nothing but the Backup Server's password and key.
func (c *clicker) importSite(withGuests bool) {
	require.NoError(c.t, os.WriteFile(c.key(), c.lab.ClientKey(), 0o600))
	c.trust(c.machines()...)
	file := filepath.Join(c.dir, "site.hcl")
	c.expect(0, "import", "root@192.0.2.11", "--free-text", "--identity", c.key(), "-o", file, fmt.Sprint("--guests=", withGuests))
	text, err := os.ReadFile(file)
	require.NoError(c.t, err)
	const task = `task "storage" "pbs" {`
	site := strings.Replace(string(text), task, task+"\npassword = secret.pbs", 1)
	if key := c.shell("cat /etc/pve/priv/storage/pbs.enc 2>/dev/null || true"); key != "" {
		c.env = append(c.env, "KEY="+strings.TrimSpace(key))
		site = strings.Replace(site, task, task+"\nencryption_key = secret.key", 1) + `secret "key" { env = "KEY" }` + "\n"
	}
	c.write("site.hcl", site+`secret "pbs" { env = "PBS" }`+"\n")
	c.history.WriteString(site)
}

func (c *clicker) loseNodes() {
	for _, node := range c.nodes {
		_, err := c.lab.AddFault(lab.Fault{Kind: "new-machine", Target: node})
		require.NoError(c.t, err)
	}
	c.trust(c.machines()...)
	require.NoError(c.t, os.RemoveAll(c.state()))
}

// rehearsedLosses are in the form of differences. A rehearsal has sockets, so it runs on the real clock.
func (c *clicker) rehearsedLosses(snapshot string) (listed []string) {
	_, out := c.run("rehearse", "recover", "-i", c.dir, "--snapshot", snapshot, "--speed", "30", "--json")
	_, line, found := strings.Cut(out, `"type":"losses",`)
	require.True(c.t, found, out)
	var list struct {
		Incomplete string
		Losses     []struct {
			Thing, Node, Status string
			Missing, New        bool
			Lacks, Differs      []string
			OldDisks            []string `json:"old_disks"`
		}
	}
	require.NoError(c.t, json.NewDecoder(strings.NewReader("{"+line)).Decode(&list))
	if !c.lacksBackup() {
		require.Equal(c.t, c.wouldHideADisk(), list.Incomplete != "", out)
	}
	for _, l := range list.Losses {
		if l.Missing || l.New {
			listed = append(listed, l.Thing)
		}
		ofGuest := map[string]string{"node": l.Node, "status": l.Status, "old disks": strings.Join(l.OldDisks, "")}
		for field, value := range ofGuest {
			if value != "" {
				l.Differs = append(l.Differs, field)
			}
		}
		for _, field := range slices.Concat(l.Lacks, l.Differs) {
			listed = append(listed, l.Thing+": "+field)
		}
	}
	c.t.Log("the rehearsal lists:", strings.Join(listed, "; "))
	return listed
}
