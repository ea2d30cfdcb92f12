package kinds_test

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/sourcegraph/conc/iter"
	"github.com/stretchr/testify/require"
)

// stateScript saves the state of a real node, and puts it back.
//
//go:embed testdata/real/state.sh
var stateScript string

const disposableMark = "/etc/pve/pxrun-disposable"

// realCluster is a disposable cluster. The suite reaches it with OpenSSH's client, not with pxrun's.
type realCluster struct {
	name   string
	nodes  []realNode // the first is the one that was named
	config string     // an ssh_config for the suite and for pxrun
	found  map[string]finding
	taken  []string // see taken in state.sh
}

type realNode struct{ name, address string }

// finding is the name of what meets a need, or why nothing does.
type finding struct{ name, lacks string }

// overSSH is a command on a node. It ignores the terminal's interrupt, so that the clean-up still has its connections.
func overSSH(ctx context.Context, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat([]string{"-o", "BatchMode=yes", "-o", "ConnectTimeout=20"}, args,
		[]string{"LC_ALL=C.UTF-8 sh -ec " + shellescape.Quote(script)})...)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	return cmd
}

// answer runs a command. Its error has what the command printed.
func answer(cmd *exec.Cmd) (string, error) {
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%w\n%s%s", err, out, &complaint)
	}
	return string(out), err
}

// admit decides from what the first node says whether the suite may run, and returns the cluster.
func admit(members, mark, address string) (*realCluster, error) {
	var m struct {
		Nodename string
		Cluster  struct{ Name string }
		Nodelist map[string]struct {
			IP     string
			Online int
		}
	}
	if err := json.Unmarshal([]byte(members), &m); err != nil {
		return nil, fmt.Errorf("read /etc/pve/.members: %w", err)
	}
	c := &realCluster{name: cmp.Or(m.Cluster.Name, m.Nodename), found: map[string]finding{}}
	if strings.TrimSpace(mark) != c.name {
		return nil, fmt.Errorf("%s is not marked as disposable. The suite destroys guests, and changes network and firewall.\n"+
			"If nothing on it is needed, run on a node: echo %s >%s", c.name, c.name, disposableMark)
	}
	c.nodes = []realNode{{m.Nodename, cmp.Or(m.Nodelist[m.Nodename].IP, address)}}
	for _, name := range slices.Sorted(maps.Keys(m.Nodelist)) {
		if m.Nodelist[name].Online == 0 {
			return nil, fmt.Errorf("%s is offline", name)
		} else if name != m.Nodename {
			c.nodes = append(c.nodes, realNode{name, m.Nodelist[name].IP})
		}
	}
	return c, nil
}

// openCluster takes a cluster for this run of the suite, and finishes the clean-up of a run that was killed.
func openCluster(t *testing.T, login string) *realCluster {
	t.Helper()
	ask := func(script string) string {
		out, err := answer(overSSH(t.Context(), script, "--", login))
		require.NoError(t, err, "ssh %s must work without a question", login)
		return out
	}
	c, err := admit(ask("cat /etc/pve/.members"), ask("cat "+disposableMark+" || :"), login[strings.LastIndex(login, "@")+1:])
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	// The node that was named vouches for the host keys of all.
	var known string
	for _, n := range c.nodes {
		known += ask("ssh-keyscan " + shellescape.Quote(n.address))
	}
	settings, err := answer(exec.CommandContext(t.Context(), "ssh", "-G", "--", login))
	require.NoError(t, err)
	home, err := os.UserHomeDir()
	require.NoError(t, err)
	config := fmt.Sprintf("User root\nUserKnownHostsFile %s/known_hosts\n", dir)
	for line := range strings.Lines(settings) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		value = strings.Replace(value, "~", home, 1)
		if _, err := os.Stat(value); key == "identityfile" && err == nil || key == "proxyjump" {
			config += fmt.Sprintf("%s %q\n", key, value)
		}
	}
	c.config = filepath.Join(dir, "config")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "known_hosts"), []byte(known), 0o600))
	require.NoError(t, os.WriteFile(c.config, []byte(config), 0o600))
	c.lock(t)
	require.NoError(t, c.restore(), "the clean-up after an earlier run")
	if guests := regexp.MustCompile(`"(\d+)":`).FindAllString(ask("cat /etc/pve/.vmlist"), 5); guests != nil {
		t.Fatalf("the suite needs a cluster without guests, and %s has some: %s", c.name, strings.Trim(strings.Join(guests, " "), ":"))
	}
	taken, err := c.onAll(stateScript + "taken")
	require.NoError(t, err)
	c.taken = strings.FieldsFunc(strings.Join(taken, "\n"), func(r rune) bool { return r == '\n' })
	return c
}

