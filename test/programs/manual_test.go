package programs_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// example says how an HCL example of the manual is applied, and what it has to leave on three hosts.
type example struct {
	// head is that of the example's first block. about tells several cases of one example apart.
	head, about string
	// start starts the lab. It returns the three hosts that are checked, and the inventory.
	start func(t *testing.T) (s *site, hosts []string, inventory string)
	// site is the rest of the site, with %s in place of the example. By default the example stands alone.
	site  string
	files map[string]string
	// prepare runs on all hosts. Then each host runs its script of differ.
	prepare string
	differ  [3]string
	args    []string
	fails   bool
	// inspect runs on all hosts after the run, and has to print want.
	inspect string
	want    [3]string
	// shared, if set, is a script that has to print the same on all hosts.
	shared string
}

var (
	hclExample = regexp.MustCompile("(?ms)^```hcl\n(.*?)^```")
	firstBlock = regexp.MustCompile(`(?m)^(\w+(?: "[^"]+")*) \{`)
)

// TestScenarioManualExamples applies each HCL example of two pages, and fails for one that has no case here.
func TestScenarioManualExamples(t *testing.T) {
	for page, cases := range map[string][]example{"reference/language.md": languageExamples, "guides/from-ansible.md": ansibleExamples} {
		texts := examplesOf(t, page)
		for head := range texts {
			hasCase := slices.ContainsFunc(cases, func(e example) bool { return e.head == head })
			assert.True(t, hasCase, "%s: no case tests the example %s", page, head)
		}
		for _, e := range cases {
			t.Run(strings.TrimSpace(page+" "+e.head+" "+e.about), func(t *testing.T) {
				require.NotEmpty(t, texts[e.head], "the page has no such example")
				synctest.Test(t, func(t *testing.T) { e.apply(t, texts[e.head]) })
			})
		}
	}
}

// examplesOf returns the HCL examples of a page, by the head of their first block.
func examplesOf(t *testing.T, page string) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	require.NoError(t, err)
	texts := map[string]string{}
	for _, found := range hclExample.FindAllStringSubmatch(string(text), -1) {
		head := firstBlock.FindStringSubmatch(found[1])
		require.NotNil(t, head, "%s has an example without a block:\n%s", page, found[1])
		require.Empty(t, texts[head[1]], "%s has two examples that begin with %s", page, head[1])
		texts[head[1]] = found[1]
	}
	return texts
}

func (e example) apply(t *testing.T, text string) {
	t.Helper()
	s, hosts, inventory := e.start(t)
	s.write("site.hcl", inventory+fmt.Sprintf(cmp.Or(e.site, "%s"), text))
	for name, content := range e.files {
		s.write(name, content)
	}
	for i, host := range hosts {
		s.shell(host, "set -e\n"+e.prepare+"\n"+e.differ[i])
	}
	run := s.pxrun(t.TempDir(), append([]string{"apply", "-i", s.path("site.hcl"), "--auto-approve"}, e.args...)...)
	require.Equal(t, e.fails, run.exit != 0, "exit status %d", run.exit)
	for i, host := range hosts {
		assert.Equal(t, e.want[i], strings.Join(strings.Fields(s.shell(host, e.inspect+"; true")), " "), host)
		if e.shared != "" {
			assert.Equal(t, s.shell(hosts[0], e.shared), s.shell(host, e.shared), host)
		}
	}
}

func namesOf(hosts []lab.HostSpec) []string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

// webHosts are three plain hosts in the group web.
func webHosts(t *testing.T) (*site, []string, string) {
	t.Helper()
	var hosts []lab.HostSpec
	for i := 1; i <= 3; i++ {
		hosts = append(hosts, lab.HostSpec{Name: fmt.Sprint("web", i), Address: fmt.Sprint("198.51.100.2", i)})
	}
	inventory := hostBlocks("host", hosts) + "group \"web\" { hosts = [host.web1, host.web2, host.web3] }\n"
	return newSite(t, hosts), namesOf(hosts), inventory
}

// cluster is a lab of the nodes pve1 to pve3, which form a cluster.
type cluster struct {
	name string
	// change, if set, edits each node.
	change func(node *lab.HostSpec)
	guests map[string][]guest.Spec // by node
	others []lab.HostSpec
}

func (c cluster) start(t *testing.T) (*site, []string, string) {
	t.Helper()
	var nodes []lab.HostSpec
	members := ""
	for i := 1; i <= 3; i++ {
		node := lab.HostSpec{Name: fmt.Sprint("pve", i), Address: fmt.Sprint("192.0.2.1", i), PVE: "9.1.8", Subscription: "pve1c-0123456789"}
		if c.change != nil {
			c.change(&node)
		}
		nodes = append(nodes, node)
		members += fmt.Sprintf("  node {\n    name: %s\n    nodeid: %d\n    quorum_votes: 1\n    ring0_addr: %s\n  }\n", node.Name, i, node.Address)
	}
	s := newSite(t, slices.Concat(nodes, c.others))
	corosync := fmt.Sprintf("nodelist {\n%s}\nquorum {\n  provider: corosync_votequorum\n}\n"+
		"totem {\n  cluster_name: %s\n  config_version: 3\n  interface {\n    linknumber: 0\n  }\n  secauth: on\n  version: 2\n}\n", members, c.name)
	require.NoError(t, s.lab.Form(t.Context(), lab.Formed{Corosync: corosync, Guests: c.guests}))
	return s, namesOf(nodes), fmt.Sprintf("cluster %q {\n%s}\n", c.name, hostBlocks("node", nodes))
}

// notePID is a script that notes the process of a unit, for ifRestarted.
func notePID(unit string) string { return "systemctl show -p MainPID " + unit + " >/root/pid" }

// ifRestarted is a script that prints "restarted" if a unit has another process now.
func ifRestarted(unit string) string {
	return `test "$(systemctl show -p MainPID ` + unit + `)" = "$(cat /root/pid)" || echo restarted`
}
