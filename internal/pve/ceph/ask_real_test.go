package ceph

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const realConf = `[global]
fsid = 7f6e0c1a-54b2-4c0e-9d55-0f6b1c2d3e4f
mon_host = v2:%[2]s
public_addr = 127.0.0.1
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
run_dir = %[1]s
crash_dir = %[1]s
log_file = /dev/null
mon_cluster_log_file = /dev/null
mon_data = %[1]s/mon
mgr_data = %[1]s
osd_data = %[1]s/osd$id
osd_objectstore = memstore
osd_crush_chooseleaf_type = 0
osd_pool_default_size = 2
osd_pool_default_min_size = 1
osd_pool_default_pg_autoscale_mode = off
mon_data_avail_crit = 0
mgr_initial_modules =
`

// realCluster has Ceph's own daemons on loopback.
type realCluster struct {
	t      *testing.T
	folder string
}

func (c realCluster) command(ctx context.Context, argv ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, argv[0], argv[1:]...)
	command.Dir = c.folder
	command.Env = []string{"PATH=/usr/bin:/bin", "CEPH_CONF=" + filepath.Join(c.folder, "ceph.conf")}
	return command
}

func (c realCluster) run(script string) {
	c.t.Helper()
	out, err := c.command(c.t.Context(), "timeout", "180", "sh", "-ec", script).CombinedOutput()
	require.NoError(c.t, err, "%s\n%s", script, out)
}

func (c realCluster) startDaemon(kind, id string) (kill func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	daemon := c.command(ctx, "/usr/bin/ceph-"+kind, "-f", "-i", id)
	require.NoError(c.t, daemon.Start())
	kill = func() {
		cancel()
		_ = daemon.Wait() // it was killed
	}
	c.t.Cleanup(kill)
	return kill
}

// changing are the fields that differ between two moments of a cluster at rest.
var changing = []string{
	"quorum_age", "servicemap", "progress_events", "bytes_used", "bytes_avail", "btime",
	"read_bytes_sec", "write_bytes_sec", "read_op_per_sec", "write_op_per_sec",
}

// decode returns the JSON value of an answer without the changing fields. Other text stays as it is.
func decode(text string) any {
	var value any
	if json.Unmarshal([]byte(strings.NewReplacer(":inf", ":0", ":-nan", ":0", ":nan", ":0").Replace(text)), &value) != nil {
		return strings.TrimSpace(text)
	}
	var strip func(any)
	strip = func(value any) {
		object, _ := value.(map[string]any)
		for name, field := range object {
			if slices.Contains(changing, name) {
				delete(object, name)
			}
			strip(field)
		}
	}
	strip(value)
	return value
}

// compare asks each question both ways. A change of the cluster between the two is no difference, so the program asks twice.
func (c realCluster) compare(state string, questions []Question) {
	const seconds = 12
	ask := func(questions ...Question) Answers {
		out, err := c.command(c.t.Context(), "sh", "-c", Script(seconds, questions...)).Output()
		require.NoError(c.t, err)
		return ParseAnswers(string(out))
	}
	together := ask(questions...)
	for _, q := range questions {
		words := strings.Fields(fmt.Sprint("timeout ", seconds, " ceph --connect-timeout 10 ", q))
		if len(q.IDs) == 0 {
			words = append(words, "-f", "json")
		}
		command := c.command(c.t.Context(), words...)
		out, _ := command.Output()
		status := command.ProcessState.ExitCode()
		assert.Equal(c.t, status, together[q.Name].RC, "%s: %s: %s", state, q, together.Text(q.Name))
		if status == 0 && !assert.ObjectsAreEqual(decode(string(out)), decode(together.Text(q.Name))) {
			before := ask(q)
			out, _ = c.command(c.t.Context(), words...).Output()
			assert.Contains(c.t, []any{decode(before.Text(q.Name)), decode(ask(q).Text(q.Name))}, decode(string(out)), "%s: %s", state, q)
		}
	}
}

func TestScenarioTheProgramAnswersAsTheCephCommandDoes(t *testing.T) {
	for _, program := range []string{"ceph", "ceph-mon", "ceph-mgr", "ceph-osd"} {
		if _, err := os.Stat("/usr/bin/" + program); err != nil {
			t.Skip("needs Debian's ceph-mon, ceph-mgr and ceph-osd")
		}
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())
	folder, err := os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), "/tmp"), "ceph") //nolint:usetesting // sockets need a short path
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, os.RemoveAll(folder)) })
	c := realCluster{t, folder}
	require.NoError(t, os.WriteFile(filepath.Join(folder, "ceph.conf"), fmt.Appendf(nil, realConf, folder, address), 0o600))
	c.run(`monmaptool --create --fsid 7f6e0c1a-54b2-4c0e-9d55-0f6b1c2d3e4f --addv a "[v2:` + address + `]" map; ceph-mon -i a --mkfs --monmap map`)
	killMonitor := c.startDaemon("mon", "a")
	killManager := c.startDaemon("mgr", "x")
	var killOSD func()
	for _, id := range []string{"0", "1"} {
		c.run(`uuid=$(cat /proc/sys/kernel/random/uuid); mkdir osd` + id + `; ceph osd new "$uuid"; ceph-osd -i ` + id + ` --mkfs --osd-uuid "$uuid"`)
		killOSD = c.startDaemon("osd", id)
	}
	c.run(`ceph osd pool create vm 2; ceph config-key set ` + NotePrefix + `noout set
until ceph osd ok-to-stop 1 && ceph osd ok-to-stop 0; do sleep 1; done`)

	ofManager := []Question{
		AskStop("", "osd", "0"), AskStop("", "osd", "0", "1"), {Prefix: "osd safe-to-destroy", IDs: []string{"1"}},
		{Prefix: "pg dump", Contents: []string{"pgs_brief"}},
	}
	all := slices.Concat(clusterQuestions, questionsAbout(RestartOrder...)[1:], []Question{
		Ask("", "mgr stat"), Ask("", "versions"), Ask("", "mon dump"), Ask("", "mon stat"), Ask("", "node ls"), NotesQuestion(""),
		Ask("", "config dump"), Ask("", "config ls"), {Prefix: "config help", Key: "osd_memory_target"}, Ask("", "mgr module ls"),
		AskStop("", "mon", "a"), AskStop("", "mds", "a"),
	}, ofManager)
	for i := range all {
		all[i].Name = "q" + strconv.Itoa(i)
		all[i].Keep = ""
	}
	c.compare("healthy", all)
	for _, refused := range ofManager[1:3] {
		err := c.command(t.Context(), "sh", "-c", Script(Seconds, refused)).Run()
		require.EqualError(t, err, "exit status 16", "%s, although the OSDs have data", refused)
	}

	killOSD()
	c.run(`until ceph pg dump pgs_brief | grep undersized && ! ceph pg dump pgs_brief | grep -E 'clean|peering|stale'; do sleep 1; done`)
	c.compare("an OSD is down", all)

	killManager()
	c.run("ceph mgr fail x")
	c.compare("no manager", all[:len(all)-len(ofManager)+1]) // each of its questions takes the whole limit

	killMonitor()
	began := time.Now()
	c.compare("no quorum", all[:1])
	t.Log("without a quorum, both have ended after", time.Since(began))
}