// inTheWay is the first thing of the cluster that has a name which a script uses; "" if there is none.
func (c *realCluster) inTheWay(script []byte) string {
	for _, line := range c.taken {
		words, thing, _ := strings.Cut(line, "|")
		if regexp.MustCompile(`[^\w.-]` + regexp.QuoteMeta(words) + `[^\w.-]`).Match(script) {
			return thing
		}
	}
	return ""
}

// lock keeps other runs of the suite away, as long as this process lives.
func (c *realCluster) lock(t *testing.T) {
	cmd := overSSH(context.Background(), "exec flock -n /run/pxrun-accept.lock sh -c 'echo; exec cat'", "-F", c.config, c.nodes[0].address)
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _ = in.Close(), cmd.Wait() }) // a script may have cut the connection
	_, err = io.ReadFull(out, make([]byte, 1))
	require.NoError(t, err, "another run of the suite uses %s", c.name)
}

func (c *realCluster) exec(node, script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	i := slices.IndexFunc(c.nodes, func(n realNode) bool { return n.name == node })
	out, err := answer(overSSH(ctx, script, "-F", c.config, c.nodes[i].address))
	if err != nil {
		err = fmt.Errorf("%s: %w", node, err)
	}
	return out, err
}

func (c *realCluster) onAll(script string) ([]string, error) {
	return iter.Mapper[realNode, string]{MaxGoroutines: len(c.nodes)}.MapErr(c.nodes, func(n *realNode) (string, error) {
		return c.exec(n.name, script)
	})
}

// state calls a function of state.sh on all nodes.
func (c *realCluster) state(function string, args ...string) error {
	_, err := c.onAll(stateScript + shellescape.QuoteCommand(append([]string{function, c.nodes[0].name}, args...)))
	return err
}

// restore puts back what was saved, and proves it. It does nothing if nothing is saved.
func (c *realCluster) restore() error {
	for _, step := range []string{"end_runs", "release_ha", "stop_guests", "free_volumes", "restore_pmxcfs"} {
		if err := c.state(step); err != nil {
			return err
		}
	}
	return errors.Join(c.state("clean_up"), c.state("compare"))
}

// find looks for what meets a need.
func (c *realCluster) find(name string) finding {
	n, known := needs[name]
	switch f, asked := c.found[name]; {
	case asked:
		return f
	case !known, strings.HasPrefix(name, "lab: "):
		return finding{lacks: "needs the " + name}
	case n.nodes > len(c.nodes):
		return finding{lacks: "needs " + name}
	case n.probe == "":
		return finding{}
	}
	asked := *c
	if n.first {
		asked.nodes = c.nodes[:1]
	}
	answers, err := asked.onAll(n.probe)
	common := strings.Fields(answers[0])
	for _, a := range answers {
		common = slices.DeleteFunc(common, func(word string) bool { return !slices.Contains(strings.Fields(a), word) })
	}
	switch {
	case err != nil || n.name != "" && len(common) == 0:
		c.found[name] = finding{lacks: "needs " + name}
	case n.name != "":
		c.found[name] = finding{name: common[0]}
	default:
		c.found[name] = finding{}
	}
	return c.found[name]
}

// newSite prepares the cluster for a script, and has it put back when the test ends.
func (c *realCluster) newSite(t *testing.T, archive *txtar.Archive) *site {
	t.Helper()
	wanted := needsOf(archive)
	skipWithout := func(name string) {
		if f := c.find(name); f.lacks != "" {
			t.Skip(f.lacks)
		}
	}
	for _, name := range wanted {
		if _, asked := c.found[name]; asked || needs[name].probe == "" {
			skipWithout(name)
		}
	}
	if thing := c.inTheWay(txtar.Format(archive)); thing != "" {
		t.Skip("needs a cluster without " + thing)
	}
	require.NoError(t, c.restore(), "the clean-up after an earlier script")
	t.Cleanup(func() { require.NoError(t, c.restore()) })
	require.NoError(t, c.state("save"))
	require.NoError(t, c.state("reset_local"))
	require.NoError(t, c.state("add_guests", c.find("bridge").name))
	s := &site{t: t, real: c, dir: t.TempDir(), home: t.TempDir(), names: map[string]string{}}
	for _, name := range slices.Backward(wanted) { // what the script has named goes before what it implies
		if skipWithout(name); needs[name].name != "" {
			s.names[needs[name].name] = c.find(name).name
		}
	}
	s.inventory = fmt.Sprintf("cluster %q {\n", c.name)
	for i, n := range c.nodes {
		s.inventory += fmt.Sprintf("  node %q { address = %q }\n", n.name, n.address)
		s.names[fmt.Sprint("pve", i+1)], s.names[fmt.Sprint("192.0.2.", 11+i)] = n.name, n.address
	}
	s.inventory += "}\n"
	s.names["cluster.lab"] = "cluster." + c.name
	require.NoError(t, c.state("keep", strings.Fields(sectionOf(archive, "keep"))...))
	require.NoError(t, c.state("owe", s.named(sectionOf(archive, "cleanup.sh"))))
	require.NoError(t, os.Mkdir(filepath.Join(s.home, ".ssh"), 0o700))
	require.NoError(t, os.Symlink(c.config, filepath.Join(s.home, ".ssh", "config")))
	return s
}

// named puts a real cluster's names in the place of the lab's, also where a pattern has escaped their dots.
func (s *site) named(text string) string {
	var words []string
	for name := range s.names {
		words = append(words, strings.ReplaceAll(name, ".", `\\?\.`))
	}
	if words == nil {
		return text
	}
	return regexp.MustCompile(`\b(`+strings.Join(words, "|")+`)\b`).ReplaceAllStringFunc(text, func(word string) string {
		return s.names[strings.ReplaceAll(word, `\`, "")]
	})
}

func TestOnlyAMarkedClusterIsUsed(t *testing.T) {
	const members = `{"nodename": "b", "cluster": {"name": "spare"},
		"nodelist": {"a": {"online": 1, "ip": "10.0.0.1"}, "b": {"online": 1, "ip": "10.0.0.2"}}}`
	for _, mark := range []string{"", "yes\n", "another\n", "b\n"} {
		_, err := admit(members, mark, "b.example.com")
		require.ErrorContains(t, err, "echo spare >/etc/pve/pxrun-disposable")
	}
	_, err := admit(strings.Replace(members, `"online": 1`, `"online": 0`, 1), "spare\n", "")
	require.ErrorContains(t, err, "a is offline")
	c, err := admit(members, "spare\n", "b.example.com")
	require.NoError(t, err)
	require.Equal(t, []realNode{{"b", "10.0.0.2"}, {"a", "10.0.0.1"}}, c.nodes)
}

func TestAScriptNeedsItsNamesFree(t *testing.T) {
	c := realCluster{taken: []string{"201|a backup", "/srv/files|a folder"}}
	for script, want := range map[string]string{
		"id = 201\n": "a backup", `path = "/srv/files"`: "a folder", "id = 2010 # 192.0.2.201 /srv/files-2\n": "",
	} {
		require.Equal(t, want, c.inTheWay([]byte(script)), script)
	}
}

func TestRealNamesReplaceWholeWordsOnce(t *testing.T) {
	s := site{names: map[string]string{"pve1": "pve2", "pve2": "n1", "192.0.2.11": "10.0.0.2"}}
	require.Equal(t, "pve2 n1 pve10 10.0.0.2/24 10.0.0.2 192.0.2.110", s.named(`pve1 pve2 pve10 192.0.2.11/24 192\.0\.2\.11 192.0.2.110`))
}
